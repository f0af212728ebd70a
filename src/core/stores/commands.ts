import { crc32c } from "../kernel/crc32c.ts";
import { capability } from "../kernel/feature-level.ts";
import { limits } from "../kernel/limits.ts";
import { commandsOf } from "../machine/commands.ts";
import {
  checked,
  flag,
  list,
  name,
  optional,
  positive,
  string,
  struct,
  text,
  upTo,
  varint,
} from "../machine/fields.ts";
import { limitReached } from "../machine/types.ts";
import { encode, variant } from "../machine/variants.ts";
import { counted, done } from "../tenant/results.ts";
import type { TenantContext } from "../tenant/tenant.ts";
import { commitAll } from "./commit.ts";
import { receiveEffects } from "./effects.ts";
import { deleteStore } from "./expiry.ts";
import { effect, outcome, targetName, type Transaction, transaction } from "./fields.ts";
import { utf8Length } from "../kernel/utf8.ts";
import { settleLane } from "./outbox.ts";
import type { StoreHost } from "./table.ts";

// The commands of stores, and their results.

const command = commandsOf<TenantContext<StoreHost>>();
const since = capability.stores;

export const transactionsEnded = variant({ type: "transactionsEnded", code: 80, fields: { outcomes: list(outcome) } });
export const effectsEntered = variant({
  type: "effectsEntered",
  code: 81,
  fields: { mark: varint, blockedBy: optional(string) },
});

function operationCount(all: readonly Transaction[]): number {
  return all.reduce((sum, { operations }) => sum + operations.length, 0);
}

const transactions = checked(
  list(transaction, 1),
  (all) => operationCount(all) <= limits.maxStoreBatchOperations,
  "a batch has too many operations",
);

/**
 * Runs a store's transactions in order, each by itself. A failed condition is part of the result, which is kept for
 * retries (rule Q1). Otherwise a late copy of the request could succeed after its client was told that it had failed.
 */
export const commitTransactions = command({
  type: "commitTransactions",
  code: 80,
  since,
  keyed: true,
  fields: { store: name, wallMs: varint, isShort: flag, transactions },
  result: transactionsEnded,
  // Omit `wallMs` and `isShort` from the fingerprint, because they can differ in a retry.
  fingerprint: (hash, request) =>
    hash.text(request.store).integer(crc32c(encode(transactions, request.transactions)) >>> 0),
  execute(shard, request) {
    const outcomes = commitAll(shard, request, request.transactions);
    const limit = outcomes[0]?.type === "limit" ? outcomes[0].limit : undefined;
    // A refusal of the whole request is not kept, so its retry can succeed once there is room.
    if (limit !== undefined && outcomes.every((each) => each.type === "limit" && each.limit === limit))
      return limitReached(limit);
    return { type: "transactionsEnded", outcomes };
  },
});

/** The result's `count` is the number of keys that the store had. */
export const dropStore = command({
  type: "dropStore",
  code: 81,
  since,
  keyed: true,
  reserved: true,
  fields: { store: name, wallMs: varint },
  result: counted,
  fingerprint: (hash, { store }) => hash.text(store),
  execute: (shard, { store, wallMs }) => ({ type: "counted", count: deleteStore(shard, store, wallMs) }),
});

/** The leader of a store's shard sends this to the target's shard. It may be repeated, or arrive late (rule S4). */
export const deliverEffects = command({
  type: "deliverEffects",
  code: 82,
  since,
  keyed: false,
  fields: {
    source: upTo(limits.maxShards),
    slot: upTo(limits.maxLanes),
    target: targetName,
    wallMs: varint,
    effects: list(struct({ position: positive, effect }), 1, limits.maxStoreStep),
  },
  check: [
    ({ target, effects }) =>
      utf8Length(target) <= limits.maxNameBytes || effects.every((each) => each.effect.type === "jobs"),
    "a target's name is too long",
  ],
  result: effectsEntered,
  execute: (shard, delivery) => ({ type: "effectsEntered", ...receiveEffects(shard, delivery) }),
});

const settlement = struct({
  slot: varint,
  serial: varint,
  through: varint,
  blockedBy: optional(text(1, limits.maxNameBytes)),
});

/** Removes the effects that their targets have, up to one entry's work. The leader repeats it for the rest. */
export const settleEffects = command({
  type: "settleEffects",
  code: 83,
  since,
  keyed: false,
  reserved: true,
  fields: { lanes: list(settlement, 1, limits.maxStoreStep) },
  result: done,
  execute({ tables: { stores } }, { lanes }) {
    // Deleting an effect reads no page, so it is much cheaper than a step's other work.
    let budget = 10 * stores.deps.limits.maxStoreStep;
    for (const lane of lanes) budget -= settleLane(stores, lane, budget);
    return { type: "done" };
  },
});

export const storeCommands = [commitTransactions, dropStore, deliverEffects, settleEffects];
