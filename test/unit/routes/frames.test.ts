import { expect, spyOn, test } from "bun:test";
import { RequestFrame } from "../../../routes/connection/frames.ts";
import { registry } from "../../../routes/registry.ts";
import type { JsonText } from "../../../src/api/json-text.ts";
import { limits } from "../../../src/core/kernel/limits.ts";

const offered = new Map(registry.map((route) => [route.operation.name, route]));

function dataOf(frame: RequestFrame, at: number): string {
  const { operation, segments } = offered.get(frame.requests[at]![1])!;
  return Buffer.from((frame.input(at, operation.payload, segments)["data"] as JsonText).bytes).toString();
}

test.each(["data", "d\\u0061ta"])("a body named %s keeps its text", (name) => {
  const body = '{ "é": 12345678901234567890 }';
  const frame = new RequestFrame(`[[1,"cancel"], [2, "queues.publish", {"${name}" : ${body} }]]`, offered);
  expect(dataOf(frame, 1)).toBe(body);
});

test("a body is validated, but never parsed", () => {
  const frameOf = (body: string) => new RequestFrame(`[[1,"cache.write",{"data":${body}}]]`, offered);
  using parse = spyOn(JSON, "parse");
  expect(dataOf(frameOf('["inside"]'), 0)).toBe('["inside"]');
  expect(parse.mock.calls.filter(([text]) => text.includes("inside"))).toEqual([]);
  expect(() => frameOf("[1,]")).toThrow("the frame is not JSON");
});

test("a body beyond a limit fails only its own request", () => {
  const deep = "[".repeat(limits.maxJsonDepth) + "]".repeat(limits.maxJsonDepth);
  const bodies = [deep, `[${deep}]`, `"${"x".repeat(limits.maxBodyBytes)}"`];
  const publishes = bodies.map((body, id) => `[${id},"queues.publish",{"data":${body}}]`);
  const frame = new RequestFrame(`[${publishes.join()},[3,"cache.write",{"data":${deep}}]]`, offered);
  expect(dataOf(frame, 0)).toBe(deep);
  for (const at of [1, 3]) expect(() => dataOf(frame, at)).toThrow("levels of nesting");
  expect(() => dataOf(frame, 2)).toThrow("too large");
});
