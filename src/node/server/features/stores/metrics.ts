import type { LaneView, Outcome } from "../../../../core/stores/fields.ts";
import { allLanes, viewLane } from "../../../../core/stores/outbox.ts";
import type { StoreTable } from "../../../../core/stores/table.ts";
import type { HostedShard } from "../../plumbing/shards/hosted-shard.ts";
import { labels, type Exposition, type SubsystemMetrics } from "../../plumbing/telemetry/exposition.ts";
import { limits } from "../../../../core/kernel/limits.ts";

/** What this node has served since it started. */
export interface StoreCounters {
  readonly transactions: Record<Outcome["type"], number>;
  keysRead: number;
  gaps: number;
}

interface MetricSources {
  readonly shards: readonly HostedShard[];
  readonly counters: StoreCounters;
  readonly waitingReads: () => number;
  /** The most stores that get their own metric series. */
  readonly limit: number;
}

/** Only a shard's leader reports its stores, as with queues. */
export function storeMetrics({ shards, counters, waitingReads, limit }: MetricSources): SubsystemMetrics {
  return {
    text(page, mayShow) {
      const led = shards.filter((shard) => shard.leads());
      const tables = led.map((shard) => shard.machine.stores);
      const sum = (read: (table: StoreTable) => number): number =>
        tables.reduce((total, each) => total + read(each), 0);
      page.addAll([
        [
          "mufakat_stores",
          "gauge",
          "Stores in the shards that this node leads.",
          sum((each) => each.tables.stores.size),
        ],
        ["mufakat_stores_keys", "gauge", "Keys of those stores.", sum((each) => each.tables.keys.size)],
        ["mufakat_stores_dedupe_ids", "gauge", "Dedupe ids of those stores.", sum((each) => each.tables.ids.size)],
        ["mufakat_stores_bytes", "gauge", "Bytes of those stores, with their effects.", sum((each) => each.rows.bytes)],
        [
          "mufakat_stores_fill_ratio",
          "gauge",
          "How near the fullest of those shards is to its limit on stores, keys or bytes. At 1, it refuses new ones.",
          Math.max(0, ...tables.map(fillOf)),
        ],
        [
          "mufakat_stores_effects",
          "gauge",
          "Committed messages, events and jobs of those stores that are on their way to their targets.",
          sum((each) => each.tables.effects.size),
        ],
        ["mufakat_store_keys_read_total", "counter", "Keys that this node has read or listed.", counters.keysRead],
        ["mufakat_store_gaps_total", "counter", "Replies that told a store's listener of a gap.", counters.gaps],
        ["mufakat_store_waiting_reads", "gauge", "Reads that wait for a store's change on this node.", waitingReads()],
      ]);
      page.add(
        "mufakat_store_transactions_total",
        "counter",
        "Writes and transactions that this node has answered: committed, duplicate, failed on a condition, or at a limit.",
        Object.entries(counters.transactions).map(([outcome, count]) => [labels({ outcome }), count]),
      );
      const lanes = led.flatMap((shard) =>
        allLanes(shard.machine.stores).map((lane) => viewLane(shard.machine.stores, lane, shard.leaseTimeMs())),
      );
      const longestFirst = lanes.filter(({ store }) => mayShow(store, "stores")).sort((a, b) => b.ageMs - a.ageMs);
      const byStore = [...Map.groupBy(longestFirst, ({ store }) => store)].slice(0, limit);
      addEffects(page, byStore);
    },
  };
}

/** @param byStore the stores that get their own series, with their lanes */
function addEffects(page: Exposition, byStore: readonly (readonly [string, LaneView[]])[]): void {
  const addLargest = (name: string, help: string, read: (lane: LaneView) => number): void =>
    page.add(
      name,
      "gauge",
      help,
      byStore.map(([store, own]) => [labels({ store }), Math.max(...own.map(read))]),
    );
  page.add(
    "mufakat_store_blocked_effects",
    "gauge",
    "The store's effects whose target refuses them.",
    byStore.map(([store, own]) => [
      labels({ store }),
      own.reduce((total, { effects, blockedBy }) => total + (blockedBy === undefined ? 0 : effects), 0),
    ]),
  );
  addLargest(
    "mufakat_store_effect_age_seconds",
    "Age of the store's oldest waiting effect.",
    ({ ageMs }) => ageMs / 1000,
  );
  addLargest(
    "mufakat_store_effects_fill_ratio",
    "How near the store's waiting effects are to their limit for one target. At 1, it refuses transactions for that target.",
    ({ bytes }) => bytes / limits.maxLaneBytes,
  );
}

function fillOf({ tables: { stores, keys, ids }, rows }: StoreTable): number {
  return Math.max(
    stores.size / limits.maxStores,
    (keys.size + ids.size) / limits.maxShardStoreKeys,
    rows.bytes / limits.maxShardStoreBytes,
  );
}
