import type { Caller } from "../../../library/client/caller.ts";
import { MufakatError } from "../../../library/client/errors.ts";
import type { Output } from "../../../library/client/operations.ts";
import { isRefusal } from "../../support/cluster/cluster-client.ts";
import { pause } from "../../support/pause.ts";
import { SessionKeeper } from "./session-keeper.ts";

export interface LockOptions {
  readonly client: Caller;
  readonly name: string;
  readonly lockType: "exclusive" | "shared";
  readonly ttlMs: number;
  readonly graceMs: number;
  /** When to stop waiting, by `performance.now()`. May be infinite. */
  readonly deadlineMs: number;
  /** The longest that one request may wait. */
  readonly stepMs: number;
  /** Aborts on a stop signal. */
  readonly signal: AbortSignal;
}

export type Taken =
  | { readonly type: "granted"; readonly keeper: SessionKeeper; readonly fencingToken: number }
  | { readonly type: "held"; readonly refusal: MufakatError }
  | { readonly type: "refused"; readonly sentence: string }
  | { readonly type: "stopped" };

type Step = Output<"locks.acquire"> | MufakatError;

/** Added to the wait to allow for forwarding and an election. */
const SLACK_MS = 10_000;
/** The command gives up if no node answers for this long, even when its wait for the lock is unlimited. */
const SILENCE_MS = 30_000;

/**
 * Opens a session and waits for the lock. If the session is lost while waiting, starts over with a new one.
 *
 * @throws {MufakatError}
 */
export async function takeLock(options: LockOptions): Promise<Taken> {
  const { client, ttlMs, graceMs, deadlineMs, signal } = options;
  for (;;) {
    const untilMs = Math.min(deadlineMs, performance.now() + SILENCE_MS);
    let keeper: SessionKeeper;
    try {
      keeper = await SessionKeeper.open({ client, ttlMs, graceMs, untilMs, signal });
    } catch (error) {
      if (signal.aborted) return { type: "stopped" };
      throw error;
    }
    const taken = await waitWith(keeper, options).catch(async (error: unknown) => {
      await keeper.close();
      throw error;
    });
    if (taken?.type === "granted" && keeper.lostBecause === undefined) return taken;
    await keeper.close();
    if (taken !== undefined && taken.type !== "granted") return taken;
    if (performance.now() >= deadlineMs) {
      throw new MufakatError("lock_lost", "the session was lost while waiting for the lock.");
    }
  }
}

/** @returns undefined when the session was lost */
async function waitWith(keeper: SessionKeeper, options: LockOptions): Promise<Taken | undefined> {
  const over = new AbortController();
  const stop = (): void => over.abort();
  options.signal.addEventListener("abort", stop, { once: true });
  void keeper.lost.then(stop);
  if (options.signal.aborted) stop();
  try {
    return await waitForGrant(keeper, options, over.signal);
  } finally {
    options.signal.removeEventListener("abort", stop);
    over.abort();
  }
}

/**
 * Waits for the lock with a chain of requests, each limited to `stepMs`. The requests overlap, so that each inherits
 * the previous one's position in the wait queue. After a gap, a request would start at the back.
 */
async function waitForGrant(
  keeper: SessionKeeper,
  options: LockOptions,
  signal: AbortSignal,
): Promise<Taken | undefined> {
  let older: Promise<Step> | undefined;
  for (;;) {
    const leftMs = Math.max(0, options.deadlineMs - performance.now());
    const stepMs = Math.min(leftMs, options.stepMs);
    const newer = acquire(keeper, options, stepMs, signal);
    const isLast = stepMs === leftMs;
    const step = await firstOf(newer, older, isLast ? undefined : stepMs * 0.75, signal);
    if (options.signal.aborted) return { type: "stopped" };
    if (keeper.lostBecause !== undefined) return undefined;
    if (step === undefined) {
      older = newer;
      continue;
    }
    if (isGrant(step)) {
      keeper.watch(step);
      return { type: "granted", keeper, fencingToken: step.fencing_token };
    }
    if (!isRefusal(step)) throw step;
    const { code } = step;
    if (code === "session_expired") return undefined;
    if (code !== "lock_held" && code !== "cancelled") return { type: "refused", sentence: step.message };
    if (isLast) return { type: "held", refusal: step };
    older = undefined;
  }
}

/** Resolves to the newer request's result, the older one's grant, or undefined when the next request is due. */
async function firstOf(
  newer: Promise<Step>,
  older: Promise<Step> | undefined,
  pauseMs: number | undefined,
  signal: AbortSignal,
): Promise<Step | undefined> {
  const ends: Promise<Step | undefined>[] = [newer];
  const decided = new AbortController();
  if (older !== undefined) ends.push(older.then((step) => (isGrant(step) ? step : newer)));
  if (pauseMs !== undefined) {
    ends.push(pause(pauseMs, AbortSignal.any([signal, decided.signal])).then(() => undefined));
  }
  try {
    return await Promise.race(ends);
  } finally {
    decided.abort();
  }
}

function isGrant(step: Step): step is Output<"locks.acquire"> {
  return !(step instanceof MufakatError);
}

async function acquire(
  keeper: SessionKeeper,
  options: LockOptions,
  waitMs: number,
  signal: AbortSignal,
): Promise<Step> {
  const { client, name, lockType } = options;
  const input = { lock_name: name, lock_type: lockType, session: keeper.id, timeout: Math.round(waitMs) / 1000 };
  try {
    // A session's hold is re-entrant, so a retry is safe. In a long outage the session is lost, which aborts this call.
    return await client.call("locks.acquire", input, {
      attemptMs: SLACK_MS,
      retryMs: waitMs,
      repeatable: true,
      signal,
    });
  } catch (error) {
    if (error instanceof MufakatError) return error;
    throw error;
  }
}
