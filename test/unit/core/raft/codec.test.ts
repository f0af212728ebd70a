import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { ByteReader, ByteWriter, DecodeError } from "../../../../src/core/kernel/bytes.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { readEntry, readMessage, writeEntry, writeMessage } from "../../../../src/core/raft/codec.ts";
import type { Entry, Message } from "../../../../src/core/raft/types.ts";
import { entryArbitrary, messageArbitrary } from "../../../support/raft/raft-messages.ts";

function encode(message: Message): Uint8Array {
  const writer = new ByteWriter();
  writeMessage(writer, message);
  return writer.copy();
}

function decode(bytes: Uint8Array): Message | "refused" {
  const reader = new ByteReader(bytes);
  try {
    const message = readMessage(reader);
    reader.finish();
    return message;
  } catch (error) {
    if (error instanceof DecodeError) return "refused";
    throw error;
  }
}

const THREE = { voters: [1, 2, 3], learners: [] };
const at = { group: 0, from: 1, to: 2 };
const entry = (index: number, term: number, leaseTimeMs = 0): Entry => {
  return { index, term, kind: "command", leaseTimeMs, payload: new Uint8Array([1, 2, 3]) };
};
const append = (entries: Entry[]): Message => {
  return { type: "append", ...at, term: 5, prevIndex: 10, prevTerm: 3, commitIndex: 9, leaseTimeMs: 4, entries };
};

describe("a message", () => {
  test("round-trips", async () => {
    await fc.assert(fc.property(messageArbitrary, (message) => expect(decode(encode(message))).toEqual(message)));
  });

  test("of any type is rejected when truncated", async () => {
    await fc.assert(
      fc.property(messageArbitrary, fc.nat(), (message, cut) => {
        const bytes = encode(message);
        expect(decode(bytes.subarray(0, cut % bytes.length))).toBe("refused");
      }),
    );
  });

  test("of random bytes either decodes or throws DecodeError", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ maxLength: 200 }), (bytes) => {
        decode(bytes);
      }),
      { numRuns: 2000 },
    );
  });

  test("with a changed byte either decodes or throws DecodeError", async () => {
    await fc.assert(
      fc.property(messageArbitrary, fc.nat(), fc.integer({ min: 1, max: 255 }), (message, position, change) => {
        const bytes = encode(message);
        const place = position % bytes.length;
        bytes[place] = (bytes[place] ?? 0) ^ change;
        decode(bytes);
      }),
      { numRuns: 2000 },
    );
  });

  test("with an unknown type or invalid flag is rejected", () => {
    expect(decode(new Uint8Array([99, 0, 1, 2, 3, 4]))).toBe("refused");
    const bytes = encode({ type: "voteReply", ...at, term: 5, granted: true });
    bytes[bytes.length - 1] = 2;
    expect(decode(bytes)).toBe("refused");
  });
});

describe("an append", () => {
  test.each([
    ["leave a gap before them", [entry(12, 4)]],
    ["leave a gap between them", [entry(11, 4), entry(13, 4)]],
    ["repeat an index", [entry(11, 4), entry(11, 4)]],
    ["start at prevIndex", [entry(10, 4)]],
    ["have a term below prevTerm", [entry(11, 2)]],
    ["decrease in term", [entry(11, 5), entry(12, 4)]],
    ["have a higher term than their sender", [entry(11, 6)]],
    ["decrease in lease time", [entry(11, 4, 9), entry(12, 4, 8)]],
    ["have no term", [entry(11, 0)]],
    ["contain a malformed configuration", [{ ...entry(11, 4), kind: "configuration" as const }]],
  ])("whose entries %s is refused", (_what, entries) => {
    expect(decode(encode(append(entries)))).toBe("refused");
  });

  test("with ordered entries is accepted", () => {
    const message = append([entry(11, 3, 1), entry(12, 5, 1), entry(13, 5, 7)]);
    expect(decode(encode(message))).toEqual(message);
  });

  test("with a forged entry count allocates nothing", () => {
    const bytes = encode(append([]));
    const forged = new Uint8Array([...bytes.subarray(0, -1), 0xff, 0xff, 0xff, 0xff, 0x7f]);
    expect(decode(forged)).toBe("refused");
  });
});

describe("a snapshot chunk", () => {
  const snapshot = { index: 9, term: 4, leaseTimeMs: 100, totalBytes: 300_000, digest: 7, configuration: THREE };
  const chunk = (change: Partial<typeof snapshot>, offset: number, size: number): Message => {
    const bytes = new Uint8Array(size);
    return { type: "snapshotChunk", ...at, term: 5, snapshot: { ...snapshot, ...change }, offset, bytes };
  };

  test.each([
    ["extends beyond the snapshot", chunk({}, 299_999, 2)],
    ["starts beyond the snapshot", chunk({}, 300_001, 0)],
    ["exceeds the size limit", chunk({}, 0, limits.maxSnapshotChunkBytes + 1)],
    ["belongs to an empty snapshot", chunk({ totalBytes: 0 }, 0, 0)],
    ["has index 0", chunk({ index: 0 }, 0, 1)],
    ["has term 0", chunk({ term: 0 }, 0, 1)],
    ["has a higher term than its sender", chunk({ term: 6 }, 0, 1)],
  ])("that %s is refused", (_what, message) => {
    expect(decode(encode(message))).toBe("refused");
  });

  test("is accepted if it is empty or ends exactly at the snapshot's end", () => {
    for (const message of [chunk({}, 299_998, 2), chunk({}, 300_000, 0), chunk({}, 0, limits.maxSnapshotChunkBytes)]) {
      expect(decode(encode(message))).toEqual(message);
    }
  });
});

describe("message type codes", () => {
  test("never change", () => {
    const plain = { ...at, term: 5 };
    const snapshot = { index: 9, term: 4, leaseTimeMs: 100, totalBytes: 3, digest: 7, configuration: THREE };
    const candidacy = { ...plain, lastIndex: 1, lastTerm: 1 };
    const messages: Message[] = [
      { type: "preVoteRequest", ...candidacy },
      { type: "preVoteReply", ...plain, granted: true },
      { type: "voteRequest", ...candidacy },
      { type: "voteReply", ...plain, granted: true },
      append([]),
      { type: "appendReply", ...plain, success: true, index: 1, hintTerm: 0, hintIndex: 0 },
      { type: "heartbeat", ...plain, round: 1, commitIndex: 1, leaseTimeMs: 1 },
      { type: "heartbeatReply", ...plain, round: 1 },
      { type: "timeoutNow", ...plain },
      { type: "voteRequest", ...candidacy, transfer: true },
      { type: "snapshotChunk", ...plain, snapshot, offset: 2, bytes: new Uint8Array([255]) },
      { type: "snapshotReply", ...plain, index: 9, offset: 3, state: "installed" },
    ];
    expect(messages.map((message) => encode(message)[0])).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11]);
    expect([...encode(messages[10]!)]).toEqual([10, 0, 1, 2, 5, 9, 4, 100, 3, 7, 3, 1, 2, 3, 0, 0, 2, 1, 255]);
    expect([...encode(messages[11]!)]).toEqual([11, 0, 1, 2, 5, 2, 9, 3]);
  });
});

describe("an entry", () => {
  test("round-trips", async () => {
    await fc.assert(
      fc.property(entryArbitrary, (written) => {
        const writer = new ByteWriter();
        writeEntry(writer, written);
        expect(readEntry(new ByteReader(writer.copy()))).toEqual(written);
      }),
    );
  });
});
