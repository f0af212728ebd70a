import { ApiError, badField } from "../../../../api/errors.ts";
import { acquireLock, acquireLocks, checkFence, inspectLock, listLocks, releaseLock } from "../../../../api/locks.ts";
import { defaultTtlMs } from "../../../../api/names.ts";
import { acquirePermits, inspectSemaphore, listSemaphores, releasePermits } from "../../../../api/semaphores.ts";
import { closeSession, listSessions, openSession, renewSession } from "../../../../api/sessions.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { ControlCommand } from "../../../../core/control/types.ts";
import type { LockView, Principal, SemaphoreView, WaitEdge } from "../../../../core/locks/types.ts";
import { expectResult } from "../../plumbing/groups/control-errors.ts";
import type { ControlGroup, LockStateReader } from "../../plumbing/groups/control-group.ts";
import { stoppedError } from "../../plumbing/groups/stopped-group.ts";
import type { Register } from "../../plumbing/handlers/handler.ts";
import {
  expectGrant,
  expectRelease,
  grantOutput,
  grantsOutput,
  listedLock,
  lockOutput,
  permitsOutput,
  permitsReleasedOutput,
  releasedOutput,
  semaphoreOutput,
  semaphoreState,
  sessionClosedOutput,
  since,
} from "./replies.ts";
import type { BaseConfiguration } from "../../plumbing/base/configuration.ts";
import { randomId } from "../../plumbing/base/random-id.ts";

type LockOptions = Pick<BaseConfiguration, "allowsAnonymousRelease">;

/**
 * Registers the handlers for locks, semaphores, sessions and fences. A handler decides nothing: it submits one command
 * to the control group, `ControlMachine` in `src/core/control/` decides it when the entry is applied, and `replies.ts`
 * turns the result into the reply.
 */
export function lockOperations(register: Register, group: ControlGroup, options: LockOptions = {}): void {
  singleLockOperations(register, group, options);
  multiLockOperations(register, group);
  semaphoreOperations(register, group, options);
  sessionOperations(register, group);
  fenceOperations(register, group);
  lockReadOperations(register, group);
}

function singleLockOperations(register: Register, group: ControlGroup, options: LockOptions): void {
  register(acquireLock, async (input, context) => {
    const { lock_name: lock, lock_type: mode, timeout: waitMs, value } = input;
    const { principal, ttlMs } = claimOf(input, group);
    const command = { type: "acquire", lock, mode, principal, ttlMs, waitMs } as const;
    const result = await group.submit(value === undefined ? command : { ...command, value }, context);
    return grantOutput(expectGrant(result, "granted", context.idempotencyKey), group.leadership());
  });

  register(releaseLock, async (input, { idempotencyKey, sender }) => {
    // A release normally proceeds even if its client has gone. Only a release that could free a hold which the client
    // has acquired since gets a `sender`, which lets the node refuse it if it arrives late (rule Q5).
    const result = await group.submit(
      {
        type: "release",
        lock: input.lock_name,
        holder: holderOf(input, group.nodeId, options),
        fencingToken: input.fencing_token,
      },
      { idempotencyKey, sender },
    );
    return releasedOutput(expectRelease(result, "released", input));
  });
}

/** A multi-lock is acquired by one command (rule L6). Its locks are released individually. */
function multiLockOperations(register: Register, group: ControlGroup): void {
  register(acquireLocks, async (input, context) => {
    const locks = input.locks.map(({ name, lock_type: mode }) => ({ lock: name, mode }));
    const result = await group.submit(
      { type: "acquireAll", locks, ...claimOf(input, group), waitMs: input.timeout },
      context,
    );
    return grantsOutput(expectGrant(result, "grantedAll", context.idempotencyKey), group.leadership());
  });
}

function semaphoreOperations(register: Register, group: ControlGroup, options: LockOptions): void {
  register(acquirePermits, async (input, context) => {
    const { semaphore, permits, limit, timeout: waitMs } = input;
    const result = await group.submit(
      { type: "acquirePermits", semaphore, permits, limit, ...claimOf(input, group), waitMs },
      context,
    );
    return permitsOutput(expectGrant(result, "permitsGranted", context.idempotencyKey), group.leadership());
  });

  register(releasePermits, async (input, { idempotencyKey, sender }) => {
    // A release normally proceeds even if its client has gone. Only a release that could free a hold which the client
    // has acquired since gets a `sender`, which lets the node refuse it if it arrives late (rule Q5).
    const result = await group.submit(
      {
        type: "releasePermits",
        semaphore: input.semaphore,
        holder: holderOf(input, group.nodeId, options),
        fencingToken: input.fencing_token,
      },
      { idempotencyKey, sender },
    );
    return permitsReleasedOutput(expectRelease(result, "permitsReleased", input));
  });

  register(inspectSemaphore, async ({ semaphore, consistency }) => {
    const index = await readIndex(group, consistency);
    return semaphoreOutput(group.state.locks.semaphore(semaphore), group.leaseTimeMs(), index);
  });

  register(listSemaphores, async ({ prefix, after, limit, consistency }) => {
    const index = await readIndex(group, consistency);
    const { shown, next } = readSemaphores(group.state, prefix, after, limit);
    const nowMs = group.leaseTimeMs();
    return { semaphores: shown.map((view) => semaphoreState(view, nowMs)), next, as_of_index: index };
  });
}

/** Reads up to `limit` semaphores, or fewer if they have many held slots and waiters (rule D10). */
function readSemaphores(
  { locks }: LockStateReader,
  prefix: string,
  after: string,
  limit: number,
): { readonly shown: readonly SemaphoreView[]; readonly next: string | undefined } {
  const shown: SemaphoreView[] = [];
  let listed = 0;
  for (const name of locks.semaphoreNames(prefix, after)) {
    if (shown.length === limit || listed >= limits.maxListedNames) return { shown, next: shown.at(-1)?.semaphore };
    const view = locks.semaphore(name);
    shown.push(view);
    listed += view.holders.reduce((sum, { slots }) => sum + slots.length, view.waiters.length);
  }
  return { shown, next: undefined };
}

const SESSION = "ses_";

function sessionOperations(register: Register, group: ControlGroup): void {
  register(openSession, async ({ ttl, name }, context) => {
    const id = SESSION + randomId() + (name === undefined ? "" : `@${name}`);
    const result = await group.submit({ type: "openSession", session: id, ttlMs: ttl }, context);
    const { session, expiresInMs } = expectResult(result, "sessionOpened");
    return { session, expires_in_ms: expiresInMs };
  });

  register(renewSession, async ({ session, locks, semaphores }) => {
    const expiresInMs = await group.keepalive(session);
    if (expiresInMs === undefined) throw new ApiError("session_expired");
    const lease = { session, expires_in_ms: expiresInMs };
    if (locks === undefined && semaphores === undefined) return lease;
    // This node has applied the keepalive, so its state includes every earlier release without a read barrier.
    await readIndex(group, "local");
    const held = group.state.locks;
    return {
      ...lease,
      locks: locks?.map((name) => ({ lock_name: name, fencing_token: held.lockToken(session, name) ?? null })),
      semaphores: semaphores?.map((name) => ({
        semaphore: name,
        fencing_token: held.permitToken(session, name) ?? null,
      })),
    };
  });

  register(closeSession, async ({ session }, { idempotencyKey }) => {
    const result = await group.submit({ type: "closeSession", session }, { idempotencyKey });
    return sessionClosedOutput(session, expectResult(result, "sessionClosed"));
  });

  register(listSessions, async ({ after, limit, consistency }) => {
    const index = await readIndex(group, consistency);
    // Fetch one extra to detect a next page.
    const views = group.state.locks.sessions(after, limit + 1);
    const shown = views.slice(0, limit);
    const last = views.length > limit ? shown.at(-1) : undefined;
    const nowMs = group.leaseTimeMs();
    return {
      sessions: shown.map(({ name, ttlMs, endsAtMs, holds, waiters }) => ({
        session: name,
        ttl_ms: ttlMs,
        expires_in_ms: since(nowMs, endsAtMs),
        holds,
        waiters,
      })),
      ...(last === undefined ? {} : { next: last.name }),
      as_of_index: index,
    };
  });
}

function fenceOperations(register: Register, group: ControlGroup): void {
  register(checkFence, async ({ resource, token }, { idempotencyKey }) => {
    const result = await group.submit({ type: "fence", resource, token }, { idempotencyKey });
    return { accepted: true as const, highest: expectResult(result, "fenceAccepted").highest };
  });
}

const MAX_WAIT_EDGES = 1000;

/** Reads await a barrier unless they are local, then read this node's state in the same turn (rules R4, Q3). */
function lockReadOperations(register: Register, group: ControlGroup): void {
  register(inspectLock, async ({ lock_name: lock, consistency, wait: waitMs, after }, context) => {
    let index = await readIndex(group, consistency);
    if (waitMs !== undefined && after !== undefined && group.state.locks.revision(lock) === after) {
      await group.observe(lock, { after, waitMs, signal: context.signal });
      // No second read barrier is needed: the state is at least as new as it was at the first barrier.
      index = await readIndex(group, "local");
    }
    return lockOutput(group.state.locks.view(lock), group.leaseTimeMs(), index);
  });

  register(listLocks, async ({ prefix, after, limit, consistency }, { requester }) => {
    const index = await readIndex(group, consistency);
    const { shown, last } = readPage(group.state, prefix, after, limit);
    const nowMs = group.leaseTimeMs();
    const locks = Object.fromEntries(shown.map((view) => [view.lock, listedLock(view, nowMs)]));
    const isGranted = ({ lock }: WaitEdge): boolean => requester?.rights?.allows("locks", lock) !== false;
    const { nodeId, role, leader } = group.status();
    return {
      node_id: nodeId,
      raft_state: role,
      leader: leader ?? null,
      current_leader: leader ?? null,
      is_leader: role === "leader",
      locks,
      lock_table: locks,
      wait_for_graph: waitForGraph(group.state.locks.waitForGraph(MAX_WAIT_EDGES).filter(isGranted)),
      ...(last === undefined ? {} : { next: last.lock }),
      as_of_index: index,
    };
  });
}

/** Reads up to `limit` locks, or fewer if they have many holders and waiters. `last` is set if more locks follow. */
function readPage(
  state: LockStateReader,
  prefix: string,
  after: string,
  limit: number,
): { readonly shown: readonly LockView[]; readonly last: LockView | undefined } {
  const shown: LockView[] = [];
  let last: LockView | undefined;
  for (let names = 0; ; names += (last?.holders.length ?? 0) + (last?.waiters.length ?? 0)) {
    const [next] = state.locks.page({ prefix, after: last?.lock ?? after, limit: 1 });
    if (next === undefined) return { shown, last: undefined };
    if (shown.length === limit || names >= limits.maxListedNames) return { shown, last };
    shown.push(next);
    last = next;
  }
}

/** Waits until local state may be read with the given consistency. @returns the applied index */
async function readIndex(group: ControlGroup, consistency: "linearizable" | "local"): Promise<number> {
  if (consistency === "linearizable") return group.readBarrier();
  const { stopped } = group.status();
  // If this replica has stopped applying entries, its state may be wrong or half applied, so it must not be served as
  // merely stale.
  if (stopped !== undefined) throw stoppedError(stopped);
  return group.state.appliedIndex;
}

function waitForGraph(edges: readonly WaitEdge[]): Record<string, string[]> {
  const graph = new Map<string, Set<string>>();
  for (const { owner, blockedBy } of edges) {
    const targets = graph.get(owner);
    if (targets === undefined) graph.set(owner, new Set([blockedBy]));
    else targets.add(blockedBy);
  }
  // `fromEntries` defines own properties, which is safe for an owner named `__proto__`.
  return Object.fromEntries([...graph].map(([owner, targets]) => [owner, [...targets]]));
}

const OWNER = "owner:";
const ONCE = "once_";

/** Identifies the hold to release: by its owner or session, or as an anonymous hold. */
type Holder = Extract<ControlCommand, { type: "release" }>["holder"];

interface Identity {
  readonly owner?: string | undefined;
  readonly session?: string | undefined;
}

/** Who acquires (the *principal* of rule L1), and the TTL of the hold. */
function claimOf(
  { owner, session, ttl }: Identity & { readonly ttl?: number | undefined },
  group: ControlGroup,
): { readonly principal: Principal; readonly ttlMs: number } {
  if (session !== undefined) return { principal: { kind: "session", id: session }, ttlMs: 0 };
  const ttlMs = ttl ?? defaultTtlMs;
  if (owner !== undefined) return { principal: { kind: "owner", name: owner }, ttlMs };
  return { principal: { kind: "once", id: ONCE + randomId(), node: group.nodeId }, ttlMs };
}

/**
 * Identifies the hold that a request releases. Its `session` may be the `session` field of any grant's reply, even of a
 * grant to an owner or to a request without an owner or session.
 *
 * @throws {ApiError} if the request identifies nothing, because its sender may never have been granted the lock
 */
function holderOf(
  { owner, session, fencing_token: token }: Identity & { readonly fencing_token?: number | undefined },
  node: string,
  { allowsAnonymousRelease = false }: LockOptions,
): Holder {
  if (owner !== undefined) return { kind: "owner", name: owner };
  if (session === undefined) {
    if (token !== undefined || allowsAnonymousRelease) return { kind: "anonymous", node };
    throw badField(
      "fencing_token",
      "is missing, so this release could free another client's grant. Send the `fencing_token` or `session` that the " +
        "acquire returned, or your `owner`. For clients that cannot, start the nodes with --allow-anonymous-release.",
    );
  }
  if (session.startsWith(OWNER)) return { kind: "owner", name: session.slice(OWNER.length) };
  if (session.startsWith(ONCE)) return { kind: "onceId", id: session };
  return { kind: "session", id: session };
}
