import { describe, expect, spyOn, test } from "bun:test";
import { systemClock } from "../../../../src/library/client/clock.ts";
import { RawJson } from "../../../../src/library/client/json.ts";
import { routes } from "../../../../src/library/client/operations.ts";
import { socketTransport } from "../../../../src/library/client/socket-transport.ts";

const BODY = '[12345678901234567890, "é [1,200,"]';
const NAMES = ["cluster.status", "cache.read"] as const;

describe.each([
  ["text", (text: string): unknown => text],
  ["bytes", (text: string): unknown => Buffer.from(text)],
])("in a frame that arrives as %s", (_, convert) => {
  /** The outputs of request 1, which has no body, and of request 2, which has one. */
  async function outputsOf(frame: string): Promise<unknown[]> {
    let deliver = (_event: { data: unknown }): void => {};
    class WebSocket {
      send(): void {}
      close(): void {}
      addEventListener(type: string, listener: (event: never) => void): void {
        if (type === "message") deliver = listener as typeof deliver;
      }
    }
    const outputs: unknown[] = [];
    const note = (output: unknown): void => void outputs.push(output);
    const events = { signal: new AbortController().signal, onView() {}, onBroken: note };
    const opening = socketTransport({ clock: systemClock, WebSocket })("http://memory.invalid", events);
    deliver({ data: convert(JSON.stringify({ type: "welcome", abilities: NAMES })) });
    const link = await opening;
    for (const name of NAMES) link.send({ name, route: routes[name], input: {}, resolve: note, reject: note });
    deliver({ data: convert(frame) });
    return outputs;
  }

  test.each([1, 5_000])("a body behind a reply of %d characters keeps its text and is not parsed", async (length) => {
    const data = "é".repeat(length);
    using parse = spyOn(JSON, "parse");
    const outputs = await outputsOf(`[[1,200,{"data":"${data}"}],[2,200,{"data":${BODY}}]]`);
    expect(parse.mock.calls.filter(([text]) => text.includes(BODY))).toEqual([]);
    expect(outputs).toEqual([{ data }, { data: new RawJson(BODY) }]);
  });

  test("whitespace changes nothing", async () => {
    expect(await outputsOf(`[ [ 2, 200, { "data": ${BODY} } ] ]`)).toEqual([{ data: new RawJson(BODY) }]);
  });

  test("an invalid body breaks the link", async () => {
    expect(await outputsOf('[[2,200,{"data":[1,]}]]')).toEqual([expect.stringContaining("malformed frame")]);
  });
});
