import { Buffer } from "node:buffer";
import type { IQueueBackend, MinimalJob, MoveToDelayedOpts, MoveToWaitingChildrenOpts, RetryJobOpts } from "bullmq";
import { toNonNegativeInteger, toThreshold } from "../../api/job-options/numbers.ts";
import { chooseRetention } from "../../api/job-options/stored.ts";
import { MufakatError } from "../client/errors.ts";
import type { JobCommand } from "../../core/jobs/commands.ts";
import type { FinishedState } from "../../core/jobs/fields.ts";
import type { JobResult, ResultOf } from "../../core/jobs/results.ts";
import { limits } from "../../core/kernel/limits.ts";
import { encodeFailure, encodeJson, type NextJob, toNextJob, toRelatedKey } from "./convert.ts";
import { requireAtLeast } from "./numbers.ts";
import type { BackendOptions } from "./options.ts";
import type { RemoteQueue } from "./remote-queue.ts";
import { type Retention } from "./retention.ts";
import type { BatchClaims } from "./batch-claims.ts";
import type { Slots } from "./slots.ts";
import { DEFAULT_LOCK_MS, toClaim, toStallCheck } from "./worker-options.ts";

export type Finished = Promise<{ result: NextJob | undefined; finishedOn: number }>;

/** The methods by which a worker holds the locks of its jobs, and finishes those jobs. */
export class Work {
  constructor(
    private readonly queue: RemoteQueue,
    private readonly options: BackendOptions,
    private readonly backend: Pick<IQueueBackend, "waitUntilReady">,
    private readonly slots: Slots,
    private readonly batchClaims: BatchClaims,
  ) {}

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
    // A processor that delays its own job keeps the slot until it throws a `DelayedError`.
    if (opts.skipAttempt) this.slots.fill(token);
    const result = next && toNextJob(this.queue.prefix, claimed.jobs[0], claimed.limitedMs);
    return result?.[0] ? result : [];
  }

  async retryJob(id: string, lifo: boolean | undefined, token = "0", opts: RetryJobOpts = {}): Promise<void> {
    await this.leave("count", "retryJob", {
      type: "requeue",
      queue: this.queue.name,
      id,
      token,
      ...encodeFailure(opts.fieldsToUpdate),
      wallMs: this.queue.session.wallMs(),
      lifo: Boolean(lifo),
    });
  }

  async moveJobFromActiveToWait(id: string, token = "0"): Promise<number> {
    const command = { type: "giveBack", queue: this.queue.name, id, token } as const;
    const { count } = await this.leave("count", "moveJobFromActiveToWait", command);
    this.slots.mayFetchAgain(token);
    return count;
  }

  async moveToWaitingChildren(id: string, token = "0", opts: MoveToWaitingChildrenOpts = {}): Promise<boolean> {
    const child = opts.child && toRelatedKey(this.queue.prefix, opts.child.queue, opts.child.id);
    const waits = await this.queue.count(
      { type: "awaitChildren", queue: this.queue.name, id, token, wallMs: this.queue.session.wallMs(), child },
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

  private async finish(
    job: MinimalJob & { readonly stalledCounter?: number },
    token = "0",
    state: FinishedState,
    value: Uint8Array,
    stacktrace: Uint8Array | undefined,
    retention: Retention,
    fetchNext: boolean,
  ): Finished {
    const finishedOn = this.queue.session.wallMs();
    const { session, prefix } = this.queue;
    const isOverdue = this.slots.areSeveral && session.turns.isOverdue();
    // If this job has stalled before, the next job has probably stalled in the same crash, and may have caused it. So
    // leave the next claim to the Worker's loop, which fetches such jobs one by one.
    const hasStalled = (job.stalledCounter ?? 0) > 0;
    // A result that a blocked event loop has already delayed must not claim the next job either, because it would then
    // wait for the batch claim in progress.
    const leavesNextToLoop = (hasStalled || (isOverdue && this.batchClaims.isUnderWay)) && this.slots.isBusy(token);
    const next = fetchNext && !leavesNextToLoop ? toClaim(this.options, token) : undefined;
    const ofWorker = state === "completed" ? this.options.removeOnComplete : this.options.removeOnFail;
    const { keepCount, keepMs, keepLimit } = chooseRetention(retention, ofWorker);
    const leaving = this.leave("claimed", "moveToFinished", {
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
    if (isOverdue) session.sendNow(prefix);
    const claimed = await leaving;
    return { result: next && toNextJob(this.queue.prefix, claimed.jobs[0], claimed.limitedMs), finishedOn };
  }

  /** Runs a command that ends an attempt. It frees the Worker's slot, unless the command has claimed the next job. */
  private async leave<Type extends "claimed" | "count">(
    type: Type,
    script: string,
    command: Extract<JobCommand, { token: string }>,
  ): Promise<ResultOf<Type>> {
    const { queue, slots, batchClaims } = this;
    const send = (): Promise<ResultOf<Type>> => queue.run(type, command, { command: script, jobId: command.id });
    slots.fill(command.token);
    batchClaims.hurry();
    try {
      const result = await ("next" in command && command.next !== undefined ? batchClaims.inOrder(send) : send());
      if (!hasJob(result)) slots.empty(command.token);
      else if (slots.areSeveral) queue.session.turns.start();
      return result;
    } catch (error) {
      slots.empty(command.token);
      return queue.endRetries(error);
    } finally {
      batchClaims.hurry();
    }
  }
}

function hasJob(result: JobResult): boolean {
  return result.type === "claimed" && result.jobs.length > 0;
}

/**
 * @throws {MufakatError} if the result is too large. The error is named `UnrecoverableError`, so that BullMQ does not
 * retry the job, which has already done its work.
 */
function encodeResult(value: unknown): Uint8Array {
  const bytes = Buffer.from(JSON.stringify(value) ?? "null");
  if (bytes.length <= limits.maxJobBytes) return bytes;
  const message = `The job has run, but its result is too large to keep: it has ${bytes.length} bytes as JSON, and the limit is ${limits.maxJobBytes}. Store it elsewhere, and return a reference.`;
  const error = new MufakatError("too_large", message, { details: { limit: "maxJobBytes" } });
  throw Object.assign(error, { name: "UnrecoverableError" });
}
