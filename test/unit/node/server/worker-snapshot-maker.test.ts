import { describe, expect, spyOn, test } from "bun:test";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { Capture, freezeState } from "../../../../src/node/engine/snapshots/capture.ts";
import type { SnapshotFailure, SnapshotOrder } from "../../../../src/node/engine/snapshots/snapshot-maker.ts";
import { FileVolume } from "../../../../src/node/io/disk/file-volume.ts";
import { SnapshotDirectory } from "../../../../src/node/io/disk/snapshot-directory.ts";
import { SqliteCheckpoints } from "../../../../src/node/io/sqlite/checkpoints.ts";
import { crc32c } from "../../../../src/core/kernel/crc32c.ts";
import { snapshotBytes } from "../../../../src/core/kernel/snapshot-pages.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import { encodeCommand } from "../../../../src/core/shard/commands.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import type { Entry, Snapshot } from "../../../../src/core/raft/types.ts";
import { machineOf, openCheckpoints } from "../../../../src/node/server/plumbing/groups/group-kinds.ts";
import {
  type WorkerMakerDependencies,
  WorkerSnapshotMaker,
} from "../../../../src/node/server/plumbing/snapshots/worker-snapshot-maker.ts";
import type { SegmentedLog } from "../../../../src/core/wal/log.ts";
import { openLog } from "../../../../src/core/wal/open-log.ts";
import { readSnapshot } from "../../../../src/core/wal/snapshot-content.ts";
import { SnapshotStore } from "../../../../src/core/wal/snapshot-store.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { countingIdentity } from "../../../support/storage/wal.ts";
import { encodeEntry, randomLog } from "../../core/locks/random-log.ts";
import { contentOf } from "../../core/locks/snapshots.ts";
import { BASE_LEVEL, encodeFeatureLevel } from "../../../../src/core/kernel/feature-level.ts";

const configuration = { voters: [1], learners: [] };
const raising: Entry = { index: 1, term: 1, kind: "feature", leaseTimeMs: 1, payload: encodeFeatureLevel(BASE_LEVEL) };
const all: readonly Entry[] = [
  raising,
  ...randomLog(3, 400).map((entry, i) => ({ ...encodeEntry(entry, i + 2), term: 1 })),
];

/** Entries that publish large messages, most of which get paged out. */
function publishes(count: number): Entry[] {
  const plain = { delayMs: 0, priority: 0, dedupeId: undefined, groupKey: undefined, expiresMs: 0 };
  const messages = Array.from({ length: 40 }, () => ({ ...plain, body: new Uint8Array(12_000).fill(7) }));
  return Array.from({ length: count }, (_, i): Entry => {
    if (i === 0) return raising;
    const command = i === 1 ? ({ type: "registerIngress", node: "node1" } as const) : undefined;
    const publish = { type: "publish", queue: "jobs", wallMs: 1, messages } as const;
    const envelope = { ingress: 1, sequence: i + 1, floor: 1, idempotencyKey: undefined, command: command ?? publish };
    return { index: i + 1, term: 1, kind: "command", leaseTimeMs: 1, payload: encodeCommand(envelope) };
  });
}

/** A data directory with a log in it. */
class Place implements AsyncDisposable {
  private readonly temporary = temporaryDirectory();
  readonly logDirectory = this.make("wal");
  readonly snapshotDirectory = this.make("snapshots");
  readonly files = new SnapshotDirectory(this.snapshotDirectory);
  private readonly volume = new FileVolume(this.logDirectory);

  async openLog(entries = all, segmentBytes = 65_536): Promise<SegmentedLog> {
    const log = await new Promise<SegmentedLog>((resolve, reject) => {
      const options = { identity: countingIdentity(), segmentBytes };
      openLog(this.volume, options, (error, opened) => (opened === undefined ? reject(error) : resolve(opened)));
    });
    for (let at = 0; at < entries.length; at += 400) {
      const some = entries.slice(at, at + 400);
      await new Promise<void>((resolve, reject) =>
        log.flush(
          [0, 1].map((group) => ({ type: "entries", group, entries: some })),
          (error) => (error ? reject(error) : resolve()),
        ),
      );
    }
    return log;
  }

  maker(others: Partial<WorkerMakerDependencies> = {}): WorkerSnapshotMaker {
    const { logDirectory, snapshotDirectory, files } = this;
    return new WorkerSnapshotMaker({ logDirectory, snapshotDirectory, files, ...others });
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.files.close();
    await this.volume.close();
    this.temporary[Symbol.dispose]();
  }

  private make(name: string): string {
    const path = join(this.temporary.path, name);
    mkdirSync(path);
    return path;
  }
}

function orderFor(log: SegmentedLog, index: number, base?: Snapshot, group = 0): SnapshotOrder {
  const machine = new ControlMachine();
  for (const entry of all.slice(0, index)) machine.apply(entry, () => {});
  const { leaseTimeMs } = all[index - 1]!;
  const { excerpt } = log.pin(group, (base?.index ?? 0) + 1, index);
  const point = { index, term: 1, leaseTimeMs, configuration };
  return { group, base, excerpt, point, stateHash: machine.stateHash() };
}

interface Made {
  readonly failure: SnapshotFailure | undefined;
  readonly snapshot: Snapshot | undefined;
}

function made(maker: WorkerSnapshotMaker, order: SnapshotOrder): Promise<Made> {
  return new Promise((resolve) => maker.make(order, (failure, snapshot) => resolve({ failure, snapshot })));
}

describe("the snapshot worker", () => {
  // Rule D10.
  test("builds the same snapshot as the live machine, from scratch or from the previous snapshot", async () => {
    await using place = new Place();
    const log = await place.openLog();
    const maker = place.maker();
    let base: Snapshot | undefined;
    for (const index of [150, 400]) {
      const { failure, snapshot } = await made(maker, orderFor(log, index, base));
      expect(failure).toBeUndefined();
      const machine = new ControlMachine();
      for (const entry of all.slice(0, index)) machine.apply(entry, () => {});
      expect(readSnapshot(place.files, 0, snapshot!, 0, snapshot!.totalBytes)).toEqual(contentOf(machine));
      base = snapshot;
    }
    expect(new SnapshotStore(place.files).newest(0)).toEqual(base);
    await maker.close();
  });

  test("continues from its last lock table, and loads the file for any other base", async () => {
    await using place = new Place();
    const log = await place.openLog();
    const maker = place.maker();
    const { snapshot: first } = await made(maker, orderFor(log, 100));
    for (const name of place.files.list()) rmSync(join(place.snapshotDirectory, name));
    const { snapshot: second } = await made(maker, orderFor(log, 200, first));
    expect(second?.index).toBe(200);
    expect((await made(maker, orderFor(log, 300, first))).snapshot).toBeUndefined();
    expect((await made(maker, orderFor(log, 300, second))).snapshot?.index).toBe(300);
    await maker.close();
  });

  test("gives up its last lock table when memory is tight, but not a running build", async () => {
    await using place = new Place();
    const log = await place.openLog();
    const maker = place.maker();
    const building = made(maker, orderFor(log, 100));
    maker.shrink();
    const { snapshot: first } = await building;
    expect(first?.index).toBe(100);
    for (const name of place.files.list()) rmSync(join(place.snapshotDirectory, name));
    maker.shrink();
    expect((await made(maker, orderFor(log, 200, first))).snapshot).toBeUndefined();
    await maker.close();
  });

  test("stores a shard's snapshot in a database, and starts from the previous one without loading its pages", async () => {
    await using place = new Place();
    const entries = publishes(60);
    const log = await place.openLog(entries, 64 * 1024 * 1024);
    const maker = place.maker();
    const open = (): SnapshotStore =>
      new SnapshotStore(place.files, undefined, openCheckpoints(new SqliteCheckpoints(place.snapshotDirectory)));
    let store = open();
    for (const index of [55, 60]) {
      const base = store.newest(1);
      const machine = new ShardMachine();
      for (const entry of entries.slice(0, index)) machine.apply(entry, () => {});
      const { excerpt } = log.pin(1, (base?.index ?? 0) + 1, index);
      const point = { index, term: 1, leaseTimeMs: 1, configuration };
      const places = { base, baseDatabase: base && store.database(1, base), target: store.target(1) };
      const order = { group: 1, ...places, excerpt, point, stateHash: machine.stateHash() };
      const { failure, snapshot } = await made(maker, order);
      expect(failure).toBeUndefined();
      const content = Buffer.concat([...snapshotBytes(machine.snapshot())]);
      expect(snapshot).toMatchObject({ index, totalBytes: content.length, digest: crc32c(content) });
      store.checkpoints?.close();
      store = open();
      expect(store.newest(1)).toEqual(snapshot!);
      const pages = store.content(1, snapshot!).pages;
      expect(pages?.has(1)).toBe(true);
      pages?.close();
    }
    expect(place.files.list().filter((name) => !name.startsWith("1-1.checkpoints"))).toEqual([]);
    store.checkpoints?.close();
    await maker.close();
  });

  test.each(["disk", "memory"])(
    "stays after a large capture only if its pages are on disk: %s",
    async (where) => {
      await using place = new Place();
      const machine = where === "disk" ? machineOf("queue", place.snapshotDirectory) : new ShardMachine();
      for (const entry of publishes(75)) machine.apply(entry, () => {});
      const state = freezeState(machine);
      // No entry follows, so all of the state can count as frozen.
      const capture = new Capture(75, { ...state, frozen: [...machine.snapshot()].values() });
      while (!capture.isComplete) capture.encodeFrozen();
      const order = orderFor(await place.openLog(), 75, undefined, 1);
      using post = spyOn(Worker.prototype, "postMessage");
      using terminate = spyOn(Worker.prototype, "terminate");
      const maker = place.maker();
      const { snapshot } = await made(maker, {
        ...order,
        excerpt: { ...order.excerpt, from: 76 },
        stateHash: machine.stateHash(),
        captured: { pieces: capture.pieces, checksum: capture.checksum },
      });
      expect(snapshot?.totalBytes).toBeGreaterThan(32 * 2 ** 20);
      // The idle workers of other tests may end meanwhile.
      expect(terminate.mock.contexts.includes(post.mock.contexts[0])).toBe(where === "memory");
      machine.close?.();
      await maker.close();
    },
    30_000,
  );

  test("selects the state machine by the group's kind", async () => {
    await using place = new Place();
    const log = await place.openLog();
    const maker = place.maker({ kindOf: (group) => (group === 1 ? "control" : "queue") });
    const { snapshot } = await made(maker, orderFor(log, 150, undefined, 1));
    const machine = new ControlMachine();
    for (const entry of all.slice(0, 150)) machine.apply(entry, () => {});
    expect(readSnapshot(place.files, 1, snapshot!, 0, snapshot!.totalBytes)).toEqual(contentOf(machine));
    // The wrong kind of machine reaches a different state, which is detected.
    expect((await made(maker, orderFor(log, 150))).failure?.reason).toBe("diverged");
  });

  test("reports a failure and then handles the next order", async () => {
    await using place = new Place();
    const log = await place.openLog();
    const maker = place.maker();
    const order = orderFor(log, 100);
    expect((await made(maker, { ...order, stateHash: 1 })).failure).toMatchObject({ reason: "diverged" });
    expect((await made(maker, order)).snapshot).toMatchObject({ index: 100 });
  });

  test("reports a crash as a failure and removes its partial files", async () => {
    await using place = new Place();
    const log = await place.openLog();
    place.files.create("0-0000000000000100-1-0.tmp");
    const maker = place.maker({ logDirectory: "/nowhere/at/all" });
    const { failure } = await made(maker, orderFor(log, 100));
    expect(failure?.reason).toBe("disk");
    const slow = place.maker({ deadlineMs: 0 });
    const late = await made(slow, orderFor(log, 100));
    expect(late.failure).toEqual({ reason: "died", message: "timed out after 0 ms" });
    expect(place.files.list()).toEqual([]);
    await slow.close();
  });

  test("neither calls back nor touches files after the node stops", async () => {
    await using place = new Place();
    const log = await place.openLog();
    const maker = place.maker();
    let told = false;
    maker.make(orderFor(log, 400), () => {
      told = true;
    });
    await maker.close();
    expect(told).toBe(false);
  });
});
