/** Adds, reads and searches the jobs that BullMQ's Workers run. */
import { limits } from "./api/limits.ts";
import type { Caller, RequestOptions } from "./caller.ts";
import { inRange, MufakatError } from "./errors.ts";
import { type BatchJob, jobInput, type JobOptions, jobOptions } from "./job-queue/job-options.ts";
import { waitForJob } from "./job-queue/wait.ts";
import { toRawJson } from "./json.ts";
import type { Output } from "./operations.ts";
import { type OptionReaders, readIteratorOptions, readOptions, requestOptions, refuseOptions } from "./options.ts";
import { type Fields, fieldsOf, nameOrGiven } from "./queue.ts";
import { keepAsGiven, readForHandle, readLimit, readList, readNumber, readObject, readText } from "./values.ts";

type ShownJob = Output<"jobs.search">["jobs"][number];

export type JobState = ShownJob["state"];

export type JobInfo<Data = unknown, Result = unknown> = Fields<
  Omit<ShownJob, "data" | "result" | "progress" | "options">
> & {
  readonly data: Data;
  /** Only a completed job has it. */
  readonly result?: Result;
  readonly progress?: unknown;
  /** All its options, with BullMQ's names and units. */
  readonly options: Readonly<Record<string, unknown>>;
};

/** Plain JSON, so that another process can wait for the job. */
export interface AddedJob {
  /** For a duplicate, the id of the existing job. */
  readonly id: string;
  /** An opaque cursor with which `result` can find the outcome even if the job was removed when it finished. */
  readonly after: string;
}

export interface JobResultOptions extends RequestOptions {
  /** Defaults to 60,000. `Infinity` means no limit. */
  readonly waitMs?: number | undefined;
}

/** A job must meet all given conditions. `timeoutMs` applies to each request of the search. */
export interface JobSearchOptions extends RequestOptions {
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
   * Returns a job, or undefined if the queue has none with that id.
   *
   * @example
   * ```ts
   * console.log((await cluster.jobQueue("mail").get("1"))?.state);
   * ```
   */
  get(id: string, options?: RequestOptions): Promise<JobInfo<Data, Result> | undefined>;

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
  result(job: AddedJob | string, options?: JobResultOptions): Promise<Result>;

  /**
   * Lists the matching jobs, each once, fetching a part at a time. Without a condition, it lists all jobs.
   *
   * @example
   * ```ts
   * for await (const job of cluster.jobQueue("mail").search({ field: "to", value: "ani" })) console.log(job.id);
   * ```
   */
  search(options?: JobSearchOptions): AsyncIterable<JobInfo<Data, Result>>;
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
}

const DEFAULT_WAIT_MS = 60_000;

const addOptions = { ...jobOptions, ...requestOptions };
const batchJob = { ...jobOptions, name: keepAsGiven, data: keepAsGiven };
const resultOptions = { ...requestOptions, waitMs: readLimit };
const searchOptions: OptionReaders<JobSearchOptions> = {
  ...requestOptions,
  state: readText,
  id: readText,
  name: readText,
  anywhere: readText,
  text: readText,
  field: readText,
  value: keepAsGiven,
  error: readText,
  errorGroup: readText,
  sinceMs: readNumber,
  untilMs: readNumber,
};

export function jobQueueMethods(caller: Caller): JobQueueMethods {
  return {
    jobQueue(name, extra?: unknown) {
      refuseOptions("jobQueue", extra);
      return jobQueueOf(caller, name);
    },
  };
}

function jobQueueOf<Data, Result>(caller: Caller, givenName: string): JobQueue<Data, Result> {
  const queue = readForHandle(readText, givenName, "The job queue's name");
  return {
    name: nameOrGiven(queue, givenName),
    async add(name, data, given) {
      const options = readOptions("jobQueue.add", given, addOptions);
      const input = { queue: queue(), ...jobInput(caller, { ...options, name, data }) };
      const { id, after } = await caller.closeAfter(caller.call("jobs.add", input, request(options)));
      return { id, after };
    },
    async addBatch(batch, given, next?: unknown) {
      const options = readOptions("jobQueue.addBatch", given, requestOptions, next);
      const input = { queue: queue(), jobs: readList(batch, "jobs").map((job) => jobInput(caller, readJob(job))) };
      if (input.jobs.length === 0) return [];
      const { ids, after } = await caller.closeAfter(caller.call("jobs.addBatch", input, options));
      return ids.map((id) => ({ id, after }));
    },
    async get(id, given, next?: unknown) {
      const options = readOptions("jobQueue.get", given, requestOptions, next);
      const job = await caller
        .call("jobs.get", { queue: queue(), id: readJobId(id) }, options)
        .catch((error: MufakatError) => (error.code === "not_found" ? undefined : Promise.reject(error)));
      return job === undefined || "removed" in job ? undefined : infoOf(caller, job);
    },
    result: async (job, given, next?: unknown) =>
      resultOf(caller, queue(), job, readOptions("jobQueue.result", given, resultOptions, next)) as Promise<Result>,
    search(given) {
      const options = readIteratorOptions("jobQueue.search", given, searchOptions);
      return (async function* () {
        for await (const job of search(caller, queue(), options())) yield infoOf<Data, Result>(caller, job);
      })();
    },
  };
}

function request({ signal, timeoutMs }: RequestOptions): RequestOptions {
  return { signal, timeoutMs };
}

function readJob(job: unknown): BatchJob<unknown> {
  const name = "A job of addBatch";
  return readOptions(name, readObject(job, name) as unknown as BatchJob<unknown>, batchJob);
}

function readJobId(id: unknown): string {
  return readText(id, "The job's id");
}

async function resultOf(
  caller: Caller,
  queue: string,
  given: AddedJob | string,
  options: JobResultOptions,
): Promise<unknown> {
  const isAdded = typeof given === "object" && given !== null && "after" in given;
  const id = readJobId(isAdded ? given.id : given);
  const waitMs = inRange("waitMs", options.waitMs ?? DEFAULT_WAIT_MS, 0, Infinity);
  const job = await waitForJob(
    caller,
    { queue, id, after: isAdded ? given.after : undefined },
    waitMs,
    request(options),
  );
  const { state, reason } = job;
  if (state === "completed") return job.result && caller.parse(job.result);
  const subject = `The job ${JSON.stringify(id.slice(0, limits.maxShownName))} of ${job.queue}`;
  const facts = { details: { id, state, reason } };
  if (state === "failed") throw new MufakatError("job_failed", `${subject} has failed: ${reason ?? ""}`, facts);
  throw new MufakatError("job_pending", `${subject} is still ${state} after ${waitMs} ms.`, facts);
}

async function* search(caller: Caller, queue: string, options: JobSearchOptions): AsyncIterable<ShownJob> {
  const { state, id, name, anywhere, text, field, value, error } = options;
  const filter = { queue, state, id, name, anywhere, text, field, error, error_group: options.errorGroup };
  const input = {
    ...filter,
    // `JSON.stringify` refuses a bigint, so send its digits as a string, which matches the same jobs.
    value: value === undefined ? undefined : toRawJson(typeof value === "bigint" ? String(value) : value),
    since_ms: options.sinceMs,
    until_ms: options.untilMs,
  };
  // A job that moves during the search can appear in more than one reply.
  const seen = new Set<string>();
  let after: string | undefined;
  do {
    const reply = await caller.call("jobs.search", { ...input, after }, request(options));
    for (const job of reply.jobs) {
      if (seen.has(job.id)) continue;
      seen.add(job.id);
      yield job;
    }
    after = reply.next;
  } while (after !== undefined);
}

function infoOf<Data, Result>(caller: Caller, job: ShownJob): JobInfo<Data, Result> {
  const { data, result, progress, options, ...others } = job;
  return {
    ...fieldsOf(others),
    data: caller.parse(data) as Data,
    ...(result && { result: caller.parse(result) as Result }),
    ...(progress && { progress: progress.toJSON() }),
    options: options.toJSON() as JobInfo["options"],
  };
}
