import { unreachable } from "../../core/kernel/assert.ts";
import type { ControlCommand, ControlResult } from "../../core/control/types.ts";
import type { LockView, Principal, SemaphoreView } from "../../core/locks/types.ts";
import { isAcquire } from "./lock-client.ts";
import {
  type ClientAnswer,
  type ClientOperation,
  type ClientRequest,
  isRefusal,
  type ReleaseRequest,
} from "../checks/linearizability/client-operation.ts";

type Release = Extract<ControlCommand, { type: "release" }>;

/** One logical request: all attempts under one idempotency key. */
export interface Asked {
  readonly command: ControlCommand;
  readonly invokedMs: number;
  /** The send times of attempts with unknown outcome. */
  readonly unknownMs: number[];
  /** Part of a multi-lock. */
  readonly joint?: boolean;
  /** Undefined until the client gets an answer. */
  answer: { readonly result: ControlResult; readonly atMs: number } | undefined;
}

interface Read {
  readonly view: LockView | SemaphoreView;
  readonly invokedMs: number;
  readonly returnedMs: number;
}

/** Collects a run's requests and answers for the linearizability check. Times are virtual ms. */
export class ClientHistory {
  private readonly asked: Asked[] = [];
  private readonly reads: Read[] = [];

  invoke(command: ControlCommand, invokedMs: number): Asked {
    const asked: Asked = { command, invokedMs, unknownMs: [], answer: undefined };
    this.asked.push(asked);
    return asked;
  }

  read(view: Read["view"], invokedMs: number, returnedMs: number): void {
    this.reads.push({ view, invokedMs, returnedMs });
  }

  /** @param leastMs the minimum duration in virtual time of a lease with the given TTL */
  operations(leastMs: (ttlMs: number) => number): ClientOperation<undefined>[] {
    const reads = this.reads.map(({ view, invokedMs, returnedMs }) => {
      const { input, output } = "semaphore" in view ? readPermits(view) : readLock(view);
      return operation(input, output, invokedMs, returnedMs);
    });
    return [...reads, ...this.asked.flatMap(apart).flatMap((asked) => operationsOf(asked, leastMs))];
  }
}

function readLock({ lock, mode, fencingToken: token, holders }: LockView): {
  input: ClientRequest;
  output: ClientAnswer;
} {
  const owners = holders.map(({ owner }) => owner);
  return { input: { type: "read", lock }, output: { type: "shown", mode, token, owners } };
}

function readPermits(view: SemaphoreView): { input: ClientRequest; output: ClientAnswer } {
  const { semaphore, limit, available } = view;
  const holders = view.holders.map(({ owner, slots, fencingToken: token }) => ({ owner, slots, token }));
  return { input: { type: "readPermits", semaphore }, output: { type: "permitsShown", limit, available, holders } };
}

/** Splits a multi-lock request into one request per lock. */
function apart(asked: Asked): readonly Asked[] {
  const { command, answer } = asked;
  if (command.type !== "acquireAll") return [asked];
  const { principal, ttlMs, waitMs } = command;
  return command.locks.map(({ lock, mode }) => {
    const one: ControlCommand = { type: "acquire", lock, mode, principal, ttlMs, waitMs };
    return {
      ...asked,
      command: one,
      joint: true,
      answer: answer && { ...answer, result: partOf(answer.result, lock) },
    };
  });
}

/** A multi-lock refusal says nothing about any single lock, unless it is `session_expired`. */
function partOf(result: ControlResult, lock: string): ControlResult {
  if (result.type === "grantedAll") return result.grants.find((granted) => granted.lock === lock) ?? result;
  return result.type === "error" && result.code !== "session_expired" ? { type: "cancelled" } : result;
}

function operationsOf(asked: Asked, leastMs: (ttlMs: number) => number): ClientOperation<undefined>[] {
  const { command, unknownMs, answer, invokedMs } = asked;
  const known = requestOf(command, answer?.result, leastMs);
  if (known === undefined) return [];
  const input = known.type === "acquire" && asked.joint === true ? { ...known, joint: true } : known;
  const output = answer === undefined ? undefined : answerOf(command, answer.result);
  const answered =
    output === undefined || answer === undefined ? [] : [operation(input, output, invokedMs, answer.atMs)];
  // Attempts with an unknown outcome may each take effect. A cancelled acquire releases its grant and in time forgets
  // its key, so a retry executes again. A fence evaluates every attempt.
  const claims = command.type === "acquire" || command.type === "acquirePermits" || command.type === "fence";
  const attempts = claims ? unknownMs : answered.length > 0 ? [] : unknownMs.slice(0, 1);
  return [...answered, ...attempts.map((ms) => operation(input, undefined, ms, Number.POSITIVE_INFINITY))];
}

function operation(
  input: ClientRequest,
  output: ClientAnswer | undefined,
  invokedMs: number,
  returnedMs: number,
): ClientOperation<undefined> {
  return { source: undefined, input, output, invokedUs: invokedMs * 1_000, returnedUs: returnedMs * 1_000 };
}

function requestOf(
  command: ControlCommand,
  result: ControlResult | undefined,
  leastMs: (ttlMs: number) => number,
): ClientRequest | undefined {
  switch (command.type) {
    case "openSession":
      return { type: "openSession", session: command.session, leaseUs: leastMs(command.ttlMs) * 1_000 };
    case "keepalive":
      return { type: "renewSession", session: command.sessions[0] ?? "" };
    case "closeSession":
      return { type: "closeSession", session: command.session };
    case "acquire": {
      const { lock, mode, principal, ttlMs } = command;
      const leaseUs = leastMs(ttlMs) * 1_000;
      const shown = result?.type === "granted" ? result.owner : publicName(principal);
      return { type: "acquire", lock, mode, principal: nameOf(principal), leaseUs, shown };
    }
    case "release":
      return { type: "release", lock: command.lock, ...meant(command) };
    case "fence":
      return { type: "offer", resource: command.resource, token: command.token };
    case "acquirePermits": {
      const { type, semaphore, permits, limit, principal, ttlMs } = command;
      const leaseUs = leastMs(ttlMs) * 1_000;
      const shown = result?.type === "permitsGranted" ? result.owner : publicName(principal);
      return { type, semaphore, permits, limit, principal: nameOf(principal), leaseUs, shown };
    }
    case "releasePermits":
      return { type: "releasePermits", semaphore: command.semaphore, ...meant(command) };
    case "access":
    case "recordBackup":
    case "claimLedgerKey":
    case "registerIngress":
    case "cancel":
    // Never reached: `apart` has split each multi-lock request into single acquires.
    case "acquireAll":
      return undefined;
    default:
      return unreachable(command);
  }
}

/** The hold that a release refers to. */
function meant({
  holder,
  fencingToken: token,
}: Pick<Release, "holder" | "fencingToken">): Omit<ReleaseRequest, "type" | "lock"> {
  if (holder.kind === "anonymous") return { principal: undefined, shown: holder.node, token };
  return { principal: holder.kind === "onceId" ? `once:${holder.id}` : nameOf(holder), shown: undefined, token };
}

/** The result in the models' terms. Undefined if the request had no effect and the answer reveals nothing. */
function answerOf(command: ControlCommand, result: ControlResult): ClientAnswer | undefined {
  switch (result.type) {
    case "granted":
      return { type: "granted", mode: result.mode, token: result.fencingToken, shown: result.owner };
    case "fenceAccepted":
      return { type: "highest", highest: result.highest };
    case "permitsGranted": {
      const { limit, slots, fencingToken: token, owner: shown } = result;
      return { type: "permitsGranted", limit, slots, token, shown };
    }
    case "sessionClosed":
      return { type: "closed", released: result.released, releasedSemaphores: result.releasedSemaphores };
    case "keptAlive":
      return result.expiresInMs[0] === undefined ? { type: "refused", code: "session_expired" } : { type: "done" };
    case "sessionOpened":
    case "released":
    case "permitsReleased":
      return { type: "done" };
    case "error": {
      // `not_held` on an acquire means that an unanswered grant has ended; `unknownMs` covers that grant.
      if (!isRefusal(result.code) || (isAcquire(command) && result.code === "not_held")) return undefined;
      const highest = result.code === "stale_token" ? result.highest : undefined;
      const limit = result.code === "semaphore_limit" ? result.limit : undefined;
      const permits = result.code === "permits_conflict" ? result.permits : undefined;
      if (command.type !== "fence") return { type: "refused", code: result.code, highest, limit, permits };
      return highest === undefined ? undefined : { type: "highest", highest };
    }
    case "cancelled":
      return { type: "nothing" };
    case "accessChanged":
    case "backupRecorded":
    case "keyClaimed":
    case "registered":
    case "grantedAll":
      return undefined;
    default:
      return unreachable(result);
  }
}

function nameOf(principal: Principal): string {
  return `${principal.kind}:${principal.kind === "owner" ? principal.name : principal.id}`;
}

/** A session's public name is only known from a grant. */
function publicName(principal: Principal): string | undefined {
  if (principal.kind === "session") return undefined;
  return principal.kind === "owner" ? principal.name : principal.node;
}
