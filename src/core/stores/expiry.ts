/** Removes what has expired or was deleted, a step in each time entry (rule D10). */
import { sweepTimeMs } from "../topics/table.ts";
import { NEVER } from "./fields.ts";
import { forgetIfEmpty, NO_VALUE, removeKey } from "./keys.ts";
import type { StoreHost, StoreTable } from "./table.ts";

/** Removing a key can read two pages and rewrites a block, so it counts as this many dedupe ids. */
const KEY_WORK = 4;

export function expireStores(shard: StoreHost): void {
  const table = shard.tables.stores;
  const { stores, keys, ids } = table.tables;
  let budget = table.deps.limits.maxStoreStep;
  while (budget > 0) {
    const due = stores.first({ scope: 0, list: "all", maxScore: shard.nowMs });
    if (due === undefined) break;
    const scope = due.head;
    budget -= 1 + KEY_WORK * expireKeys(shard, due.id, scope, Math.ceil(budget / KEY_WORK));
    budget -= ids.deleteFirst({ scope, list: "all", maxScore: shard.nowMs }, Math.max(0, budget));
    if (forgetIfEmpty(table, due.id, scope)) continue;
    const dueMs = Math.min(keys.firstScore({ scope }) ?? NEVER, sweepTimeMs(ids.firstScore({ scope }) ?? NEVER));
    stores.move(due, "all", dueMs);
  }
  clearDeleted(table, table.deps.limits.maxStoreStep);
}

/** Removes a store's expired keys, and tells its listeners. @returns how many */
function expireKeys(
  { tables: { stores: table, topics }, nowMs }: StoreHost,
  store: string,
  scope: number,
  limit: number,
): number {
  const expired = table.tables.keys.range({ scope, list: "all", maxScore: nowMs }, { limit });
  for (const { id } of expired) removeKey(table, scope, id);
  // An interrupted shard can issue no position without the wall time. Its listeners will all get a gap instead.
  if (expired.length === 0 || topics.isInterrupted) return expired.length;
  table.feed.begin(store, topics.takePositions(1, 0));
  for (const { id } of expired) table.feed.add(id, NO_VALUE);
  table.touched.add(store);
  return expired.length;
}

/** Deletes a store at once. Its rows are unreachable from now on, and later time entries remove them. */
export function deleteStore({ tables: { stores: table, topics } }: StoreHost, store: string, wallMs: number): number {
  const scope = table.scopeOf(store);
  if (scope === 0) return 0;
  const { stores, deleted, keys } = table.tables;
  stores.delete(0, store);
  deleted.put({ scope: 0, id: String(scope), list: "all", head: scope });
  table.index.forget(scope);
  table.feed.skipTo(store, topics.takePositions(1, wallMs));
  table.touched.add(store);
  return keys.count({ scope, list: "all", minScore: table.deps.nowMs + 1 });
}

function clearDeleted({ tables: { deleted, keys, blocks, ids } }: StoreTable, limit: number): void {
  for (let budget = limit; budget > 0; budget--) {
    const row = deleted.first({ scope: 0 });
    if (row === undefined) return;
    for (const rows of [keys, blocks, ids]) budget -= rows.deleteFirst({ scope: row.head }, budget);
    if (budget > 0) deleted.delete(0, row.id);
  }
}
