import { z } from "zod";
import { limits } from "../core/kernel/limits.ts";
import { Consistency, defaultTtlMs, Name, PageLimit, SessionId, SessionName, Ttl } from "./names.ts";
import { controlReadErrors, controlWriteErrors, EVERY_NAME, operation } from "./operation.ts";

const SessionLease = z.strictObject({ session: z.string(), expires_in_ms: z.int() });

const nameError = `must be 1 to ${limits.maxClientNameBytes} letters, digits, dots, colons, dashes or underscores`;
/** Limited to URL-safe characters, because the name becomes part of the session's id, which scripts do not escape. */
const ClientName = z
  .string({ error: nameError })
  .regex(new RegExp(`^[\\w.:-]{1,${limits.maxClientNameBytes}}$`), { error: nameError });

interface Holder {
  readonly owner?: string | undefined;
  readonly session?: string | undefined;
}

/** Whether the input gives a session's public name, as listings show it, instead of its secret id. */
export function namesSession({ session }: Holder): boolean {
  return session?.startsWith("session-") === true;
}

/** Only an operator may release a hold without identifying itself as the holder. */
export const forcedRelease = {
  role: "operator",
  what: "A release without your `owner` or the `session` of your grant",
  when: (input: Holder): boolean => namesSession(input) || (input.owner === undefined && input.session === undefined),
} as const;

/** Matches the owner names that the client library generates: `NAME~RANDOM-COUNT`. */
const GENERATED_OWNER = /~[\da-z]{16,22}-\d+$/;

/**
 * Whether a delayed release could free a hold that was acquired after it was sent (rule Q5). It cannot if it has a
 * fencing token, which identifies one grant. Nor can it with a generated owner, because the client does not reuse that
 * owner for a lock while a release of that lock is unanswered.
 */
export function mayFreeLaterHold(input: Holder & { readonly fencing_token?: number | undefined }): boolean {
  return input.fencing_token === undefined && !GENERATED_OWNER.test(input.owner ?? "");
}

export const openSession = operation({
  name: "sessions.open",
  summary: "Open a session. Its id is a secret that no other operation reveals.",
  input: () =>
    z.strictObject({
      ttl: Ttl.default(defaultTtlMs),
      /** A name for the client, such as its host and pid. Others see the session as `session-N@NAME`. */
      name: ClientName.optional(),
    }),
  output: () => SessionLease,
  /** `session_expired` occurs only for a retry with an `Idempotency-Key` whose session has ended. */
  errors: ["session_expired", ...controlWriteErrors],
  access: { role: "writer", scope: "locks", names: () => [] },
  retry: "key",
  audit: false,
});

const namesError = `must be a list of at most ${limits.maxCheckedHolds} names`;
const CheckedNames = z.array(Name, { error: namesError }).max(limits.maxCheckedHolds, { error: namesError });

export const renewSession = operation({
  name: "sessions.renew",
  summary: "Renew a session and all its holds for another TTL, and check that it still has the named ones.",
  input: () =>
    z.strictObject({
      session: SessionId,
      /**
       * The locks that the client wants to confirm it still holds, because an operator can release a lock while the
       * session lives on.
       */
      locks: CheckedNames.optional(),
      /** Like `locks`, for the semaphores whose permits the client wants to confirm it still holds. */
      semaphores: CheckedNames.optional(),
    }),
  output: () =>
    SessionLease.extend({
      /**
       * Present if the request has `locks`, in the same order. The token is null if the session does not hold the lock.
       */
      locks: z
        .array(z.strictObject({ lock_name: z.string(), fencing_token: z.int().nullable() }))
        .readonly()
        .optional(),
      /** Present if the request has `semaphores`, in the same order. The token is null if the session holds no permit. */
      semaphores: z
        .array(z.strictObject({ semaphore: z.string(), fencing_token: z.int().nullable() }))
        .readonly()
        .optional(),
    }),
  errors: ["session_expired", ...controlWriteErrors],
  access: { role: "writer", scope: "locks", names: () => [], spared: true },
  retry: "key",
  audit: ["session"],
  reserved: true,
});

export const closeSession = operation({
  name: "sessions.close",
  summary: "Close a session and release its locks and permits.",
  input: () => z.strictObject({ session: SessionId }),
  output: () =>
    z.strictObject({
      status: z.literal("released"),
      session: z.string(),
      /** Names of the released locks. */
      released: z.array(z.string()).readonly(),
      /** Names of the semaphores whose permits were released. */
      released_semaphores: z.array(z.string()).readonly(),
    }),
  errors: ["session_expired", ...controlWriteErrors],
  // Another client's session may hold any lock, so closing it by its public name needs a grant for all locks.
  access: {
    role: "writer",
    scope: "locks",
    names: (input) => (namesSession(input) ? [EVERY_NAME] : []),
    raised: { role: "operator", what: "Closing a session by its public name", when: namesSession },
    spared: true,
  },
  retry: "key",
  audit: ["session", "status"],
  reserved: true,
});

export const listSessions = operation({
  name: "sessions.list",
  summary: "List sessions in the order of opening, a page at a time, without their ids.",
  input: () =>
    z.strictObject({
      /** The last session name of the previous page. */
      after: SessionName.default(0),
      limit: PageLimit.default(1000),
      consistency: Consistency.default("linearizable"),
    }),
  output: () =>
    z.strictObject({
      sessions: z
        .array(
          z.strictObject({
            /** The public name, which other clients see as the owner. The id is secret. */
            session: z.string(),
            ttl_ms: z.int(),
            /** Measured on the cluster's lease clock, which pauses while there is no leader. */
            expires_in_ms: z.int(),
            /** How many locks it holds, and how many it waits for. */
            holds: z.int(),
            waiters: z.int(),
          }),
        )
        .readonly(),
      /** The `after` of the next page, if there is one. */
      next: z.string().optional(),
      as_of_index: z.int(),
    }),
  errors: controlReadErrors,
  access: { role: "reader", scope: "locks", names: () => [] },
  retry: "read",
  audit: false,
});
