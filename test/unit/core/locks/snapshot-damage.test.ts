import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { ByteWriter, DecodeError } from "../../../../src/core/kernel/bytes.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import { encodeHead, SnapshotVersionError } from "../../../../src/core/kernel/block-restoration.ts";
import { CONTROL_SNAPSHOT } from "../../../../src/core/control/snapshot.ts";
import { encodeEntry, logOfLevel } from "./random-log.ts";
import { contentOf, restoreInto } from "./snapshots.ts";

/** Snapshots that contain every kind of record. */
const contents = [3, 5, 8].map((seed) => {
  const machine = new ControlMachine();
  for (const [i, entry] of logOfLevel(seed, 500).entries()) machine.apply(encodeEntry(entry, i + 1), () => {});
  return contentOf(machine);
});
const aContent = fc.constantFrom(...contents);

/** @returns undefined if the snapshot is rejected, which must be with a DecodeError */
function tryRestore(content: Uint8Array): ControlMachine | undefined {
  try {
    return restoreInto(new ControlMachine(), content);
  } catch (error) {
    expect(error).toBeInstanceOf(DecodeError);
    return undefined;
  }
}

/** Checks that an accepted state can apply further entries and be snapshotted again. */
function expectUsable(machine: ControlMachine): void {
  const from = machine.appliedIndex + 1;
  for (const [i, entry] of logOfLevel(76, 120).entries()) machine.apply(encodeEntry(entry, from + i), () => {});
  const content = contentOf(machine);
  expect(contentOf(restoreInto(new ControlMachine(), content))).toEqual(content);
}

describe("a damaged snapshot", () => {
  // Rule R7.
  test("is rejected when truncated at any point", () => {
    for (const content of contents) {
      for (let length = 0; length < content.length; length += 1 + (length % 7)) {
        expect(tryRestore(content.subarray(0, length))).toBeUndefined();
      }
    }
  });

  test("is rejected when it has trailing bytes", () => {
    for (const content of contents) {
      expect(tryRestore(Uint8Array.of(...content, 0))).toBeUndefined();
      expect(tryRestore(Uint8Array.of(...content, 1, 0, 0, 0, 0))).toBeUndefined();
    }
  });

  // Rule R7.
  test("is rejected or yields a usable state when bytes are changed", async () => {
    const change = fc.record({ at: fc.nat(), to: fc.nat(255), cut: fc.nat(3), put: fc.uint8Array({ maxLength: 3 }) });
    await fc.assert(
      fc.property(aContent, fc.array(change, { minLength: 1, maxLength: 3 }), (content, changed) => {
        let bytes = [...content];
        for (const { at, to, cut, put } of changed) {
          const place = at % bytes.length;
          if (cut === 0) bytes[place] = to;
          else bytes = [...bytes.slice(0, place), ...put, ...bytes.slice(place + cut)];
        }
        const machine = tryRestore(Uint8Array.from(bytes));
        if (machine !== undefined) expectUsable(machine);
      }),
      { numRuns: 400 },
    );
  });

  test("is rejected or yields a usable state when a bit is flipped", async () => {
    await fc.assert(
      fc.property(aContent, fc.nat(), fc.nat(7), (content, at, bit) => {
        const bytes = content.slice();
        const place = 16 + (at % (bytes.length - 16));
        bytes[place] = (bytes[place] ?? 0) ^ (1 << bit);
        const machine = tryRestore(bytes);
        if (machine !== undefined) expectUsable(machine);
      }),
      { numRuns: 400 },
    );
  });
});

describe("a forged snapshot", () => {
  /** A snapshot's head, and blocks that `fill` writes. */
  function forge(fill: (writer: ByteWriter) => void, format = CONTROL_SNAPSHOT.format): Uint8Array {
    const body = new ByteWriter();
    fill(body);
    const writer = new ByteWriter();
    writer.raw(encodeHead({ ...CONTROL_SNAPSHOT, format }));
    writer.u32(body.length);
    writer.raw(body.written());
    return writer.copy();
  }
  /** Writes the counters of a new machine. */
  function writeCounters(writer: ByteWriter): void {
    for (const counter of [0, 0, 0, 1, 0, 0, 0]) writer.varint(counter);
    writer.u32(1);
    writer.u32(2);
  }

  // Rule R7.
  test("is rejected when it contains random bytes", async () => {
    await fc.assert(
      fc.property(fc.uint8Array({ minLength: 1, maxLength: 200 }), (bytes) => {
        expect(tryRestore(bytes)).toBeUndefined();
        expect(tryRestore(forge((writer) => writer.raw(bytes)))).toBeUndefined();
      }),
    );
  });

  test.each([
    ["nodes", 0],
    ["keys", 1],
    ["sessions", 2],
    ["fences", 4],
  ])("that declares 2⁵² %s allocates nothing for them", (_what, before) => {
    const content = forge((writer) => {
      writeCounters(writer);
      for (let i = 0; i < before; i++) writer.varint(0);
      writer.varint(2 ** 52);
      writer.varint(2 ** 52);
    });
    expect(tryRestore(content)).toBeUndefined();
  });

  test("that declares a 4 GB block is rejected before the block arrives", () => {
    const content = contents[0]?.slice(0, 16) ?? new Uint8Array(0);
    content.fill(0xff, 12);
    expect(() => new ControlMachine().restore().take(content)).toThrow(DecodeError);
  });

  // Rule R7.
  test("with another format number is reported as a version error, not as damage", () => {
    const newer = forge(() => {}, CONTROL_SNAPSHOT.format + 1);
    expect(() => new ControlMachine().restore().take(newer)).toThrow(SnapshotVersionError);
    expect(() => new ControlMachine().restore().take(newer)).toThrow(`format ${CONTROL_SNAPSHOT.format + 1}`);
    const foreign = contents[0]?.slice() ?? new Uint8Array(0);
    foreign[0] = 0;
    expect(() => new ControlMachine().restore().take(foreign)).not.toThrow(SnapshotVersionError);
  });
});

describe("a failed restore", () => {
  // Rule R7.
  test("leaves the machine unchanged and accepts no more input", () => {
    const content = contents[0] ?? new Uint8Array(0);
    const machine = restoreInto(new ControlMachine(), contents[1] ?? content);
    const before = machine.digest();
    const restoration = machine.restore();
    const broken = content.slice();
    broken.fill(0xff, broken.length >> 1);
    expect(() => restoration.take(broken)).toThrow(DecodeError);
    expect(() => restoration.take(content)).toThrow(DecodeError);
    expect(() => restoration.finish()).toThrow(DecodeError);
    expect(machine.digest()).toBe(before);
  });

  test("results from a snapshot that exceeds the limits", () => {
    const few = { ...limits, maxLocks: 1, maxSessions: 0, maxFences: 0, maxIdempotencyKeys: 0 };
    for (const content of contents) expect(() => restoreInto(new ControlMachine(few), content)).toThrow(DecodeError);
  });
});
