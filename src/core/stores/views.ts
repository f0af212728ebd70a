import { flag, string, type Values, varint } from "../machine/fields.ts";
import type { LaneView, StoreView } from "./fields.ts";
import { allLanes, type Lane, viewLane } from "./outbox.ts";
import type { StoreTable } from "./table.ts";

export const storeListing = { prefix: string, after: string, limit: varint, isBlocked: flag };
export type StoreListing = Values<typeof storeListing>;

/** An unknown store appears empty. @param nowMs the latest known lease time */
export function describeStore(table: StoreTable, store: string, nowMs: number): { view: StoreView; lanes: LaneView[] } {
  const own = allLanes(table).filter((lane) => lane.store === store);
  const lanes = own.map((lane) => viewLane(table, lane, nowMs)).sort((a, b) => b.ageMs - a.ageMs);
  return { view: viewStore(table, store, own), lanes };
}

/** Sorted by name, in code-unit order. A store that has only waiting effects is listed too. */
export function listStores(table: StoreTable, { prefix, after, limit, isBlocked }: StoreListing): StoreView[] {
  const lanes = allLanes(table);
  const names = new Set(lanes.filter((lane) => !isBlocked || lane.blockedBy !== undefined).map(({ store }) => store));
  if (!isBlocked) for (const { id } of table.tables.stores.range({ scope: 0 }, { limit: Infinity })) names.add(id);
  const byStore = Map.groupBy(lanes, ({ store }) => store);
  return [...names]
    .filter((store) => store > after && store.startsWith(prefix))
    .sort()
    .slice(0, limit)
    .map((store) => viewStore(table, store, byStore.get(store) ?? []));
}

function viewStore(table: StoreTable, store: string, lanes: readonly Lane[]): StoreView {
  const { keys, ids, effects } = table.tables;
  const scope = table.scopeOf(store);
  const live = { scope, list: "all", minScore: table.deps.nowMs + 1 } as const;
  const count = (some: readonly Lane[]): number =>
    some.reduce((sum, { serial }) => sum + effects.count({ scope: serial }), 0);
  return {
    store,
    keys: keys.count(live),
    dedupeIds: ids.count(live),
    bytes: keys.bytesOf(scope) + ids.bytesOf(scope),
    effects: count(lanes),
    blockedEffects: count(lanes.filter(({ blockedBy }) => blockedBy !== undefined)),
  };
}
