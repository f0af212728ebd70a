/** The options of a new job, and their conversion to the API's names and units. */
import { limits } from "../api/limits.ts";
import type { Caller } from "../caller.ts";
import { inRange, MufakatError } from "../errors.ts";
import type { Input } from "../operations.ts";
import { nestedOptions, type OptionReaders } from "../options.ts";
import { readFlag, readNumber, readText } from "../values.ts";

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

type JobInput = Input<"jobs.addBatch">["jobs"][number];

function readRetention(value: unknown, name: string): unknown {
  if (typeof value === "object") return nestedOptions({ count: readNumber, ageMs: readNumber })(value, name);
  return typeof value === "boolean" || value === "true" || value === "false"
    ? readFlag(value, name)
    : readNumber(value, name);
}

export const jobOptions: OptionReaders<JobOptions> = {
  id: readText,
  delayMs: readNumber,
  priority: readNumber,
  attempts: readNumber,
  backoff: nestedOptions({ type: readText, delayMs: readNumber, jitter: readNumber }),
  deduplication: nestedOptions({ id: readText, ttlMs: readNumber, extend: readFlag, replace: readFlag }),
  group: nestedOptions({
    id: readText,
    concurrency: readNumber,
    limit: nestedOptions({ max: readNumber, durationMs: readNumber }),
  }),
  removeOnComplete: readRetention,
  removeOnFail: readRetention,
};

/** Serialises the data, so that a later change to its object is not sent. @throws {MufakatError} `bad_request` */
export function jobInput(caller: Caller, job: BatchJob<unknown>): JobInput {
  const { backoff, deduplication, group } = job;
  const name = readText(job.name, "The job's name");
  if (job.data === undefined) throw new MufakatError("bad_request", "A job needs data: pass {} for none.");
  return {
    name,
    data: caller.stringify(job.data),
    id: job.id,
    delay: secondsIfSet("delayMs", job.delayMs),
    priority: job.priority,
    attempts: job.attempts,
    backoff: backoff && {
      type: backoff.type,
      delay: seconds("backoff.delayMs", backoff.delayMs),
      jitter: backoff.jitter,
    },
    deduplication: deduplication && {
      id: deduplication.id,
      ttl: secondsIfSet("deduplication.ttlMs", deduplication.ttlMs, 1),
      extend: deduplication.extend,
      replace: deduplication.replace,
    },
    group: group && {
      id: group.id,
      concurrency: group.concurrency,
      limit: group.limit && {
        max: group.limit.max,
        duration: seconds("group.limit.durationMs", group.limit.durationMs, 1),
      },
    },
    remove_on_complete: retentionInput("removeOnComplete", job.removeOnComplete),
    remove_on_fail: retentionInput("removeOnFail", job.removeOnFail),
  };
}

function retentionInput(name: string, rule: Retention | undefined): JobInput["remove_on_fail"] {
  return typeof rule === "object" ? { count: rule.count, age: secondsIfSet(`${name}.ageMs`, rule.ageMs) } : rule;
}

function seconds(name: string, ms: number, minMs = 0): number {
  return inRange(name, ms, minMs, limits.maxJobDelayMs) / 1000;
}

function secondsIfSet(name: string, ms: number | undefined, minMs = 0): number | undefined {
  return ms === undefined ? undefined : seconds(name, ms, minMs);
}
