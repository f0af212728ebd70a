import { answer } from "../../../src/core/jobs/answer.ts";
import { runMaintenance } from "../../../src/core/jobs/maintenance.ts";
import { type CommandOf, type JobCommand, jobCommand } from "../../../src/core/jobs/commands.ts";
import { execute } from "../../../src/core/jobs/execute.ts";
import type { Claim, JobState, JobView, NewJob, ParentLink } from "../../../src/core/jobs/fields.ts";
import { type AnswerOf, jobAnswer, type JobQuery, jobQuery } from "../../../src/core/jobs/queries.ts";
import { type JobResult, jobResult, type ResultOf } from "../../../src/core/jobs/results.ts";
import { memoryHost } from "./memory-host.ts";
import { type JobTableDependencies, JobTable } from "../../../src/core/jobs/table.ts";
import { BlockRestoration, encodeHead } from "../../../src/core/kernel/block-restoration.ts";
import { FEATURE_LEVEL } from "../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { BlockWriter } from "../../../src/core/kernel/snapshot-blocks.ts";
import { snapshotBytes } from "../../../src/core/kernel/snapshot-pages.ts";
import type { Field } from "../../../src/core/machine/fields.ts";
import { TransitionHash } from "../../../src/core/machine/transition-hash.ts";
import { decode, encode } from "../../../src/core/machine/variants.ts";
import type { ContentFilter } from "../../../src/core/search/fields.ts";

const FORMAT = { magic: "MUFATEST", format: 1, of: "a test" };
export const WALL_MS = 1_700_000_000_000;

export const NO_CONDITIONS: ContentFilter = {
  anywhere: undefined,
  text: undefined,
  field: undefined,
  error: undefined,
  errorGroup: undefined,
  sinceMs: undefined,
  untilMs: undefined,
};

export function bytes(text: string): Uint8Array {
  return new TextEncoder().encode(text);
}

export function newJob(id: string, changes: Partial<NewJob> = {}): NewJob {
  return {
    queue: "q",
    id,
    name: "send",
    data: bytes("{}"),
    options: bytes("{}"),
    timestamp: WALL_MS,
    delayMs: 0,
    priority: 0,
    lifo: false,
    waitsForChildren: false,
    parent: undefined,
    group: undefined,
    scheduler: undefined,
    deduplication: undefined,
    ...changes,
  };
}

export function many(count: number, changes?: Partial<NewJob>, stem = "j"): NewJob[] {
  return Array.from({ length: count }, (_, index) => newJob(`${stem}${index}`, changes));
}

export function under(id: string, onFailure: ParentLink["onFailure"] = "wait"): Partial<NewJob> {
  return { parent: { queue: "q", id, onFailure } };
}

/** Every job is locked with the token `t`, for a second. */
export function claimOf(count: number, changes: Partial<Claim> = {}): Claim {
  const tokens = Array.from({ length: count }, () => "t");
  return { tokens, lockMs: 1000, worker: undefined, limiter: undefined, groups: undefined, ...changes };
}

export function finishOf(id: string, changes: Partial<CommandOf<"finish">> = {}): CommandOf<"finish"> {
  return {
    type: "finish",
    queue: "q",
    id,
    token: "t",
    wallMs: WALL_MS,
    state: "completed",
    value: bytes("1"),
    stacktrace: undefined,
    attempts: 0,
    keepCount: undefined,
    keepMs: undefined,
    keepLimit: undefined,
    metricsPoints: 0,
    next: undefined,
    ...changes,
  };
}

function encodeAndDecode<Value>(field: Field<Value>, value: Value): Value {
  return decode(field, encode(field, value));
}

/** A job table under the prefix `bull`. Everything that enters or leaves it passes through its encoding. */
export class TestTable {
  readonly hash = new TransitionHash<0>();
  readonly host: JobTableDependencies & {
    nowMs: number;
    pageCounter: number;
    featureLevel: number;
    jobBoundBytes: number;
  };
  readonly table: JobTable;

  constructor(
    private readonly bounds: Partial<JobTableDependencies["limits"]> = {},
    featureLevel: number = FEATURE_LEVEL,
  ) {
    const all = { ...limits, ...bounds };
    const note = (a: number, b: number, c: number): void => this.hash.note(0, a, b, c);
    this.host = Object.assign(memoryHost(all), {
      limits: all,
      nowMs: 1,
      jobIdFloor: 0,
      jobBoundBytes: 0,
      featureLevel,
      note,
      withOwnPageCache: <Result>(read: (loadedBytes: () => number) => Result) => read(() => 0),
    });
    this.table = new JobTable(this.host);
  }

  /** Applies the command as one log entry. @returns undefined if the command must be sent again */
  attempt(command: JobCommand): JobResult | undefined {
    const result = execute(this.table, "bull", encodeAndDecode(jobCommand, command));
    return result && encodeAndDecode(jobResult, result);
  }

  run(command: JobCommand): JobResult {
    return this.attempt(command) ?? this.run(command);
  }

  /** Runs the maintenance tasks that are due, as a time entry of the log does. @returns false if none is due */
  tick(): boolean {
    if ((this.table.nextTaskMs ?? Infinity) > this.host.nowMs) return false;
    runMaintenance(this.table);
    return true;
  }

  ask<Query extends JobQuery>(query: Query): AnswerOf<Query["type"]> {
    const given = answer(this.table, "bull", encodeAndDecode<JobQuery>(jobQuery, query), this.host.nowMs);
    return encodeAndDecode(jobAnswer, given) as AnswerOf<Query["type"]>;
  }

  add(...jobs: NewJob[]): JobResult {
    return this.run({ type: "add", wallMs: WALL_MS, jobs });
  }

  /** @returns the ids of the jobs that it took */
  claim(count: number, changes?: Partial<Claim>, wallMs = WALL_MS): string[] {
    const result = this.run({ type: "claim", queue: "q", wallMs, claim: claimOf(count, changes) });
    return (result as ResultOf<"claimed">).jobs.map(({ id }) => id);
  }

  job(id: string, queue = "q"): JobView | undefined {
    return this.ask({ type: "jobs", queue, ids: [id] }).jobs[0];
  }

  ids(state: JobState, queue = "q"): string[] {
    const ids: string[] = [];
    for (let start: number | undefined = 0; start !== undefined;) {
      const page: AnswerOf<"range"> = this.ask({ type: "range", queue, state, start, end: -1, ascending: true });
      ids.push(...page.ids);
      start = page.next;
    }
    return ids;
  }

  snapshot(): Buffer {
    const out = new BlockWriter();
    return Buffer.concat([encodeHead(FORMAT), ...snapshotBytes(this.table.store.freeze()(out)), out.take()]);
  }

  restored(): TestTable {
    const copy = new TestTable(this.bounds, this.host.featureLevel);
    copy.host.pageCounter = this.host.pageCounter;
    copy.host.jobBoundBytes = this.host.jobBoundBytes;
    copy.host.nowMs = this.host.nowMs;
    copy.hash.resume(this.hash.lanes);
    const restoration = new BlockRestoration(
      FORMAT,
      (input) => copy.table.store.read(input),
      () => {},
    );
    restoration.take(this.snapshot());
    restoration.finish();
    return copy;
  }
}
