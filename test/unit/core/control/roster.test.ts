import { describe, expect, test } from "bun:test";
import { ByteReader, ByteWriter, DecodeError } from "../../../../src/core/kernel/bytes.ts";
import {
  changedRoster,
  decodeRosterEntry,
  emptyRoster,
  readRoster,
  rosterAfter,
  type Roster,
  type RosterChange,
  writeRoster,
  writeRosterEntry,
} from "../../../../src/core/control/roster.ts";

function after(...epochs: (readonly RosterChange[])[]): Roster {
  return epochs.reduce(changedRoster, emptyRoster);
}

const join = (node: number, identity = node): RosterChange => ({ type: "join", node, identity });
const leave = (node: number, identity = node): RosterChange => ({ type: "leave", node, identity });

describe("a roster", () => {
  test("starts an epoch for each change and records when each member joined (rule C4)", () => {
    const roster = after([join(1), join(2)], [join(3)]);
    expect(roster.epoch).toBe(2);
    expect(roster.members.map(({ node, since }) => [node, since])).toEqual([
      [1, 1],
      [2, 1],
      [3, 2],
    ]);
  });

  test("ignores repeated changes and changes for an earlier identity", () => {
    const roster = after([join(1), join(2)]);
    expect(changedRoster(roster, [join(1)])).toBe(roster);
    const next = changedRoster(roster, [join(2, 22)]);
    expect(changedRoster(next, [leave(2)])).toBe(next);
    expect(changedRoster(next, [{ type: "retire", node: 2, identity: 2 }])).toBe(next);
  });

  test("gives a rejoining node a new slot and id", () => {
    const before = after([join(1), join(2)]);
    const [, old] = before.members;
    const [, young] = changedRoster(before, [join(2, 22)]).members;
    expect(young?.slot).not.toBe(old?.slot);
    expect(young?.id).not.toBe(old?.id);
  });

  test("starts at its first entry's epoch and then counts up", () => {
    const first = rosterAfter(emptyRoster, { firstEpoch: 500, changes: [join(1)] });
    expect(first).toMatchObject({ epoch: 500, members: [{ since: 500 }] });
    expect(rosterAfter(first, { firstEpoch: 900, changes: [join(2)] }).epoch).toBe(501);
    expect(rosterAfter(emptyRoster, { firstEpoch: 500, changes: [leave(1)] })).toBe(emptyRoster);
  });

  test("round-trips and rejects malformed bytes", () => {
    const roster = after([join(1), join(2)], [{ type: "retire", node: 1, identity: 1 }], [join(4)]);
    const writer = new ByteWriter();
    writeRoster(writer, roster);
    expect(readRoster(new ByteReader(writer.copy()))).toEqual(roster);
    expect(() => readRoster(new ByteReader(writer.copy().subarray(0, 9)))).toThrow(DecodeError);
    const entry = { firstEpoch: 70_000, changes: [join(1), leave(2)] };
    const other = new ByteWriter();
    writeRosterEntry(other, entry);
    expect(decodeRosterEntry(other.copy())).toEqual(entry);
    expect(() => decodeRosterEntry(new Uint8Array([1, 1, 9, 1, 1]))).toThrow(DecodeError);
    expect(() => decodeRosterEntry(new Uint8Array([0, 0]))).toThrow(DecodeError);
  });
});
