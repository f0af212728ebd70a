import { describe, expect, test } from "bun:test";
import type { SnapshotFailure, SnapshotOrder } from "../../../../src/node/engine/snapshots/snapshot-maker.ts";
import { SnapshotBuild } from "../../../../src/node/engine/snapshots/snapshot-build.ts";
import type { StateMachine } from "../../../../src/node/engine/consensus/state-machine.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import type { Entry, Snapshot } from "../../../../src/core/raft/types.ts";
import { MemorySnapshotFiles } from "../../../../src/sim/fakes/memory-snapshot-files.ts";
import { LogCorruptError } from "../../../../src/core/wal/errors.ts";
import { readSnapshot } from "../../../../src/core/wal/snapshot-content.ts";
import { SnapshotStore } from "../../../../src/core/wal/snapshot-store.ts";
import { encodeEntry, logOfLevel } from "../../core/locks/random-log.ts";
import { contentOf } from "../../core/locks/snapshots.ts";

const configuration = { voters: [1, 2, 3], learners: [] };
const log: readonly Entry[] = logOfLevel(7, 600).map((entry, i) => ({ ...encodeEntry(entry, i + 1), term: 1 }));

/** The loop's state machine at the given index. */
function machineAt(index: number): ControlMachine {
  const machine = new ControlMachine();
  for (const entry of log.slice(0, index)) machine.apply(entry, () => {});
  return machine;
}

function orderFor(index: number, base?: Snapshot): SnapshotOrder {
  const from = (base?.index ?? 0) + 1;
  const { term, leaseTimeMs } = log[index - 1]!;
  return {
    group: 0,
    base,
    excerpt: { group: 0, from, to: index, segments: [], positions: [] },
    point: { index, term, leaseTimeMs, configuration },
    stateHash: machineAt(index).stateHash(),
  };
}

interface Made {
  readonly failure: SnapshotFailure | undefined;
  readonly snapshot: Snapshot | undefined;
}

class Workshop {
  readonly files = new MemorySnapshotFiles();
  machine: StateMachine<unknown> = new ControlMachine();
  read: (from: number, to: number) => Entry[] = (from, to) => log.slice(from - 1, Math.min(to, from + 49));

  make(order: SnapshotOrder, afterEntry = () => {}): Made {
    const ends: Made[] = [];
    const entries = { read: (_group: number, from: number, to: number) => this.read(from, to) };
    const parts = { machine: this.machine, files: this.files, entries, afterEntry };
    const making = new SnapshotBuild(order, parts, (failure, snapshot) => ends.push({ failure, snapshot }));
    while (making.step());
    expect(ends).toHaveLength(1);
    this.machine = new ControlMachine();
    return ends[0]!;
  }
}

describe("a snapshot build", () => {
  test("lets its thread collect garbage after every entry, however small the entries are", () => {
    const workshop = new Workshop();
    const hashes: number[] = [];
    workshop.make(orderFor(60), () => void hashes.push(workshop.machine.stateHash()));
    expect(hashes).toEqual(log.slice(0, 60).map(({ index }) => machineAt(index).stateHash()));
  });

  // Rule D8.
  test("produces the same bytes as the loop's machine, from scratch or from the previous snapshot", () => {
    const workshop = new Workshop();
    let base: Snapshot | undefined;
    for (const index of [200, 430, 600]) {
      const { snapshot } = workshop.make(orderFor(index, base));
      expect(snapshot).toMatchObject({ index, configuration });
      const wanted = contentOf(machineAt(index));
      expect(readSnapshot(workshop.files, 0, snapshot!, 0, snapshot!.totalBytes)).toEqual(wanted);
      base = snapshot;
    }
    expect(new SnapshotStore(workshop.files).newest(0)).toEqual(base);
  });

  // Rule D8.
  test("fails if its state differs from the loop's (rule R8)", () => {
    const workshop = new Workshop();
    workshop.read = (from, to) => log.slice(from - 1, to).map((entry) => ({ ...entry, leaseTimeMs: 1 }));
    expect(workshop.make(orderFor(300)).failure).toMatchObject({ reason: "diverged" });
    expect(workshop.files.list()).toEqual([]);
  });

  test("fails if the previous snapshot is damaged, even if it still decodes", () => {
    const workshop = new Workshop();
    const { snapshot: base } = workshop.make(orderFor(200));
    const name = workshop.files.list()[0] ?? "";
    for (const fromEnd of [1, 40, base!.totalBytes]) {
      const at = workshop.files.size(name) - fromEnd;
      const [byte = 0] = workshop.files.read(name, at, 1);
      workshop.files.write(name, at, Uint8Array.of(byte ^ 0x10));
      expect(workshop.make(orderFor(300, base)).failure).toMatchObject({ reason: "damaged" });
      workshop.files.write(name, at, Uint8Array.of(byte));
    }
    expect(workshop.make(orderFor(300, base)).failure).toBeUndefined();
  });

  test("fails on a damaged log or a full disk, and leaves no files behind", () => {
    const workshop = new Workshop();
    workshop.read = () => {
      throw new LogCorruptError("segment", 1, "a bit");
    };
    expect(workshop.make(orderFor(300)).failure).toMatchObject({ reason: "damaged" });
    const full = new Workshop();
    full.files.roomBytes = 100;
    expect(full.make(orderFor(300)).failure).toMatchObject({ reason: "noRoom" });
    expect(full.files.list()).toEqual([]);
  });

  test("fails if an entry crashes the state machine", () => {
    const workshop = new Workshop();
    workshop.machine.apply = () => {
      throw new Error("a poisonous entry");
    };
    expect(workshop.make(orderFor(300)).failure).toEqual({ reason: "died", message: "Error: a poisonous entry" });
  });
});
