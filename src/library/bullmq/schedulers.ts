import type { JobsOptions, RepeatableOptions, RepeatOptions } from "bullmq";
import { toIntegerIfSet, toNonNegativeInteger } from "../../api/job-options/numbers.ts";
import { BY_REPEAT_STRATEGY, hasHash, withHashSeed } from "../../api/job-options/repeat-times.ts";
import { toJobGroup, toPriority } from "../../api/job-options/stored.ts";
import { isOn } from "../client/values.ts";
import type { CommandOf } from "../../core/jobs/commands.ts";
import type { AnswerOf } from "../../core/jobs/queries.ts";
import { limits } from "../../core/kernel/limits.ts";
import { encodeText, encodeJson, decodeText } from "./convert.ts";
import { overLimit } from "./errors.ts";
import { checkJobOptions, checkSchedule, stringifyOptions } from "./job-options.ts";
import { toRanks } from "./listing.ts";
import { expected, type RemoteQueue } from "./remote-queue.ts";
import type { BackendOptions } from "./options.ts";
import { hasCustomStrategy, repeatStrategy, withBullmqPattern, zoneOf } from "./repeat-strategy.ts";

type WithRepeat = JobsOptions & { readonly repeat?: RepeatOptions & { readonly hashSeed?: string } };
type Iteration = Omit<CommandOf<"advanceScheduler">, "type" | "producer">;

/** The methods of job schedulers. BullMQ computes the due times for cron patterns, and the cluster for intervals. */
export class Schedulers {
  constructor(
    private readonly queue: RemoteQueue,
    private readonly options: BackendOptions,
  ) {}

  async addJobScheduler(
    id: string,
    nextMillis: number,
    templateData: string,
    templateOpts: JobsOptions,
    schedule: RepeatableOptions,
    jobOpts: JobsOptions,
  ): Promise<[string, number]> {
    checkSchedule(schedule);
    checkJobOptions(templateOpts);
    const stored = hasCustomStrategy(this.options) ? schedule : withBullmqPattern(schedule);
    const { name, every, offset, startDate, endDate, limit, pattern, tz } = stored;
    const firstMs = this.seededTime(id, nextMillis, jobOpts);
    const firstOpts = firstMs === undefined ? jobOpts : { ...jobOpts, prevMillis: firstMs };
    const iteration = this.toIteration(id, firstMs ?? nextMillis, firstOpts);
    const data = encodeText(templateData);
    const opts = unlessEmpty(stringifyOptions(templateOpts));
    // With these two, a node can restart the scheduler after its last job has been removed.
    const { computedIn, repeat: { hashSeed } = {} } = this.withMethod(id, jobOpts);
    const details = encodeJson({ endDate, limit, pattern, tz, opts, computedIn, hashSeed });
    if (data.length + details.length + iteration.options.length > limits.maxJobBytes) throw overLimit("maxJobBytes");
    const next = await this.queue.run(
      "scheduled",
      {
        type: "setScheduler",
        ...iteration,
        name: String(name),
        data,
        details,
        everyMs: every ? toNonNegativeInteger(every) || 1 : undefined,
        offsetMs: toIntegerIfSet(offset),
        startMs: toIntegerIfSet(startDate),
      },
      { command: "addJobScheduler" },
    );
    return [next.id, next.delayMs];
  }

  async updateJobSchedulerNextMillis(
    id: string,
    nextMillis: number,
    _templateData: string,
    jobOpts: JobsOptions,
    producer = "",
  ): Promise<string | null> {
    const command = { type: "advanceScheduler", ...this.toIteration(id, nextMillis, jobOpts), producer } as const;
    const result = await this.queue.execute(command).catch(this.queue.endRetries);
    return result.type === "count" ? null : expected("scheduled", result, { command: "updateJobScheduler" }).id;
  }

  /** @returns 0 if the scheduler was removed, and 1 if there was none */
  async removeJobScheduler(id: string): Promise<number> {
    return 1 - (await this.queue.count({ type: "removeScheduler", queue: this.queue.name, id: String(id) }));
  }

  /** @returns the scheduler's fields as `[name, value, name, value, ...]`, and its next due time */
  async getJobScheduler(id: string): Promise<[string[] | null, string | null]> {
    const [found] = await this.find(String(id));
    return found === undefined ? [null, null] : [toRedisFields(found).flat(), String(found.nextMs)];
  }

  async getJobSchedulerData(id: string): Promise<Record<string, string>> {
    return Object.fromEntries((await this.find(id)).flatMap(toRedisFields));
  }

  async isJobScheduler(id: string): Promise<boolean> {
    return (await this.find(id).catch(this.queue.endRetries)).length > 0;
  }

  async getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]> {
    const { items } = await this.queue.list({ type: "schedulers" }, toRanks(start, end, asc));
    return items.flatMap(({ id, score: nextMs }) => [id, `${nextMs}`]);
  }

  async getJobSchedulersCount(): Promise<number> {
    return (await this.queue.query({ type: "schedulers", queue: this.queue.name, id: undefined, ...toRanks(1, 0) }))
      .total;
  }

  /** Returns a list that holds the scheduler with this id, or an empty list. */
  private async find(id: string): Promise<AnswerOf<"schedulers">["schedulers"]> {
    return (await this.queue.query({ type: "schedulers", queue: this.queue.name, id, ...toRanks() })).schedulers;
  }

  /** BullMQ has picked the first time of a pattern with `H` at random. @returns the time with the scheduler's seed */
  private seededTime(id: string, pickedMs: number, { repeat }: WithRepeat): number | undefined {
    const nowMs = this.queue.session.wallMs();
    // With `immediately`, the first job is due at once.
    if (hasCustomStrategy(this.options) || !repeat || !hasHash(repeat.pattern) || pickedMs <= nowMs) return undefined;
    return repeatStrategy(nowMs, withHashSeed(repeat, this.queue.qualifiedName, id));
  }

  private toIteration(id: string, nextMillis: number, opts: JobsOptions): Iteration {
    return {
      queue: this.queue.name,
      id: String(id),
      wallMs: this.queue.session.wallMs(),
      nextMs: toNonNegativeInteger(nextMillis),
      options: encodeText(stringifyOptions(this.withMethod(id, opts))),
      priority: toPriority(opts.priority),
      lifo: isOn(opts.lifo, "lifo"),
      group: toJobGroup(opts),
    };
  }

  /** Adds what the job's claimer needs to keep the times of a pattern, even if it is a node in another time zone. */
  private withMethod(id: string, opts: WithRepeat): WithRepeat & { readonly computedIn?: string } {
    const { repeat } = opts;
    if (!repeat?.pattern) return opts;
    const own = hasCustomStrategy(this.options)
      ? { computedIn: BY_REPEAT_STRATEGY }
      : {
          computedIn: zoneOf(repeat),
          repeat: withHashSeed(withBullmqPattern(repeat), this.queue.qualifiedName, id),
        };
    return { ...opts, ...own };
  }
}

function unlessEmpty(json: string): string | undefined {
  return json === "{}" ? undefined : json;
}

/** Returns the scheduler as the fields of the hash that BullMQ would store in Redis. */
function toRedisFields(scheduler: AnswerOf<"schedulers">["schedulers"][number]): [string, string][] {
  const fields: Record<string, string | number | null | undefined> = {
    ...(JSON.parse(decodeText(scheduler.details)) as object),
    computedIn: undefined,
    hashSeed: undefined,
    name: scheduler.name,
    data: unlessEmpty(decodeText(scheduler.data)),
    every: scheduler.everyMs,
    offset: scheduler.offsetMs,
    startDate: scheduler.startMs,
    ic: scheduler.iterations,
  };
  return Object.entries(fields).flatMap(([name, value]) =>
    value === undefined || value === null ? [] : [[name, `${value}`]],
  );
}
