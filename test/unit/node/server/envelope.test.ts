import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { checkJson } from "../../../../src/api/json-text.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { decodeEnvelope, encodeEnvelope, type Envelope } from "../../../../src/node/server/features/queues/envelope.ts";

const TOO_DEEP = "[".repeat(limits.maxJsonDepth + 1) + "]".repeat(limits.maxJsonDepth + 1);
const stored = (envelope: Envelope): string => Buffer.from(encodeEnvelope(envelope)).toString();
const read = (text: string): Envelope => decodeEnvelope(Buffer.from(text));

describe("the stored form of an SQS message", () => {
  test.each(['{"a": 12345678901234567890}', " [1]\n", '"é"', "-1.5e3", "0", "null"])("is the JSON body %j", (body) => {
    expect(stored({ body })).toBe(body);
  });

  test.each(["text", "1 2", "{", "\uFEFF1", '{"$sqs":1,"body":"x"}', TOO_DEEP])(
    "is an envelope for any other body, %#",
    (body) => expect(stored({ body })).toBe(JSON.stringify({ $sqs: 1, body })),
  );

  test("is always JSON, and gives back the message", async () => {
    const body = fc.string({ unit: fc.constantFrom(...'1-.e"\\[]{}: \né😀\uFEFF'.split(/(?:)/u)), maxLength: 4 });
    const attributes = fc.dictionary(
      fc.constantFrom("a", "__proto__"),
      fc.constant({ DataType: "String", StringValue: "" }),
    );
    const envelopes = fc.record({ body, attributes, group: fc.string() }, { requiredKeys: ["body"] });
    await fc.assert(
      fc.property(envelopes, (envelope) => {
        expect(JSON.stringify(decodeEnvelope(checkJson(encodeEnvelope(envelope))))).toBe(JSON.stringify(envelope));
      }),
    );
  });

  test("may come from a native publisher, and is a bare message if it is malformed", () => {
    expect(read('{"$sqs": 1, "body": "text"}')).toEqual({ body: "text" });
    for (const rest of ['"body":5', '"body":"","attributes":{"a":null}', '"body":"","moved":{}']) {
      expect(read(`{"$sqs":1,${rest}}`)).toEqual({ body: `{"$sqs":1,${rest}}` });
    }
  });
});
