import type { CommandOf, JobCommand } from "../../core/jobs/commands.ts";
import type { FinishedState, JobView, NewJob } from "../../core/jobs/fields.ts";
import { type JobResult, jobResult } from "../../core/jobs/results.ts";
import { ByteReader } from "../../core/kernel/bytes.ts";
import type { ShardMachine } from "../../core/shard/shard-machine.ts";
import { hashBytes } from "../hash-bytes.ts";
import { check } from "./violation.ts";

export const SIM_PREFIX = "sim";

interface Job {
  readonly added: NewJob;
  readonly children: Job[];
  /** The token of the job's latest claim. */
  token: string | undefined;
  end: FinishedState | undefined;
  isKept: boolean;
}

/** Pairs the commands of a batch with their results. It omits the commands at the end that the shard did not run. */
export function executedJobCommands(commands: readonly JobCommand[], results: Uint8Array): [JobCommand, JobResult][] {
  const reader = new ByteReader(results);
  return commands.flatMap((command) => (reader.remaining > 0 ? [[command, jobResult.read(reader)]] : []));
}

/** Checks rules J1–J3 and J9 from the commands and results in the log. It assumes that no id is used twice. */
export class JobJudge {
  readonly counts = { added: 0, flowsInParts: 0, parentsStarted: 0, startedAgain: 0, finished: 0, lateFinishes: 0 };
  /** Every job that was added, by id. */
  private readonly jobs = new Map<string, Job>();
  /** For each flow (a tree of jobs) that is sent in several commands, the jobs that have arrived so far. */
  private readonly staged = new Map<string, NewJob[]>();
  /**
   * The jobs of the flow that the last command has committed. The shard may not hold them yet, but it adds them before
   * it runs another command.
   */
  private committed: readonly NewJob[] = [];

  get unfinished(): number {
    return this.counts.added - this.counts.finished;
  }

  /** Call once for each batch that executed, in log order. */
  executed(commands: readonly JobCommand[], results: Uint8Array): void {
    for (const [command, result] of executedJobCommands(commands, results)) {
      if (command.type !== "extend") this.committed = [];
      if (command.type === "stage" && result.type === "count") this.recordPart(command);
      if (command.type === "add" && result.type === "added") for (const job of command.jobs) this.recordAdd(job);
      if (command.type === "finish" && result.type === "refused") this.counts.lateFinishes++;
      if (result.type !== "claimed") continue;
      if (command.type === "finish") this.recordFinish(command);
      const claim = "claim" in command ? command.claim : "next" in command ? command.next : undefined;
      for (const [at, job] of result.jobs.entries()) this.recordStart(job, claim?.tokens[at]);
    }
  }

  /** Checks that the machine holds exactly the jobs that were added, minus those removed when they finished. */
  count(machine: ShardMachine): void {
    for (const { added, end, isKept } of this.jobs.values()) {
      if (this.committed.includes(added)) continue;
      const { queue, id, data } = added;
      const [found] = machine.jobs.query(SIM_PREFIX, { type: "jobs", queue, ids: [id] }).jobs;
      const isThere = found !== undefined && hashBytes(found.data) === hashBytes(data);
      check(isThere || !isKept, "J1 confirmed jobs are never lost", () => `job ${id} is missing or has other data`);
      if (end === undefined || found === undefined) continue;
      check(isKept && found.state === end, "J2 a job completes once", () => {
        return `job ${id} has ${end}${isKept ? "" : " and was removed"}, but is ${found.state}`;
      });
    }
  }

  private recordPart({ flow, jobs, isLast }: CommandOf<"stage">): void {
    const all = [...(this.staged.get(flow) ?? []), ...jobs];
    this.staged.set(flow, all);
    if (!isLast) return;
    for (const job of all) this.recordAdd(job);
    this.committed = all;
    this.counts.flowsInParts++;
  }

  private recordAdd(added: NewJob): void {
    const job: Job = { added, children: [], token: undefined, end: undefined, isKept: true };
    this.jobs.set(added.id, job);
    if (added.parent !== undefined) this.requireJob(added.parent.id).children.push(job);
    this.counts.added++;
  }

  private recordStart({ id }: JobView, token: string | undefined): void {
    const job = this.requireJob(id);
    check(job.end === undefined, "J2 a job completes once", () => `job ${id} starts after it has ${job.end}`);
    const child = job.children.find(({ end }) => end === undefined);
    check(child === undefined, "J3 a parent starts after its children", () => {
      return `job ${id} starts before ${child?.added.id} has finished`;
    });
    if (job.children.length > 0) this.counts.parentsStarted++;
    if (job.token !== undefined) this.counts.startedAgain++;
    job.token = token;
  }

  private recordFinish({ id, token, state, keepCount }: CommandOf<"finish">): void {
    const job = this.requireJob(id);
    check(job.end === undefined && job.token === token, "J2 a job completes once", () => {
      return `job ${id} is finished with token ${token}, but ${job.end ?? `locked with ${job.token}`}`;
    });
    job.end = state;
    job.isKept = keepCount !== 0;
    this.counts.finished++;
  }

  private requireJob(id: string): Job {
    const job = this.jobs.get(id);
    check(job !== undefined, "J1 only added jobs run", () => `job ${id} was never added`);
    return job;
  }
}
