import { ApiError, limitAdvice } from "../../../../api/errors.ts";
import { type JsonBytes, JsonText } from "../../../../api/json-text.ts";
import { shownName } from "../../../../api/names.ts";
import { getKey, listKeys, readChanges, readKeys } from "../../../../api/stores/keys.ts";
import { listStores, storeStatistics } from "../../../../api/stores/views.ts";
import {
  ABSENT,
  type Change,
  type ChangePage,
  type Entry,
  type LaneView,
  type StoreView,
} from "../../../../core/stores/fields.ts";
import * as core from "../../../../core/stores/read.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";
import { queryShard } from "../../plumbing/shards/shard-client.ts";
import type { WaitingRead, WaitingReader } from "../../plumbing/shards/waiting-reader.ts";
import { UNREACHABLE } from "./forwarder.ts";
import type { StoreCounters } from "./metrics.ts";
import type { StoreShards } from "./store-shards.ts";
import { showVersion } from "./transactions.ts";

export interface ReadDependencies {
  readonly shards: StoreShards;
  readonly reader: WaitingReader;
  readonly counters: StoreCounters;
}

export function readOperations(register: Register, { shards, reader, counters }: ReadDependencies): void {
  const read = async (store: string, keys: readonly string[]): Promise<readonly Entry[]> => {
    const { entries } = await queryShard(shards.of(store), { type: "storeEntries", store, keys }, "storeEntries");
    if (entries === undefined) throw new ApiError("limit", { details: { limit: "maxStoreReadBytes" } });
    counters.keysRead += keys.length;
    return entries;
  };

  register(getKey, async ({ store, key }) => {
    const [entry] = await read(store, [key]);
    if (entry !== undefined && entry.version !== ABSENT) return { store, ...showEntry(entry) };
    const message = `Store ${shownName(store)} has no key ${shownName(key)}.`;
    throw new ApiError("not_found", { message, details: { store, key } });
  });

  register(readKeys, async ({ store, keys }) => ({ store, entries: (await read(store, keys)).map(showEntry) }));

  register(listKeys, async ({ store, prefix, after, before, reverse, limit, keys_only }) => {
    const request = { store, prefix, after, before, isReverse: reverse, limit, withValues: !keys_only };
    const { entries, next, position } = await queryShard(
      shards.of(store),
      { type: "storePage", ...request },
      "storePage",
    );
    counters.keysRead += entries.length;
    const shown = entries.map((entry) => Object.assign(showEntry(entry), { bytes: entry.bytes }));
    return { store, entries: shown, next, position: String(position) };
  });

  register(readChanges, async ({ store, prefix, after, wait }, context) => {
    const signal = wait > 0 ? context.signal : undefined;
    const page = await reader.wait(changesOf(shards, { store, prefix, after }), wait, signal);
    if (page.hasGap) counters.gaps += 1;
    const changes = page.changes.map(showEntry);
    return { store, changes, next: String(page.next), gap: page.hasGap, more: !page.isLast };
  });
}

export function viewOperations(register: Register, shards: StoreShards): void {
  register(storeStatistics, async ({ store }) => {
    const { view, lanes } = await queryShard(shards.of(store), { type: "store", store }, "store");
    return { ...storeFigures(view), targets: lanes.map(showLane) };
  });

  register(listStores, async ({ prefix, after, limit, blocked }) => {
    const query = { type: "stores", prefix, after, limit: limit + 1, isBlocked: blocked } as const;
    const answers = await Promise.all(shards.all.map((shard) => queryShard(shard, query, "stores")));
    const views = answers.flatMap(({ stores }) => stores).sort((a, b) => (a.store < b.store ? -1 : 1));
    const stores = views.slice(0, limit).map(storeFigures);
    return { stores, next: views.length > limit ? stores.at(-1)?.store : undefined };
  });
}

function changesOf(shards: StoreShards, { store, prefix, after }: core.ChangesRequest): WaitingRead<ChangePage> {
  const shard = shards.of(store);
  return {
    shard,
    name: store,
    after,
    query: async (position) =>
      (await queryShard(shard, { type: "storeChanges", store, prefix, after: position }, "storeChanges")).page,
    readLocally: (position) => core.readChanges(shard.machine, { store, prefix, after: position }, shard.leaseTimeMs()),
    isEmpty: ({ changes }) => changes.length === 0,
    lastPosition: () => shard.machine.stores.feed.lastOf(store),
  };
}

function showEntry({ key, value, version, expiresInMs }: Change) {
  return { key, value: showValue(value), version: showVersion(version), expires_in_ms: expiresInMs };
}

/** The cast is safe: a store holds only validated JSON and the integers of its increments. */
function showValue(value: Uint8Array): JsonText | undefined {
  return value.length === 0 ? undefined : new JsonText(value as JsonBytes);
}

function storeFigures({ store, keys, dedupeIds, bytes, effects, blockedEffects }: StoreView) {
  return { store, keys, dedupe_ids: dedupeIds, bytes, effects, blocked_effects: blockedEffects };
}

function showLane({ kind, target, effects, bytes, ageMs, blockedBy }: LaneView) {
  const advice =
    blockedBy === UNREACHABLE
      ? "The target's shard does not take writes: `mufakat status` says why."
      : limitAdvice({ limit: blockedBy })?.message;
  return { kind, target, effects, bytes, age_ms: ageMs, blocked_by: blockedBy, advice };
}
