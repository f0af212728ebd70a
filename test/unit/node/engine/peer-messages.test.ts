import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { type PeerMessage, readPeerMessages, writePeerMessage } from "../../../../src/node/engine/peer-messages.ts";
import { ByteWriter } from "../../../../src/core/kernel/bytes.ts";
import { peerMessage } from "../../../support/peers/peer-messages.ts";

function encode(messages: readonly PeerMessage[]): Uint8Array {
  const writer = new ByteWriter();
  for (const message of messages) writePeerMessage(writer, message);
  return writer.copy();
}

describe("a frame of peer messages", () => {
  test("round-trips", async () => {
    await fc.assert(
      fc.property(fc.array(peerMessage, { maxLength: 6 }), (messages) => {
        expect(readPeerMessages(encode(messages))).toEqual(messages);
      }),
    );
  });

  test("of arbitrary bytes is decoded or refused, and never throws", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 300 }), (bytes) => {
        readPeerMessages(bytes);
      }),
      { numRuns: 3000 },
    );
  });

  test("with any byte changed is decoded or refused, and never throws", async () => {
    await fc.assert(
      fc.property(peerMessage, fc.nat(), fc.integer({ min: 1, max: 255 }), (message, position, change) => {
        const bytes = encode([message]);
        const place = position % bytes.length;
        bytes[place] = (bytes[place] ?? 0) ^ change;
        readPeerMessages(bytes);
      }),
      { numRuns: 2000 },
    );
  });

  test("that is truncated is refused", async () => {
    await fc.assert(
      fc.property(peerMessage, fc.nat(), (message, cut) => {
        const bytes = encode([message]);
        fc.pre(bytes.length > 1);
        const length = 1 + (cut % (bytes.length - 1));
        expect(readPeerMessages(bytes.subarray(0, length))).toBeUndefined();
      }),
    );
  });

  test("with an invalid code or flag is refused", () => {
    const bytes = encode([{ type: "refused", group: 0, reason: "diskFull", ingress: 1, attempts: [] }]);
    expect(bytes[2]).toBe(2);
    bytes[2] = 3;
    expect(readPeerMessages(bytes)).toBeUndefined();
    const payload = new Uint8Array(0);
    const proposal = { ingress: 1, sequence: 1, attempt: 1, reserved: true, payload };
    const flagged = encode([{ type: "proposals", group: 0, proposals: [proposal] }]);
    expect(flagged[6]).toBe(1);
    flagged[6] = 2;
    expect(readPeerMessages(flagged)).toBeUndefined();
  });

  test("keeps its wire codes, which rolling upgrades depend on", () => {
    expect([...encode([{ type: "disk", state: "exhausted", medianSyncUs: 5 }])]).toEqual([8, 2, 5]);
  });

  test("with a count larger than its content allocates nothing", () => {
    expect(readPeerMessages(new Uint8Array([2, 0, 0xff, 0xff, 0xff, 0xff, 0x7f]))).toBeUndefined();
    expect(readPeerMessages(new Uint8Array([3, 0, 0, 1, 0xff, 0xff, 0xff, 0xff, 0x7f]))).toBeUndefined();
  });
});
