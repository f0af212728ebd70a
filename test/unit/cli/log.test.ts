import { expect, test } from "bun:test";
import type { LogFormat } from "../../../src/node/settings/definitions.ts";
import { createLogger } from "../../../src/cli/commands/serve/log.ts";

function lineOf(format: LogFormat, fields: object): string {
  let line = "";
  createLogger({ format, defaultFormat: "json", level: "info", nodeId: "node1", write: (text) => (line += text) }).warn(
    fields,
    "hello",
  );
  return line;
}

test.each(["node", "level", "time", "msg"])("a field named %s repeats no key of a log line, and is kept", (name) => {
  const fields = { [name]: "a", [`field_${name}`]: "b" };
  const line = lineOf("json", fields);
  const parsed: unknown = JSON.parse(line);
  // Parsing drops a repeated key, so the line survives this round trip only if it has none.
  expect(`${JSON.stringify(parsed)}\n`).toBe(line);
  expect(parsed).toEqual({
    level: "warn",
    time: expect.stringMatching(/Z$/),
    node: "node1",
    msg: "hello",
    [`field_field_${name}`]: "a",
    [`field_${name}`]: "b",
  });
  expect(lineOf("text", { [name]: "a" })).toEndWith(` warn  hello field_${name}=a\n`);
});
