/** Adds, reads and manages the jobs that BullMQ's Workers and the workers of other languages run. */
import { ErrorGroupTotals } from "../../api/error-groups.ts";
import type { Caller, RequestOptions } from "./caller.ts";
import { MufakatError } from "./errors.ts";
import { toFields } from "./field-names.ts";
import { batchJobInput, flowInput, jobInput, jobOptions, schedulerOptions } from "./job-queue/job-options.ts";
import type {
  JobBulkOptions,
  JobBulkResult,
  JobChangeOptions,
  JobChild,
  JobFilter,
  JobInfo,
  JobQueue,
  JobQueueMethods,
  JobQueueStats,
  JobRef,
  ShownJob,
} from "./job-queue/types.ts";
import { resultOf } from "./job-queue/wait.ts";
import { toRawJson } from "./json.ts";
import type { Input, OperationName, Output } from "./operations.ts";
import { type OptionReaders, readIteratorOptions, readOptions, requestOptions, refuseOptions } from "./options.ts";
import { fieldsOf, nameOrGiven } from "./queue.ts";
import {
  keepAsGiven,
  readFlag,
  readForHandle,
  readLimit,
  readList,
  readNumber,
  readText,
  wrongValue,
} from "./values.ts";

type Verb = OperationName extends infer Name ? (Name extends `jobs.${infer Rest}` ? Rest : never) : never;
type Reply<Name extends Verb> = Output<`jobs.${Name}`>;

/** Runs an operation on one job queue. The options become fields of its input, beside `fields`. */
type Call = <Name extends Verb>(verb: Name, options: RequestOptions, fields?: object) => Promise<Reply<Name>>;

const addOptions = { ...jobOptions, ...requestOptions };
const filterOptions: OptionReaders<JobFilter> = {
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
const bulkOptions = { ...filterOptions, dryRun: readFlag, after: readText };
const retryOptions = { resetAttempts: readFlag };
// Nodes of 0.7.0 refuse this field, even if it is false.
const removeOptions = { letParentRun: (value: unknown, name: string) => readFlag(value, name) || undefined };

export function jobQueueMethods(caller: Caller): JobQueueMethods {
  return {
    jobQueue<Data, Result>(name: string, extra?: unknown): JobQueue<Data, Result> {
      refuseOptions("jobQueue", extra);
      const queue = readForHandle(readText, name, "The job queue's name");
      const call = callOf(caller, queue);
      return {
        name: nameOrGiven(queue, name),
        result: async (job, given, next?: unknown) => {
          const options = read("result", given, { waitMs: readLimit }, next);
          const after = (job as { readonly after?: string } | undefined)?.after;
          return resultOf(caller, { queue: queue(), ...idOf(job), after }, options) as Promise<Result>;
        },
        ...addMethods(caller, call),
        ...singleJobMethods(caller, call),
        ...searchMethods(caller, call),
        ...controlMethods(caller, call),
      } as JobQueue<Data, Result>;
    },
    async jobQueues(given) {
      const options = readOptions("jobQueues", given, { ...requestOptions, prefix: readText });
      const replies = await Array.fromAsync(pages(callOf(caller), "list", options));
      return replies.flatMap(({ queues }) => queues.map((each) => ({ name: each.queue, ...fieldsOf(each) })));
    },
  };
}

function callOf(caller: Caller, queue?: () => string): Call {
  return (verb, options, fields) => {
    const input = Object.assign(toFields(options), queue && { queue: queue() }, fields);
    const { signal, timeoutMs } = options;
    return caller.call(`jobs.${verb}`, input as Input<`jobs.${typeof verb}`>, { signal, timeoutMs });
  };
}

function addMethods(caller: Caller, call: Call): Pick<JobQueue, "add" | "addBatch" | "addFlow"> {
  return {
    async add(name, data, given) {
      const options = readOptions("jobQueue.add", given, addOptions);
      const { signal, timeoutMs } = options;
      const job = jobInput(caller, { ...options, name, data });
      const { queue, id, after, duplicate } = await caller.closeAfter(call("add", { signal, timeoutMs }, job));
      return { queue, id, after, duplicate };
    },
    async addBatch(batch, given, next?: unknown) {
      const options = read("addBatch", given, {}, next);
      const jobs = readList(batch, "jobs").map((job) => batchJobInput(caller, job));
      if (jobs.length === 0) return [];
      const { queue, ids, after, duplicates } = await caller.closeAfter(call("addBatch", options, { jobs }));
      const known = duplicates && new Set(duplicates);
      return ids.map((id, at) => ({ queue, id, after, duplicate: known?.has(at) }));
    },
    addFlow: async (flow, given, next?: unknown) =>
      caller.closeAfter(call("addFlow", read("addFlow", given, {}, next), flowInput(caller, flow))),
  };
}

type SingleJobMethod = "get" | "children" | "logs" | "log" | "setData" | "retry" | "promote" | "cancel" | "remove";

function singleJobMethods(caller: Caller, call: Call): Pick<JobQueue, SingleJobMethod> {
  return {
    async get(ref, given, next?: unknown) {
      const job = await ifFound(call("get", read("get", given, {}, next), idOf(ref)));
      return job === undefined || "removed" in job ? undefined : infoOf(caller, job.queue, job);
    },
    async children(job, given, next?: unknown) {
      const options = read("children", given, { kind: readText }, next);
      const children = (await Array.fromAsync(pages(call, "children", options, idOf(job)))).flatMap(
        (page) => page.children,
      );
      return children.map(({ result, ...child }): JobChild =>
        result ? { ...child, result: caller.parse(result) } : child,
      );
    },
    logs: async (job, given, next?: unknown) =>
      (await Array.fromAsync(pages(call, "logs", read("logs", given, {}, next), idOf(job)))).flatMap(
        ({ rows }) => rows,
      ),
    log: async (job, row, given) =>
      void (await call("log", read("log", given, {}), { ...idOf(job), row: readText(row, "The row") })),
    setData: async (job, data, given) =>
      void (await call("setData", readChange("setData", given, {}), { ...idOf(job), data: caller.stringify(data) })),
    retry: async (job, given, next?: unknown) =>
      void (await call("retry", readChange("retry", given, retryOptions, next), idOf(job))),
    promote: async (job, given, next?: unknown) =>
      void (await call("promote", readChange("promote", given, {}, next), idOf(job))),
    cancel: async (job, given, next?: unknown) =>
      void (await call("cancel", readChange("cancel", given, { reason: readText }, next), idOf(job))),
    remove: async (job, given, next?: unknown) =>
      (await ifFound(call("remove", readChange("remove", given, removeOptions, next), idOf(job)))) !== undefined,
  };
}

function searchMethods(
  caller: Caller,
  call: Call,
): Pick<JobQueue, "search" | "errors" | "retryMatches" | "removeMatches"> {
  return {
    search(given) {
      const options = readIteratorOptions("jobQueue.search", given, { ...filterOptions, order: readText });
      return (async function* () {
        // A job that moves during the search can appear in more than one reply.
        const seen = new Set<string>();
        for await (const { queue, jobs } of pages(call, "search", withJsonValue(options()))) {
          for (const job of jobs) {
            if (seen.has(job.id)) continue;
            seen.add(job.id);
            yield infoOf(caller, queue, job);
          }
        }
      })();
    },
    async errors(given) {
      const totals = new ErrorGroupTotals();
      for await (const { groups } of pages(call, "errors", withJsonValue(read("errors", given, filterOptions)))) {
        for (const group of groups) totals.add(group);
      }
      return totals.sorted().map(fieldsOf) as Awaited<ReturnType<JobQueue["errors"]>>;
    },
    retryMatches: async (given) =>
      actOnMatches(call, "retryMatches", read("retryMatches", given, { ...bulkOptions, ...retryOptions })),
    removeMatches: async (given) =>
      actOnMatches(
        call,
        "removeMatches",
        read("removeMatches", given, { ...bulkOptions, ...removeOptions, all: readFlag }),
      ),
  };
}

type ControlMethod =
  | "pause"
  | "resume"
  | "stats"
  | "history"
  | "setScheduler"
  | "schedulers"
  | "restartScheduler"
  | "removeScheduler";

function controlMethods(caller: Caller, call: Call): Pick<JobQueue, ControlMethod> {
  const schedulerOf = (id: unknown): object => ({ scheduler: readText(id, "The scheduler's id") });
  return {
    pause: async (given) => void (await call("pause", read("pause", given, {}))),
    resume: async (given) => void (await call("resume", read("resume", given, {}))),
    async stats(given) {
      const { rate_limit: limit, ...others } = await call("stats", read("stats", given, {}));
      return { ...fieldsOf(others), ...(limit && { rateLimit: fieldsOf(limit) }) } satisfies JobQueueStats;
    },
    history: async (given) =>
      (await call("timeSeries", read("history", given, { range: readText }))).points.map(fieldsOf),
    async setScheduler(id, given) {
      const { data, ...options } = read("setScheduler", given, schedulerOptions);
      const fields = { ...schedulerOf(id), data: data === undefined ? data : caller.stringify(data) };
      const { next_job: nextJob, next_at_ms: nextAtMs } = await call("setScheduler", options, fields);
      return { nextJob, nextAtMs };
    },
    async schedulers(given) {
      const replies = await Array.fromAsync(pages(call, "schedulers", read("schedulers", given, {})));
      return replies.flatMap((page) =>
        page.schedulers.map((each) => ({ ...fieldsOf(each), data: caller.parse(each.data) })),
      );
    },
    restartScheduler: async (id, given, next?: unknown) =>
      (await call("restartScheduler", read("restartScheduler", given, {}, next), schedulerOf(id))).restarted,
    removeScheduler: async (id, given, next?: unknown) =>
      (await ifFound(call("removeScheduler", read("removeScheduler", given, {}, next), schedulerOf(id)))) !== undefined,
  };
}

/** @param own the readers of the options beyond `RequestOptions` */
function read<Options extends RequestOptions>(
  method: string,
  given: Options | undefined,
  own: OptionReaders<Omit<NoInfer<Options>, keyof RequestOptions>>,
  next?: unknown,
): Options {
  return readOptions(`jobQueue.${method}`, given, { ...own, ...requestOptions } as OptionReaders<Options>, next);
}

/** Refuses an `ifVersion` without a value. Nodes of 0.7.0 report no version, and the change would be unconditional. */
function readChange<Options extends JobChangeOptions>(
  method: string,
  given: Options | undefined,
  own: OptionReaders<Omit<NoInfer<Options>, keyof JobChangeOptions>>,
  next?: unknown,
): JobChangeOptions {
  const options = read<JobChangeOptions>(method, given, { ...own, ifVersion: readText }, next);
  if ("ifVersion" in options && options.ifVersion === undefined)
    throw wrongValue("ifVersion", "a job's version", undefined);
  return options;
}

/** A job that was added or read names its own queue. In another queue, the same id can belong to another job. */
function idOf(job: JobRef): { id: string; queue?: string } {
  const { id, queue } = Object(job) as Partial<JobChild>;
  // An id may be an object too, such as a database's.
  const ref = { id: readText(typeof id === "string" ? id : job, "The job's id") };
  return typeof queue === "string" ? { ...ref, queue } : ref;
}

function ifFound<Found>(reply: Promise<Found>): Promise<Found | undefined> {
  return reply.catch((error: MufakatError) => (error.code === "not_found" ? undefined : Promise.reject(error)));
}

/** Repeats an operation with each reply's `next`, until a reply has none. */
async function* pages<Name extends Verb>(
  call: Call,
  verb: Name,
  options: RequestOptions,
  fields?: object,
): AsyncIterable<Reply<Name>> {
  for (let cursor = {}; ;) {
    const reply = await call(verb, options, { ...fields, ...cursor });
    yield reply;
    const { next } = reply as { readonly next?: string };
    if (next === undefined) return;
    cursor = { after: next };
  }
}

function withJsonValue({ value, ...others }: JobFilter): RequestOptions & { readonly value?: unknown } {
  // `JSON.stringify` refuses a bigint, so send its digits as a string, which matches the same jobs.
  return value === undefined
    ? others
    : { ...others, value: toRawJson(typeof value === "bigint" ? String(value) : value) };
}

async function actOnMatches(
  call: Call,
  verb: "retryMatches" | "removeMatches",
  options: JobBulkOptions,
): Promise<JobBulkResult> {
  const total = { count: 0, skipped: 0, awaited: 0, start: undefined as string | undefined };
  try {
    for await (const reply of pages(call, verb, withJsonValue(options))) {
      total.count += reply.count;
      total.skipped += reply.skipped;
      total.awaited += reply.awaited ?? 0;
      total.start ??= reply.start;
    }
    return total;
  } catch (error) {
    if (total.count === 0 || options.dryRun === true || !(error instanceof MufakatError)) throw error;
    // The call has had an effect, so its failure is not definite.
    const { code, message, retryable, status, url } = error;
    const facts = { retryable, status, url, cause: error, details: { ...error.details, count: total.count } };
    throw new MufakatError(code, `After ${total.count} jobs: ${message}`, { ...facts, outcome: "unknown" });
  }
}

function infoOf(caller: Caller, queue: string, job: ShownJob): JobInfo {
  const { data, result, progress, options, ...others } = job;
  return {
    ...fieldsOf(others),
    queue,
    data: caller.parse(data),
    ...(result && { result: caller.parse(result) }),
    ...(progress && { progress: progress.toJSON() }),
    options: options.toJSON() as JobInfo["options"],
  };
}
