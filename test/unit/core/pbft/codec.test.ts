import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { ByteWriter, DecodeError } from "../../../../src/core/kernel/bytes.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { RequiredSignatures } from "../../../../src/core/pbft/required-signatures.ts";
import { decodeMessage, writeMessage } from "../../../../src/core/pbft/codec.ts";
import { readLedgerRecord, writeLedgerRecord } from "../../../../src/core/pbft/record-codec.ts";
import type { Message } from "../../../../src/core/pbft/types.ts";
import { Validators } from "../../../../src/core/pbft/validators.ts";
import { simSha256 } from "../../../../src/sim/ledger/sim-keys.ts";
import { PbftCluster, testRealm } from "../../../support/ledger/pbft-cluster.ts";
import { anyLedgerRecord, anyMessage } from "../../../support/ledger/pbft-messages.ts";

/** Set MUFAKAT_FUZZ_RUNS for a longer run. */
const numRuns = Number(process.env["MUFAKAT_FUZZ_RUNS"] ?? 500);
const required = new RequiredSignatures(testRealm, new Validators(4), simSha256);

function encode(message: Message): Uint8Array {
  const writer = new ByteWriter();
  writeMessage(writer, message);
  return writer.copy();
}

describe("a message", () => {
  test("round-trips with any content", async () => {
    await fc.assert(
      fc.property(anyMessage, (message) => {
        expect(decodeMessage(encode(message), simSha256)).toEqual(message);
      }),
      { numRuns },
    );
  });

  test("that is truncated, extended or corrupted crashes neither decoder nor replica", async () => {
    const { replica } = new PbftCluster(4).node(1);
    await fc.assert(
      fc.property(anyMessage, fc.nat(), fc.integer({ min: 0, max: 255 }), fc.nat(9), (message, place, byte, from) => {
        const bytes = encode(message);
        const at = place % bytes.length;
        expect(decodeMessage(bytes.subarray(0, at), simSha256)).toBeUndefined();
        expect(decodeMessage(Uint8Array.of(...bytes, byte), simSha256)).toBeUndefined();
        bytes[at] = byte;
        const changed = decodeMessage(bytes, simSha256);
        if (changed === undefined) return;
        required.of(changed);
        // Deliver it as if its signatures were valid.
        replica.step(2 + (from % 2), changed);
      }),
      { numRuns },
    );
    expect(replica.kept.slots).toBeLessThanOrEqual(32);
  });

  test("of random bytes is rejected or can be re-encoded", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 400 }), (bytes) => {
        const message = decodeMessage(bytes, simSha256);
        if (message !== undefined) expect(decodeMessage(encode(message), simSha256)).toEqual(message);
      }),
      { numRuns: numRuns * 4 },
    );
  });

  test("with a forged length causes no large allocation", () => {
    const writer = new ByteWriter();
    writeMessage(writer, { type: "decided", batches: [] });
    const bytes = writer.copy().slice(0, 1);
    const announcing = Uint8Array.of(...bytes, limits.maxBatchesAhead, 1, 1);
    expect(decodeMessage(announcing, simSha256)).toBeUndefined();
  });
});

describe("a record", () => {
  test("round-trips, and is refused if truncated", async () => {
    await fc.assert(
      fc.property(anyLedgerRecord, (record) => {
        const writer = new ByteWriter();
        writeLedgerRecord(writer, record);
        expect(readLedgerRecord(writer.copy(), simSha256)).toEqual(record);
        expect(() => readLedgerRecord(writer.copy().subarray(0, -1), simSha256)).toThrow(DecodeError);
      }),
      { numRuns },
    );
  });
});
