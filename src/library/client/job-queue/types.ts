import type { RequestOptions } from "../caller.ts";
import type { Output } from "../operations.ts";
import type { Fields } from "../queue.ts";
import type { BatchJob, FlowJob, JobOptions, JobSchedulerOptions } from "./job-options.ts";

export type ShownJob = Output<"jobs.search">["jobs"][number];

export type JobState = ShownJob["state"];

export type JobInfo<Data = unknown, Result = unknown> = Fields<
  Omit<ShownJob, "data" | "result" | "progress" | "options">
> & {
  /** `PREFIX:NAME` */
  readonly queue: string;
  readonly data: Data;
  /** Only a completed job has it. */
  readonly result?: Result;
  readonly progress?: unknown;
  /** All its options, with BullMQ's names and units. */
  readonly options: Readonly<Record<string, unknown>>;
};

/** Plain JSON, so that another process can wait for the job. */
export interface AddedJob {
  /** `PREFIX:NAME`. Without it, a method looks for the job in its own queue. */
  readonly queue?: string | undefined;
  /** For a duplicate, the id of the existing job. */
  readonly id: string;
  /** An opaque cursor with which `result` can find the outcome even if the job was removed when it finished. */
  readonly after: string;
  /** The job was not added, because of its `id` or `deduplication`. Undefined until all nodes are newer than 0.7.0. */
  readonly duplicate?: boolean | undefined;
}

export interface AddedFlow extends AddedJob {
  /** The ids of the added jobs, depth first, beginning with the root's. */
  readonly ids: readonly string[];
}

/** A job's id, or what `add`, `get`, `search` or `children` has returned. The latter is found in its own queue. */
export type JobRef = string | { readonly id: string };

export interface JobChangeOptions extends RequestOptions {
  /** The `version` that the job must still have. Otherwise the error is `version_mismatch`. `undefined` is refused. */
  readonly ifVersion?: string | undefined;
}

interface RetryOptions {
  /** Without it, a job that has used up its attempts gets just one more. */
  readonly resetAttempts?: boolean | undefined;
}

interface RemoveOptions {
  /** Also removes a flow's child for which its parent waits. The parent then runs without it. */
  readonly letParentRun?: boolean | undefined;
}

export interface JobChild {
  /** `PREFIX:NAME` */
  readonly queue: string;
  readonly id: string;
  /** Only a `processed` child has a result, and only an `ignored` one a reason. */
  readonly result?: unknown;
  readonly reason?: string;
}

export type JobScheduler<Data = unknown> = Fields<Omit<Output<"jobs.schedulers">["schedulers"][number], "data">> & {
  readonly data: Data;
};
export type JobErrorGroup = Fields<Output<"jobs.errors">["groups"][number]>;
export type JobQueueStats = Fields<Omit<Output<"jobs.stats">, "rate_limit">> & {
  readonly rateLimit?: { readonly max: number; readonly durationMs: number };
};
export type JobQueueSummary = Fields<Output<"jobs.list">["queues"][number]> & { readonly name: string };
export type JobHistoryStep = Fields<Output<"jobs.timeSeries">["points"][number]>;

export interface JobResultOptions extends RequestOptions {
  /** Defaults to 60,000. `Infinity` means no limit. */
  readonly waitMs?: number | undefined;
}

/** A job must meet all given conditions. `timeoutMs` applies to each request of the search. */
export interface JobFilter extends RequestOptions {
  readonly state?: JobState | undefined;
  readonly id?: string | undefined;
  readonly name?: string | undefined;
  /** Text that the job's data contains, ignoring case. */
  readonly text?: string | undefined;
  /** Text that equals the id, or occurs in the data, the name or the last error, as in the dashboard's search box. */
  readonly anywhere?: string | undefined;
  /** A dotted path into the data, such as `customer.id`. A list matches if one of its elements does. */
  readonly field?: string | undefined;
  /** The exact value of `field`. The number 7 and the string "7" match alike. */
  readonly value?: string | number | bigint | boolean | null | undefined;
  /** Text that the reason of the last failure contains, ignoring case. */
  readonly error?: string | undefined;
  /** Only the jobs whose failure is in this error group, as `mufakat jobs errors` prints it. */
  readonly errorGroup?: string | undefined;
  /** In ms since 1970. A job's time is when it finished, or else when it was added. */
  readonly sinceMs?: number | undefined;
  readonly untilMs?: number | undefined;
}

export interface JobSearchOptions extends JobFilter {
  /** Which jobs a search of names or data reads first. Defaults to "oldest". */
  readonly order?: "oldest" | "newest" | undefined;
}

export interface JobBulkOptions extends JobFilter {
  /** Counts the matches, and changes nothing. */
  readonly dryRun?: boolean | undefined;
  /** The `start` of a dry run. The action then leaves the jobs alone that have arrived since. */
  readonly after?: string | undefined;
}

/** If a bulk action fails, its error's `details.count` has the number of jobs that it is known to have changed. */
export interface JobBulkResult {
  /** The jobs that were changed, or would be. */
  readonly count: number;
  /** The matches that were left alone, such as running jobs. */
  readonly skipped: number;
  /** The skipped matches for which a flow's parent waits. */
  readonly awaited: number;
  /** Only a dry run has it. */
  readonly start?: string | undefined;
}

export interface JobQueue<Data = unknown, Result = unknown> {
  readonly name: string;

  /**
   * Adds a job, exactly once in spite of retries.
   *
   * @example
   * ```ts
   * const { id } = await cluster.jobQueue("mail").add("welcome", { to: "ani" }, { attempts: 3 });
   * console.log(id);
   * ```
   */
  add(name: string, data: Data, options?: JobOptions & RequestOptions): Promise<AddedJob>;

  /**
   * Adds up to 1,000 jobs of about 1 MB in total: all of them, or none.
   *
   * @example
   * ```ts
   * await cluster.jobQueue("mail").addBatch([
   *   { name: "welcome", data: { to: "ani" } },
   *   { name: "reminder", data: { to: "ani" }, delayMs: 60_000 },
   * ]);
   * ```
   */
  addBatch(jobs: readonly BatchJob<Data>[], options?: RequestOptions): Promise<AddedJob[]>;

  /**
   * Adds a job that waits for its `children`, which may have children too: all of up to 1,000 jobs in 20 levels, or none.
   * If a job has the root's `id`, the flow is a duplicate.
   *
   * @example
   * ```ts
   * await cluster.jobQueue("shipping").addFlow({
   *   name: "ship",
   *   data: { order: 7 },
   *   children: [{ queue: "payments", name: "charge", data: { order: 7 }, onFailure: "fail" }],
   * });
   * ```
   */
  addFlow(flow: FlowJob<Data>, options?: RequestOptions): Promise<AddedFlow>;

  /**
   * Returns a job, or undefined if the queue has none with that id.
   *
   * @example
   * ```ts
   * console.log((await cluster.jobQueue("mail").get("1"))?.state);
   * ```
   */
  get(job: JobRef, options?: RequestOptions): Promise<JobInfo<Data, Result> | undefined>;

  /**
   * Waits for a job to complete, and returns its result. It throws `job_failed` once the last attempt has failed, and
   * `job_pending` after `waitMs`. If the job is removed when it finishes, pass what `add` returned instead of the id.
   *
   * @example
   * ```ts
   * const reports = cluster.jobQueue<{ month: number }, string>("reports");
   * const job = await reports.add("monthly", { month: 1 });
   * console.log(await reports.result(job, { waitMs: 100 }).catch(() => "not yet"));
   * ```
   */
  result(job: AddedJob | JobRef, options?: JobResultOptions): Promise<Result>;

  /**
   * Lists the matching jobs, each once, fetching a part at a time. Without a condition, it lists all jobs.
   *
   * @example
   * ```ts
   * for await (const job of cluster.jobQueue("mail").search({ field: "to", value: "ani" })) console.log(job.id);
   * ```
   */
  search(options?: JobSearchOptions): AsyncIterable<JobInfo<Data, Result>>;

  /**
   * Lists a parent's children of one `kind`. The default is `processed`: the completed ones, with their results.
   *
   * @example
   * ```ts
   * const shipping = cluster.jobQueue("shipping");
   * const flow = await shipping.addFlow({ name: "ship", data: {}, children: [{ name: "pack", data: {} }] });
   * console.log(await shipping.children(flow, { kind: "unprocessed" }));
   * ```
   */
  children(
    job: JobRef,
    options?: RequestOptions & { readonly kind?: "processed" | "unprocessed" | "ignored" | "failed" | undefined },
  ): Promise<JobChild[]>;

  /**
   * Returns a job's log, the oldest row first.
   *
   * @example
   * ```ts
   * const mail = cluster.jobQueue("mail");
   * console.log(await mail.logs(await mail.add("welcome", {})));
   * ```
   */
  logs(job: JobRef, options?: RequestOptions): Promise<string[]>;

  /**
   * Appends a row to a job's log.
   *
   * @example
   * ```ts
   * const mail = cluster.jobQueue("mail");
   * await mail.log(await mail.add("welcome", {}), "requested by support");
   * ```
   */
  log(job: JobRef, row: string, options?: RequestOptions): Promise<void>;

  /**
   * Replaces a job's data. An attempt that is under way keeps the old data.
   *
   * @example
   * ```ts
   * const mail = cluster.jobQueue("mail");
   * await mail.setData(await mail.add("welcome", { to: "ani" }), { to: "budi" });
   * ```
   */
  setData(job: JobRef, data: Data, options?: JobChangeOptions): Promise<void>;

  /**
   * Runs a failed or completed job again.
   *
   * @example
   * ```ts
   * const mail = cluster.jobQueue("mail");
   * for await (const job of mail.search({ state: "failed" })) await mail.retry(job, { ifVersion: job.version });
   * ```
   */
  retry(job: JobRef, options?: JobChangeOptions & RetryOptions): Promise<void>;

  /**
   * Ends a job's delay.
   *
   * @example
   * ```ts
   * const mail = cluster.jobQueue("mail");
   * await mail.promote(await mail.add("reminder", {}, { delayMs: 60_000 }));
   * ```
   */
  promote(job: JobRef, options?: JobChangeOptions): Promise<void>;

  /**
   * Asks the worker of an active job to stop, and the job is not retried. Use `remove` for a job that has not started.
   *
   * @example
   * ```ts
   * const mail = cluster.jobQueue("mail");
   * for await (const job of mail.search({ state: "active" })) await mail.cancel(job, { reason: "Wrong template." });
   * ```
   */
  cancel(job: JobRef, options?: JobChangeOptions & { readonly reason?: string | undefined }): Promise<void>;

  /**
   * Removes a job with its children, and returns whether there was such a job. An active one cannot be removed.
   *
   * @example
   * ```ts
   * const mail = cluster.jobQueue("mail");
   * await mail.remove(await mail.add("reminder", {}, { delayMs: 60_000 }));
   * ```
   */
  remove(job: JobRef, options?: JobChangeOptions & RemoveOptions): Promise<boolean>;

  /**
   * Counts the matching failed jobs by their error, the most frequent first.
   *
   * @example
   * ```ts
   * for (const { error, count } of await cluster.jobQueue("mail").errors()) console.log(count, error);
   * ```
   */
  errors(options?: JobFilter): Promise<JobErrorGroup[]>;

  /**
   * Runs all matching failed jobs again, or the completed ones if `state` says so.
   *
   * @example
   * ```ts
   * const { count } = await cluster.jobQueue("mail").retryMatches({ error: "timeout" });
   * console.log(count);
   * ```
   */
  retryMatches(options?: JobBulkOptions & RetryOptions): Promise<JobBulkResult>;

  /**
   * Removes all matching jobs with their children. Removing a whole `state` needs `all`.
   *
   * @example
   * ```ts
   * await cluster.jobQueue("mail").removeMatches({ state: "completed", all: true });
   * ```
   */
  removeMatches(
    options: JobBulkOptions & RemoveOptions & { readonly all?: boolean | undefined },
  ): Promise<JobBulkResult>;

  /**
   * Lets no further job start. Active jobs go on, and new jobs are accepted.
   *
   * @example
   * ```ts
   * await cluster.jobQueue("mail").pause();
   * ```
   */
  pause(options?: RequestOptions): Promise<void>;

  /**
   * Lets jobs start again.
   *
   * @example
   * ```ts
   * await cluster.jobQueue("mail").resume();
   * ```
   */
  resume(options?: RequestOptions): Promise<void>;

  /**
   * Returns the number of jobs in each state, and the queue's limits and workers.
   *
   * @example
   * ```ts
   * const { waiting, failed } = await cluster.jobQueue("mail").stats();
   * console.log(waiting, failed);
   * ```
   */
  stats(options?: RequestOptions): Promise<JobQueueStats>;

  /**
   * Returns the counts and the backlog of the last hour or day in steps, as one node has recorded them. The
   * in-memory cluster records none, and throws `not_found`.
   *
   * @example
   * ```ts
   * const steps = await cluster.jobQueue("mail").history({ range: "hour" }).catch(() => []);
   * for (const { atMs, completed } of steps) console.log(atMs, completed);
   * ```
   */
  history(options?: RequestOptions & { readonly range?: "hour" | "day" | undefined }): Promise<JobHistoryStep[]>;

  /**
   * Creates or replaces a scheduler, which adds a job at the times of `cron` or `everyMs`.
   *
   * @example
   * ```ts
   * await cluster.jobQueue("mail").setScheduler("digest", { cron: "0 6 * * 1", zone: "Asia/Jakarta", name: "digest" });
   * ```
   */
  setScheduler(
    id: string,
    options: JobSchedulerOptions<Data>,
  ): Promise<{ readonly nextJob: string; readonly nextAtMs: number }>;

  /**
   * Lists the schedulers, the next due first.
   *
   * @example
   * ```ts
   * for (const { scheduler, nextAtMs } of await cluster.jobQueue("mail").schedulers()) console.log(scheduler, nextAtMs);
   * ```
   */
  schedulers(options?: RequestOptions): Promise<JobScheduler<Data>[]>;

  /**
   * Adds the next job of a scheduler that has stopped. Resolves to false if the scheduler already has a next job.
   *
   * @example
   * ```ts
   * const mail = cluster.jobQueue("mail");
   * await mail.setScheduler("digest", { cron: "0 6 * * 1" });
   * await mail.restartScheduler("digest");
   * ```
   */
  restartScheduler(id: string, options?: RequestOptions): Promise<boolean>;
  /**
   * Removes a scheduler with its next job, and returns whether it existed.
   *
   * @example
   * ```ts
   * await cluster.jobQueue("mail").removeScheduler("digest");
   * ```
   */
  removeScheduler(id: string, options?: RequestOptions): Promise<boolean>;
}

export interface JobQueueMethods {
  /**
   * Returns a handle on a job queue, without a request. The name is that of BullMQ's queue, or `PREFIX:NAME` if its
   * prefix is not `bull`.
   *
   * @example
   * ```ts
   * const mail = cluster.jobQueue<{ to: string }, { messageId: string }>("mail");
   * await mail.add("welcome", { to: "ani" });
   * ```
   */
  jobQueue<Data = unknown, Result = unknown>(name: string): JobQueue<Data, Result>;

  /**
   * Lists the job queues with their counts. `prefix` is the beginning of their names, which are `PREFIX:NAME`.
   *
   * @example
   * ```ts
   * for (const { name, waiting } of await cluster.jobQueues()) console.log(name, waiting);
   * ```
   */
  jobQueues(options?: RequestOptions & { readonly prefix?: string | undefined }): Promise<JobQueueSummary[]>;
}
