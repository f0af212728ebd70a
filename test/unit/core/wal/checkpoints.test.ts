import { describe, expect, test } from "bun:test";
import type { Snapshot } from "../../../../src/core/raft/types.ts";
import { MemoryCheckpoints } from "../../../../src/sim/fakes/memory-checkpoints.ts";
import { MemorySnapshotFiles } from "../../../../src/sim/fakes/memory-snapshot-files.ts";
import { CheckpointWriter } from "../../../../src/core/wal/checkpoint-writer.ts";
import { isNoRoom } from "../../../../src/core/wal/errors.ts";
import { SnapshotStore } from "../../../../src/core/wal/snapshot-store.ts";
import { SnapshotWriter } from "../../../../src/core/wal/snapshot-writer.ts";
import {
  configuration,
  contentOf,
  factsOf,
  makeCheckpoint,
  openCheckpoints,
  SHARD,
  stateAt,
} from "../../../support/storage/checkpoint-states.ts";

class Place {
  readonly files = new MemorySnapshotFiles();
  readonly databases = new MemoryCheckpoints();
  store = this.open();

  open(): SnapshotStore {
    return (this.store = new SnapshotStore(this.files, undefined, openCheckpoints(this.databases)));
  }

  make(index: number, firstPage: number): Snapshot {
    let made: Snapshot | undefined;
    makeCheckpoint(this.databases, this.store, [index, firstPage], (error, snapshot) => {
      if (snapshot === undefined) throw error ?? new Error("no checkpoint");
      made = snapshot;
    });
    this.store.prune(SHARD, () => false);
    return made!;
  }

  read(snapshot: Snapshot): Uint8Array | undefined {
    return this.store.read(SHARD, snapshot, 0, snapshot.totalBytes);
  }

  /** Ids of the pages that are stored, in all databases. */
  get pages(): number[] {
    return this.databases
      .list()
      .flatMap((name) => this.databases.open(name).ids("piece"))
      .filter((id) => id > 0);
  }
}

const range = (from: number, to: number): number[] => Array.from({ length: to - from + 1 }, (_, i) => from + i);

describe("checkpoints of a shard", () => {
  test("are deleted when the node leaves the shard, and later ones use a new database", () => {
    const place = new Place();
    const old = place.make(30, 1);
    const release = place.store.pin(SHARD, old);
    place.store.forget(SHARD);
    expect(place.read(old)).toEqual(contentOf(stateAt(30, 1)));
    release();
    place.store.forget(SHARD);
    expect(place.databases.list()).toEqual([]);
    expect(place.open().newest(SHARD)).toBeUndefined();
    const next = place.make(50, 3);
    expect(place.read(next)).toEqual(contentOf(stateAt(50, 3)));
  });

  test("have the same bytes and digest as a snapshot of the state", () => {
    const place = new Place();
    const snapshot = place.make(30, 1);
    expect(snapshot).toEqual(factsOf(30, 1));
    const content = contentOf(stateAt(30, 1));
    expect(place.read(snapshot)).toEqual(content);
    for (const [offset, length] of [
      [0, 1],
      [11, 2],
      [500, 3_000],
      [snapshot.totalBytes - 5, 5],
      [700, 0],
    ] as const) {
      expect(place.store.read(SHARD, snapshot, offset, length)).toEqual(content.slice(offset, offset + length));
    }
    expect(place.store.newest(SHARD)).toEqual(snapshot);
    expect(new SnapshotStore(place.files, undefined, openCheckpoints(place.databases)).newest(SHARD)).toEqual(snapshot);
  });

  test("write only new pages and load no stored page", () => {
    const place = new Place();
    place.make(30, 1);
    const loaded: number[] = [];
    const target = place.store.target(SHARD)!;
    const rows = place.databases.open(target.database);
    const put: number[] = [];
    const watched = Object.assign(Object.create(rows), {
      put: (table: "piece" | "outline", id: number, bytes: Uint8Array) => {
        if (table === "piece" && id > 0) put.push(id);
        rows.put(table, id, bytes);
      },
    });
    const point = { index: 33, term: 1, leaseTimeMs: 33, configuration };
    const writer = new CheckpointWriter(watched, SHARD, point, target.kept);
    for (const piece of stateAt(33, 3)) {
      if (piece instanceof Uint8Array) writer.write(piece);
      else writer.write({ id: piece.id, load: () => (loaded.push(piece.id), piece.load()) });
    }
    let made: Snapshot | undefined;
    writer.finish((_, snapshot) => (made = snapshot));
    expect(made!).toEqual(factsOf(33, 3));
    expect(loaded).toEqual([31, 32, 33]);
    expect(put).toEqual([31, 32, 33]);
  });

  // Rule D8.
  test("keep only the pages of the two newest checkpoints and the one before them", () => {
    const place = new Place();
    place.make(10, 1);
    place.make(20, 8);
    const third = place.make(30, 15);
    expect(place.pages).toEqual(range(1, 30));
    place.make(31, 16);
    expect(place.pages).toEqual(range(8, 31));
    expect(place.read(third)).toEqual(contentOf(stateAt(30, 15)));
  });

  test("are kept while pinned", () => {
    const place = new Place();
    const first = place.make(10, 1);
    const release = place.store.pin(SHARD, first);
    for (const index of [20, 30, 40]) place.make(index, index - 5);
    expect(place.read(first)).toEqual(contentOf(stateAt(10, 1)));
    release();
    place.make(50, 45);
    place.make(51, 45);
    expect(place.read(first)).toBeUndefined();
    expect(Math.min(...place.pages)).toBeGreaterThan(10);
  });

  test("let the log be compacted up to the older of two", () => {
    const place = new Place();
    place.make(10, 1);
    expect(place.store.compactableIndex(SHARD)).toBe(0);
    place.make(20, 1);
    expect(place.store.compactableIndex(SHARD)).toBe(10);
    expect(place.open().compactableIndex(SHARD)).toBe(10);
  });

  test("can follow local and received snapshot files", () => {
    const place = new Place();
    const writer = new SnapshotWriter(place.files, SHARD, { index: 10, term: 1, leaseTimeMs: 10, configuration });
    for (const piece of stateAt(10, 1)) writer.write(piece instanceof Uint8Array ? piece : contentOf([piece]));
    writer.finish(() => {});
    const former = place.open().newest(SHARD)!;
    expect(former).toEqual(factsOf(10, 1));
    expect(place.read(former)).toEqual(contentOf(stateAt(10, 1)));
    place.make(20, 1);
    expect(place.open().previous(SHARD, factsOf(20, 1))).toEqual(former);
    place.make(30, 1);
    expect(place.files.list()).toEqual([]);
  });

  test("change nothing when the disk is full", () => {
    const place = new Place();
    const first = place.make(10, 1);
    const pages = place.pages;
    place.databases.roomBytes = 1_000;
    const ends: (Error | undefined)[] = [];
    makeCheckpoint(place.databases, place.store, [20, 1], (error) => ends.push(error));
    expect(ends.map((error) => error && isNoRoom(error))).toEqual([true]);
    expect(place.open().newest(SHARD)).toEqual(first);
    expect(place.pages).toEqual(pages);
    place.databases.roomBytes = Infinity;
    expect(place.make(20, 1)).toEqual(factsOf(20, 1));
  });

  // Rule D8.
  test("detect any flipped bit, after which a new database is started", () => {
    for (const [table, id] of [
      ["outline", 20],
      ["piece", 15],
      ["piece", 5],
      ["piece", -4],
    ] as const) {
      const place = new Place();
      const first = place.make(10, 1);
      place.make(20, 1);
      const [name = ""] = place.databases.list();
      const rows = place.databases.open(name);
      const bytes = rows.read(table, id)!.slice();
      bytes[bytes.length >> 1]! ^= 4;
      rows.put(table, id, bytes);
      rows.commit(() => {});
      place.open();
      // Both checkpoints need the page that the first one wrote.
      const left = id === 5 ? undefined : first;
      expect(place.store.newest(SHARD)).toEqual(left!);
      expect(place.store.damaged(SHARD)).toEqual([name]);
      expect(place.store.target(SHARD)).toEqual({ database: "1-2.checkpoints", kept: [] });
      place.make(30, 1);
      const last = place.make(40, 1);
      expect(place.databases.list()).toEqual(["1-2.checkpoints"]);
      expect(place.read(last)).toEqual(contentOf(stateAt(40, 1)));
    }
  });

  test("start a new database if damage is found while sending to a follower", () => {
    const place = new Place();
    place.make(10, 1);
    const second = place.make(20, 1);
    const [name = ""] = place.databases.list();
    const rows = place.databases.open(name);
    rows.put("piece", 5, new Uint8Array(500));
    rows.commit(() => {});
    expect(() => place.read(second)).toThrow("piece 5 of a checkpoint is damaged");
    place.make(30, 6);
    place.make(40, 6);
    expect(place.databases.list()).toEqual(["1-2.checkpoints"]);
  });

  test("move to a new database when the old one is mostly unused space", () => {
    const place = new Place();
    place.make(100, 1);
    for (const index of [101, 102, 103, 104]) place.make(index, index);
    expect(place.databases.list()).toEqual(["1-2.checkpoints"]);
    expect(place.read(factsOf(104, 104))).toEqual(contentOf(stateAt(104, 104)));
  });
});
