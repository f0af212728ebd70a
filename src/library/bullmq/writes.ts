import { randomUUID } from "node:crypto";
import type { JobJson, JobProgress, MinimalJob, ParentKeyOpts, RetryOptions } from "bullmq";
import { toNonNegativeInteger, toNumber } from "../../api/job-options/numbers.ts";
import { toPriority } from "../../api/job-options/stored.ts";
import { messageOf } from "../../core/kernel/thrown.ts";
import { MufakatError } from "../client/errors.ts";
import { isOn } from "../client/values.ts";
import { warnOnce } from "../client/warnings.ts";
import type { CommandOf, JobCommand } from "../../core/jobs/commands.ts";
import type { FinishedState, NewJob, SweepCursor } from "../../core/jobs/fields.ts";
import type { JobResult, ResultOf } from "../../core/jobs/results.ts";
import { limits } from "../../core/kernel/limits.ts";
import { encodeText, encodeJson, formatJobKey, toNewJob, maxEncodedBytes } from "./convert.ts";
import { acrossPrefixes, forBullmq, overLimit, refusal } from "./errors.ts";
import { checkJobOptions, checkPriority } from "./job-options.ts";
import { MAX_COMMAND_BYTES } from "./link.ts";
import { toJobState } from "./listing.ts";
import { requireAtLeast, warnOfNonNumbers } from "./numbers.ts";
import { expected, type RemoteQueue } from "./remote-queue.ts";

export interface FlowEntry {
  readonly jobData: JobJson;
  readonly parentKeyOpts: ParentKeyOpts;
  readonly prefix: string;
  readonly queueName: string;
}

/** The most bytes of jobs in one command. It leaves room for the command's own fields. */
const MAX_ADDED_BYTES = MAX_COMMAND_BYTES - 16;
/** The command for one part of a large flow also carries a queue name and the flow's id. */
const MAX_PART_BYTES = MAX_ADDED_BYTES - limits.maxNameBytes - 64;

/** The methods that add, change and remove jobs, and that steer a queue. */
export class Writes {
  constructor(private readonly queue: RemoteQueue) {}

  async addJob(job: JobJson): Promise<string> {
    checkJobOptions(job.opts);
    const [outcome = ""] = await this.tryToAdd(this.queue.prefix, [toNewJob(this.queue.prefix, this.queue.name, job)]);
    return idOrThrow(outcome);
  }

  /** Validates all jobs before it sends any. Jobs that do not fit into one command are split over several. */
  async addJobs(entries: { job: JobJson }[], onJobAdded?: (index: number, id: string) => void): Promise<string[]> {
    for (const { job } of entries) checkJobOptions(job.opts);
    const batches = splitIntoBatches(entries.map(({ job }) => toNewJob(this.queue.prefix, this.queue.name, job)));
    const attempts = batches.map((batch) =>
      this.tryToAdd(this.queue.prefix, batch).catch((error: Error) => batch.map(() => error)),
    );
    const outcomes = (await Promise.all(attempts)).flat();
    for (const [index, outcome] of outcomes.entries()) if (typeof outcome === "string") onJobAdded?.(index, outcome);
    return outcomes.map(idOrThrow);
  }

  async addFlow(entries: FlowEntry[]): Promise<[Error | null, string | number][]> {
    for (const { jobData } of entries) checkJobOptions(jobData.opts);
    const prefix = String(entries[0]?.prefix ?? this.queue.prefix);
    const jobs = entries.map((entry) => {
      if (String(entry.prefix) !== prefix) throw acrossPrefixes(prefix, entry.prefix);
      return toNewJob(prefix, entry.queueName, entry.jobData, entry.parentKeyOpts.addToWaitingChildren);
    });
    const execute = (command: JobCommand): Promise<JobResult> => this.queue.session.execute(prefix, command);
    const outcomes =
      splitIntoBatches(jobs).length > 1
        ? toOutcomes(
            prefix,
            jobs,
            await addInParts(execute, splitIntoBatches(jobs, MAX_PART_BYTES), this.queue.session.wallMs()),
          )
        : await this.tryToAdd(prefix, jobs);
    return outcomes.map((outcome) => (outcome instanceof Error ? [outcome, ""] : [null, outcome]));
  }

  async updateData(job: MinimalJob, data: unknown): Promise<void> {
    const id = String(job.id);
    await this.queue.count(
      { type: "setData", queue: this.queue.name, id, data: encodeJson(data) },
      { command: "updateData", jobId: id },
    );
  }

  async updateProgress(jobId: string, progress: JobProgress): Promise<void> {
    await this.queue.count(
      { type: "setProgress", queue: this.queue.name, id: String(jobId), progress: encodeJson(progress) },
      { command: "updateProgress", jobId },
    );
  }

  async addLog(jobId: string, row: string, keepLogs?: number): Promise<number> {
    warnOfNonNumbers("A job's", { keepLogs });
    const keep = toNonNegativeInteger(keepLogs) || undefined;
    return this.queue.count(
      { type: "log", queue: this.queue.name, id: String(jobId), row: encodeText(String(row)), keep },
      { command: "addLog", jobId },
    );
  }

  /** Does not fail for a missing job, which simply has no logs. */
  async clearLogs(id: string, keepLogs?: number): Promise<void> {
    if (Number.isNaN(keepLogs)) warnOnce("The count of clearLogs is NaN, so it removes all rows. Pass a number.");
    await this.queue.execute({
      type: "log",
      queue: this.queue.name,
      id,
      row: undefined,
      keep: requireAtLeast(0, "The number of log rows to keep", keepLogs || 0),
    });
  }

  async changeDelay(id: string, delay: number): Promise<void> {
    warnOfNonNumbers("A job's", { delay });
    await this.queue.count(
      {
        type: "setDelay",
        queue: this.queue.name,
        id,
        wallMs: this.queue.session.wallMs(),
        delayMs: toNonNegativeInteger(delay),
      },
      { command: "changeDelay", jobId: id, state: "delayed" },
    );
  }

  async changePriority(id: string, priority?: number, lifo?: boolean): Promise<void> {
    checkPriority(priority);
    await this.queue.count(
      { type: "setPriority", queue: this.queue.name, id, priority: toPriority(priority), lifo: isOn(lifo, "lifo") },
      { command: "changePriority", jobId: id },
    );
  }

  async promote(id: string): Promise<void> {
    await this.queue.count(
      { type: "promote", queue: this.queue.name, id },
      { command: "promote", jobId: id, state: "delayed" },
    );
  }

  async retryFinishedJob(job: MinimalJob, state: FinishedState, opts: RetryOptions = {}): Promise<void> {
    const id = String(job.id);
    const lifo = isOn(job.opts.lifo, "lifo");
    const resetsMade = isOn(opts.resetAttemptsMade, "resetAttemptsMade");
    const resetsStarted = isOn(opts.resetAttemptsStarted, "resetAttemptsStarted");
    await this.queue.count(
      { type: "retry", queue: this.queue.name, id, state, lifo, resetsMade, resetsStarted },
      { command: "reprocessJob", jobId: id, state },
    );
  }

  async remove(jobId: string, removeChildren: boolean): Promise<number> {
    return Number(await this.removeAll(String(jobId), isOn(removeChildren, "removeChildren") ? "tree" : "job"));
  }

  async removeUnprocessedChildren(jobId: string): Promise<void> {
    await this.removeAll(jobId, "unprocessedChildren");
  }

  async removeChildDependency(id: string, parentKey: string | undefined): Promise<boolean> {
    const attempt = { command: "removeChildDependency", jobId: id, parentKey };
    // A job and its parent have the same prefix. A queue's name has no colon, but the id may contain colons.
    const [queue = "", ...rest] = (parentKey ?? this.queue.toKey("")).slice(this.queue.prefix.length + 1).split(":");
    const parent = { queue, id: rest.join(":") };
    return (await this.queue.count({ type: "detach", queue: this.queue.name, id, parent }, attempt)) === 1;
  }

  removeDeduplicationKey(id: string, jobId: string | undefined): Promise<number> {
    return this.queue.count({ type: "forgetDeduplication", queue: this.queue.name, id: String(id), jobId });
  }

  deleteDeduplicationKey(id: string): Promise<number> {
    return this.removeDeduplicationKey(id, undefined);
  }

  /** Retries all matching jobs in this call, and returns 0 to tell BullMQ that none remain. */
  async retryFinishedJobs(
    state: FinishedState = "failed",
    _count?: number,
    timestamp: number = this.queue.session.wallMs(),
  ): Promise<number> {
    if (Number.isNaN(Number(timestamp)))
      warnOnce("The timestamp of retryJobs is not a number, so it retries nothing. Pass milliseconds since 1970.");
    await this.sweep("retry", state, toNonNegativeInteger(timestamp));
    return 0;
  }

  async promoteJobs(): Promise<number> {
    await this.sweep("retry", "delayed");
    return 0;
  }

  async drain(delayed: boolean): Promise<void> {
    const states = ["waiting", "prioritized", ...(isOn(delayed, "delayed") ? ["delayed"] : [])];
    await Promise.all(states.map((state) => this.sweep("drain", state)));
  }

  cleanJobsByState(state: string, timestamp: number, limit?: number): Promise<string[]> {
    if (Number.isNaN(timestamp)) warnOnce("The grace of clean is not a number, so it removes nothing. Pass a number.");
    return this.sweep("clean", state, toNonNegativeInteger(timestamp), toNonNegativeInteger(limit) || undefined);
  }

  async obliterate({ force }: { force: boolean }): Promise<number> {
    return Number(
      (await this.queue.run("ids", { type: "obliterate", queue: this.queue.name, force: isOn(force, "force") })).more,
    );
  }

  async pause(paused: boolean): Promise<void> {
    await this.queue.count({ type: "pause", queue: this.queue.name, paused });
  }

  async setQueueMeta(values: Record<string, string | number>): Promise<number> {
    const fields = toMetaFields(values);
    return this.queue.count({ type: "setMeta", queue: this.queue.name, fields });
  }

  removeQueueMetaFields(names: string[]): Promise<number> {
    return this.queue.count({
      type: "setMeta",
      queue: this.queue.name,
      fields: names.map((name) => ({ name, value: undefined })),
    });
  }

  async setRateLimit(expireTimeMs: number): Promise<void> {
    warnOfNonNumbers("In rateLimit,", { expireTimeMs });
    await this.queue.count({
      type: "throttle",
      queue: this.queue.name,
      forMs: toNonNegativeInteger(Math.ceil(expireTimeMs)),
    });
  }

  removeRateLimitKey(): Promise<number> {
    return this.queue.count({ type: "throttle", queue: this.queue.name, forMs: 0 });
  }

  async removeOrphanedJobs(): Promise<number> {
    warnOnce("removeOrphanedJobs repairs Redis keys. It has nothing to remove here, because every job has a state.");
    return 0;
  }

  async removeDeprecatedPriorityKey(): Promise<number> {
    warnOnce("removeDeprecatedPriorityKey removes a Redis key of BullMQ 4. It has nothing to remove here.");
    return 0;
  }

  private async tryToAdd(prefix: string, jobs: readonly NewJob[]): Promise<(string | Error)[]> {
    const result = await this.queue.session.execute(prefix, { type: "add", wallMs: this.queue.session.wallMs(), jobs });
    return toOutcomes(prefix, jobs, expected("added", result, { command: "addJob" }).jobs);
  }

  /** @returns false if a job is locked */
  private async removeAll(id: string, what: CommandOf<"remove">["what"]): Promise<boolean> {
    for (;;) {
      const result = await this.queue.execute({ type: "remove", queue: this.queue.name, id, what });
      if (result.type === "refused" && result.reason === "locked") return false;
      if (!expected("ids", result, { command: "removeJob", jobId: id }).more) return true;
    }
  }

  private async sweep(
    action: CommandOf<"sweep">["action"],
    type: string,
    untilMs?: number,
    limit?: number,
  ): Promise<string[]> {
    const state = toJobState(type);
    const ids: string[] = [];
    if (state === undefined) return ids;
    let cursor: SweepCursor | undefined;
    do {
      const step = await this.queue.run("swept", {
        type: "sweep",
        queue: this.queue.name,
        action,
        state,
        untilMs,
        limit,
        cursor,
      });
      if (action === "clean") ids.push(...step.ids);
      cursor = step.cursor;
    } while (cursor !== undefined);
    return ids;
  }
}

/** @returns for each job its id, or the error if it could not be attached to its parent */
function toOutcomes(prefix: string, jobs: readonly NewJob[], added: ResultOf<"added">["jobs"]): (string | Error)[] {
  return added.map((outcome, at) => {
    if (outcome.type === "job") return outcome.id;
    const parent = jobs[at]?.parent;
    return refusal(outcome.reason, { command: "addJob", parentKey: parent && formatJobKey(prefix, parent) });
  });
}

function idOrThrow(outcome: string | Error): string {
  if (typeof outcome !== "string") throw outcome;
  return outcome;
}

function splitIntoBatches(jobs: readonly NewJob[], maxBytes = MAX_ADDED_BYTES): NewJob[][] {
  const batches: NewJob[][] = [];
  let batch: NewJob[] = [];
  let bytes = Infinity;
  for (const job of jobs) {
    const size = maxEncodedBytes(job);
    if (bytes + size > maxBytes || batch.length === limits.maxFlowJobs) {
      batches.push((batch = []));
      bytes = 0;
    }
    batch.push(job);
    bytes += size;
  }
  return batches;
}

/**
 * Sends a flow that is too large for one command (rule J9): `stage` uploads each part, and `collect` fetches its ids.
 *
 * All commands are queued on the link at once, so the flow keeps its position among the producer's calls. If a part
 * fails, the shard refuses the later parts, and the first `collect` discards the earlier ones.
 */
async function addInParts(
  execute: (command: JobCommand) => Promise<JobResult>,
  parts: readonly (readonly NewJob[])[],
  wallMs: number,
): Promise<ResultOf<"added">["jobs"]> {
  const all = parts.flat();
  if (all.length > limits.maxLargeFlowJobs) throw overLimit("maxLargeFlowJobs");
  const bytes = all.reduce((sum, { name, data, options }) => sum + name.length + data.length + options.length, 0);
  if (bytes > limits.maxLargeFlowBytes) throw overLimit("maxLargeFlowBytes");

  const key = { queue: all[0]?.queue ?? "", flow: randomUUID() };
  const attempt = { command: "addJob" };
  const staging = Promise.allSettled(
    parts.map(async (jobs, index) => {
      const isLast = index === parts.length - 1;
      expected("count", await execute({ type: "stage", ...key, index, isLast, wallMs, jobs }), attempt);
    }),
  );
  const results = parts.map(async (_, index) =>
    expected("added", await execute({ type: "collect", ...key, index }), attempt),
  );
  try {
    return (await Promise.all(results)).flatMap(({ jobs }) => jobs);
  } catch (cause) {
    const errors = (await staging).flatMap((part) => (part.status === "rejected" ? [part.reason as MufakatError] : []));
    const error = errors.find(({ outcome }) => outcome === "unknown") ?? errors[0];
    const message = `The cluster has accepted the flow, but its results did not arrive. ${messageOf(cause)}`;
    throw error ?? forBullmq(new MufakatError("outcome_unknown", message, { cause, outcome: "unknown" }), false);
  }
}

/** Converts a queue's metadata. A global limit whose new value is not a number is removed. */
function toMetaFields(values: Record<string, string | number>): CommandOf<"setMeta">["fields"] {
  const { concurrency, max, duration } = values;
  warnOfNonNumbers("A queue's", {
    "global concurrency": concurrency,
    "streams.events.maxLen": values["opts.maxLenEvents"],
  });
  warnOfNonNumbers("A global rate limit's", { max, duration: max && (duration ?? NaN) });
  return Object.entries(values).flatMap(([name, value]): CommandOf<"setMeta">["fields"] => {
    const number = toNumber(value);
    if (name !== "concurrency" && name !== "max" && name !== "duration") return [{ name, value: String(value) }];
    // If `max` is valid and `duration` is not, keep the stored duration. Without one, the rate limit would have no
    // effect.
    if (number === undefined)
      return name === "duration" && toNumber(max) !== undefined ? [] : [{ name, value: undefined }];
    // Redis ignores the sign of a duration. A fraction must not become 0, which would stop the queue.
    return [{ name, value: String(name === "duration" ? Math.abs(number) : Math.floor(number) || Math.ceil(number)) }];
  });
}
