import type { JobCommand } from "../../core/jobs/commands.ts";
import type { Claim, JobKey, NewJob } from "../../core/jobs/fields.ts";
import type { Prng } from "../../core/kernel/prng.ts";
import type { ShardCommand } from "../../core/shard/commands.ts";
import type { ShardResult } from "../../core/shard/results.ts";
import { executedJobCommands, SIM_PREFIX } from "../checks/job-judge.ts";
import type { CommandSource } from "./queue-client.ts";
import { RequestNumbers } from "./request-numbers.ts";

interface Lock extends JobKey {
  readonly token: string;
}

const QUEUES = ["a", "b"] as const;
const LOCKS_MS = [50, 300, 1_500] as const;
/** How many former locks a client remembers, so that it can try to finish a job with a stale token. */
const PAST_LOCKS = 6;
const NO_FAILURE = { failedReason: undefined, stacktrace: undefined } as const;

const utf8 = new TextEncoder();

/** Generates the commands of an application that adds jobs and flows, and runs a worker for both queues. */
export class JobClient implements CommandSource {
  private readonly numbers: RequestNumbers;
  private readonly held: Lock[] = [];
  private past: Lock[] = [];
  /** The unsent commands of a flow that is sent in several parts. If one is lost, the flow is never committed. */
  private parts: JobCommand[] = [];
  private names = 0;

  constructor(
    readonly id: number,
    private readonly random: Prng,
    private readonly wallMs: () => number,
  ) {
    this.numbers = new RequestNumbers(id, random);
  }

  get requests(): number {
    return this.numbers.last;
  }

  next(): ShardCommand {
    return this.numbers.retry() ?? this.batch(Array.from({ length: 1 + this.random.int(2) }, () => this.command()));
  }

  drain(): ShardCommand {
    const queue = this.random.pick(QUEUES);
    const finishes = this.held.splice(0, 3).map((lock) => this.finish(lock, "completed"));
    return this.batch([...finishes, recoverStalled(queue), this.claim(queue, 5_000)]);
  }

  learn(request: ShardCommand, result: ShardResult): void {
    if (request.type !== "numbered" || request.command.type !== "jobs") return;
    if (result.type !== "jobResults") return this.unanswered(request);
    this.numbers.answered(request);
    for (const [command, outcome] of executedJobCommands(request.command.commands, result.bytes)) {
      const claim = "claim" in command ? command.claim : "next" in command ? command.next : undefined;
      if (outcome.type !== "claimed" || !("queue" in command)) continue;
      const { queue } = command;
      this.held.push(...outcome.jobs.map(({ id }, at) => ({ queue, id, token: claim?.tokens[at] ?? "" })));
    }
  }

  unanswered(request: ShardCommand): void {
    if (request.type === "numbered") this.numbers.unanswered(request);
  }

  private batch(commands: readonly JobCommand[]): ShardCommand {
    return this.numbers.number({ type: "jobs", prefix: SIM_PREFIX, commands });
  }

  private command(): JobCommand {
    const { random } = this;
    const part = this.parts.shift();
    if (part !== undefined) return part;
    const dice = random.next();
    if (dice < 0.05 && this.past.length > 0) return this.finish(random.pick(this.past), "completed");
    const [lock] = dice < 0.5 ? this.held.splice(random.int(this.held.length + 1), 1) : [];
    if (lock !== undefined) return this.commandForHeldJob(lock);
    if (dice < 0.7) return this.claim(random.pick(QUEUES), random.pick(LOCKS_MS));
    if (dice < 0.82) return recoverStalled(random.pick(QUEUES));
    const jobs = this.flow(undefined, random.pick([0, 0, 1, 2]));
    const isStaged = jobs.length > 1 && dice < 0.9;
    return isStaged ? this.inParts(jobs) : { type: "add", wallMs: this.wallMs(), jobs };
  }

  /** Splits a flow into two commands. @returns the first, with at most two jobs; the second is sent next */
  private inParts(jobs: NewJob[]): JobCommand {
    const key = { queue: QUEUES[0], flow: this.uniqueName() };
    const part = { type: "stage", ...key, wallMs: this.wallMs() } as const;
    const rest = jobs.splice(Math.min(2, jobs.length - 1));
    this.parts = [
      { ...part, index: 1, isLast: true, jobs: rest },
      { type: "collect", ...key, index: 1 },
    ];
    return { ...part, index: 0, isLast: false, jobs };
  }

  private commandForHeldJob(lock: Lock): JobCommand {
    const { random } = this;
    const { queue, id, token } = lock;
    const dice = random.next();
    if (dice < 0.25) {
      this.held.push(lock);
      if (dice < 0.1) return { type: "log", queue, id, row: utf8.encode(token), keep: 2 };
      return { type: "extend", queue, locks: [{ id, token }], lockMs: random.pick(LOCKS_MS) };
    }
    this.past = [lock, ...this.past].slice(0, PAST_LOCKS);
    const attempt = { ...lock, ...NO_FAILURE, wallMs: this.wallMs() };
    if (dice < 0.275) return { type: "giveBack", ...lock };
    if (dice < 0.3) return { type: "unclaim", queue, locks: [{ id, token }] };
    if (dice < 0.35) return { type: "requeue", ...attempt, lifo: random.chance(0.5) };
    if (dice < 0.45) return { type: "postpone", ...attempt, delayMs: 50, countsAttempt: true, next: undefined };
    return this.finish(lock, dice < 0.55 ? "failed" : "completed");
  }

  private claim(queue: string, lockMs: number): JobCommand {
    return { type: "claim", queue, wallMs: this.wallMs(), claim: this.drawClaim(lockMs) };
  }

  private drawClaim(lockMs: number): Claim {
    const tokens = Array.from({ length: 1 + this.random.int(3) }, () => this.uniqueName());
    return { tokens, lockMs, worker: undefined, limiter: undefined, groups: undefined };
  }

  private finish(lock: Lock, state: "completed" | "failed"): JobCommand {
    const { random } = this;
    return {
      type: "finish",
      ...lock,
      wallMs: this.wallMs(),
      state,
      value: utf8.encode(lock.token),
      stacktrace: undefined,
      attempts: 1,
      keepCount: random.pick([undefined, 0]),
      keepMs: undefined,
      keepLimit: undefined,
      metricsPoints: 0,
      next: random.chance(0.3) ? this.drawClaim(1_500) : undefined,
    };
  }

  /** A job, followed by `depth` levels of descendants. A parent stops waiting for a child even if the child fails. */
  private flow(parent: JobKey | undefined, depth: number): NewJob[] {
    const { random } = this;
    const key = { queue: random.pick(QUEUES), id: this.uniqueName() };
    const job: NewJob = {
      ...key,
      name: "",
      data: utf8.encode(`data of ${key.id}`),
      options: new Uint8Array(),
      timestamp: this.wallMs(),
      delayMs: random.pick([0, 0, 0, 100]),
      priority: random.pick([0, 0, 1, 2]),
      lifo: random.chance(0.1),
      waitsForChildren: depth > 0,
      parent: parent && { ...parent, onFailure: random.pick(["ignore", "remove"] as const) },
      group: random.chance(0.2) ? { id: "g", limits: { concurrency: 1, rate: undefined } } : undefined,
      scheduler: undefined,
      deduplication: undefined,
    };
    if (depth === 0) return [job];
    return [job, ...this.flow(key, depth - 1), ...(random.chance(0.6) ? this.flow(key, 0) : [])];
  }

  /** An id or a token that no client has used before. */
  private uniqueName(): string {
    return `${this.id}-${++this.names}`;
  }
}

/** `maxStalls` is so high that no job fails because it has stalled. */
function recoverStalled(queue: string): JobCommand {
  return { type: "recoverStalled", queue, maxStalls: 1_000, intervalMs: 20 };
}
