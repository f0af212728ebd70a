import { capability } from "../kernel/feature-level.ts";
import { hashText } from "../kernel/hash-table.ts";
import { limits } from "../kernel/limits.ts";
import type { BlockReader } from "../kernel/snapshot-blocks.ts";
import type { Steps } from "../kernel/steps.ts";
import { list, name, optional, string, varint } from "../machine/fields.ts";
import { variant, type VariantValue } from "../machine/variants.ts";
import { usualShape } from "../tenant/shape.ts";
import type { Tenant } from "../tenant/tenant.ts";
import { changes, type Transitions } from "../tenant/transitions.ts";
import { effectsEntered, storeCommands, transactionsEnded } from "./commands.ts";
import { expireStores } from "./expiry.ts";
import { changePage, entry, laneView, type Outcome, storeView, type Transaction } from "./fields.ts";
import { changesRequest, listEntries, listRequest, readChanges, readEntries } from "./read.ts";
import { type StoreHost, StoreTable, type StoreTableDependencies } from "./table.ts";
import { describeStore, listStores, storeListing } from "./views.ts";

/** This many outcomes or numbers in them count as one result towards `maxRequestResults`. */
const ITEMS_PER_RESULT = 8;
const since = capability.stores;

const queries = [
  variant({
    type: "storeEntries",
    code: 80,
    since,
    fields: { store: string, keys: list(string, 1, limits.maxStoreReadKeys) },
  }),
  variant({ type: "storePage", code: 81, since, fields: listRequest }),
  variant({ type: "storeChanges", code: 82, since, fields: changesRequest }),
  variant({ type: "store", code: 83, since, fields: { store: name } }),
  variant({ type: "stores", code: 84, since, fields: storeListing }),
] as const;

const answers = [
  // `entries` is absent if the values exceed `maxStoreReadBytes`.
  variant({ type: "storeEntries", code: 80, fields: { entries: optional(list(entry)) } }),
  variant({ type: "storePage", code: 81, fields: { entries: list(entry), next: optional(string), position: varint } }),
  // `page` is absent until a command has given a new, restored or recovered shard the wall time: see `topics/table.ts`.
  variant({ type: "storeChanges", code: 82, fields: { page: optional(changePage) } }),
  variant({ type: "store", code: 83, fields: { view: storeView, lanes: list(laneView) } }),
  variant({ type: "stores", code: 84, fields: { stores: list(storeView) } }),
] as const;

type OwnCommand = VariantValue<(typeof storeCommands)[number]>;
type OwnResult = VariantValue<typeof transactionsEnded | typeof effectsEntered>;

function answer(
  { tables }: StoreHost,
  query: VariantValue<(typeof queries)[number]>,
  nowMs: number,
): VariantValue<(typeof answers)[number]> {
  const { stores, topics } = tables;
  switch (query.type) {
    case "storeEntries":
      return { type: "storeEntries", entries: readEntries(stores, query.store, query.keys, nowMs) };
    case "storePage":
      return { type: "storePage", ...listEntries(stores, query, nowMs), position: topics.lastPosition };
    case "storeChanges":
      return { type: "storeChanges", page: topics.isInterrupted ? undefined : readChanges(tables, query, nowMs) };
    case "store":
      return { type: "store", ...describeStore(stores, query.store, nowMs) };
    case "stores":
      return { type: "stores", stores: listStores(stores, query) };
  }
}

/** Whether the transaction stores nothing, so that it may run while space is short (rules R9, D12). */
export function onlyFrees({ operations, dedupe }: Transaction): boolean {
  return (
    dedupe === undefined && operations.every(({ type }) => type === "check" || type === "delete" || type === "ack")
  );
}

function shapeOf(command: OwnCommand): number | undefined {
  if (command.type !== "commitTransactions") return undefined;
  let shape = usualShape(command.type, command.store, command.transactions.length);
  // A kept outcome refers to its transaction's operations by their places, so a retry must have the same kinds.
  for (const { operations } of command.transactions) {
    for (const { type } of operations) shape = Math.imul(shape, 31) + type.length + type.charCodeAt(0);
    shape = Math.imul(shape, 31);
  }
  return shape & 0x7fff_ffff;
}

function noteOutcome(notes: Transitions, outcome: Outcome): void {
  if (outcome.type === "limit") notes.note(changes.result, hashText(outcome.limit));
  else if (outcome.type === "failed") notes.note(changes.result, outcome.index, hashText(outcome.reason));
  else notes.note(changes.result, outcome.version, outcome.type === "duplicate" ? 1 : 0);
}

/** The stores as a part of their shard. */
export const storeTenant = {
  since,
  commands: storeCommands,
  results: [transactionsEnded, effectsEntered] as const,
  keptResults: [] as const,
  queries,
  answers,
  open: (shard: StoreTableDependencies): StoreTable => new StoreTable(shard),
  answer,

  usesReserve: (command: OwnCommand): boolean | undefined =>
    command.type === "commitTransactions" ? command.transactions.every(onlyFrees) : undefined,
  shapeOf,
  noteResult(notes: Transitions, result: OwnResult): void {
    if (result.type === "effectsEntered") notes.note(changes.result, result.mark);
    else for (const outcome of result.outcomes) noteOutcome(notes, outcome);
  },
  weightOf(result: OwnResult): number {
    if (result.type === "effectsEntered") return 1;
    const items = result.outcomes.reduce(
      (sum, each) => sum + 1 + (each.type === "committed" ? each.results.length : 0),
      0,
    );
    return Math.ceil(items / ITEMS_PER_RESULT);
  },

  /** Reports each store that has new changes or new effects. `filledSlots` can be read during the report. */
  takeChanges({ tables }: StoreHost, report: ((store: string) => void) | undefined): void {
    const { touched, filledSlots } = tables.stores;
    if (touched.size === 0) return;
    for (const store of touched) report?.(store);
    touched.clear();
    filledSlots.clear();
  },

  nextDeadlineMs: ({ tables }: StoreHost) => tables.stores.nextDueMs,
  expire: expireStores,
  /** The age of a waiting effect schedules no deadline. */
  countsTime: ({ tables }: StoreHost): boolean => tables.stores.tables.lanes.size > 0,

  rows: ({ tables }: StoreHost) => tables.stores.rows,
  freeze: ({ tables }: StoreHost) => tables.stores.freeze(),
  *read({ tables }: StoreHost, input: BlockReader): Steps {
    yield* tables.stores.read(input);
    tables.stores.feed.skipAllTo(tables.topics.lastPosition);
  },
  /** Versions and the positions of effects come from the topics' counter. */
  skipNumbersTo(): void {},
} satisfies Tenant<StoreHost>;
