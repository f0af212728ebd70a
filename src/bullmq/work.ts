import { Buffer } from "node:buffer";
import type {
  IQueueBackend,
  JobJson,
  MinimalJob,
  MoveToDelayedOpts,
  MoveToWaitingChildrenOpts,
  RetryJobOpts,
} from "bullmq";
import { onAbort } from "../client/abort.ts";
import { MufakatError } from "../client/errors.ts";
import type { JobCommand } from "../jobs/commands.ts";
import type { FinishedState } from "../jobs/fields.ts";
import type { ResultOf } from "../jobs/results.ts";
import { limits } from "../kernel/limits.ts";
import { encodeFailure, toJobJson, encodeJson, toRelatedKey } from "./convert.ts";
import { closed } from "./errors.ts";
import { requireAtLeast, toThreshold, toNonNegativeInteger } from "./numbers.ts";
import type { BackendOptions } from "./options.ts";
import type { RemoteQueue } from "./remote-queue.ts";
import { chooseRetention, type Retention } from "./retention.ts";
import { after, pause, RETRY_MS } from "./session.ts";
import { DEFAULT_LOCK_MS, toClaim, toStallCheck } from "./worker-options.ts";

/** The job and its id, or else how long the rate limit lasts and when the next job is due. */
export type NextJob = [job: JobJson | null, id: string | null, limitedMs: number, dueMs: number];
export type Finished = Promise<{ result: NextJob | undefined; finishedOn: number }>;

/** How long a Worker that pauses or closes waits for a claim that is under way. */
const LAST_CLAIM_MS = 250;
const NO_JOB: NextJob = [null, null, 0, 0];

/**
 * The methods of a worker: fetching jobs, holding their locks and ending them. Each fetch claims one job, so workers
 * share a burst and start jobs in the queue's order (rule J7).
 */
export class Work {
  /** The last wait has just ended without work, so the next fetch can skip its claim. */
  private isIdle = false;
  /** When the next delayed job is due, or 0. Only a node of 0.3.0 says so; later ones wake one worker at that time. */
  private dueMs = 0;
  /** Aborts when the Worker pauses or closes. */
  private fetching = new AbortController();

  constructor(
    private readonly queue: RemoteQueue,
    private readonly options: BackendOptions,
    private readonly backend: Pick<IQueueBackend, "closing" | "waitUntilReady">,
  ) {}

  async moveToActive(token: string): Promise<NextJob> {
    if (this.isIdle) {
      this.isIdle = false;
      return NO_JOB;
    }
    const { signal } = this.fetching;
    try {
      const [job, id, limitedMs] = await this.claim(token, signal);
      // A Worker fills all its slots before it starts any job, unless a further job is due. With many slots and a slow
      // disk, the first job's lock could end meanwhile.
      return [job, id, limitedMs, job === null ? 0 : Date.now()];
    } catch (error) {
      await pause(RETRY_MS, signal);
      throw error;
    }
  }

  /** The Worker never learns of a later due time, because every idle Worker would then claim at that time. */
  async waitForJob(blockTimeout: number): Promise<{ member: string; score: number } | null> {
    // With an aborted signal, the Worker would loop without ever giving the event loop a turn.
    if (this.backend.closing !== undefined) throw closed();
    void this.reconnectBlocking();
    const { signal } = this.fetching;
    const wallMs = Date.now();
    const knownDueMs = this.dueMs;
    const timeoutMs = Math.min(
      Math.ceil(1000 * blockTimeout) || Infinity,
      limits.maxWaitMs,
      (knownDueMs || Infinity) - wallMs,
    );
    try {
      const question = { type: "work", queue: this.queue.name, wallMs, knownDueMs } as const;
      const { isReady, nextDueMs } = await this.queue.session.wait(this.queue.prefix, question, timeoutMs, signal);
      this.isIdle = !isReady && (nextDueMs === 0 || nextDueMs > Date.now());
      this.dueMs = this.isIdle ? nextDueMs : 0;
      if (isReady) return { member: "0", score: 0 };
    } catch (error) {
      await pause(RETRY_MS, signal);
      if (!signal.aborted) throw error;
    }
    return null;
  }

  async disconnectBlocking(): Promise<void> {
    this.fetching.abort();
  }

  async reconnectBlocking(): Promise<void> {
    if (this.fetching.signal.aborted && this.backend.closing === undefined) this.fetching = new AbortController();
  }

  async moveToCompleted(job: MinimalJob, value: unknown, keep: Retention, token: string, fetchNext: boolean): Finished {
    return this.finish(job, token, "completed", encodeResult(value), undefined, keep, fetchNext);
  }

  async moveToFailed(
    job: MinimalJob,
    reason: string,
    keep: Retention,
    token: string,
    fetchNext: boolean,
    fields?: Record<string, unknown>,
  ): Finished {
    const { failedReason = encodeJson(null), stacktrace } = encodeFailure({ ...fields, failedReason: reason });
    return this.finish(job, token, "failed", failedReason, stacktrace, keep, fetchNext);
  }

  async moveToDelayed(
    id: string,
    timestamp: number,
    delay: number,
    token = "0",
    opts: MoveToDelayedOpts = {},
  ): Promise<NextJob | []> {
    const next = opts.fetchNext ? toClaim(this.options, token) : undefined;
    const claimed = await this.leave("claimed", "moveToDelayed", {
      type: "postpone",
      queue: this.queue.name,
      id,
      token,
      ...encodeFailure(opts.fieldsToUpdate),
      wallMs: toNonNegativeInteger(timestamp),
      delayMs: toNonNegativeInteger(delay),
      countsAttempt: !opts.skipAttempt,
      next,
    });
    const result = next && this.toNextJob(claimed);
    return result?.[0] ? result : [];
  }

  async retryJob(id: string, lifo: boolean | undefined, token = "0", opts: RetryJobOpts = {}): Promise<void> {
    await this.leave("count", "retryJob", {
      type: "requeue",
      queue: this.queue.name,
      id,
      token,
      ...encodeFailure(opts.fieldsToUpdate),
      wallMs: Date.now(),
      lifo: Boolean(lifo),
    });
  }

  async moveJobFromActiveToWait(id: string, token = "0"): Promise<number> {
    const command = { type: "giveBack", queue: this.queue.name, id, token } as const;
    return (await this.leave("count", "moveJobFromActiveToWait", command)).count;
  }

  async moveToWaitingChildren(id: string, token = "0", opts: MoveToWaitingChildrenOpts = {}): Promise<boolean> {
    const child = opts.child && toRelatedKey(this.queue.prefix, opts.child.queue, opts.child.id);
    const waits = await this.queue.count(
      { type: "awaitChildren", queue: this.queue.name, id, token, wallMs: Date.now(), child },
      { command: "moveToWaitingChildren", jobId: id },
    );
    return waits === 1;
  }

  async extendLock(jobId: string, token: string, duration: number): Promise<number> {
    return 1 - (await this.extendLocks([jobId], [token], duration)).length;
  }

  async extendLocks(jobIds: string[], tokens: string[], duration = DEFAULT_LOCK_MS): Promise<string[]> {
    const lockMs = requireAtLeast(1, "A lock's duration", duration);
    const all = jobIds.map((id, at) => ({ id, token: tokens[at] ?? "" }));
    const steps: Promise<ResultOf<"ids">>[] = [];
    while (all.length > 0) {
      const locks = all.splice(0, limits.maxJobsPerStep);
      steps.push(this.queue.run("ids", { type: "extend", queue: this.queue.name, locks, lockMs }));
    }
    return (await Promise.all(steps)).flatMap(({ ids }) => ids);
  }

  async moveStalledJobsToWait(): Promise<string[]> {
    const { maxStalls, intervalMs } = toStallCheck(this.options);
    const stalled: string[] = [];
    await this.backend.waitUntilReady();
    for (let more = true; more;) {
      const step = await this.queue.run("ids", {
        type: "recoverStalled",
        queue: this.queue.name,
        maxStalls,
        intervalMs,
      });
      stalled.push(...step.ids);
      more = step.more;
    }
    return stalled;
  }

  /**
   * If the Worker pauses or closes meanwhile, it still gets the job, as from Redis. It waits only briefly for that, so
   * that it can close while the cluster is unreachable.
   */
  private claim(token: string, signal: AbortSignal): Promise<NextJob> {
    let isAbandoned = false;
    const take = async (): Promise<NextJob> => {
      await this.backend.waitUntilReady();
      if (signal.aborted) return NO_JOB;
      const queue = this.queue.name;
      const claimed = await this.queue.run("claimed", {
        type: "claim",
        queue,
        wallMs: Date.now(),
        claim: toClaim(this.options, token),
      });
      const [job] = claimed.jobs;
      if (!isAbandoned || job === undefined) return this.toNextJob(claimed);
      // If this fails, the lock expires and the job counts as stalled.
      await this.queue.run("ids", { type: "unclaim", queue, locks: [{ id: job.id, token }] });
      return NO_JOB;
    };
    return new Promise((resolve, reject) => {
      let stopWaiting = onAbort(signal, () => {
        stopWaiting = after(LAST_CLAIM_MS, () => {
          isAbandoned = true;
          resolve(NO_JOB);
        });
      });
      void this.queue.session
        .keepOpen(take)
        .then(resolve, reject)
        .finally(() => stopWaiting());
    });
  }

  private toNextJob({ jobs: [job], limitedMs }: ResultOf<"claimed">): NextJob {
    return job === undefined ? [null, null, limitedMs, 0] : [toJobJson(this.queue.prefix, job), job.id, 0, 0];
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
    const next = fetchNext ? toClaim(this.options, token) : undefined;
    const ofWorker = state === "completed" ? this.options.removeOnComplete : this.options.removeOnFail;
    const { keepCount, keepMs, keepLimit } = chooseRetention(retention, ofWorker);
    const claimed = await this.leave("claimed", "moveToFinished", {
      type: "finish",
      queue: this.queue.name,
      id: String(job.id),
      token,
      wallMs: finishedOn,
      state,
      value,
      stacktrace,
      attempts: toThreshold(job.opts.attempts) ?? 0,
      keepCount,
      keepMs,
      keepLimit,
      metricsPoints: toNonNegativeInteger(this.options.metrics?.maxDataPoints),
      next,
    });
    return { result: next && this.toNextJob(claimed), finishedOn };
  }

  /** Runs a command that ends an attempt. */
  private leave<Type extends "claimed" | "count">(
    type: Type,
    script: string,
    command: Extract<JobCommand, { token: string }>,
  ): Promise<ResultOf<Type>> {
    return this.queue.run(type, command, { command: script, jobId: command.id }).catch(this.queue.endRetries);
  }
}

/** @throws {MufakatError} with the name by which BullMQ spares a job's further attempts, which would repeat its work */
function encodeResult(value: unknown): Uint8Array {
  const bytes = Buffer.from(JSON.stringify(value) ?? "null");
  if (bytes.length <= limits.maxJobBytes) return bytes;
  const message = `The job has run, but its result is too large to keep: it has ${bytes.length} bytes as JSON, and the limit is ${limits.maxJobBytes}. Store it elsewhere, and return a reference.`;
  const error = new MufakatError("too_large", message, { details: { limit: "maxJobBytes" } });
  throw Object.assign(error, { name: "UnrecoverableError" });
}
