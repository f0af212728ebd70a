import {
  constant,
  converted,
  type Field,
  type Fields,
  list,
  optional,
  string,
  struct,
  varint,
} from "../machine/fields.ts";
import { encode, union, type Variant, variant, type VariantValue } from "../machine/variants.ts";
import { mode, shownMode } from "./fields.ts";
import type { RefusingHolder, WaitEdge } from "./types.ts";

// The results of lock commands. Snapshots store them under these codes, to answer retries (rule Q1).

const names = list(string);

export const sessionOpened = variant({
  type: "sessionOpened",
  code: 2,
  fields: { session: string, name: string, expiresInMs: varint },
});

/** The remaining time of a session, or undefined if the session is unknown. */
const remainingMs: Field<number | undefined> = converted(varint, {
  write: (ms) => (ms === undefined ? 0 : ms + 1),
  read: (stored) => (stored === 0 ? undefined : stored - 1),
});

/** `expiresInMs` has one element for each session in the command, in the same order. */
export const keptAlive = variant({ type: "keptAlive", code: 3, fields: { expiresInMs: list(remainingMs) } });

export const sessionClosed = variant({
  type: "sessionClosed",
  code: 4,
  fields: { released: names, releasedSemaphores: names },
});

const grantFields = {
  owner: string,
  /**
   * A grant of permits has one token for all its slots (numbered permits). The token exceeds that of every earlier
   * grant of those slots.
   */
  fencingToken: varint,
  /** Identifies the holder: the session id, `owner:NAME`, or the secret id of an anonymous request. */
  principalId: string,
  expiresInMs: varint,
};

/** `mode` is the mode held. It stays `exclusive` if an exclusive holder requests shared. */
export const granted = variant({ type: "granted", code: 5, fields: { lock: string, mode, ...grantFields } });
export type LockGrant = VariantValue<typeof granted>;

/** The grants are in request order. If several requests joined one wait, the first request's order applies. */
export const grantedAll = variant({ type: "grantedAll", code: 6, fields: { grants: list(granted.body) } });

const slotGrant = variant({
  type: "permitsGranted",
  code: 7,
  // The slots are numbers from 0 to `limit` − 1, in ascending order.
  fields: { semaphore: string, limit: varint, ...grantFields, slots: list(varint) },
});

export type PermitGrant = VariantValue<typeof slotGrant> & { readonly permits: number };

/** The number of permits is not stored, because it equals the number of slots. */
export const permitsGranted: Variant<PermitGrant> = {
  ...slotGrant,
  body: converted(slotGrant.body, {
    write: (grant) => grant,
    read: (grant) => ({ ...grant, permits: grant.slots.length }),
  }),
};

/** `grantedTo` lists the owners that were granted the lock or the permits in the same step, if any. */
const handOver = { releasedBy: string, grantedTo: optional(names) };

export const released = releaseVariants("released", { code: 12, legacyCode: 8 }, { lock: string, ...handOver });

export const permitsReleased = releaseVariants(
  "permitsReleased",
  { code: 13, legacyCode: 9 },
  { semaphore: string, ...handOver },
);

/**
 * The two encodings of a release's result. It includes the token of the released grant. A result from before the rule
 * `releasesByToken` has no token, and uses `legacyCode`.
 */
function releaseVariants<const Type extends string, Named extends Fields>(
  type: Type,
  { code, legacyCode }: { readonly code: number; readonly legacyCode: number },
  fields: Named,
) {
  const when = (result: { readonly fencingToken: unknown }): boolean => result.fencingToken !== undefined;
  return [
    variant({ type, code, when, fields: { fencingToken: varint, ...fields } }),
    variant({ type, code: legacyCode, fields: { fencingToken: constant(undefined), ...fields } }),
  ] as const;
}

export const fenceAccepted = variant({ type: "fenceAccepted", code: 11, fields: { highest: varint } });

const holders: Field<readonly RefusingHolder[]> = list(
  struct({ owner: string, mode: shownMode, heldForMs: varint, expiresInMs: varint }),
);
const cycle: Field<readonly WaitEdge[]> = list(
  struct({ owner: string, lock: string, mode: shownMode, blockedBy: string }),
);

/** Declares an error. Its `name` is the `code` that callers see. */
function error<const Name extends string, Named extends Fields>(code: number, name: Name, fields: Named) {
  return variant({ tag: "code", type: name, code, fields });
}

const errors = [
  // `lock` is the first unavailable lock, or the semaphore. `holders` is empty if only a queued request for several
  // locks blocks this request.
  error(0, "lock_held", { lock: string, holders }),
  error(1, "deadlock", { cycle }),
  error(2, "upgrade_conflict", { lock: string, holders }),
  // The semaphore already exists with a different limit, which `limit` reports.
  error(3, "semaphore_limit", { limit: varint }),
  // The principal already holds `permits` permits, and requested a different number.
  error(4, "permits_conflict", { permits: varint }),
  error(5, "not_owner", { holders }),
  error(6, "not_held", {}),
  error(7, "session_expired", {}),
  // `highest` is the fence's highest token, or the hold's actual token.
  error(8, "stale_token", { highest: varint }),
  // The remaining errors are common to all state machines: see `Refusal`.
  error(9, "cancelled", {}),
  error(10, "stale_operation", {}),
  error(11, "idempotency_key_reused", {}),
  error(12, "limit", { limit: string }),
];

/** Errors are returned, not thrown. Each is definite: the command had no effect (rule Q2). */
export type LockError = { readonly type: "error" } & VariantValue<(typeof errors)[number]>;

const anyError: Variant<LockError> = {
  type: "error",
  code: 0,
  since: 0,
  body: converted(union(errors, "code"), { write: (value) => value, read: (value) => ({ type: "error", ...value }) }),
};

export const lockResults = [
  anyError,
  variant({ type: "registered", code: 1, fields: {} }),
  variant({ type: "cancelled", code: 10, fields: {} }),
  sessionOpened,
  keptAlive,
  sessionClosed,
  granted,
  grantedAll,
  permitsGranted,
  ...released,
  ...permitsReleased,
  fenceAccepted,
];

export type LockResult = VariantValue<(typeof lockResults)[number]>;

/** The result of a command that succeeds with this type, or an error. */
export type ResultOf<Type extends LockResult["type"]> = Extract<LockResult, { type: Type }> | LockError;

/**
 * A result that is stored to answer retries, among the proposing node's recent results or under an idempotency key. The
 * control machine's other parts store their results in the same places.
 */
export type StoredResult =
  | LockResult
  | { readonly type: "accessChanged"; readonly revision: number }
  | { readonly type: "backupRecorded"; readonly lastAtMs: number }
  | { readonly type: "keyClaimed"; readonly incarnation: number };

const anyLockResult = union(lockResults);
const LOCK_RESULT_TYPES: ReadonlySet<string> = new Set(lockResults.map(({ type }) => type));

/** The results of the control machine's other parts count as 0, because none of them has a list. */
export function encodedBytes(result: StoredResult): number {
  return LOCK_RESULT_TYPES.has(result.type) ? encode(anyLockResult, result as LockResult).length : 0;
}
