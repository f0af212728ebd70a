/**
 * Job schedulers, as BullMQ's `JobScheduler` keeps them. Each job carries its scheduler's times in its options, and
 * whoever claims it adds the next job.
 */
import { ApiError, badField } from "../../../../../api/errors.ts";
import { toIntegerIfSet, toNonNegativeInteger } from "../../../../../api/job-options/numbers.ts";
import { BY_REPEAT_STRATEGY, withHashSeed } from "../../../../../api/job-options/repeat-times.ts";
import { toJobGroup, toPriority } from "../../../../../api/job-options/stored.ts";
import {
  listJobSchedulers,
  removeJobScheduler,
  restartJobScheduler,
  setJobScheduler,
} from "../../../../../api/job-queue/schedulers.ts";
import { shownName } from "../../../../../api/names.ts";
import type { OperationInput, OperationOutput } from "../../../../../api/operation.ts";
import type { CommandOf } from "../../../../../core/jobs/commands.ts";
import type { JobView } from "../../../../../core/jobs/fields.ts";
import type { AnswerOf } from "../../../../../core/jobs/queries.ts";
import { capability } from "../../../../../core/kernel/feature-level.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { intervalIn } from "../../queues/schedules/cron-spellings.ts";
import { checkSize, type JobQueue, type OpenJobQueue, requestOf } from "./job-queue.ts";
import { type BullmqOptions, decodeObject, encodeJson, type Repeat, toBullmqOptions } from "./options.ts";
import { pageEnd, ranksOf } from "./reads.ts";
import { isZone, nextTimeOf, storedPattern, zoneOf } from "./scheduler-times.ts";
import { showJson } from "./views.ts";

type SchedulerInput = OperationInput<typeof setJobScheduler>;
type Iteration = Omit<CommandOf<"advanceScheduler">, "type" | "queue" | "producer">;
type StoredScheduler = AnswerOf<"schedulers">["schedulers"][number];

/** The most times with an existing job that a restart passes over. */
const MAX_PASSED_TIMES = 100;

export function schedulerOperations(register: Register, open: OpenJobQueue): void {
  register(setJobScheduler, async (input, context) => {
    const queue = open(input.queue);
    const command = toSetCommand(withStoredTimes(input), queue.clock.wallMs());
    const { result } = await queue.run(command, requestOf(setJobScheduler, input, context));
    if (result.type !== "scheduled") {
      const message = "A job of this scheduler already exists for its next time: retry once that time has passed.";
      throw new ApiError("wrong_job_state", { message });
    }
    return { queue: queue.key, scheduler: input.scheduler, next_job: result.id, next_at_ms: dueTimeOf(result.id) };
  });

  register(restartJobScheduler, async (input, context) => {
    const { scheduler: id } = input;
    const queue = open(input.queue);
    await queue.shards.awaitLevel(queue.prefix, capability.schedulersPassTakenIds);
    const request = requestOf(restartJobScheduler, input, context);
    const { result } = await toRestartCommand(queue, id).then(
      (command) => queue.run(command, request),
      // An earlier attempt of this request may have succeeded.
      async (error: unknown) => (await queue.replay(request)) ?? Promise.reject(error),
    );
    if (result.type === "refused") throw cannotRestart("The jobs of its next times already exist");
    const restarted = result.type === "scheduled";
    const nextMs = restarted ? dueTimeOf(result.id) : (await findScheduler(queue, id)).nextMs;
    return { queue: queue.key, scheduler: id, restarted, next_at_ms: nextMs };
  });

  register(removeJobScheduler, async (input, context) => {
    const { scheduler: id } = input;
    const queue = open(input.queue);
    const { result } = await queue.run({ type: "removeScheduler", id }, requestOf(removeJobScheduler, input, context));
    if (result.type === "count" && result.count > 0)
      return { queue: queue.key, scheduler: id, status: "removed" as const };
    throw noScheduler(queue, id);
  });

  register(listJobSchedulers, async ({ queue: key, after, limit }) => {
    const { schedulers, total } = await open(key).query({
      type: "schedulers",
      id: undefined,
      ...ranksOf(after, limit),
    });
    return { queue: key, schedulers: schedulers.map(showScheduler), ...pageEnd(after, schedulers.length, total) };
  });
}

/**
 * Adds a scheduler's next job after one of its jobs was claimed, unless the scheduler has ended or already has a next
 * job.
 *
 * @returns false if the scheduler needs a next job whose time the node cannot compute
 */
export async function advanceScheduler(queue: JobQueue, id: string, job: JobView): Promise<boolean> {
  const options: BullmqOptions = decodeObject(job.options);
  if (!options.repeat) return true;
  const { prevMillis = 0 } = options;
  const wallMs = queue.clock.wallMs();
  const count = toNonNegativeInteger(options.repeat.count) + 1;
  const repeat = { ...withHashSeed(options.repeat, queue.key, id), count };
  if (count > (repeat.limit ?? Infinity) || wallMs > (repeat.endDate || Infinity)) return true;
  let nextMs: number | undefined = 0;
  const computedIn = repeat.every ? undefined : zoneOf(options, job.timestamp);
  if (computedIn !== undefined) nextMs = nextTimeOf(repeat, computedIn, Math.max(wallMs, prevMillis));
  else if (!repeat.every) {
    // The scheduler may be gone, or a Worker may have added the next job at an earlier attempt of this one.
    const { schedulers } = await queue.peek({ type: "schedulers", id, ...ranksOf(undefined, 1) });
    return schedulers[0]?.nextMs !== prevMillis;
  }
  if (nextMs === undefined) return true;
  const iteration = toIteration(id, { ...options, repeat, computedIn }, nextMs, wallMs);
  await queue.run({ type: "advanceScheduler", ...iteration, producer: job.id });
  return true;
}

async function findScheduler(queue: JobQueue, id: string): Promise<StoredScheduler> {
  const [scheduler] = (await queue.query({ type: "schedulers", id, ...ranksOf(undefined, 1) })).schedulers;
  if (scheduler === undefined) throw noScheduler(queue, id);
  return scheduler;
}

function noScheduler(queue: JobQueue, id: string): ApiError {
  return new ApiError("not_found", {
    message: `The job queue ${shownName(queue.key)} has no scheduler ${shownName(id)}.`,
  });
}

function cannotRestart(cause: string): ApiError {
  return new ApiError("wrong_job_state", { message: `${cause}: set the scheduler again, or remove it.` });
}

/**
 * Builds the next job from the scheduler's template, because its last job may have been removed. Times whose jobs already
 * exist, because they were run early, are passed over.
 *
 * @throws {ApiError}
 */
async function toRestartCommand(queue: JobQueue, id: string): Promise<Omit<CommandOf<"restartScheduler">, "queue">> {
  const scheduler = await findScheduler(queue, id);
  const { opts = "{}", computedIn, hashSeed } = decodeObject(scheduler.details) as Record<string, string | undefined>;
  const shown = showScheduler(scheduler);
  const { cron: pattern, zone: tz, every_ms: every, limit, start_at_ms: startDate, end_at_ms: endDate } = shown;
  const repeat = { pattern, tz, hashSeed, every, limit, startDate, endDate, count: scheduler.iterations + 1 };
  const wallMs = queue.clock.wallMs();
  const ended = "The scheduler has reached its end";
  if (repeat.count > (limit ?? Infinity) || wallMs > (endDate || Infinity)) throw cannotRestart(ended);
  let nextMs: number | undefined = 0;
  if (every === undefined) {
    if (computedIn === undefined || computedIn === BY_REPEAT_STRATEGY || !isZone(computedIn))
      throw cannotRestart("Only its application can compute the scheduler's times");
    nextMs = Math.max(wallMs, scheduler.nextMs);
    for (let passed = 0; passed <= MAX_PASSED_TIMES; passed++) {
      nextMs = nextTimeOf(repeat, computedIn, nextMs);
      if (nextMs === undefined) throw cannotRestart(ended);
      if ((await queue.peek({ type: "state", id: `repeat:${id}:${nextMs}` })).state === undefined) break;
    }
  }
  const iteration = toIteration(id, { ...(JSON.parse(opts) as BullmqOptions), repeat, computedIn }, nextMs, wallMs);
  return { type: "restartScheduler", ...iteration, lastMs: scheduler.nextMs };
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

/** Translates the spellings that only message schedules take by themselves. */
function withStoredTimes(input: SchedulerInput): SchedulerInput {
  if (input.cron === undefined || input.every !== undefined) return input;
  const every = intervalIn(input.cron);
  return { ...input, every, cron: every === undefined ? storedPattern(input.cron) : undefined };
}

function toSetCommand(input: SchedulerInput, wallMs: number): Omit<CommandOf<"setScheduler">, "queue"> {
  const { cron: pattern, every, limit, start_at_ms: startDate, end_at_ms: endDate } = input;
  const tz = pattern === undefined ? undefined : (input.zone ?? "UTC");
  const repeat: Repeat = withHashSeed(
    { pattern, tz, every, limit, startDate, endDate, count: 1 },
    input.queue,
    input.scheduler,
  );
  const template = toBullmqOptions(input);
  const options = { ...template, repeat, computedIn: tz };
  const iteration = toIteration(input.scheduler, options, firstTimeOf(input, repeat, wallMs), wallMs);
  const data = input.data?.bytes ?? encodeJson({});
  const details = encodeJson({
    endDate,
    limit,
    pattern,
    tz,
    opts: JSON.stringify(template),
    computedIn: tz,
    hashSeed: repeat.hashSeed,
  });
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
    if (zone !== undefined) throw badField("zone", "applies only to `cron` with times: an interval has no time zone");
    return 0;
  }
  if (zone !== undefined && !isZone(zone)) throw badField("zone", "must be an IANA time zone, such as Asia/Jakarta");
  // `cron-parser` fills missing fields with `*`, so that a typo such as "5" would fire every minute.
  if (!/^\s*(@\w+|\S+(\s+\S+){4,5})\s*$/.test(cron))
    throw badField("cron", "must have five fields, or six with seconds first");
  let nextMs: number | undefined;
  try {
    nextMs = nextTimeOf(repeat, zone ?? "UTC", wallMs);
  } catch (error) {
    throw badField("cron", `is invalid: ${(error as Error).message}`);
  }
  if (nextMs === undefined) throw badField("cron", "has no further time, or none before `end_at_ms`");
  return nextMs;
}

/** The id of a scheduler's job ends with its due time. */
export function dueTimeOf(jobId: string): number {
  return Number(jobId.slice(jobId.lastIndexOf(":") + 1));
}

type ShownScheduler = OperationOutput<typeof listJobSchedulers>["schedulers"][number];

function showScheduler(scheduler: StoredScheduler): ShownScheduler {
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
