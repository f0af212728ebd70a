import { z } from "zod";
import { limits } from "../core/kernel/limits.ts";
import {
  Consistency,
  defaultWaitMs,
  FencingToken,
  identity,
  leaseholder,
  LockType,
  Name,
  NamePart,
  oneIdentity,
  oneLease,
  PageLimit,
  Revision,
  shownName,
  Value,
  Wait,
} from "./names.ts";
import { controlReadErrors, controlWriteErrors, operation } from "./operation.ts";
import { forcedRelease, mayFreeLaterHold } from "./sessions.ts";

const Owners = z.array(z.string()).readonly();
const Waiters = z.array(z.tuple([z.string(), LockType])).readonly();

export const acquireLock = operation({
  name: "locks.acquire",
  summary: "Acquire a lock, waiting up to `timeout` seconds for it.",
  input: () =>
    z
      .strictObject({
        lock_name: Name,
        lock_type: LockType.default("exclusive"),
        timeout: Wait.default(defaultWaitMs),
        ...leaseholder,
        /** Visible to all clients while the lock is held, for example an elected leader's address. */
        value: Value.optional(),
      })
      .refine(oneIdentity.check, oneIdentity.params)
      .refine(oneLease.check, oneLease.params)
      .refine((input) => input.value === undefined || input.lock_type === "exclusive", {
        error: "is allowed only with an exclusive lock",
        path: ["value"],
      }),
  output: () =>
    z.strictObject({
      status: z.literal("acquired"),
      lock_name: z.string(),
      lock_type: LockType,
      owner: z.string(),
      fencing_token: z.int(),
      /**
       * Identifies the holder in a release: the session id, `owner:NAME` or a secret that the node generated for this
       * request.
       */
      session: z.string(),
      expires_in_ms: z.int(),
      leader: z.string().nullable(),
      term: z.int(),
    }),
  errors: [
    "deadlock",
    "lock_held",
    "upgrade_conflict",
    "session_expired",
    /** Only for a retry with an `Idempotency-Key` whose original grant has ended. */
    "not_held",
    "cancelled",
    ...controlWriteErrors,
  ],
  access: { role: "writer", scope: "locks", names: ({ lock_name }) => [lock_name], spared: "renewals" },
  retry: "key",
  audit: ["lock_name", "owner", "session", "status", "fencing_token", "leader"],
  reserved: "renewals",
  keepsPlace: true,
});

export const releaseLock = operation({
  name: "locks.release",
  summary: "Release a lock by its `owner`, `session` or `fencing_token`; with the token, only that grant of it.",
  input: () =>
    z
      .strictObject({
        lock_name: Name,
        ...identity,
        fencing_token: FencingToken.optional(),
      })
      .refine(oneIdentity.check, oneIdentity.params),
  output: () =>
    z.strictObject({
      status: z.literal("released"),
      lock_name: z.string(),
      /** The holder of the released grant, even if another client released it. */
      released_by: z.string(),
      /** The fencing token of the released grant. A result that was kept in an old format lacks it. */
      fencing_token: z.int().optional(),
      /** The waiters that were granted the lock in the same step. */
      granted_to: Owners.nullable(),
    }),
  errors: ["not_owner", "not_held", "session_expired", "stale_token", ...controlWriteErrors],
  access: {
    role: "writer",
    scope: "locks",
    names: ({ lock_name }) => [lock_name],
    raised: forcedRelease,
    spared: true,
  },
  retry: "key",
  overwrites: mayFreeLaterHold,
  audit: ["lock_name", "owner", "session", "fencing_token", "status", "released_by"],
  reserved: true,
});

/**
 * The oldest 100 holders and waiters. Ages are measured on the cluster's lease clock, which pauses while there is no
 * leader.
 */
const Holders = z
  .array(
    z.strictObject({
      owner: z.string(),
      lock_type: LockType,
      /** Measured from the first grant; re-entry does not reset it. */
      held_for_ms: z.int(),
      expires_in_ms: z.int(),
    }),
  )
  .readonly();
const Queue = z.array(z.strictObject({ owner: z.string(), lock_type: LockType, waiting_for_ms: z.int() })).readonly();

const LockState = z.strictObject({
  status: z.enum(["available", "held"]),
  /** Omitted when available. */
  type: LockType.optional(),
  owners: Owners,
  waiters: Waiters,
  fencing_token: z.int().nullable(),
  holders: Holders,
  queue: Queue,
  /** The log index of the last change to the holders or value, or 0 while the lock is free. */
  revision: z.int(),
});

export const inspectLock = operation({
  name: "locks.inspect",
  summary: "Get a lock's holders and waiters. With `wait`, reply when its revision differs from `after`.",
  input: () =>
    z
      .strictObject({
        lock_name: Name,
        consistency: Consistency.default("linearizable"),
        /** How long to wait for a change before returning the current state. */
        wait: Wait.optional(),
        /** The last revision that the client saw. */
        after: Revision.optional(),
      })
      .refine((input) => input.after === undefined || input.wait !== undefined, {
        error: "requires `wait`, the number of seconds to wait for a new revision",
        path: ["after"],
      })
      .refine((input) => input.wait === undefined || input.after !== undefined, {
        error: "requires `after`, the last `revision` that you saw (0 if the lock was free)",
        path: ["wait"],
      }),
  output: () =>
    LockState.extend({
      lock_name: z.string(),
      /** Omitted if the holder set no value. */
      value: z.string().optional(),
      as_of_index: z.int(),
    }),
  // A stopping node may cancel the wait.
  errors: [...controlReadErrors, "outcome_unknown"],
  access: { role: "reader", scope: "locks", names: ({ lock_name }) => [lock_name] },
  retry: "read",
  audit: false,
});

const ListedLock = LockState.extend({
  /** Present if the holder has published a value, as the leader of an election does. The waiters are then standbys. */
  election: z.literal(true).optional(),
});

export const listLocks = operation({
  name: "locks.list",
  summary: "List locks with holders or waiters, by name, a page at a time.",
  input: () =>
    z.strictObject({
      prefix: NamePart.default(""),
      after: NamePart.default(""),
      limit: PageLimit.default(1000),
      consistency: Consistency.default("linearizable"),
    }),
  output: () =>
    z.strictObject({
      node_id: z.string(),
      raft_state: z.string(),
      leader: z.string().nullable(),
      current_leader: z.string().nullable(),
      is_leader: z.boolean(),
      locks: z.record(z.string(), ListedLock),
      /** An alias of `locks` for legacy clients. */
      lock_table: z.record(z.string(), ListedLock),
      /** Maps each owner to the owners that it waits for. At most 1,000 edges. */
      wait_for_graph: z.record(z.string(), Owners),
      /** The `after` of the next page, if there is one. */
      next: z.string().optional(),
      as_of_index: z.int(),
    }),
  errors: controlReadErrors,
  // The request names no lock to check. Instead, the reply leaves out the locks that the token may not see.
  access: { role: "reader", scope: "locks", names: () => [] },
  retry: "read",
  audit: false,
});

const countError = `must be a list of 1 to ${limits.maxLocksPerRequest} locks, such as {"name": "a", "lock_type": "shared"}`;
const REPEATED = "is listed twice: name each lock once";

const WantedLocks = z
  .array(
    z.strictObject(
      { name: Name, lock_type: LockType.default("exclusive") },
      { error: 'must be an object such as {"name": "a", "lock_type": "shared"}' },
    ),
    { error: countError },
  )
  .min(1, { error: countError })
  .max(limits.maxLocksPerRequest, { error: countError })
  .superRefine((locks, context) => {
    const seen = new Set<string>();
    for (const [at, { name }] of locks.entries()) {
      if (seen.has(name))
        context.addIssue({ code: "custom", path: [at, "name"], message: `${shownName(name)} ${REPEATED}` });
      seen.add(name);
    }
  });

export const acquireLocks = operation({
  name: "locks.acquireAll",
  summary: "Acquire several locks atomically, waiting up to `timeout` seconds (rule L6).",
  input: () =>
    z
      .strictObject({ locks: WantedLocks, timeout: Wait.default(defaultWaitMs), ...leaseholder })
      .refine(oneIdentity.check, oneIdentity.params)
      .refine(oneLease.check, oneLease.params),
  output: () =>
    z.strictObject({
      status: z.literal("acquired"),
      /** In the order of the request. */
      locks: z
        .array(
          z.strictObject({
            lock_name: z.string(),
            lock_type: LockType,
            fencing_token: z.int(),
            expires_in_ms: z.int(),
          }),
        )
        .readonly(),
      owner: z.string(),
      /**
       * Identifies the holder in each release: the session id, `owner:NAME` or a secret that the node generated for this
       * request.
       */
      session: z.string(),
      leader: z.string().nullable(),
      term: z.int(),
    }),
  /** A retry with an `Idempotency-Key` gets `not_held` if any of the original grants has ended. */
  errors: acquireLock.errors,
  access: { role: "writer", scope: "locks", names: ({ locks }) => locks.map(({ name }) => name), spared: "renewals" },
  retry: "key",
  audit: ["locks", "owner", "session", "status", "leader"],
  reserved: "renewals",
  keepsPlace: true,
});

export const checkFence = operation({
  name: "fences.check",
  summary: "Accept a fencing token unless the resource has seen a larger one (rule L3).",
  input: () => z.strictObject({ resource: Name, token: FencingToken }),
  output: () => z.strictObject({ accepted: z.literal(true), highest: z.int() }),
  errors: ["stale_token", ...controlWriteErrors],
  access: { role: "writer", scope: "locks", names: ({ resource }) => [resource] },
  retry: "key",
  audit: false,
});
