import type { JobsOptions, RepeatableOptions } from "bullmq";
import * as bullmq from "bullmq";
import { MufakatError } from "../client/errors.ts";
import type { CommandOf } from "../jobs/commands.ts";
import type { AnswerOf } from "../jobs/questions.ts";
import { limits } from "../kernel/limits.ts";
import { expected } from "./base.ts";
import { bytesOf, groupOf, jsonOf, priorityOf, textOf } from "./convert.ts";
import { isOutage, overLimit } from "./errors.ts";
import { checkPriority, checkSchedule, isOn, stringifyOptions } from "./job-options.ts";
import { whole, wholeIfSet } from "./numbers.ts";
import { rangeOf } from "./reads.ts";
import { BackendWrites } from "./writes.ts";

type Iteration = Omit<CommandOf<"advanceScheduler">, "type" | "producer">;

/** The methods of job schedulers. BullMQ computes the due times of cron patterns, and the table those of intervals. */
export abstract class BackendSchedulers extends BackendWrites {
  private hasReportedClose = false;

  /**
   * Rethrows the error of a call that a Worker repeats. While it closes, a Worker of BullMQ 6.2 repeats it without a
   * pause after each connection error, which blocks the process. A closed client or backend therefore reports such an
   * error only once. This can go when `closing.test.ts` passes without it.
   */
  protected readonly endRetries = (error: unknown): never => {
    if (!(error instanceof bullmq.ConnectionClosedError) || isOutage(error)) throw error;
    if (this.hasReportedClose)
      throw new MufakatError("closed", "The worker or its client is closed.", { cause: error });
    this.hasReportedClose = true;
    throw error;
  };

  async addJobScheduler(
    id: string,
    nextMillis: number,
    templateData: string,
    templateOpts: JobsOptions,
    schedule: RepeatableOptions,
    jobOpts: JobsOptions,
  ): Promise<[string, number]> {
    checkSchedule(schedule);
    checkPriority(jobOpts.priority);
    const { name, every, offset, startDate, endDate, limit, pattern, tz } = schedule;
    const iteration = this.iterationOf(id, nextMillis, jobOpts);
    const data = bytesOf(templateData);
    const details = jsonOf({ endDate, limit, pattern, tz, opts: unlessEmpty(stringifyOptions(templateOpts)) });
    if (data.length + details.length + iteration.options.length > limits.maxJobBytes) throw overLimit("maxJobBytes");
    const next = await this.run(
      "scheduled",
      {
        type: "setScheduler",
        ...iteration,
        name: String(name),
        data,
        details,
        everyMs: every ? whole(every) || 1 : undefined,
        offsetMs: wholeIfSet(offset),
        startMs: wholeIfSet(startDate),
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
    const command = { type: "advanceScheduler", ...this.iterationOf(id, nextMillis, jobOpts), producer } as const;
    const result = await this.session.execute(this.prefix, command).catch(this.endRetries);
    return result.type === "count" ? null : expected("scheduled", result, { command: "updateJobScheduler" }).id;
  }

  /** @returns 0 if the scheduler was removed, and 1 if there was none */
  async removeJobScheduler(id: string): Promise<number> {
    return 1 - (await this.count({ type: "removeScheduler", queue: this.queue, id: String(id) }));
  }

  /** @returns the names and values of the scheduler's fields in turn, and its next due time */
  async getJobScheduler(id: string): Promise<[string[] | null, string | null]> {
    const [found] = await this.schedulers(String(id));
    return found === undefined ? [null, null] : [fieldsOf(found).flat(), String(found.nextMs)];
  }

  async getJobSchedulerData(id: string): Promise<Record<string, string>> {
    return Object.fromEntries((await this.schedulers(id)).flatMap(fieldsOf));
  }

  async isJobScheduler(id: string): Promise<boolean> {
    return (await this.schedulers(id).catch(this.endRetries)).length > 0;
  }

  async getJobSchedulersRange(start: number, end: number, asc: boolean): Promise<string[]> {
    return (await this.schedulers(undefined, rangeOf(start, end, asc))).flatMap(({ id, nextMs }) => [id, `${nextMs}`]);
  }

  private iterationOf(id: string, nextMillis: number, opts: JobsOptions): Iteration {
    return {
      queue: this.queue,
      id: String(id),
      wallMs: Date.now(),
      nextMs: whole(nextMillis),
      options: bytesOf(stringifyOptions(opts)),
      priority: priorityOf(opts.priority),
      lifo: isOn(opts.lifo),
      group: groupOf(opts),
    };
  }
}

function unlessEmpty(json: string): string | undefined {
  return json === "{}" ? undefined : json;
}

/** The fields of the hash that Redis would have. */
function fieldsOf(scheduler: AnswerOf<"schedulers">["schedulers"][number]): [string, string][] {
  const fields: Record<string, string | number | null | undefined> = {
    ...(JSON.parse(textOf(scheduler.details)) as object),
    name: scheduler.name,
    data: unlessEmpty(textOf(scheduler.data)),
    every: scheduler.everyMs,
    offset: scheduler.offsetMs,
    startDate: scheduler.startMs,
    ic: scheduler.iterations,
  };
  return Object.entries(fields).flatMap(([name, value]) =>
    value === undefined || value === null ? [] : [[name, `${value}`]],
  );
}
