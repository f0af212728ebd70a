import type {
  ConnectionOptions,
  FlowProducer,
  Job,
  JobState,
  Queue,
  QueueEvents,
  QueueEventsProducer,
  Worker,
  WorkerOptions,
} from "bullmq";
import type { Bullmq } from "./versions.ts";

export const QUEUES = ["a", "b"] as const;
export type QueueName = (typeof QUEUES)[number];
export const STATES = [
  "waiting",
  "prioritized",
  "delayed",
  "active",
  "waiting-children",
  "completed",
  "failed",
] as const;

/** All that differs between the two sides of the comparison. Without a factory, BullMQ uses Redis. */
export interface Store {
  readonly factory?: Parameters<Bullmq["setDefaultBackendFactory"]>[0];
  readonly connection: ConnectionOptions;
}

export type WorkerSettings = Pick<WorkerOptions, "limiter" | "metrics" | "name" | "removeOnComplete" | "removeOnFail">;

/**
 * Picks a job by its index among the jobs in a state. If that state is empty, it picks among all jobs that ever
 * existed, so the choice stays valid while a failing sequence is shrunk.
 */
export type Choice = readonly [state: JobState | "any", index: number];

/** BullMQ's objects for one queue, and what they showed after the last step. */
class Line {
  readonly queue: Queue;
  readonly worker: Worker;
  jobs = new Map<JobState, Job[]>();
  private readonly listener: QueueEvents;
  private readonly producer: QueueEventsProducer;
  private events: unknown[] = [];
  private onMark = (): void => {};

  constructor(
    bullmq: Bullmq,
    name: string,
    options: { connection: ConnectionOptions; prefix: string },
    settings: WorkerSettings,
  ) {
    this.queue = new bullmq.Queue(name, options);
    this.worker = new bullmq.Worker(name, null, { ...options, ...settings, lockDuration: 3_600_000 });
    this.producer = new bullmq.QueueEventsProducer(name, options);
    this.listener = new bullmq.QueueEvents(name, { ...options, lastEventId: "0" });
    // BullMQ has no listener for all events, so this replaces `emit`. BullMQ also emits each event as `EVENT:JOB_ID`,
    // which is skipped.
    this.listener.emit = (event, ...[fields]) => {
      if (event === "mark") this.onMark();
      else if (!event.includes(":")) this.events.push(event === "drained" ? event : [event, fields]);
      return true;
    };
  }

  /** Every job with all its fields, in the order of its state, and the events since the last call. */
  async observe(): Promise<object> {
    const marked = new Promise<void>((resolve) => (this.onMark = resolve));
    const [lists] = await Promise.all([
      Promise.all(STATES.map(async (state) => [state, await this.queue.getJobs(state, 0, -1, true)] as const)),
      this.producer.publishEvent({ eventName: "mark" }),
      marked,
    ]);
    this.jobs = new Map(lists);
    // On mufakat, extending a lock changes the order of the active jobs.
    this.jobs.get("active")?.sort((a, b) => a.id!.localeCompare(b.id!));
    return { ...Object.fromEntries(lists), events: this.events.splice(0) };
  }

  async close(): Promise<void> {
    await Promise.all([this.worker.close(true), this.listener.close(), this.producer.close(), this.queue.close()]);
  }
}

/** An application with two queues, whose workers fetch and finish jobs only when a step tells them to. */
export class Application implements AsyncDisposable {
  readonly lines: Record<QueueName, Line>;
  readonly flows: FlowProducer;
  private readonly seen = new Map<string, Job>();
  private tokens = 0;
  private readonly tokenOf = new Map<string, string>();

  constructor(
    private readonly bullmq: Bullmq,
    { factory, connection }: Store,
    readonly prefix: string,
    settings: WorkerSettings,
  ) {
    const options = { connection, prefix };
    bullmq.setDefaultBackendFactory(factory);
    this.lines = { a: new Line(bullmq, "a", options, settings), b: new Line(bullmq, "b", options, {}) };
    this.flows = new bullmq.FlowProducer(options);
    bullmq.setDefaultBackendFactory(undefined);
  }

  async fetch(name: QueueName): Promise<Job | undefined> {
    const token = `token-${this.tokens++}`;
    const job: Job | undefined = await this.lines[name].worker.getNextJob(token, { block: false });
    if (job !== undefined) this.tokenOf.set(keyOf(job), token);
    return job;
  }

  /** Ends an attempt. With `fetchNext`, the reply may name a job that now has the same token. */
  async finish(job: Job, move: (held: Job, token: string) => Promise<unknown[] | void>): Promise<unknown> {
    // A job takes its retention, metrics and lock duration from the object that has read it.
    const held = (await this.bullmq.Job.fromId(this.lines[job.queueName as QueueName].worker, job.id!)) ?? job;
    const [, nextId] = (await move(held, this.token(job))) ?? [];
    if (typeof nextId !== "string") return undefined;
    this.tokenOf.set(`${job.queueName}:${nextId}`, this.token(job));
    return nextId;
  }

  /** The token under which the job was last fetched. */
  token(job: Job): string {
    return this.tokenOf.get(keyOf(job)) ?? "never fetched";
  }

  choose([state, index]: Choice): Job | undefined {
    const inState = state === "any" ? [] : QUEUES.flatMap((name) => this.lines[name].jobs.get(state) ?? []);
    const jobs = inState.length > 0 ? inState : [...this.seen.values()];
    return jobs[index % jobs.length];
  }

  queueOf(job: Job): Queue {
    return this.lines[job.queueName as QueueName].queue;
  }

  async observe(): Promise<object> {
    const [a, b] = await Promise.all([this.lines.a.observe(), this.lines.b.observe()]);
    for (const name of QUEUES) {
      for (const job of [...this.lines[name].jobs.values()].flat()) this.seen.set(keyOf(job), job);
    }
    return { a, b };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.lines.a.close(), this.lines.b.close(), this.flows.close()]);
  }
}

function keyOf(job: Job): string {
  return `${job.queueName}:${job.id}`;
}
