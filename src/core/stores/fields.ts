import { newJob } from "../jobs/fields.ts";
import { limits } from "../kernel/limits.ts";
import { utf8Length } from "../kernel/utf8.ts";
import {
  between,
  blob,
  checked,
  converted,
  flag,
  list,
  name,
  oneOf,
  optional,
  string,
  struct,
  text,
  upTo,
  type ValueOf,
  varint,
} from "../machine/fields.ts";
import { union, variant } from "../machine/variants.ts";
import { deliveryId, newMessage } from "../queue/fields.ts";
import { uniqueEvent } from "../topics/fields.ts";

// The formats of stores that commands, queries and rows share.

/** A lease time that is never reached. */
export const NEVER = Number.MAX_SAFE_INTEGER;
/** The version of a key that does not exist. */
export const ABSENT = 0;

export const storeKey = text(1, limits.maxStoreKeyBytes);
const value = checked(
  blob,
  ({ length }) => length > 0 && length <= limits.maxTransactionBytes,
  "a value is empty or too large",
);
/** 0 means that the key does not expire. */
const ttlMs = upTo(limits.maxStoreTtlMs);
/** Any safe integer. */
const integer = converted(struct({ isNegative: flag, size: varint }), {
  write: (number: number) => ({ isNegative: number < 0, size: Math.abs(number) }),
  read: ({ isNegative, size }) => (isNegative ? 0 - size : size),
});

/** A message, an event or a job, without the name of its target. */
export const effect = union([
  variant({ type: "queue", code: 0, fields: { message: newMessage } }),
  variant({ type: "topic", code: 1, fields: { event: uniqueEvent } }),
  variant({
    type: "jobs",
    code: 2,
    fields: {
      prefix: text(0, limits.maxNameBytes),
      job: checked(newJob, ({ parent }) => parent === undefined, "an effect's job has no parent"),
    },
  }),
]);
export type Effect = ValueOf<typeof effect>;
export const targetKind = oneOf(["queue", "topic", "jobs"]);
/** The name of a queue or a topic, or the `PREFIX:NAME` of a job queue. */
export const targetName = text(1, 2 * limits.maxNameBytes + 1);

const storeOperation = union([
  variant({ type: "check", code: 0, fields: { key: storeKey, ifVersion: varint } }),
  // With `keepsTtl`, `ttlMs` applies only to a new key. For an increment that is always so.
  variant({
    type: "set",
    code: 1,
    fields: { key: storeKey, value, ttlMs, keepsTtl: flag, ifVersion: optional(varint) },
  }),
  variant({ type: "delete", code: 2, fields: { key: storeKey, ifVersion: optional(varint) } }),
  variant({
    type: "increment",
    code: 3,
    fields: { key: storeKey, by: integer, min: optional(integer), max: optional(integer), ttlMs },
  }),
  // `isLocal`: the target is in the store's own shard, so the effect may enter it in this log entry.
  variant({
    type: "effect",
    code: 4,
    fields: { target: targetName, isLocal: flag, effect },
    check: [
      (each) => each.effect.type === "jobs" || utf8Length(each.target) <= limits.maxNameBytes,
      "a target's name is too long",
    ],
  }),
  variant({ type: "ack", code: 5, fields: { receipt: deliveryId } }),
]);
export type StoreOperation = ValueOf<typeof storeOperation>;

export const transaction = struct({
  operations: list(storeOperation, 1, limits.maxTransactionOperations),
  dedupe: optional(struct({ id: text(1, limits.maxDedupeIdBytes), windowMs: between(1, limits.maxStoreTtlMs) })),
});
export type Transaction = ValueOf<typeof transaction>;

/** How a transaction ended. `index` is that of the operation that failed. */
export const outcome = union([
  // `results` has the new value of each increment, and 1 or 0 for whether each deleted key existed.
  variant({ type: "committed", code: 0, fields: { version: varint, results: list(integer) } }),
  variant({ type: "duplicate", code: 1, fields: { version: varint } }),
  // `found` is the key's version for `version_mismatch`, and its value for `out_of_range`.
  variant({
    type: "failed",
    code: 2,
    fields: {
      index: varint,
      reason: oneOf(["version_mismatch", "out_of_range", "not_integer", "stale_attempt", "unknown_receipt"]),
      found: integer,
    },
  }),
  variant({ type: "limit", code: 3, fields: { limit: string, index: optional(varint) } }),
]);
export type Outcome = ValueOf<typeof outcome>;

/** A key that does not exist has the version {@link ABSENT}. `value` is empty then, and in a listing of keys only. */
export const entry = struct({
  key: string,
  version: varint,
  value: blob,
  bytes: varint,
  expiresInMs: optional(varint),
});
export type Entry = ValueOf<typeof entry>;

/** An empty `value` means that the key was deleted. */
const change = struct({ key: string, value: blob, version: varint, expiresInMs: optional(varint) });
export type Change = ValueOf<typeof change>;
export const changePage = struct({ changes: list(change), next: varint, hasGap: flag, isLast: flag });
export type ChangePage = ValueOf<typeof changePage>;

export const storeView = struct({
  store: name,
  keys: varint,
  dedupeIds: varint,
  bytes: varint,
  effects: varint,
  blockedEffects: varint,
});
export type StoreView = ValueOf<typeof storeView>;

export const laneView = struct({
  store: name,
  kind: targetKind,
  target: string,
  effects: varint,
  bytes: varint,
  ageMs: varint,
  blockedBy: optional(string),
});
export type LaneView = ValueOf<typeof laneView>;
