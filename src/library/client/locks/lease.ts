import { ChurnMap } from "../../../core/kernel/churn.ts";
import { onAbort } from "../abort.ts";
import { limits } from "../api/limits.ts";
import type { Caller, CallOptions } from "../caller.ts";
import { sleep } from "../clock.ts";
import { bindContext } from "../context.ts";
import { inRange, MufakatError } from "../errors.ts";
import { warnOfOutage } from "../warnings.ts";
import type { Grant, LeaseTarget } from "./lease-target.ts";
import { Withdrawal, waitInQueue } from "./waiting.ts";

export const DEFAULT_TTL_MS = 30_000;
/** A shorter lease would not survive an election. */
export const MIN_TTL_MS = 1_000;
/** The leader's clock may run 1 % fast, and this one 1 % slow (rule T2). */
const DRIFT = 0.02;
/**
 * A safety margin. A forward jump of the leader's clock can shorten a lease by up to two heartbeat intervals (rule T2).
 * This covers that at twice the default interval.
 */
const JUMP_MS = 200;
/** Timers stop while the machine sleeps, so a lease looks at the wall clock this often. */
const CHECK_MS = 1_000;
/** After these errors, an acquire pauses and goes on waiting, as long as `waitMs` has time left. */
const KEEPS_WAITING = /^(lock_held|no_connection|no_leader|outcome_unknown)$/;
const PAUSE_MS = 50;
/** A closing client tries the next node after this long, so that a paused node does not delay the exit. */
const CLOSING_ATTEMPT_MS = 500;
const REPLACED = "has ended because the cluster was replaced";

/** The grants of one request, and the readings of both clocks from just before it was sent. */
interface Answer {
  grants: readonly Grant[];
  monotonicMs: number;
  wallMs: number;
}

/** What the leases of one client share. */
export interface LeaseDependencies {
  readonly caller: Caller;
  /** How often the cluster has been replaced. */
  readonly generation: number;
}

/** The valid leases of all clients in this process, with their tokens, by {@link Grant.key}. */
const holders = new ChurnMap<string, Map<Lease, number>>();

/**
 * One acquisition from its first request to its release. It waits, then is valid and renews itself, and then ends: it
 * is released or lost. A lease that has ended never becomes valid again.
 *
 * A lost lease stops renewing but is not released until its user says so, because the user's work may still be running.
 */
export class Lease {
  /** Aborts the wait for the lock. */
  readonly waiting = new Withdrawal();
  /** Why the lease ended, unless it was released in time. */
  loss: MufakatError | undefined;
  /** The number of attempts without a known result. Such an attempt may still reach the cluster. */
  unanswered = 0;
  answer: Answer = { grants: [], monotonicMs: 0, wallMs: 0 };
  validSinceMs: number | undefined;
  /** A leadership is not renewed while the client closes, so that a stuck handler cannot keep a successor waiting. */
  isLeadership = false;
  private readonly caller: Caller;
  /** `deps.generation` at the last attempt to acquire or renew. It differs once the cluster has been replaced. */
  private generation = 0;
  private readonly usableMs: number;
  private hasEnded = false;
  private controller: AbortController | undefined;
  private abortSignal: (() => void) | undefined;
  private stopTimer: (() => void) | undefined;
  private renewal: Promise<void> | undefined;
  private renewalError: unknown;
  private releasing: Promise<boolean> | undefined;

  /** @param onIdle called when the lease is lost, and when its release has finished */
  constructor(
    readonly deps: LeaseDependencies,
    private readonly target: LeaseTarget,
    private readonly owner: string,
    private readonly onIdle: (isReleased: boolean) => void,
    private readonly ttlMs: number = DEFAULT_TTL_MS,
    private readonly timeoutMs?: number,
  ) {
    this.caller = deps.caller;
    this.usableMs = inRange("ttlMs", ttlMs, MIN_TTL_MS, limits.maxTtlMs) * (1 - DRIFT) - JUMP_MS;
  }

  /**
   * How long the lease is still safe to use. Any disagreement between the monotonic and the wall clock means a sleep or
   * a clock jump, and is counted as elapsed time to be safe.
   */
  get remainingMs(): number {
    const { clock } = this.caller;
    const elapsedMs = clock.monotonicMs() - this.answer.monotonicMs;
    return this.usableMs - elapsedMs - Math.abs(clock.wallMs() - this.answer.wallMs - elapsedMs);
  }

  /**
   * Aborts when the lease ends. Listeners run in the async context that first read this property, not in that of the
   * timer or call that ends the lease.
   */
  get signal(): AbortSignal {
    this.controller ??= new AbortController();
    this.abortSignal ??= bindContext(() => this.controller?.abort(this.reason()));
    if (!this.check()) this.abortSignal();
    return this.controller.signal;
  }

  /** Ends the lease if its deadline has passed or its cluster is gone. @returns whether it is valid */
  check(): boolean {
    if (!this.hasEnded && this.isOrphan) this.lose(this.error(REPLACED));
    if (!this.hasEnded && this.remainingMs <= 0) this.lose(this.error("was not renewed in time", this.renewalError));
    return !this.hasEnded;
  }

  reason(): MufakatError {
    return this.loss ?? this.error("has been released");
  }

  /**
   * After a failure, the caller must {@link release} the lease.
   *
   * @param releases this client's background releases of the same names. The acquire does not wait for those releases,
   * because it seldom overtakes them. If the acquire is refused, it is sent once more after they have finished.
   */
  async acquire(waitMs: number, releases: readonly Promise<void>[]): Promise<void> {
    const { clock } = this.caller;
    const timeoutMs = inRange("timeoutMs", this.timeoutMs ?? this.caller.timeoutMs, 1, limits.maxRetryMs);
    const endMs = clock.monotonicMs() + waitMs;
    // `timeoutMs` is one budget for all requests: time spent beyond the end of the wait is deducted from it.
    const limitMs = (): number => Math.max(1, timeoutMs + Math.min(0, endMs - clock.monotonicMs()));
    for (let restMs = waitMs; ; restMs = endMs - clock.monotonicMs()) {
      if (restMs < 0 && -restMs > timeoutMs) throw this.error("expired before its grant arrived; raise ttlMs");
      try {
        this.answer = await waitInQueue(clock, Math.max(0, restMs), this.waiting.signal, (partMs, signal) =>
          this.submit(partMs, { signal, timeoutMs: limitMs() }),
        );
        // The lease is counted from when the request was sent, so after a long wait it is already due for renewal. The
        // caller has not seen the fencing token yet, so it does not matter if the renewal returns a new one.
        if (this.renewInMs <= 0) {
          const options = { signal: this.waiting.signal, timeoutMs: limitMs(), attemptMs: this.usableMs / 2 };
          this.answer = await this.submit(0, options);
        }
        if (this.remainingMs > 0 && !this.isOrphan && this.register()) return this.tick();
      } catch (error) {
        const { code } = error as MufakatError;
        if (code === "lock_held" && releases.length > 0) {
          await this.inTime(Promise.all(releases), limitMs() / 2, this.waiting.signal);
          releases = [];
          continue;
        }
        // The cluster's clock for leases may run faster than this clock, so a nearly complete wait counts as complete.
        const isEarly = endMs - clock.monotonicMs() > JUMP_MS;
        if (!isEarly || !KEEPS_WAITING.test(code)) throw error;
        await sleep(clock, PAUSE_MS, this.waiting.signal);
      }
    }
  }

  lose(error: MufakatError): void {
    if (this.hasEnded) return;
    this.loss = error;
    this.end();
    if (this.releasing === undefined) this.onIdle(false);
  }

  /** Never rejects: a hold that cannot be released expires. @returns false if the lease had been lost */
  release(): Promise<boolean> {
    if (this.releasing !== undefined) return this.releasing;
    this.releasing = this.giveBack();
    if (this.validSinceMs === undefined || this.check()) this.end();
    return this.releasing;
  }

  /** Waits for the release only until the time limit or the signal. The release then goes on in the background. */
  releaseInTime(signal?: AbortSignal): Promise<boolean> {
    const { caller, timeoutMs } = this;
    const released = this.release();
    // With no renewal to wait for, the release is one request under the client's timeout, and needs no extra timer.
    if (timeoutMs === undefined && !signal && !this.renewal) return released;
    return this.inTime(released, timeoutMs ?? caller.timeoutMs, signal);
  }

  /** Waits for the work, the time limit or the signal. @returns false if the lease has been lost */
  private inTime(work: Promise<unknown>, timeoutMs: number, signal: AbortSignal | undefined): Promise<boolean> {
    return new Promise((resolve) => {
      const end = (): void => {
        stopTimer();
        stopListening();
        resolve(this.loss === undefined);
      };
      const stopTimer = this.caller.clock.after(timeoutMs, end);
      const stopListening = onAbort(signal, end);
      if (signal?.aborted) end();
      else void work.then(end);
    });
  }

  private get isOrphan(): boolean {
    return this.generation !== this.deps.generation;
  }

  private get renewInMs(): number {
    return this.remainingMs - (this.usableMs * 2) / 3;
  }

  private async submit(waitMs: number, { signal, timeoutMs, attemptMs }: CallOptions): Promise<Answer> {
    const { clock } = this.caller;
    const answer: Answer = { grants: [], monotonicMs: 0, wallMs: 0 };
    let attempts = 0;
    const onSend = (): void => {
      if (this.hasEnded) throw this.reason();
      this.generation = this.deps.generation;
      attempts++;
      this.unanswered++;
      answer.monotonicMs = clock.monotonicMs();
      answer.wallMs = clock.wallMs();
    };
    try {
      const terms = { owner: this.owner, ttl: Math.ceil(this.ttlMs) / 1000, timeout: Math.ceil(waitMs) / 1000 };
      answer.grants = await this.target.acquire(terms, { signal, timeoutMs, attemptMs, onSend, repeatable: true });
      this.unanswered--;
      return answer;
    } catch (error) {
      if ((error as MufakatError).outcome === "definite") this.unanswered -= attempts;
      throw error;
    }
  }

  /**
   * Ends the local leases that this grant has replaced. Otherwise, after the event loop was blocked past a holder's
   * deadline, the next waiter could get its grant before the holder's timer runs.
   *
   * @returns false if this grant arrived late and has itself been replaced
   */
  private register(): boolean {
    const { grants, monotonicMs } = this.answer;
    for (const { key, token } of grants) {
      for (const [other, otherToken] of holders.get(key) ?? []) {
        // Another client may be connected to another cluster, so its fencing tokens are not comparable. Check only the
        // deadline of its lease.
        if (!other.check() || other.caller !== this.caller) continue;
        if (otherToken === token) break;
        if (otherToken > token && (other.validSinceMs ?? 0) >= monotonicMs) return false;
        other.lose(other.error("has passed to another holder"));
      }
    }
    if (this.waiting.aborted) return false;
    for (const { key, token } of grants) holders.set(key, (holders.get(key) ?? new Map()).set(this, token));
    this.validSinceMs = this.caller.clock.monotonicMs();
    return true;
  }

  /** The lease's only timer starts renewals, enforces the deadline, and looks out for a replaced cluster. */
  private tick(): void {
    this.stopTimer?.();
    if (!this.check()) return;
    let delayMs = this.renewInMs;
    if (delayMs <= 0) {
      if (!(this.isLeadership && this.caller.isClosing)) this.renewal ??= this.renew();
      delayMs = Math.min(this.remainingMs, this.usableMs / 10);
    }
    const tickAgain = (): void => {
      this.caller.verifyCluster((error) => this.lose(this.error("cannot be renewed", error)));
      this.tick();
    };
    this.stopTimer = this.caller.clock.after(Math.min(Math.ceil(delayMs), CHECK_MS), tickAgain, true);
  }

  private async renew(): Promise<void> {
    const options = { attemptMs: this.usableMs / 4 };
    const answer = await this.submit(0, options).catch((error: MufakatError) => error);
    this.renewal = undefined;
    const hasFailed = answer instanceof Error;
    this.renewalError = hasFailed ? answer : undefined;
    // Only a conflict proves that the hold has ended. After other failures the next tick tries again.
    if (hasFailed && !/^(lock_held|semaphore_limit)$/.test(answer.code)) return;
    if (hasFailed || answer.grants.some(({ token }, at) => token !== this.answer.grants[at]?.token)) {
      // The hold had ended in the cluster. The renewal was refused, or has acquired the lock again with a new token,
      // and another holder may have had it in between.
      this.loss ??= this.error("has ended in the cluster", this.renewalError);
      void this.release();
    } else if (this.check()) {
      this.answer = answer;
      this.tick();
    }
  }

  private end(): void {
    this.hasEnded = true;
    this.stopTimer?.();
    for (const { key } of this.answer.grants) {
      const leases = holders.get(key);
      if (leases?.delete(this) && leases.size === 0) holders.delete(key);
    }
    this.abortSignal?.();
  }

  private async giveBack(): Promise<boolean> {
    // Wait for a renewal in flight. If the release overtook it, the renewal would acquire the lock again. A closing
    // client waits only briefly and accepts that risk: the lock then expires, as it would if the process were killed
    // for closing slowly.
    await (this.renewal && this.caller.isClosing ? sleep(this.caller.clock, CLOSING_ATTEMPT_MS) : this.renewal);
    if (this.unanswered > 0 && !this.caller.isClosing) this.releaseAgainLater();
    if (this.unanswered > 0 || this.answer.grants.length > 0) {
      await Promise.all(this.target.names.map((name, at) => this.releaseOne(name, this.answer.grants[at]?.token)));
    }
    this.onIdle(true);
    return this.loss === undefined;
  }

  /**
   * Sends a second release after a delay, because an abandoned acquire may be granted after the first release. A grant
   * that comes after the second release is left to expire.
   */
  private releaseAgainLater(): void {
    const { caller, target } = this;
    const cancel = async (): Promise<void> => stopTimer();
    const stopTimer = caller.clock.after(limits.waiterGraceMs, () => {
      caller.closers.leases.delete(cancel);
      for (const name of target.names) this.sendRelease(name, 0).catch(() => {});
    });
    caller.closers.leases.add(cancel);
    // A nonzero count keeps `Holds` from reusing this owner for these names, which the late release would free.
    this.unanswered = Infinity;
  }

  /** Releases by owner, because an unanswered attempt may have got a token that this process has not seen. */
  private async releaseOne(name: string, token: number | undefined): Promise<void> {
    try {
      const { fencing_token = token } = await this.sendRelease(name, this.ttlMs);
      this.unanswered--;
      if (fencing_token === token) return;
    } catch (error) {
      const { code, outcome, retryable } = error as MufakatError;
      if (this.isOrphan) this.loss ??= this.error(REPLACED);
      else if (retryable && token !== undefined && this.loss === undefined) {
        warnOfOutage(
          "a lock or permit could not be released, and blocks others until its ttlMs ends",
          error as MufakatError,
        );
      }
      // An earlier attempt may have released the hold, or it may have expired since the user let go of it.
      if (!/^not_(held|owner)$/.test(code) || outcome === "unknown" || this.remainingMs <= 0) return;
    }
    this.loss ??= this.error("has ended in the cluster");
  }

  private sendRelease(name: string, retryMs: number): ReturnType<LeaseTarget["release"]> {
    const onSend = (): void => {
      if (this.isOrphan) throw this.reason();
      this.unanswered++;
    };
    // The options are spelled out, because an object spread is slow, and this runs for every lock.
    const attemptMs = this.caller.isClosing ? CLOSING_ATTEMPT_MS : undefined;
    return this.target.release(name, this.owner, {
      attemptMs,
      retryMs: attemptMs ?? retryMs,
      repeatable: true,
      onSend,
    });
  }

  private error(what: string, cause?: unknown): MufakatError {
    const names = this.target.names.map((name) => JSON.stringify(name)).join(", ");
    return new MufakatError("lock_lost", `The lease of ${names} ${what}.`, { cause });
  }
}
