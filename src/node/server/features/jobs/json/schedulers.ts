/**
 * Job schedulers, as BullMQ's `JobScheduler` keeps them. Each job carries its scheduler's times in its options, and
 * whoever claims it computes the next due time. The node therefore uses BullMQ's own cron library: `croner`, which
 * fires the schedules of messages, accepts other patterns and differs at daylight saving.
 */
import { CronExpressionParser } from "cron-parser";
import { ApiError, badField } from "../../../../../api/errors.ts";
import { toIntegerIfSet, toNonNegativeInteger } from "../../../../../api/job-options/numbers.ts";
import { toJobGroup, toPriority } from "../../../../../api/job-options/stored.ts";
import { listJobSchedulers, removeJobScheduler, setJobScheduler } from "../../../../../api/job-queue/schedulers.ts";
import { shownName } from "../../../../../api/names.ts";
import type { OperationInput, OperationOutput } from "../../../../../api/operation.ts";
import type { CommandOf } from "../../../../../core/jobs/commands.ts";
import type { JobView } from "../../../../../core/jobs/fields.ts";
import type { AnswerOf } from "../../../../../core/jobs/queries.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { checkSize, type JobQueue, type OpenJobQueue, requestOf } from "./job-queue.ts";
import { type BullmqOptions, decodeObject, encodeJson, type Repeat, toBullmqOptions } from "./options.ts";
import { pageEnd, ranksOf } from "./reads.ts";
import { showJson } from "./views.ts";

type SchedulerInput = OperationInput<typeof setJobScheduler>;
type Iteration = Omit<CommandOf<"advanceScheduler">, "type" | "queue" | "producer">;

export function schedulerOperations(register: Register, open: OpenJobQueue): void {
  register(setJobScheduler, async (input, context) => {
    const queue = await open(input.queue);
    const command = toSetCommand(input, queue.clock.wallMs());
    const { result } = await queue.run(command, requestOf(setJobScheduler, input, context));
    if (result.type !== "scheduled") {
      const message = "A job of this scheduler already exists for its next time: retry once that time has passed.";
      throw new ApiError("wrong_job_state", { message });
    }
    return { queue: queue.key, scheduler: input.scheduler, next_job: result.id, next_at_ms: dueTimeOf(result.id) };
  });

  register(removeJobScheduler, async (input, context) => {
    const { scheduler: id } = input;
    const queue = await open(input.queue);
    const { result } = await queue.run({ type: "removeScheduler", id }, requestOf(removeJobScheduler, input, context));
    if (result.type === "count" && result.count > 0)
      return { queue: queue.key, scheduler: id, status: "removed" as const };
    throw new ApiError("not_found", {
      message: `The job queue ${shownName(queue.key)} has no scheduler ${shownName(id)}.`,
    });
  });

  register(listJobSchedulers, async ({ queue: key, after, limit }) => {
    const { schedulers, total } = await (
      await open(key)
    ).query({ type: "schedulers", id: undefined, ...ranksOf(after, limit) });
    return { queue: key, schedulers: schedulers.map(showScheduler), ...pageEnd(after, schedulers.length, total) };
  });
}

/**
 * Adds a scheduler's next job after one of its jobs was claimed, unless the scheduler has ended or already has a next
 * job.
 *
 * @returns a warning if the node cannot reproduce the due times that a BullMQ program has set
 */
export async function advanceScheduler(queue: JobQueue, id: string, job: JobView): Promise<string | undefined> {
  const options: BullmqOptions = decodeObject(job.options);
  const { repeat, prevMillis = 0 } = options;
  if (!repeat) return undefined;
  const wallMs = queue.clock.wallMs();
  const count = toNonNegativeInteger(repeat.count) + 1;
  if (count > (repeat.limit ?? Infinity) || wallMs > (repeat.endDate || Infinity)) return undefined;
  const subject = `The scheduler ${shownName(id)} of ${shownName(queue.key)}`;
  let nextMs: number | undefined;
  try {
    nextMs = repeat.every ? 0 : nextTimeOf(repeat, Math.max(wallMs, prevMillis));
  } catch {
    return `${subject} ends with this job: only a BullMQ Worker with its repeatStrategy can read its pattern. Set it again.`;
  }
  if (nextMs === undefined) return undefined;
  const iteration = toIteration(id, { ...options, repeat: { ...repeat, count } }, nextMs, wallMs);
  await queue.run({ type: "advanceScheduler", ...iteration, producer: job.id });
  if (!isFromOtherZone(repeat, prevMillis, job.timestamp)) return undefined;
  return `${subject} has no time zone, so it now follows the node's instead of its author's. Set its option tz.`;
}

/**
 * Whether the job's due time was computed in another time zone than this node's. A job that was due when it was added
 * proves nothing, because `immediately` makes a scheduler's first job due at once, whatever the pattern.
 */
function isFromOtherZone(repeat: Repeat, dueMs: number, addedMs: number): boolean {
  if (repeat.every || repeat.tz || dueMs <= addedMs || repeat.pattern?.includes("H") === true) return false;
  return nextTimeOf({ pattern: repeat.pattern }, dueMs - 1) !== dueMs;
}

/**
 * As BullMQ's `defaultRepeatStrategy`.
 *
 * @returns undefined if the pattern has no further time
 * @throws if it is invalid
 */
function nextTimeOf(repeat: Repeat, afterMs: number): number | undefined {
  const currentDate = new Date(Math.max(afterMs, repeat.startDate ?? 0));
  const times = CronExpressionParser.parse(repeat.pattern ?? "", { ...(repeat as object), currentDate });
  try {
    return times.next().getTime();
  } catch {
    return undefined;
  }
}

/** @param nextMs the next due time. It is 0 for a scheduler with an interval, whose due times the job table computes */
function toIteration(id: string, options: BullmqOptions, nextMs: number, wallMs: number): Iteration {
  const own = { timestamp: wallMs, prevMillis: nextMs || undefined, repeatJobKey: id };
  return {
    id,
    wallMs,
    nextMs: toNonNegativeInteger(nextMs),
    options: encodeJson({ ...options, ...own }),
    priority: toPriority(options.priority),
    lifo: Boolean(options.lifo),
    group: toJobGroup(options),
  };
}

function toSetCommand(input: SchedulerInput, wallMs: number): Omit<CommandOf<"setScheduler">, "queue"> {
  const { cron: pattern, every, limit, start_at_ms: startDate, end_at_ms: endDate } = input;
  const tz = pattern === undefined ? undefined : (input.zone ?? "UTC");
  const repeat = { pattern, tz, every, limit, startDate, endDate, count: 1 };
  const template = toBullmqOptions(input);
  const iteration = toIteration(input.scheduler, { ...template, repeat }, firstTimeOf(input, repeat, wallMs), wallMs);
  const data = input.data?.bytes ?? encodeJson({});
  const details = encodeJson({ endDate, limit, pattern, tz, opts: JSON.stringify(template) });
  checkSize("data", data.length + details.length + iteration.options.length, "maxJobBytes");
  const times = { everyMs: every, offsetMs: undefined, startMs: startDate };
  return { type: "setScheduler", ...iteration, name: input.name, data, details, ...times };
}

/**
 * Returns a new scheduler's first due time.
 * @throws {ApiError} unless the input describes a valid schedule
 */
function firstTimeOf({ cron, every, zone }: SchedulerInput, repeat: Repeat, wallMs: number): number {
  if ((cron === undefined) === (every === undefined)) throw badField("cron", "give either `cron` or `every`");
  if ((repeat.endDate ?? Infinity) <= Math.max(wallMs, repeat.startDate ?? 0)) {
    throw badField("end_at_ms", "must be in the future, and after `start_at_ms`");
  }
  if (cron === undefined) {
    if (zone !== undefined) throw badField("zone", "applies only to `cron`");
    return 0;
  }
  if (zone !== undefined && !isZone(zone)) throw badField("zone", "must be an IANA time zone, such as Asia/Jakarta");
  // `cron-parser` fills missing fields with `*`, so that a typo such as "5" would fire every minute.
  if (!/^\s*(@\w+|\S+(\s+\S+){4,5})\s*$/.test(cron))
    throw badField("cron", "must have five fields, or six with seconds first");
  let nextMs: number | undefined;
  try {
    nextMs = nextTimeOf(repeat, wallMs);
  } catch (error) {
    throw badField("cron", `is invalid: ${(error as Error).message}`);
  }
  if (nextMs === undefined) throw badField("cron", "has no further time, or none before `end_at_ms`");
  return nextMs;
}

function isZone(timeZone: string): boolean {
  try {
    return Intl.DateTimeFormat("en", { timeZone }).resolvedOptions().timeZone !== "";
  } catch {
    return false;
  }
}

/** The id of a scheduler's job ends with its due time. */
function dueTimeOf(jobId: string): number {
  return Number(jobId.slice(jobId.lastIndexOf(":") + 1));
}

type ShownScheduler = OperationOutput<typeof listJobSchedulers>["schedulers"][number];

function showScheduler(scheduler: AnswerOf<"schedulers">["schedulers"][number]): ShownScheduler {
  const { pattern, tz, limit, endDate } = decodeObject(scheduler.details);
  return {
    scheduler: scheduler.id,
    name: scheduler.name,
    data: showJson(scheduler.data),
    cron: typeof pattern === "string" ? pattern : undefined,
    zone: typeof tz === "string" ? tz : undefined,
    every_ms: scheduler.everyMs,
    limit: toIntegerIfSet(limit),
    start_at_ms: scheduler.startMs,
    end_at_ms: toIntegerIfSet(endDate),
    iterations: scheduler.iterations,
    next_at_ms: scheduler.nextMs,
  };
}
