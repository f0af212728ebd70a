/*
 * The stores of a shard (rules S1–S5 in docs/internals/rules.md). A store is an ordered map of keys to values. It is in
 * the shard of the queue with the same name, and exists while it has a key or a dedupe id.
 *
 * A *transaction* (`commit.ts`) checks all its conditions and limits, and then applies everything in one log entry. It
 * takes the next position of the shard's topics as its *version*. Those positions follow the wall clock, so no version
 * repeats after a restore.
 *
 * - Each key is a row (`keys.ts`), found by its hash. `key-index.ts` also keeps the keys in order, for listings.
 * - An *effect* is a message, event or job that a transaction sends to a *target*, which may be in another shard. It
 *   waits in the *outbox* (`outbox.ts`), in one *lane* for each store and target, until the shard's leader has forwarded
 *   it (`effects.ts`).
 * - The *feed* (`feed.ts`) has the latest changes, for listeners. It is not replicated state.
 * - `expiry.ts` removes expired keys and dedupe ids, and the rows of deleted stores.
 */
import type { JobTable } from "../jobs/table.ts";
import type { limits } from "../kernel/limits.ts";
import type { BlockReader, Frozen } from "../kernel/snapshot-blocks.ts";
import type { SnapshotPiece } from "../kernel/snapshot-pages.ts";
import type { Steps } from "../kernel/steps.ts";
import { blob, name, optional, string, struct, type ValueOf, varint } from "../machine/fields.ts";
import type { QueueState } from "../queue/state.ts";
import { CachedPages, type PageCache } from "../rows/page-cache.ts";
import { RowStore, type StoreDependencies } from "../rows/row-store.ts";
import type { Shard } from "../tenant/tenant.ts";
import type { TopicTable } from "../topics/table.ts";
import { ChangeFeed } from "./feed.ts";
import { NEVER, targetKind, targetName } from "./fields.ts";
import { KeyIndex } from "./key-index.ts";

export type StoreLimit = "maxStores" | "maxShardStoreKeys" | "maxShardStoreBytes" | "maxLanes" | "maxLaneBytes";
type Tuning = "maxStoreFeedBytes" | "maxStoreStep" | "keyBlockBytes";

export interface StoreTableDependencies extends StoreDependencies {
  readonly limits: StoreDependencies["limits"] &
    Readonly<Record<keyof Pick<typeof limits, StoreLimit | Tuning>, number>>;
  /** The lease time of the entry that is being applied. */
  readonly nowMs: number;
  readonly pageCache: PageCache;
}

/**
 * The stores' pages are a little smaller than others. A page ends with the value that fills it, and with this room a page
 * of heads still fits into one block of the node's file of pages.
 */
const PAGE_FRACTION = 7 / 8;

export type StoreHost = Shard<{
  readonly stores: StoreTable;
  readonly queues: QueueState;
  readonly topics: TopicTable;
  readonly jobs: JobTable;
}>;

const laneHead = struct({
  /** The scope of the lane's effects. */
  serial: varint,
  store: name,
  kind: targetKind,
  target: targetName,
  /** The limit by which the target has refused the lane's first effect. */
  blockedBy: optional(string),
});
export type LaneHead = ValueOf<typeof laneHead>;

/** The order of these tables is part of the snapshot's format. */
function declareTables(rows: RowStore) {
  return {
    /**
     * The stores by name, with the scope of their rows. The score is a lease time before which nothing of the store
     * expires.
     */
    stores: rows.table(varint, ["all"]),
    /** The scopes of deleted stores that still have rows. */
    deleted: rows.table(varint, ["all"]),
    /** The score is the key's deadline, or `NEVER`. `value` is empty if the row's body holds the value. */
    keys: rows.table(struct({ version: varint, bytes: varint, value: blob }), ["all"]).weighScopes(),
    /** See `key-index.ts`. */
    blocks: rows.table(blob, ["all"]),
    /** The dedupe ids, with the version of their transactions. The score is the end of the id's window. */
    ids: rows.table(varint, ["all"]).weighScopes(),
    /** The score is the lane's slot. */
    lanes: rows.table(laneHead, ["all"]),
    /** The score is the effect's position, the head is the lease time of its commit, and the body is the effect. */
    effects: rows.table(varint, ["all"]).weighScopes(),
    /** For each source shard and slot, the position of the last effect that has entered a target in this shard. */
    marks: rows.table(varint, ["all"]),
  };
}

export class StoreTable {
  readonly pages: CachedPages;
  readonly rows: RowStore;
  readonly tables: ReturnType<typeof declareTables>;
  readonly index: KeyIndex;
  readonly feed: ChangeFeed;
  /** The stores with new changes or effects. Not replicated. The table's owner reads and clears the set. */
  readonly touched = new Set<string>();
  /** Likewise, the slots of the lanes with new effects. */
  readonly filledSlots = new Set<number>();

  constructor(readonly deps: StoreTableDependencies) {
    const pageBytes = Math.ceil(deps.limits.pageBytes * PAGE_FRACTION);
    this.pages = new CachedPages(deps, deps.pageCache, { ...deps.limits, pageBytes });
    this.rows = new RowStore(this.pages);
    this.tables = declareTables(this.rows);
    this.index = new KeyIndex(this.tables.blocks, deps.limits.keyBlockBytes);
    this.feed = new ChangeFeed(deps.limits.maxStoreFeedBytes);
  }

  /** The scope of a store's rows, or 0 if the store does not exist. */
  scopeOf(store: string): number {
    return this.tables.stores.get(0, store)?.head ?? 0;
  }

  /** The lease time at which `expireStores` has work. */
  get nextDueMs(): number | undefined {
    const { stores, deleted } = this.tables;
    if (deleted.size > 0) return this.deps.nowMs;
    if (stores.size === 0) return undefined;
    const dueMs = stores.firstScore({ scope: 0 });
    return dueMs === NEVER ? undefined : dueMs;
  }

  /** Captures the state for a snapshot. The caller must keep its pages until the result has been written. */
  freeze(): Frozen<SnapshotPiece> {
    const writeIndex = this.index.freeze();
    const writeRows = this.rows.freeze();
    return function* (out) {
      yield* writeIndex(out);
      yield* writeRows(out);
    };
  }

  *read(input: BlockReader): Steps {
    yield* this.index.read(input);
    yield* this.rows.read(input);
  }
}
