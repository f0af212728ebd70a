/** The options of new jobs, flows and schedulers. */
import { limits } from "../api/limits.ts";
import type { Caller, RequestOptions } from "../caller.ts";
import { MufakatError } from "../errors.ts";
import { toFields } from "../field-names.ts";
import type { Input } from "../operations.ts";
import { nestedOptions, type OptionReaders, readOptions, requestOptions } from "../options.ts";
import { keepAsGiven, readFlag, readList, readNumber, readObject, readText } from "../values.ts";

/** `true` removes the job when it finishes. A count or an age limits the jobs that the queue keeps in that state. */
type Retention = boolean | number | { readonly count?: number | undefined; readonly ageMs?: number | undefined };

export interface JobOptions {
  /** While a job with this id exists, another one is not added. It must not be an integer or contain a colon. */
  readonly id?: string | undefined;
  readonly delayMs?: number | undefined;
  /** As in BullMQ, jobs without a priority run first, then those with 1, 2 and so on. */
  readonly priority?: number | undefined;
  /** How often the job runs at most, including the first time. Defaults to 1. */
  readonly attempts?: number | undefined;
  /**
   * The wait before the next attempt. `exponential` doubles it each time, and `jitter` shortens it by up to that
   * fraction.
   */
  readonly backoff?:
    | {
        readonly type?: "fixed" | "exponential" | undefined;
        readonly delayMs: number;
        readonly jitter?: number | undefined;
      }
    | undefined;
  /** While a job with this `id` is unfinished, or for `ttlMs`, another one is not added. */
  readonly deduplication?:
    | {
        readonly id: string;
        readonly ttlMs?: number | undefined;
        /** Each duplicate restarts `ttlMs`. */
        readonly extend?: boolean | undefined;
        /** A duplicate replaces the job while that is delayed. */
        readonly replace?: boolean | undefined;
      }
    | undefined;
  /**
   * Groups of jobs take turns, so a large one does not hold up the others. These limits override those of the workers.
   */
  readonly group?:
    | {
        readonly id: string;
        readonly concurrency?: number | undefined;
        readonly limit?: { readonly max: number; readonly durationMs: number } | undefined;
      }
    | undefined;
  readonly removeOnComplete?: Retention | undefined;
  readonly removeOnFail?: Retention | undefined;
}

export interface BatchJob<Data> extends JobOptions {
  readonly name: string;
  readonly data: Data;
}

/** A job that waits for its children. */
export interface FlowJob<Data = unknown> extends Omit<BatchJob<Data>, "deduplication"> {
  readonly children?: readonly FlowChild[] | undefined;
}

export interface FlowChild extends FlowJob {
  /** The name of its queue, which has the root's prefix. Defaults to the parent's queue. */
  readonly queue?: string | undefined;
  /**
   * What the parent does once this child has failed its last attempt: `wait` until it is retried, which is the default,
   * `fail` too, `ignore` it, `remove` it from its children, or `continue` at once without waiting for the others.
   */
  readonly onFailure?: "wait" | "fail" | "ignore" | "remove" | "continue" | undefined;
}

export interface JobSchedulerOptions<Data>
  extends Omit<JobOptions, "id" | "delayMs" | "deduplication">, RequestOptions {
  /** Five fields, or six with seconds first. Give either this or `everyMs`. */
  readonly cron?: string | undefined;
  /** The interval between jobs. The first job is due at once. */
  readonly everyMs?: number | undefined;
  /** An IANA time zone for `cron`. Defaults to UTC. */
  readonly zone?: string | undefined;
  /** The scheduler ends after this many jobs. */
  readonly limit?: number | undefined;
  /** In ms since 1970. */
  readonly startAtMs?: number | undefined;
  readonly endAtMs?: number | undefined;
  /** The name of its jobs. Defaults to "job". */
  readonly name?: string | undefined;
  /** Defaults to `{}`. */
  readonly data?: Data | undefined;
}

type JobInput = Input<"jobs.addBatch">["jobs"][number];

function readRetention(value: unknown, name: string): unknown {
  if (typeof value === "object") return nestedOptions({ count: readNumber, ageMs: readNumber })(value, name);
  return typeof value === "boolean" || value === "true" || value === "false"
    ? readFlag(value, name)
    : readNumber(value, name);
}

const sharedOptions = {
  priority: readNumber,
  attempts: readNumber,
  backoff: nestedOptions({ type: readText, delayMs: readNumber, jitter: readNumber }),
  group: nestedOptions({
    id: readText,
    concurrency: readNumber,
    limit: nestedOptions({ max: readNumber, durationMs: readNumber }),
  }),
  removeOnComplete: readRetention,
  removeOnFail: readRetention,
};
const singleOptions = { id: readText, delayMs: readNumber, ...sharedOptions };
const content = { name: keepAsGiven, data: keepAsGiven };

export const jobOptions: OptionReaders<JobOptions> = {
  ...singleOptions,
  deduplication: nestedOptions({ id: readText, ttlMs: readNumber, extend: readFlag, replace: readFlag }),
};
export const schedulerOptions: OptionReaders<JobSchedulerOptions<unknown>> = {
  cron: readText,
  everyMs: readNumber,
  zone: readText,
  limit: readNumber,
  startAtMs: readNumber,
  endAtMs: readNumber,
  name: readText,
  data: keepAsGiven,
  ...sharedOptions,
  ...requestOptions,
};
const batchJob = { ...jobOptions, ...content };
const flowJob = { ...singleOptions, ...content, children: readList };
const flowChild = { ...flowJob, queue: readText, onFailure: readText };

/** Serialises the data, so that a later change to its object is not sent. @throws {MufakatError} `bad_request` */
export function jobInput(caller: Caller, job: BatchJob<unknown>): JobInput {
  const name = readText(job.name, "The job's name");
  if (job.data === undefined) throw new MufakatError("bad_request", "A job needs data: pass {} for none.");
  return toFields({ ...job, name, data: caller.stringify(job.data) });
}

export function batchJobInput(caller: Caller, given: unknown): JobInput {
  const name = "A job of addBatch";
  return jobInput(caller, readOptions(name, readObject(given, name) as unknown as BatchJob<unknown>, batchJob));
}

/** The limits of the flow also end the recursion if an object is its own descendant. */
export function flowInput(caller: Caller, root: unknown): JobInput {
  const name = "A job of addFlow";
  let count = 0;
  const convert = (given: unknown, level: number): JobInput => {
    if (level > limits.maxFlowDepth || ++count > limits.maxFlowJobs) {
      throw new MufakatError(
        "bad_request",
        `A flow has at most ${limits.maxFlowJobs} jobs in ${limits.maxFlowDepth} levels.`,
      );
    }
    const job = readOptions(name, readObject(given, name) as unknown as FlowJob, level === 1 ? flowJob : flowChild);
    const children = job.children?.map((child) => convert(child, level + 1));
    return jobInput(caller, { ...job, children } as BatchJob<unknown>);
  };
  return convert(root, 1);
}
