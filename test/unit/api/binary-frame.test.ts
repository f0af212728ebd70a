import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { BinaryFrame, FrameBuilder } from "../../../src/api/binary-frame.ts";
import { printJsonParts, printJsonText, toJsonText } from "../../../src/api/json-text.ts";
import { JsonSplit } from "../../../src/api/text/json-split.ts";
import { parseReplyJson } from "../../../src/library/client/json.ts";
import { binaryFrame } from "../../support/http/wire-client.ts";

const textOf = (bytes: Uint8Array) => Buffer.from(bytes).toString();
const places = () => ({ messages: { data: true } }) as const;

test("a frame has the JSON, the attachments, the bounds of the bodies, their number and the JSON's length", () => {
  const builder = new FrameBuilder();
  builder.text = '["é",';
  builder.addBody(Buffer.from("123"));
  builder.attach(Uint8Array.of(0xff, 0));
  builder.text += "]";
  expect(builder.encode()).toEqual(binaryFrame('["é",123]', [0xff, 0], [6, 9]));
});

test("a client reads a binary reply as it reads the same reply as text", async () => {
  const body = fc.tuple(fc.jsonValue(), fc.integer({ min: 0, max: 400 }), fc.string({ unit: "grapheme" }));
  const replyOf = (bodies: unknown[]) => [
    [1, 200, { note: "ü", messages: bodies.map((each) => ({ data: toJsonText(each!), other: toJsonText(each!) })) }],
  ];
  await fc.assert(
    fc.property(fc.array(body), (parts) => {
      const reply = replyOf(parts.map(([value, padding, text]) => [value, "x".repeat(padding), text]));
      const { json, bodies } = new BinaryFrame(printJsonParts(reply).encode());
      expect(textOf(json)).toBe(printJsonText(reply));
      expect(parseReplyJson(JsonSplit.frame(json, places, bodies))).toEqual(
        parseReplyJson(JsonSplit.frame(json, places)),
      );
    }),
  );
});

test("a listed body is not scanned", () => {
  const { json, bodies } = new BinaryFrame(binaryFrame('[[1,200,{"messages":[{"data":???}]}]]', [], [29, 32]));
  expect(parseReplyJson(JsonSplit.frame(json, places, bodies))).toEqual([
    [1, 200, { messages: [{ data: { text: "???" } }] }],
  ]);
});

test("a frame of several megabytes does not disturb the next", () => {
  for (const length of [10, 5_000_000, 10]) {
    const builder = new FrameBuilder();
    builder.text = "語".repeat(length);
    expect(textOf(new BinaryFrame(builder.encode()).json)).toBe(builder.text);
  }
});

test.each([
  ["has no trailer", Buffer.from("[]"), "shorter than its trailer"],
  ["is JSON alone", Buffer.from('[[1,"node.health"]]'), "shorter than its trailer says"],
  ["lists a body beyond its JSON", binaryFrame("[1]", [0], [1, 4]), "inside its JSON"],
  ["lists its bodies out of order", binaryFrame("[1,2]", [], [3, 4, 1, 2]), "in order"],
  ["lists an empty body", binaryFrame("[1]", [], [1, 1]), "in order"],
])("a frame that %s is refused", (_, frame, message) => {
  expect(() => new BinaryFrame(frame)).toThrow(message);
});
