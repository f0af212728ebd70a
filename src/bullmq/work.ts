import type { JobJson, KeepJobs, MinimalJob, MoveToDelayedOpts, MoveToWaitingChildrenOpts, RetryJobOpts } from "bullmq";
import { onAbort } from "../client/abort.ts";
import type { CommandOf, JobCommand } from "../jobs/commands.ts";
import type { Claim, FinishedState, JobView } from "../jobs/fields.ts";
import type { ResultOf } from "../jobs/results.ts";
import { limits } from "../kernel/limits.ts";
import { failureOf, groupLimitsOf, jobJsonOf, jsonOf, rateOf, relativeOf, whole, wholeIfSet } from "./convert.ts";
import { closed } from "./errors.ts";
import { BackendSchedulers } from "./schedulers.ts";
import { after, pause, RETRY_MS } from "./session.ts";
import { Slots } from "./slots.ts";

/** The job and its id, or else how long the rate limit lasts and when the next job is due. */
type NextJob = [job: JobJson | null, id: string | null, limitedMs: number, dueMs: number];
type Retention = boolean | number | KeepJobs | undefined;
type Finished = Promise<{ result: NextJob | undefined; finishedOn: number }>;

/** How long a job that was claimed ahead waits for its slot, before other workers may have it. */
const HOLD_MS = 250;
const DEFAULT_LOCK_MS = 30_000;
const NO_JOB: NextJob = [null, null, 0, 0];

/** The methods of a worker: fetching jobs, holding their locks and ending them. */
export abstract class BackendWork extends BackendSchedulers {
  readonly minimumBlockTimeout = 0.001;
  /** In seconds. A wait costs no commit, and a short one notices a jump of the clock, such as a test's, sooner. */
  readonly maximumBlockTimeout = 2;
  private readonly slots = new Slots(this.options.concurrency ?? 1);
  /** The jobs that were claimed ahead, by token. */
  private readonly held = new Map<string, JobView>();
  /** The token of the first slot that the last claim had no job for, and the reply for it. */
  private unfilled: { readonly token: string; readonly reply: NextJob } | undefined;
  private stopHolding: (() => void) | undefined;
  /** The last wait has just ended without work, so the claim that follows can be spared. */
  private isIdle = false;
  private dueMs = 0;
  /** Aborts when the Worker pauses or closes. */
  private fetching = new AbortController();

  async moveToActive(token: string): Promise<NextJob> {
    const { held, unfilled, isIdle } = this;
    this.isIdle = false;
    const job = held.get(token);
    if (job !== undefined) {
      held.delete(token);
      this.slots.reach(token);
      return this.start(token, job);
    }
    if (unfilled?.token === token) {
      this.unfilled = undefined;
      this.slots.reach(token);
      return unfilled.reply;
    }
    const tokens = this.slots.tokensFrom(token);
    if (isIdle) return [null, null, 0, this.dueMs];
    if (tokens.length > 1) this.returnHeld();
    const { signal } = this.fetching;
    try {
      return await this.claim(tokens, signal);
    } catch (error) {
      await pause(RETRY_MS, signal);
      throw error;
    }
  }

  /** @returns a `score` of 0 if there is work, or else the time at which a job is due sooner than the Worker knows */
  async waitForJob(blockTimeout: number): Promise<{ member: string; score: number } | null> {
    // With an aborted signal, the Worker would loop without ever giving the event loop a turn.
    if (this.closing !== undefined) throw closed();
    void this.reconnectBlocking();
    if (this.held.size > 0) return { member: "0", score: 0 };
    this.unfilled = undefined;
    const { signal } = this.fetching;
    const [wallMs, knownDueMs] = [Date.now(), this.dueMs];
    const timeoutMs = Math.min(Math.ceil(1000 * blockTimeout), limits.maxWaitMs, (knownDueMs || Infinity) - wallMs);
    if (timeoutMs <= 0) return null;
    try {
      const question = { type: "work", queue: this.queue, wallMs, knownDueMs } as const;
      const { isReady, isSooner, nextDueMs } = await this.session.wait(this.prefix, question, timeoutMs, signal);
      this.dueMs = nextDueMs;
      if (isReady || isSooner) return { member: "0", score: isReady ? 0 : nextDueMs };
      this.isIdle = nextDueMs === 0 || nextDueMs > Date.now();
    } catch (error) {
      await pause(RETRY_MS, signal);
      if (!signal.aborted) throw error;
    }
    return null;
  }

  async disconnectBlocking(): Promise<void> {
    this.release();
  }

  async reconnectBlocking(): Promise<void> {
    if (this.fetching.signal.aborted && this.closing === undefined) this.fetching = new AbortController();
  }

  async moveToCompleted(job: MinimalJob, value: unknown, keep: Retention, token: string, fetchNext: boolean): Finished {
    const retention = keep ?? this.options.removeOnComplete;
    return this.finish(job, token, "completed", jsonOf(value), undefined, retention, fetchNext);
  }

  async moveToFailed(
    job: MinimalJob,
    reason: string,
    keep: Retention,
    token: string,
    fetchNext: boolean,
    fields?: Record<string, unknown>,
  ): Finished {
    const { failedReason = jsonOf(null), stacktrace } = failureOf({ ...fields, failedReason: reason });
    return this.finish(job, token, "failed", failedReason, stacktrace, keep ?? this.options.removeOnFail, fetchNext);
  }

  async moveToDelayed(
    id: string,
    timestamp: number,
    delay: number,
    token = "0",
    opts: MoveToDelayedOpts = {},
  ): Promise<NextJob | []> {
    const next = opts.fetchNext ? this.claimOf([token]) : undefined;
    const claimed = await this.leave("claimed", "moveToDelayed", {
      type: "postpone",
      queue: this.queue,
      id,
      token,
      ...failureOf(opts.fieldsToUpdate),
      wallMs: whole(timestamp),
      delayMs: whole(delay),
      countsAttempt: !opts.skipAttempt,
      next,
    });
    const result = next && this.nextOf(token, claimed);
    return result?.[0] ? result : [];
  }

  async retryJob(id: string, lifo: boolean | undefined, token = "0", opts: RetryJobOpts = {}): Promise<void> {
    await this.leave("count", "retryJob", {
      type: "requeue",
      queue: this.queue,
      id,
      token,
      ...failureOf(opts.fieldsToUpdate),
      wallMs: Date.now(),
      lifo: Boolean(lifo),
    });
  }

  async moveJobFromActiveToWait(id: string, token = "0"): Promise<number> {
    const command = { type: "giveBack", queue: this.queue, id, token } as const;
    return (await this.leave("count", "moveJobFromActiveToWait", command)).count;
  }

  async moveToWaitingChildren(id: string, token = "0", opts: MoveToWaitingChildrenOpts = {}): Promise<boolean> {
    const child = opts.child && relativeOf(this.prefix, opts.child.queue, opts.child.id);
    const waits = await this.count(
      { type: "awaitChildren", queue: this.queue, id, token, wallMs: Date.now(), child },
      { command: "moveToWaitingChildren", jobId: id },
    );
    if (waits === 1) this.slots.free(token, true);
    return waits === 1;
  }

  async extendLock(jobId: string, token: string, duration: number): Promise<number> {
    return 1 - (await this.extendLocks([jobId], [token], duration)).length;
  }

  async extendLocks(jobIds: string[], tokens: string[], duration: number): Promise<string[]> {
    const all = jobIds.map((id, at) => ({ id, token: tokens[at] ?? "" }));
    const steps: Promise<ResultOf<"ids">>[] = [];
    while (all.length > 0) {
      const locks = all.splice(0, limits.maxJobsPerStep);
      steps.push(this.run("ids", { type: "extend", queue: this.queue, locks, lockMs: whole(duration) }));
    }
    return (await Promise.all(steps)).flatMap(({ ids }) => ids);
  }

  async moveStalledJobsToWait(): Promise<string[]> {
    const [maxStalls, intervalMs] = [whole(this.options.maxStalledCount), whole(this.options.stalledInterval)];
    const stalled: string[] = [];
    await this.waitUntilReady();
    for (let more = true; more;) {
      const step = await this.run("ids", { type: "recoverStalled", queue: this.queue, maxStalls, intervalMs });
      stalled.push(...step.ids);
      more = step.more;
    }
    return stalled;
  }

  protected release(): void {
    this.fetching.abort();
    this.returnHeld();
  }

  /**
   * If the Worker pauses or closes meanwhile, it still gets the first job, as from Redis. It waits only briefly for
   * that, so that it can close while the cluster is unreachable.
   */
  private claim(tokens: readonly string[], signal: AbortSignal): Promise<NextJob> {
    let isAbandoned = false;
    const take = async (): Promise<NextJob> => {
      await this.waitUntilReady();
      if (signal.aborted) return NO_JOB;
      const [wallMs, claim] = [Date.now(), this.claimOf(tokens)];
      const claimed = await this.run("claimed", { type: "claim", queue: this.queue, wallMs, claim });
      this.hold(tokens, claimed, isAbandoned ? 0 : 1);
      if (signal.aborted) this.returnHeld();
      return isAbandoned ? NO_JOB : this.nextOf(tokens[0] ?? "", claimed);
    };
    return new Promise((resolve, reject) => {
      let stopWaiting = onAbort(signal, () => {
        stopWaiting = after(HOLD_MS, () => {
          isAbandoned = true;
          resolve(NO_JOB);
        });
      });
      void this.session
        .keepOpen(take)
        .then(resolve, reject)
        .finally(() => stopWaiting());
    });
  }

  /** Keeps the replies for the tokens from index `from` on. */
  private hold(tokens: readonly string[], { jobs, limitedMs, nextDueMs }: ResultOf<"claimed">, from: number): void {
    for (const [at, job] of jobs.entries()) if (at >= from) this.held.set(tokens[at] ?? "", job);
    const token = tokens[jobs.length];
    // A claim of large jobs ends early although more are waiting.
    const bytes = jobs.reduce((sum, job) => sum + job.data.length, 0);
    if (token !== undefined && jobs.length > 0 && bytes < limits.maxAnswerBytes / 2) {
      this.unfilled = { token, reply: [null, null, limitedMs, nextDueMs] };
    }
    if (tokens.length === 1 || jobs.length === 0) return;
    this.stopHolding?.();
    this.stopHolding = after(HOLD_MS, () => {
      if (this.held.size > 0) this.slots.shrink();
      this.returnHeld();
    });
  }

  private returnHeld(): void {
    this.stopHolding?.();
    this.stopHolding = this.unfilled = undefined;
    if (this.held.size === 0) return;
    const locks = [...this.held].map(([token, { id }]) => ({ id, token }));
    this.held.clear();
    // If this fails, the locks expire and the jobs count as stalled.
    this.run("ids", { type: "unclaim", queue: this.queue, locks }).catch(() => {});
  }

  private claimOf(tokens: readonly string[]): Claim {
    const { lockDuration = DEFAULT_LOCK_MS, name, limiter, group } = this.options;
    const lockMs = whole(lockDuration);
    return { tokens, lockMs, worker: name || undefined, limiter: rateOf(limiter), groups: groupLimitsOf(group) };
  }

  private nextOf(token: string, { jobs: [job], limitedMs, nextDueMs }: ResultOf<"claimed">): NextJob {
    this.dueMs = nextDueMs;
    return job === undefined ? [null, null, limitedMs, nextDueMs] : this.start(token, job);
  }

  private start(token: string, job: JobView): NextJob {
    this.slots.fill(token);
    return [jobJsonOf(this.prefix, job), job.id, 0, 0];
  }

  private async finish(
    job: MinimalJob,
    token = "0",
    state: FinishedState,
    value: Uint8Array,
    stacktrace: Uint8Array | undefined,
    retention: Retention,
    fetchNext: boolean,
  ): Finished {
    const finishedOn = Date.now();
    const next = fetchNext ? this.claimOf([token]) : undefined;
    const { keepCount, keepMs, keepLimit } = keepOf(retention);
    const claimed = await this.leave("claimed", "moveToFinished", {
      type: "finish",
      queue: this.queue,
      id: String(job.id),
      token,
      wallMs: finishedOn,
      state,
      value,
      stacktrace,
      attempts: whole(job.opts.attempts),
      keepCount,
      keepMs,
      keepLimit,
      metricsPoints: whole(this.options.metrics?.maxDataPoints),
      next,
    });
    return { result: next && this.nextOf(token, claimed), finishedOn };
  }

  /** Runs a command that ends an attempt. The slot stays busy until the result is there. */
  private async leave<Type extends "claimed" | "count">(
    type: Type,
    script: string,
    command: Extract<JobCommand, { token: string }>,
  ): Promise<ResultOf<Type>> {
    let hasNext = false;
    try {
      const result = await this.run(type, command, { command: script, jobId: command.id });
      hasNext = "jobs" in result && result.jobs.length > 0;
      return result;
    } finally {
      const isByProcessor = command.type === "giveBack" || (command.type === "postpone" && !command.countsAttempt);
      if (!hasNext) this.slots.free(command.token, isByProcessor);
    }
  }
}

function keepOf(retention: Retention): Pick<CommandOf<"finish">, "keepCount" | "keepMs" | "keepLimit"> {
  const keep: { count?: number; age?: number; limit?: number } =
    typeof retention === "object"
      ? retention
      : { count: typeof retention === "number" ? retention : retention ? 0 : -1 };
  const { count = -1, age, limit } = keep;
  return {
    keepCount: count < 0 ? undefined : wholeIfSet(count),
    keepMs: age === undefined ? undefined : whole(1000 * age),
    keepLimit: wholeIfSet(limit),
  };
}
