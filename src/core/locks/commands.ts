import type { Hash } from "../kernel/hash.ts";
import { limits } from "../kernel/limits.ts";
import { commandsOf } from "../machine/commands.ts";
import { checked, list, name, optional, struct, text, upTo, type Values, varint } from "../machine/fields.ts";
import type { VariantValue } from "../machine/variants.ts";
import { acquireAll } from "./acquire-all.ts";
import { acquire } from "./acquire.ts";
import { offerFence } from "./fences.ts";
import { holder, id, mode, principal } from "./fields.ts";
import { acquirePermits, releasePermits } from "./permit-commands.ts";
import { type LockOperation, principalId } from "./records.ts";
import { release } from "./release.ts";
import * as results from "./results.ts";
import { closeSession, keepalive, openSession } from "./session-commands.ts";
import type { LockState } from "./state.ts";

// The commands of locks, semaphores, sessions and fences. Durations are integer ms of lease time. Their codes share one
// range with the control machine's other commands. A fingerprint tells a retry from another request with the same
// idempotency key, so it leaves out what the receiving node adds, such as random ids.

const command = commandsOf<{ state: LockState; operation: LockOperation; result: results.LockError }>();

const ttlMs = upTo(limits.maxTtlMs);
const waitMs = upTo(limits.maxWaitMs);

/** `ttlMs` is 0 for a session, whose own TTL applies. A `waitMs` of 0 does not wait. */
const claim = { principal, ttlMs, waitMs };

const oneLock = { lock: name, mode, ...claim };

/** `value` is published with the hold, in exclusive mode only. A re-entry without a value keeps the current one. */
export type Acquire = Values<typeof oneLock> & { readonly value?: string | undefined };

const severalLocks = {
  locks: checked(
    list(struct({ lock: name, mode }), 1, limits.maxLocksPerRequest),
    (requests) => new Set(requests.map(({ lock }) => lock)).size === requests.length,
    "a multi-lock must not name a lock twice",
  ),
  ...claim,
};
export type AcquireAll = Values<typeof severalLocks>;

/** `limit` is the total number of permits. The first request sets it for as long as the semaphore exists. */
const somePermits = { semaphore: name, permits: varint, limit: upTo(limits.maxPermits), ...claim };
export type AcquirePermits = Values<typeof somePermits>;

/** Selects the hold to release. If `fencingToken` is given, only the grant with that token is released. */
const hold = { holder, fencingToken: optional(varint) };
export type Release = Values<typeof hold> & { readonly lock: string };
export type ReleasePermits = Values<typeof hold> & { readonly semaphore: string };

export const lockCommands = [
  command({
    type: "openSession",
    code: 1,
    keyed: true,
    fields: { session: id, ttlMs },
    fingerprint: (hash, open) => hash.integer(open.ttlMs),
    result: results.sessionOpened,
    execute: (state, open) => openSession(state, open.session, open.ttlMs),
  }),
  // Renews many sessions at once, so that one log entry per event-loop turn is enough (rule T2). It takes no
  // idempotency key, because it combines several requests.
  command({
    type: "keepalive",
    code: 2,
    keyed: false,
    reserved: true,
    fields: { sessions: list(id) },
    result: results.keptAlive,
    execute: (state, { sessions }) => keepalive(state, sessions),
  }),
  // Takes the session's id or its public name.
  command({
    type: "closeSession",
    code: 3,
    keyed: true,
    reserved: true,
    fields: { session: id },
    fingerprint: (hash, { session }) => hash.text(session),
    result: results.sessionClosed,
    execute: (state, { session }) => closeSession(state, session),
  }),
  // An acquire that only renews a hold may also use the capacity reserved for releases: see `isRenewal`.
  command({
    type: "acquire",
    code: 4,
    when: ({ value }: Acquire) => value === undefined,
    keyed: true,
    fields: oneLock,
    fingerprint: hashAcquire,
    result: results.granted,
    execute: acquire,
  }),
  command({
    type: "acquire",
    code: 8,
    keyed: true,
    fields: { ...oneLock, value: text(0, limits.maxValueBytes) },
    check: [(request) => request.mode === "exclusive", "a value requires exclusive mode"],
    fingerprint: hashAcquire,
    result: results.granted,
    execute: acquire,
  }),
  // Acquires all the locks in one step, or none (rule L6).
  command({
    type: "acquireAll",
    code: 9,
    keyed: true,
    fields: severalLocks,
    fingerprint(hash, request) {
      for (const each of request.locks) hash.text(each.lock).text(each.mode);
      return hashClaim(hash, request);
    },
    result: results.grantedAll,
    execute: acquireAll,
  }),
  command({
    type: "release",
    code: 5,
    keyed: true,
    reserved: true,
    fields: { lock: name, ...hold },
    fingerprint: (hash, request) => hashHold(hash.text(request.lock), request),
    result: results.released,
    execute: release,
  }),
  // Semaphores and locks have separate namespaces.
  command({
    type: "acquirePermits",
    code: 10,
    keyed: true,
    fields: somePermits,
    check: [({ permits, limit }) => permits >= 1 && permits <= limit, "permits must be 1 to the semaphore's limit"],
    fingerprint: (hash, request) =>
      hashClaim(hash.text(request.semaphore).integer(request.permits).integer(request.limit), request),
    result: results.permitsGranted,
    execute: acquirePermits,
  }),
  // Releases all of the holder's permits.
  command({
    type: "releasePermits",
    code: 11,
    keyed: true,
    reserved: true,
    fields: { semaphore: name, ...hold },
    fingerprint: (hash, request) => hashHold(hash.text(request.semaphore), request),
    result: results.permitsReleased,
    execute: releasePermits,
  }),
  command({
    type: "fence",
    code: 7,
    keyed: true,
    fields: { resource: name, token: varint },
    fingerprint: (hash, { resource, token }) => hash.text(resource).integer(token),
    result: results.fenceAccepted,
    execute: (state, { resource, token }) => offerFence(state, resource, token),
  }),
];

/** `acquire` has two codes in the log, with and without a value. Callers see one command with an optional value. */
export type LockCommand =
  | Exclude<VariantValue<(typeof lockCommands)[number]>, { readonly type: "acquire" }>
  | (Acquire & { readonly type: "acquire" });

function hashAcquire(hash: Hash, request: Acquire): Hash {
  return hashClaim(hash.text(request.lock).text(request.mode), request, request.value);
}

function hashClaim(hash: Hash, request: Values<typeof claim>, value?: string): Hash {
  hash.text(request.principal.kind);
  if (request.principal.kind !== "once") hash.text(principalId(request.principal));
  if (value !== undefined) hash.text(value);
  return hash.integer(request.ttlMs).integer(request.waitMs);
}

function hashHold(hash: Hash, request: Values<typeof hold>): Hash {
  const selector = request.holder;
  hash.text(selector.kind);
  if (selector.kind !== "anonymous") hash.text(selector.kind === "owner" ? selector.name : selector.id);
  return hash.value(request.fencingToken);
}
