import { Buffer } from "node:buffer";
import { EventEmitter } from "node:events";
import type {
  DependenciesOpts,
  IQueueBackend,
  JobJson,
  JobProgress,
  JobsOptions,
  JobType,
  MinimalJob,
  MoveToDelayedOpts,
  MoveToWaitingChildrenOpts,
  RepeatableOptions,
  RetryJobOpts,
  RetryOptions,
  StreamReadRaw,
} from "bullmq";
import { brand } from "../client/brand.ts";
import { isOn } from "../client/values.ts";
import type { FinishedState, JobState } from "../../core/jobs/fields.ts";
import type { AnswerOf } from "../../core/jobs/queries.ts";
import type { JobResult } from "../../core/jobs/results.ts";
import type { TransferStep } from "../../core/jobs/transfer-fields.ts";
import { limits } from "../../core/kernel/limits.ts";
import { utf8Prefix } from "../../core/kernel/utf8.ts";
import { ClientEntry } from "./client-list.ts";
import type { NextJob } from "./convert.ts";
import { EventStream } from "./events.ts";
import { Fetches } from "./fetches.ts";
import type { BackendOptions } from "./options.ts";
import { type Dependencies, Reads } from "./reads.ts";
import { parseJobKey, RemoteQueue } from "./remote-queue.ts";
import type { Retention } from "./retention.ts";
import { ensureRepeatStrategy } from "./repeat-strategy.ts";
import { Schedulers } from "./schedulers.ts";
import type { Session } from "./session.ts";
import { BatchClaims } from "./batch-claims.ts";
import { Slots } from "./slots.ts";
import { type Finished, Work } from "./work.ts";
import { type FlowEntry, Writes } from "./writes.ts";

/**
 * BullMQ's backend for one queue. It owns the lifecycle, and forwards BullMQ's other calls to `Reads`, `Writes`,
 * `Schedulers`, `Fetches`, `Work` and `EventStream`. It forwards with methods instead of bound fields, because a
 * FlowProducer creates a backend for every job of a flow, so construction must be cheap.
 *
 * It must have no member `client` or `connection`, by which bull-board recognises Redis and PostgreSQL.
 */
export class JobBackend extends EventEmitter implements IQueueBackend {
  static {
    brand(this, "JobBackend");
  }

  closing: Promise<void> | undefined;
  readonly qualifiedName: string;
  /** BullMQ expects the names of the queue's Redis keys here. This backend has none. */
  readonly keys = {};
  /** In seconds. */
  readonly minimumBlockTimeout = 0.001;
  readonly maximumBlockTimeout = 10;
  readonly queue: RemoteQueue;
  /** Set by `acceptCancellations`. */
  acceptsCancellations = false;
  /** Set by `batchWorker`, whose started jobs may still be waiting for their batch. */
  gathersJobs = false;
  private readonly reads: Reads;
  private readonly writes: Writes;
  private readonly schedulers: Schedulers;
  readonly fetches: Fetches;
  private readonly work: Work;
  private readonly events: EventStream;
  private ready: Promise<void> | undefined;
  private name: string | undefined;
  /** Set once this backend has been added to the queue's list of workers and listeners. */
  private entry: ClientEntry | undefined;

  /** @param queueName is empty for a FlowProducer */
  constructor(
    session: Session,
    queueName: string,
    protected readonly options: BackendOptions,
    private readonly ownsSession = true,
  ) {
    super();
    this.queue = new RemoteQueue(session, String(options.prefix ?? "bull"), queueName);
    this.qualifiedName = this.queue.qualifiedName;
    this.reads = new Reads(this.queue, this);
    this.writes = new Writes(this.queue);
    ensureRepeatStrategy(options);
    this.schedulers = new Schedulers(this.queue, options);
    const slots = new Slots(options.concurrency ?? 1);
    const batchClaims = new BatchClaims(this.queue, slots);
    this.fetches = new Fetches(this.queue, options, this, slots, batchClaims);
    this.work = new Work(this.queue, options, this, slots, batchClaims);
    this.events = new EventStream(this.queue, this);
  }

  forQueue(queueName: string, prefix = this.queue.prefix): JobBackend {
    return new JobBackend(this.queue.session, queueName, { ...this.options, prefix }, false);
  }

  toKey(type: string): string {
    return this.queue.toKey(type);
  }

  parseNodeKey(key: string): { prefix: string; queueName: string; id: string } {
    return parseJobKey(key);
  }

  clientName(suffix = ""): string {
    return `${this.queue.prefix}:${Buffer.from(this.queue.name).toString("base64")}${suffix}`;
  }

  /** Resolves once the cluster has answered. After a failure, the next call tries again. */
  waitUntilReady(): Promise<void> {
    return (this.ready ??= this.getReady().catch((error: unknown) => {
      this.ready = undefined;
      throw error;
    }));
  }

  /**
   * Adds this backend to the results of `getWorkers` and `getQueueEvents`, from when it is ready until it closes.
   * QueueEvents calls this when it starts to run. Resetting `ready` makes the backend look up the latest event again,
   * so that the listener gets only the events from that moment on.
   */
  async setName(name: string): Promise<void> {
    this.name = name;
    this.ready = undefined;
  }

  /** The client stays open, because the application owns it. */
  async close(force = false): Promise<void> {
    if (!this.ownsSession) return;
    if (this.closing === undefined) {
      void this.fetches.disconnectBlocking();
      this.entry?.remove();
      this.closing = this.queue.session.close().then(() => void this.emit("close"));
    }
    await (force ? this.fetches.awaitReturns(this.closing) : this.closing);
  }

  disconnect(): Promise<void> {
    return this.close(true);
  }

  private async getReady(): Promise<void> {
    const { session, prefix, name: queue } = this.queue;
    if (queue === "") await session.greet(prefix, { type: "queues", startsWith: "", after: "", limit: 0, wallMs: 0 });
    else await this.events.findLatest();
    if (this.name !== undefined && this.entry === undefined && this.closing === undefined) {
      this.entry = new ClientEntry(session, prefix, queue, this.name);
      await this.entry.add();
    }
    this.emit("ready");
  }

  // Methods for `cancelJob` and `moveJobs`, which BullMQ's backend interface lacks.

  /** @returns whether the job is active */
  async cancel(jobId: string, reason: string): Promise<boolean> {
    const cut = utf8Prefix(String(reason), limits.maxReasonBytes);
    const command = { type: "cancel", queue: this.queue.name, id: String(jobId), reason: cut } as const;
    const result = await this.queue.execute(command);
    return result.type === "count" && result.count === 1;
  }

  /** Long-polls for cancellations of active jobs. Cancellations are numbered, and `after` is the last one seen. */
  cancellations(after: number): Promise<AnswerOf<"cancellations">> {
    const { session, prefix, name: queue } = this.queue;
    return session.wait(prefix, { type: "cancellations", queue, after }, limits.maxWaitMs, session.signal);
  }

  /**
   * Whether the attempt that has just failed was cancelled. If this misses a cancellation, the cluster still ends the
   * job, at its next claim. So only the workers that expect cancellations pay for the query.
   */
  async isCancelled(id: string, token = ""): Promise<boolean> {
    if (!this.acceptsCancellations) return false;
    const answer = await this.queue.query({ type: "attempt", queue: this.queue.name, id, token }).catch(() => {});
    return answer?.cancellation !== undefined;
  }

  /** @throws {MufakatError} if the token or the cluster allows no `moveJobs` */
  async beginMove(): Promise<void> {
    await this.queue.execute({ type: "beginMove", queue: this.queue.name });
  }

  /** Applies one write step of `moveJobs` to this queue. */
  transfer(step: TransferStep): Promise<JobResult> {
    return this.queue.execute({ type: "transfer", queue: this.queue.name, step });
  }

  /** Reads jobs, or a scheduler's latest job id, with the internal state that `moveJobs` needs to copy them. */
  export(ids: readonly string[], scheduler = ""): Promise<AnswerOf<"export">> {
    return this.queue.query({ type: "export", queue: this.queue.name, ids, scheduler });
  }

  /** Aborts when the backend closes. */
  get signal(): AbortSignal {
    return this.queue.session.signal;
  }

  // Reading jobs and queues: see `reads.ts`.

  getJobData(jobId: string): Promise<JobJson | undefined> {
    return this.reads.getJobData(jobId);
  }

  getState(jobId: string): Promise<JobState | "unknown"> {
    return this.reads.getState(jobId);
  }

  isJobInState(state: string, jobId: string): Promise<boolean> {
    return this.reads.isJobInState(state, jobId);
  }

  isFinished(jobId: string, returnValue?: boolean): Promise<number | [number, string]> {
    return this.reads.isFinished(jobId, returnValue);
  }

  getJobLogs(jobId: string, start: number, end: number, asc: boolean): Promise<{ logs: string[]; count: number }> {
    return this.reads.getJobLogs(jobId, start, end, asc);
  }

  getDeduplicationJobId(id: string): Promise<string | null> {
    return this.reads.getDeduplicationJobId(id);
  }

  getCounts(types: JobType[], delayedTimestamp?: number): Promise<number[]> {
    return this.reads.getCounts(types, delayedTimestamp);
  }

  getCountsPerPriority(wanted: number[]): Promise<number[]> {
    return this.reads.getCountsPerPriority(wanted);
  }

  getRanges(types: JobType[], start?: number, end?: number, asc?: boolean): Promise<[string][]> {
    return this.reads.getRanges(types, start, end, asc);
  }

  getMetrics(state: "completed" | "failed", start?: number, end?: number): Promise<[string[], string[], number]> {
    return this.reads.getMetrics(state, start, end);
  }

  getClientList(): Promise<string[]> {
    return this.reads.getClientList();
  }

  isMaxed(): Promise<boolean> {
    return this.reads.isMaxed();
  }

  getRateLimitTtl(maxJobs?: number): Promise<number> {
    return this.reads.getRateLimitTtl(maxJobs);
  }

  getQueueMeta(): Promise<Record<string, string>> {
    return this.reads.getQueueMeta();
  }

  getQueueMetaFields(fields: string[]): Promise<(string | null)[]> {
    return this.reads.getQueueMetaFields(fields);
  }

  getQueueMetaField(field: string): Promise<string | null> {
    return this.reads.getQueueMetaField(field);
  }

  hasQueueMetaField(field: string): Promise<boolean> {
    return this.reads.hasQueueMetaField(field);
  }

  getDependencyCounts(jobId: string, types: string[]): Promise<number[]> {
    return this.reads.getDependencyCounts(jobId, types);
  }

  getProcessedChildrenValues(jobId: string): Promise<Record<string, string>> {
    return this.reads.getProcessedChildrenValues(jobId);
  }

  getIgnoredChildrenFailures(jobId: string): Promise<Record<string, string>> {
    return this.reads.getIgnoredChildrenFailures(jobId);
  }

  getDependencies(jobId: string, opts?: DependenciesOpts): Promise<Dependencies> {
    return this.reads.getDependencies(jobId, opts);
  }

  paginate(
    key: string,
    opts: { start: number; end: number; fetchJobs?: boolean },
  ): ReturnType<IQueueBackend["paginate"]> {
    return this.reads.paginate(key, opts);
  }

  // Changing jobs and queues: see `writes.ts`.

  addJob(job: JobJson): Promise<string> {
    return this.writes.addJob(job);
  }

  addJobs(entries: { job: JobJson }[], onJobAdded?: (index: number, id: string) => void): Promise<string[]> {
    return this.writes.addJobs(entries, onJobAdded);
  }

  addFlow(entries: FlowEntry[]): Promise<[Error | null, string | number][]> {
    return this.writes.addFlow(entries);
  }

  updateData(job: MinimalJob, data: unknown): Promise<void> {
    return this.writes.updateData(job, data);
  }

  updateProgress(jobId: string, progress: JobProgress): Promise<void> {
    return this.writes.updateProgress(jobId, progress);
  }

  addLog(jobId: string, row: string, keepLogs?: number): Promise<number> {
    return this.writes.addLog(jobId, row, keepLogs);
  }

  clearLogs(id: string, keepLogs?: number): Promise<void> {
    return this.writes.clearLogs(id, keepLogs);
  }

  changeDelay(id: string, delay: number): Promise<void> {
    return this.writes.changeDelay(id, delay);
  }

  changePriority(id: string, priority?: number, lifo?: boolean): Promise<void> {
    return this.writes.changePriority(id, priority, lifo);
  }

  promote(id: string): Promise<void> {
    return this.writes.promote(id);
  }

  retryFinishedJob(job: MinimalJob, state: FinishedState, opts?: RetryOptions): Promise<void> {
    return this.writes.retryFinishedJob(job, state, opts);
  }

  remove(jobId: string, removeChildren: boolean): Promise<number> {
    return this.writes.remove(jobId, removeChildren);
  }

  removeUnprocessedChildren(jobId: string): Promise<void> {
    return this.writes.removeUnprocessedChildren(jobId);
  }

  removeChildDependency(id: string, parentKey: string | undefined): Promise<boolean> {
    return this.writes.removeChildDependency(id, parentKey);
  }

  removeDeduplicationKey(id: string, jobId: string | undefined): Promise<number> {
    return this.writes.removeDeduplicationKey(id, jobId);
  }

  deleteDeduplicationKey(id: string): Promise<number> {
    return this.writes.deleteDeduplicationKey(id);
  }

  retryFinishedJobs(state?: FinishedState, count?: number, timestamp?: number): Promise<number> {
    return this.writes.retryFinishedJobs(state, count, timestamp);
  }

  promoteJobs(): Promise<number> {
    return this.writes.promoteJobs();
  }

  drain(delayed: boolean): Promise<void> {
    return this.writes.drain(delayed);
  }

  cleanJobsByState(state: string, timestamp: number, limit?: number): Promise<string[]> {
    return this.writes.cleanJobsByState(state, timestamp, limit);
  }

  obliterate(opts: { force: boolean }): Promise<number> {
    return this.writes.obliterate(opts);
  }

  pause(paused: boolean): Promise<void> {
    return this.writes.pause(paused);
  }

  setQueueMeta(values: Record<string, string | number>): Promise<number> {
    return this.writes.setQueueMeta(values);
  }

  removeQueueMetaFields(names: string[]): Promise<number> {
    return this.writes.removeQueueMetaFields(names);
  }

  setRateLimit(expireTimeMs: number): Promise<void> {
    return this.writes.setRateLimit(expireTimeMs);
  }

  removeRateLimitKey(): Promise<number> {
    return this.writes.removeRateLimitKey();
  }

  removeOrphanedJobs(): Promise<number> {
    return this.writes.removeOrphanedJobs();
  }

  removeDeprecatedPriorityKey(): Promise<number> {
    return this.writes.removeDeprecatedPriorityKey();
  }

  // Job schedulers: see `schedulers.ts`.

  addJobScheduler(
    id: string,
    nextMillis: number,
    templateData: string,
    templateOpts: JobsOptions,
    schedule: RepeatableOptions,
    jobOpts: JobsOptions,
  ): Promise<[string, number]> {
    return this.schedulers.addJobScheduler(id, nextMillis, templateData, templateOpts, schedule, jobOpts);
  }

  updateJobSchedulerNextMillis(
    id: string,
    nextMillis: number,
    templateData: string,
    jobOpts: JobsOptions,
    producer?: string,
  ): Promise<string | null> {
    return this.schedulers.updateJobSchedulerNextMillis(id, nextMillis, templateData, jobOpts, producer);
  }

  removeJobScheduler(id: string): Promise<number> {
    return this.schedulers.removeJobScheduler(id);
  }

  getJobScheduler(id: string): Promise<[string[] | null, string | null]> {
    return this.schedulers.getJobScheduler(id);
  }

  getJobSchedulerData(id: string): Promise<Record<string, string>> {
    return this.schedulers.getJobSchedulerData(id);
  }

  isJobScheduler(id: string): Promise<boolean> {
    return this.schedulers.isJobScheduler(id);
  }

  getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]> {
    return this.schedulers.getJobSchedulersRange(start, end, asc);
  }

  getJobSchedulersCount(): Promise<number> {
    return this.schedulers.getJobSchedulersCount();
  }

  // A worker's calls: see `fetches.ts` and `work.ts`.

  moveToActive(token: string): Promise<NextJob> {
    return this.fetches.moveToActive(token);
  }

  waitForJob(blockTimeout: number): Promise<{ member: string; score: number } | null> {
    return this.fetches.waitForJob(blockTimeout);
  }

  disconnectBlocking(): Promise<void> {
    return this.fetches.disconnectBlocking();
  }

  reconnectBlocking(): Promise<void> {
    return this.fetches.reconnectBlocking();
  }

  moveToCompleted(job: MinimalJob, value: unknown, keep: Retention, token: string, fetchNext: boolean): Finished {
    return this.work.moveToCompleted(job, value, keep, token, fetchNext);
  }

  moveToFailed(
    job: MinimalJob,
    reason: string,
    keep: Retention,
    token: string,
    fetchNext: boolean,
    fields?: Record<string, unknown>,
  ): Finished {
    return this.work.moveToFailed(job, reason, keep, token, fetchNext, fields);
  }

  moveToDelayed(
    id: string,
    timestamp: number,
    delay: number,
    token?: string,
    opts?: MoveToDelayedOpts,
  ): Promise<NextJob | []> {
    return this.work.moveToDelayed(id, timestamp, delay, token, opts);
  }

  retryJob(id: string, lifo: boolean | undefined, token?: string, opts?: RetryJobOpts): Promise<void> {
    return this.work.retryJob(id, isOn(lifo, "lifo"), token, opts);
  }

  moveJobFromActiveToWait(id: string, token?: string): Promise<number> {
    return this.work.moveJobFromActiveToWait(id, token);
  }

  moveToWaitingChildren(id: string, token?: string, opts?: MoveToWaitingChildrenOpts): Promise<boolean> {
    return this.work.moveToWaitingChildren(id, token, opts);
  }

  extendLock(jobId: string, token: string, duration: number): Promise<number> {
    return this.work.extendLock(jobId, token, duration);
  }

  extendLocks(jobIds: string[], tokens: string[], duration?: number): Promise<string[]> {
    return this.work.extendLocks(jobIds, tokens, duration);
  }

  moveStalledJobsToWait(): Promise<string[]> {
    return this.work.moveStalledJobsToWait();
  }

  // Events: see `events.ts`.

  publishEvent(fields: Record<string, string | number>, maxEvents: number): Promise<string> {
    return this.events.publishEvent(fields, maxEvents);
  }

  trimEvents(maxLength: number): Promise<number> {
    return this.events.trimEvents(maxLength);
  }

  readEvents(id: string, blockTimeout: number): Promise<StreamReadRaw> {
    return this.events.readEvents(id, blockTimeout);
  }
}
