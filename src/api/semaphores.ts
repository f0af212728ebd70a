import { z } from "zod";
import { listLocks, releaseLock } from "./locks.ts";
import {
  Consistency,
  defaultWaitMs,
  FencingToken,
  identity,
  leaseholder,
  Name,
  oneIdentity,
  oneLease,
  PermitLimit,
  Permits,
  Wait,
} from "./names.ts";
import { controlReadErrors, controlWriteErrors, operation } from "./operation.ts";
import { forcedRelease, mayFreeLaterHold } from "./sessions.ts";

/** Permit slots, numbered from 0. A slot has one holder at a time, and its fencing tokens increase (rule L2). */
const PermitSlots = z.array(z.int()).readonly();

export const acquirePermits = operation({
  name: "semaphores.acquire",
  summary: "Acquire permits of a semaphore, waiting up to `timeout` seconds for them.",
  input: () =>
    z
      .strictObject({
        semaphore: Name,
        permits: Permits.default(1),
        /** The total number of permits. All clients must agree on it while the semaphore is in use. */
        limit: PermitLimit,
        timeout: Wait.default(defaultWaitMs),
        ...leaseholder,
      })
      .refine(oneIdentity.check, oneIdentity.params)
      .refine(oneLease.check, oneLease.params)
      .refine((input) => input.permits <= input.limit, {
        error: "must not exceed `limit`",
        path: ["permits"],
      }),
  output: () =>
    z.strictObject({
      status: z.literal("acquired"),
      semaphore: z.string(),
      permits: z.int(),
      limit: z.int(),
      slots: PermitSlots,
      owner: z.string(),
      /** Larger than the token of every earlier grant of any of these slots. */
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
    "semaphore_limit",
    "permits_conflict",
    "session_expired",
    /** Only for a retry with an `Idempotency-Key` whose original grant has ended. */
    "not_held",
    "cancelled",
    ...controlWriteErrors,
  ],
  access: { role: "writer", scope: "locks", names: ({ semaphore }) => [semaphore], spared: "renewals" },
  retry: "key",
  audit: ["semaphore", "owner", "session", "status", "fencing_token", "leader"],
  reserved: "renewals",
  keepsPlace: true,
});

export const releasePermits = operation({
  name: "semaphores.release",
  summary: "Release all permits of one holder; with `fencing_token`, only those of that grant.",
  input: () =>
    z
      .strictObject({ semaphore: Name, ...identity, fencing_token: FencingToken.optional() })
      .refine(oneIdentity.check, oneIdentity.params),
  output: () =>
    z.strictObject({
      status: z.literal("released"),
      semaphore: z.string(),
      /** The holder of the released grant, even if another client released it. */
      released_by: z.string(),
      /** The fencing token of the released grant. A result that was kept in an old format lacks it. */
      fencing_token: z.int().optional(),
      /** The waiters that were granted permits in the same step. */
      granted_to: z.array(z.string()).readonly().nullable(),
    }),
  errors: releaseLock.errors,
  access: {
    role: "writer",
    scope: "locks",
    names: ({ semaphore }) => [semaphore],
    raised: forcedRelease,
    spared: true,
  },
  retry: "key",
  overwrites: mayFreeLaterHold,
  audit: ["semaphore", "owner", "session", "fencing_token", "status", "released_by"],
  reserved: true,
});

const SemaphoreState = z.strictObject({
  semaphore: z.string(),
  /** Null without holders or waiters: the semaphore then does not exist, and the next acquire sets its limit. */
  limit: z.int().nullable(),
  /** The number of free permits. */
  available: z.int().nullable(),
  /**
   * All holders, and the oldest 10,000 waiters. Ages are measured on the cluster's lease clock, which pauses while
   * there is no leader.
   */
  holders: z
    .array(
      z.strictObject({
        owner: z.string(),
        permits: z.int(),
        slots: PermitSlots,
        fencing_token: z.int(),
        /** Measured from the first grant; re-entry does not reset it. */
        held_for_ms: z.int(),
        expires_in_ms: z.int(),
      }),
    )
    .readonly(),
  queue: z.array(z.strictObject({ owner: z.string(), permits: z.int(), waiting_for_ms: z.int() })).readonly(),
});

export const inspectSemaphore = operation({
  name: "semaphores.inspect",
  summary: "Get a semaphore's holders and waiters.",
  input: () => z.strictObject({ semaphore: Name, consistency: Consistency.default("linearizable") }),
  output: () => SemaphoreState.extend({ as_of_index: z.int() }),
  errors: controlReadErrors,
  access: { role: "reader", scope: "locks", names: ({ semaphore }) => [semaphore] },
  retry: "read",
  audit: false,
});

export const listSemaphores = operation({
  name: "semaphores.list",
  summary: "List semaphores with their holders and waiters, by name, a page at a time.",
  input: () => listLocks.input,
  output: () =>
    z.strictObject({
      semaphores: z.array(SemaphoreState).readonly(),
      /** The `after` of the next page, if there is one. A page with many holders and waiters ends before `limit`. */
      next: z.string().optional(),
      as_of_index: z.int(),
    }),
  errors: controlReadErrors,
  // The request names no semaphore to check. Instead, the reply leaves out those that the token may not see.
  access: { role: "reader", scope: "locks", names: () => [] },
  retry: "read",
  audit: false,
});
