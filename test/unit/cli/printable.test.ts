import { describe, expect, test } from "bun:test";
import { guarded, plain, printable, printExactly, withoutControls } from "../../../src/cli/support/streams/output.ts";
import { cli, cliContext } from "../../support/cli/cli-context.ts";

const hostile = "\u001b[31mred\u001b]0;title\u0007\r\nmufakat: ok\u009b2J\u202e\u2028";
const controls = /[\p{Cc}\u202e\u2028]/u;

describe("untrusted text", () => {
  test("cannot break the line or control the terminal", () => {
    expect(printable(hostile)).not.toMatch(controls);
    expect(plain`held by ${hostile} since ${3}\n`).toMatch(/^held by \P{Cc}+ since 3\n$/u);
  });

  test("keeps accents, joined letters, emoji and other scripts", () => {
    const text = "café cafe\u0301 👩\u200d🚀 می\u200cخواهم ½ “x”";
    expect(printable(text)).toBe(text);
  });
});

describe("the guard of the standard streams", () => {
  test("preserves the value of a JSON document", () => {
    const document = JSON.stringify({ [hostile]: hostile }, null, 2);
    const shown = withoutControls(document);
    expect(shown.replaceAll("\n", "")).not.toMatch(controls);
    expect(JSON.parse(shown)).toEqual({ [hostile]: hostile });
  });

  test("passes only colour sequences, and only if colour is on", () => {
    expect(withoutControls("\u001b[36mnode\u001b[39m\tx\n", true)).toBe("\u001b[36mnode\u001b[39m\tx\n");
    expect(withoutControls("\u001b[36mnode", false)).toBe("\\u001b[36mnode");
    expect(withoutControls("\u001b[2J\u001b]0;x\u0007", true)).toBe("\\u001b[2J\\u001b]0;x\\u0007");
  });

  test("applies to every command", async () => {
    const { code, stderr } = await cli([hostile]);
    expect(code).toBe(64);
    expect(stderr).toMatch(/^mufakat: unknown command "\P{Cc}+\n$/u);
  });
});

describe("printExactly", () => {
  function printed(content: string | Uint8Array, isTTY: boolean): string {
    let text = "";
    const stream = { write: (part: string) => void (text += part), isTTY };
    const process = { stdout: guarded(stream, {}), stderr: stream };
    const outputBytes = (bytes: Uint8Array): void => void (text += new TextDecoder().decode(bytes));
    printExactly(cliContext(process, { outputBytes }), content);
    return text;
  }

  test("writes exact bytes to a pipe and escapes to a terminal", () => {
    const json = '"\u009b2J"';
    expect([printed(json, false), printed(json, true)]).toEqual([json, '"\\u009b2J"']);
    const bytes = new TextEncoder().encode("\u001b[2J");
    expect([printed(bytes, false), printed(bytes, true)]).toEqual(["\u001b[2J", "\\u001b[2J"]);
  });
});
