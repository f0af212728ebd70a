import { expect, spyOn, test } from "bun:test";
import { RequestFrame, textLength } from "../../../routes/connection/frames.ts";
import { registry } from "../../../routes/registry.ts";
import type { JsonText } from "../../../src/api/json-text.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { binaryFrame } from "../../support/http/wire-client.ts";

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

test("a copy of a body does not keep its binary frame in memory", () => {
  const frame = new RequestFrame(Buffer.from(binaryFrame('[[1,"cache.write",{"data":"é"}]]')), offered);
  const { operation, segments } = offered.get("cache.write")!;
  const { bytes } = frame.input(0, operation.payload, segments)["data"] as JsonText;
  expect(bytes.slice().buffer.byteLength).toBe(4);
});

test("each request gets its own attachment, in the order of the requests", () => {
  const json = '[[1,"jobs.execute",{},null,2],[2,"node.health"],[3,"jobs.execute",{},null,1]]';
  const frame = new RequestFrame(binaryFrame(json, [7, 8, 9]), offered);
  expect(frame.input(0, undefined, [])).toEqual({ commands: Uint8Array.of(7, 8) });
  expect(frame.input(2, undefined, [])).toEqual({ commands: Uint8Array.of(9) });
});

test.each([
  [undefined, "must be base64"],
  [7, "must be base64"],
  [new Uint8Array(limits.maxJobRequestBytes + 1), `must be at most ${limits.maxJobRequestBytes} bytes`],
])("unusable job commands are refused with their cause (%#)", (commands, message) => {
  const { error } = offered.get("jobs.execute")!.operation.input.safeParse({ key_prefix: "bull", commands });
  expect(error?.issues[0]).toMatchObject({ path: ["commands"], message: expect.stringContaining(message) });
});

test("a field cannot be both an attachment and base64", () => {
  const frame = new RequestFrame(binaryFrame('[[1,"jobs.execute",{"commands":""},null,1]]', [7]), offered);
  expect(() => frame.input(0, undefined, [])).toThrow("commands: is given more than once");
});

test.each([
  [
    "an invalid body, although it is listed",
    binaryFrame('[[1,"cache.write",{"data":[1,]}]]', [], [26, 30]),
    "not JSON",
  ],
  ["a body that is not UTF-8", binaryFrame(Buffer.from('[[1,"cache.write",{"data":"\xff"}]]', "latin1")), "not UTF-8"],
  ["a byte order mark", binaryFrame("\ufeff[]"), "not JSON"],
  ["an attachment beyond its end", binaryFrame('[[1,"jobs.execute",{},null,2]]', [7]), "attachment's length"],
  ["an attachment of a negative length", binaryFrame('[[1,"jobs.execute",{},null,-1]]', [7]), "attachment's length"],
  ["bytes without an attachment", binaryFrame('[[1,"node.health"]]', [7]), "belong to no attachment"],
  ["an attachment for another operation", binaryFrame('[[1,"node.health",{},null,1]]', [7]), "takes no attachment"],
])("a binary frame with %s is malformed", (_, frame, message) => {
  const refusal = { closeCode: 4400, message: expect.stringContaining(message) };
  expect(() => new RequestFrame(frame, offered)).toThrow(expect.objectContaining(refusal));
});

test("a text frame has no attachments", () => {
  expect(() => new RequestFrame('[[1,"jobs.execute",{},null,0]]', offered)).toThrow("a frame must be a list");
});

test("held-back text counts the same in a binary frame as in a text frame", () => {
  const text = `["${"語é".repeat(1_000)}"]`;
  expect(textLength(Buffer.from(text))).toBe(textLength(text));
  expect(textLength(new Uint8Array(3_000).fill(0x80))).toBe(1_000);
});
