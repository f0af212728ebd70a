import { expect, test } from "bun:test";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { MemoryCheckpoints } from "../../../../src/sim/fakes/memory-checkpoints.ts";
import { MemorySnapshotFiles } from "../../../../src/sim/fakes/memory-snapshot-files.ts";
import { SnapshotStore } from "../../../../src/core/wal/snapshot-store.ts";
import { fixedAndVariedSeeds } from "../../../support/seed.ts";
import {
  contentOf,
  factsOf,
  makeCheckpoint,
  openCheckpoints,
  SHARD,
  stateAt,
} from "../../../support/storage/checkpoint-states.ts";

/** One node's databases across restarts, and the checkpoints reported as durable. */
class Node {
  private readonly files = new MemorySnapshotFiles();
  private readonly databases = new MemoryCheckpoints({ delayed: true });
  private newest = 0;
  private compactable = 0;
  private highest = 0;
  private firstPage = 1;
  private readonly firstPages = new Map<number, number>();
  taken = 0;

  constructor(private readonly random: Prng) {}

  live(): void {
    const { databases, random } = this;
    const store = new SnapshotStore(this.files, undefined, openCheckpoints(databases));
    this.check(store);
    let isMaking = false;
    for (let steps = random.int(40); steps > 0; steps--) {
      if (isMaking || random.int(3) === 0) databases.pump();
      else {
        isMaking = true;
        this.make(store, () => (isMaking = false));
      }
      store.prune(SHARD, () => false);
    }
    if (random.int(2) === 0) databases.crashProcess();
    else databases.crashPower(() => random.next());
  }

  /** Checks that the checkpoint reported as durable exists, and that every existing one is intact. */
  private check(store: SnapshotStore): void {
    expect(store.damaged(SHARD)).toEqual([]);
    const { newest } = store.recovered.get(SHARD) ?? {};
    expect(newest?.index ?? 0).toBeGreaterThanOrEqual(this.newest);
    expect(store.compactableIndex(SHARD)).toBeGreaterThanOrEqual(this.compactable);
    for (let each = newest; each !== undefined; each = store.previous(SHARD, each)) {
      const firstPage = this.firstPages.get(each.index) ?? 0;
      expect(each).toEqual(factsOf(each.index, firstPage));
      const content = store.read(SHARD, each, 0, each.totalBytes) ?? new Uint8Array(0);
      expect(Buffer.compare(content, contentOf(stateAt(each.index, firstPage)))).toBe(0);
    }
  }

  private make(store: SnapshotStore, ended: () => void): void {
    const { random } = this;
    const index = (this.highest += 1 + random.int(12));
    this.firstPage = Math.max(this.firstPage, index - random.int(20));
    this.firstPages.set(index, this.firstPage);
    makeCheckpoint(this.databases, store, [index, this.firstPage], (error) => {
      if (error !== undefined) throw error;
      this.newest = index;
      this.compactable = store.compactableIndex(SHARD);
      this.taken += 1;
      ended();
    });
  }
}

// Rule D8.
test("no process crash or power cut loses a durable checkpoint or its pages", () => {
  let taken = 0;
  for (const seed of fixedAndVariedSeeds(1, 80)) {
    const node = new Node(new Prng(seed));
    try {
      for (let life = 0; life < 10; life++) node.live();
    } catch (error) {
      throw new Error(`seed ${seed}: ${String(error)}`, { cause: error });
    }
    taken += node.taken;
  }
  expect(taken).toBeGreaterThan(500);
});
