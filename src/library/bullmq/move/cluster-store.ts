import { Buffer } from "node:buffer";
import type { JobJson, JobsOptions } from "bullmq";
import { toIntegerIfSet, toNonNegativeInteger } from "../../../api/job-options/numbers.ts";
import { toPriority } from "../../../api/job-options/stored.ts";
import { messageOf } from "../../../core/kernel/thrown.ts";
import { MufakatError } from "../../client/errors.ts";
import { type JobKey, type JobView, type NewJob, splitQueueKey } from "../../../core/jobs/fields.ts";
import { type ExportedJob, type TransferStep, transferStep } from "../../../core/jobs/transfer-fields.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { encode } from "../../../core/machine/variants.ts";
import type { JobBackend } from "../backend.ts";
import { expected } from "../remote-queue.ts";
import { encodeText, encodeFailure, toJobJson, encodeJson, toNewJob, decodeText } from "../convert.ts";
import { acrossPrefixes, overLimit } from "../errors.ts";
import { MAX_COMMAND_BYTES } from "../link.ts";
import {
  type Drop,
  type MetaChange,
  resumedEarly,
  type Store,
  type StoredJob,
  type StoredScheduler,
  type Successor,
  type WholeJob,
} from "./store.ts";

/** A queue on mufakat. Steps that are issued in the same event loop turn share a log entry, and keep their order. */
export class ClusterStore implements Store {
  readonly kind = "mufakat";
  private readonly prefix: string;
  private readonly queue: string;

  constructor(readonly backend: JobBackend) {
    ({ prefix: this.prefix, queue: this.queue } = splitQueueKey(backend.qualifiedName));
  }

  async prepare(): Promise<void> {
    await this.backend.waitUntilReady();
    await this.backend.beginMove();
  }

  async changeMeta({ set, isPaused, remove }: MetaChange): Promise<void> {
    if (set !== undefined) await this.backend.setQueueMeta(set);
    if (isPaused !== undefined) await this.backend.pause(isPaused);
    if (remove !== undefined) await this.backend.removeQueueMetaFields([...remove]);
  }

  async wasUsed(): Promise<boolean> {
    return (await this.backend.export([])).lastId > 0;
  }

  async read(ids: readonly string[]): Promise<(StoredJob | undefined)[]> {
    return (await this.backend.export(ids)).jobs.map((job) => job && this.toStoredJob(job));
  }

  objection(job: WholeJob): string | undefined {
    if (job.logs.length > limits.maxJobLogRows) return overLimit("maxJobLogRows").message;
    if (job.children.length > limits.maxJobChildren) return overLimit("maxJobChildren").message;
    return this.check(() => [this.jobStep(job), ...this.partSteps(job)])?.message;
  }

  put(jobs: readonly StoredJob[]): Promise<(Error | undefined)[]> {
    return Promise.all(jobs.map((job) => this.run(this.jobStep(job))));
  }

  async putParts(job: WholeJob): Promise<Error | undefined> {
    return (await Promise.all(this.partSteps(job).map((step) => this.run(step)))).find(Boolean);
  }

  async drop(jobs: readonly Drop[]): Promise<void> {
    const known = jobs.filter(({ stamp }) => stamp !== "");
    await Promise.all(
      known.map(({ stamp, ...job }) => this.run({ type: "dropJob", ...job, timestamp: Number(stamp) })),
    );
  }

  async readScheduler(id: string): Promise<StoredScheduler | undefined> {
    const { latestJobId } = await this.backend.export([], id);
    if (latestJobId === undefined) return undefined;
    const nextMs = Number(latestJobId.slice(latestJobId.lastIndexOf(":") + 1));
    return { id, nextMs, fields: await this.backend.getJobSchedulerData(id) };
  }

  async putScheduler(scheduler: StoredScheduler): Promise<Error | undefined> {
    return this.check(() => [schedulerStep(scheduler)]) ?? (await this.run(schedulerStep(scheduler)));
  }

  async dropScheduler(id: string): Promise<void> {
    await this.run({ type: "dropScheduler", id });
  }

  /** @returns an error if the step has exceeded a limit */
  private async run(step: TransferStep): Promise<Error | undefined> {
    const result = await this.backend.transfer(step);
    if (result.type === "limit") return overLimit(result.limit);
    if (result.type === "refused" && result.reason === "notPaused") throw resumedEarly(this);
    expected("count", result, { command: "moveJobs", jobId: "id" in step ? step.id : undefined });
    return undefined;
  }

  /** Builds the steps without sending them. @returns the error if a step is invalid or too large */
  private check(makeSteps: () => TransferStep[]): Error | undefined {
    // Leave room for the enclosing command's type code and the queue's name.
    const maxBytes = MAX_COMMAND_BYTES - Buffer.byteLength(this.queue) - 8;
    try {
      const fits = makeSteps().every((step) => encode(transferStep, step).length <= maxBytes);
      return fits ? undefined : overLimit("maxJobBytes");
    } catch (error) {
      return error instanceof MufakatError
        ? error
        : new Error(`A name, an id or an option is invalid: ${messageOf(error)}.`);
    }
  }

  private toStoredJob({ job, isLocked, atMs, logs, children, hold }: ExportedJob): StoredJob {
    return {
      json: toJobJson(this.prefix, job),
      state: job.state === "active" && !isLocked ? "waiting" : job.state,
      atMs,
      stamp: String(job.timestamp),
      hasLogs: logs > 0,
      hasChildren: children > 0,
      hold: hold && { ttlMs: hold.ttlMs, successor: hold.successor && toSuccessor(hold.successor) },
    };
  }

  private jobStep({ json, state, atMs }: StoredJob): TransferStep {
    const { id, name, data, options, timestamp, parent, scheduler, group } = toNewJob(this.prefix, this.queue, json);
    const failure = encodeFailure(json);
    const job: JobView = {
      id,
      state,
      name,
      data,
      options,
      timestamp,
      parent,
      scheduler,
      delayMs: toNonNegativeInteger(json.delay),
      priority: toPriority(json.priority),
      attemptsStarted: toNonNegativeInteger(json.attemptsStarted),
      attemptsMade: toNonNegativeInteger(json.attemptsMade),
      stalls: toNonNegativeInteger(json.stalledCounter),
      processedOn: toIntegerIfSet(json.processedOn),
      finishedOn: toIntegerIfSet(json.finishedOn),
      processedBy: json.processedBy,
      progress: json.progress === 0 ? undefined : toNote(JSON.stringify(json.progress)),
      returnValue: json.returnvalue === undefined ? undefined : encodeText(json.returnvalue),
      failedReason: json.failedReason === undefined ? undefined : failure.failedReason,
      stacktrace: failure.stacktrace,
      deferredFailure: json.deferredFailure,
      deduplicationId: json.deduplicationId,
    };
    return { type: "job", job, group, atMs: toNonNegativeInteger(atMs) };
  }

  private partSteps({ json: { id }, logs, children, hold }: WholeJob): TransferStep[] {
    const steps = logs.map((row, index): TransferStep => ({ type: "log", id, index, row: toNote(row) }));
    for (const { key, kind, value } of children) {
      steps.push({ type: "child", id, child: this.toJobKey(key), kind, value: encodeText(value) });
    }
    if (hold === undefined) return steps;
    const successor =
      hold.successor && toNewJob(this.prefix, this.queue, { ...hold.successor, timestamp: 0 } as JobJson);
    return [...steps, { type: "hold", id, ttlMs: toNonNegativeInteger(hold.ttlMs), successor }];
  }

  private toJobKey(key: string): JobKey {
    if (!key.startsWith(`${this.prefix}:`)) throw acrossPrefixes(this.prefix, this.backend.parseNodeKey(key).prefix);
    const [queue = "", ...id] = key.slice(this.prefix.length + 1).split(":");
    return { queue, id: id.join(":") };
  }
}

function toNote(text: string): Uint8Array {
  if (Buffer.byteLength(text) > limits.maxJobNoteBytes) throw overLimit("maxJobNoteBytes");
  return encodeText(text);
}

function toSuccessor({ id, name, data, options }: NewJob): Successor {
  return { id, name, data: decodeText(data), opts: JSON.parse(decodeText(options)) as JobsOptions };
}

function schedulerStep({ id, nextMs, fields }: StoredScheduler): TransferStep {
  const { name = "", data = "{}", every, offset, startDate, ic, ...details } = fields;
  return {
    type: "scheduler",
    id,
    nextMs,
    iterations: toNonNegativeInteger(ic),
    name,
    data: encodeText(data),
    details: encodeJson(details),
    everyMs: toNonNegativeInteger(every) || undefined,
    offsetMs: toIntegerIfSet(offset),
    startMs: toIntegerIfSet(startDate),
  };
}
