import type { FlowProducer, Job, JobsOptions, Queue, QueueEvents, QueueEventsProducer, Worker } from "bullmq";
import { eventually } from "../../../support/eventually.ts";
import { STATES, type Store } from "../application.ts";
import { type Bullmq, onStore } from "../versions.ts";

/** What the processor does with a job. */
export interface Task {
  /** The processor returns only after `release`. */
  readonly isHeld?: boolean;
  /** This many attempts throw. */
  readonly failures?: number;
}

export interface Start {
  readonly id: string;
  readonly worker: Worker;
  readonly atMs: number;
}

const EVENTS = [
  "added",
  "waiting",
  "waiting-children",
  "delayed",
  "active",
  "progress",
  "stalled",
  "completed",
  "failed",
  "retries-exhausted",
] as const;

/** A job of a share that went back unstarted (rule J7). A job that has started reports progress or stalls. */
const RETURNED = / active waiting(?! stalled)/g;

/** With these worker options no lock expires by accident, however slow the machine is. */
const PATIENT = { lockDuration: 3_600_000, skipStalledCheck: true };

/** An application with one queue, two listeners, and workers that run by themselves in real time. */
export class Program implements AsyncDisposable {
  readonly queue: Queue;
  readonly flows: FlowProducer;
  /** The calls of the processors since the last report. */
  starts: Start[] = [];
  private readonly producer: QueueEventsProducer;
  private readonly listeners: { readonly source: QueueEvents; readonly heard: [id: string, event: string][] }[];
  private readonly workers = new Set<Worker>();
  private readonly idle = new Set<Worker>();
  private readonly gates = new Map<Start, () => void>();
  private readonly ended = new Set<string>();
  private readonly errors: string[] = [];

  constructor(
    private readonly bullmq: Bullmq,
    private readonly store: Store,
    name: string,
  ) {
    const { connection } = store;
    this.queue = this.open(() => new bullmq.Queue(name, { connection }));
    this.flows = this.open(() => new bullmq.FlowProducer({ connection }));
    this.producer = this.open(() => new bullmq.QueueEventsProducer(name, { connection }));
    this.listeners = [0, 1].map(() => {
      const source = this.open(() => new bullmq.QueueEvents(name, { connection, lastEventId: "0" }));
      const heard: [string, string][] = [];
      for (const event of EVENTS) source.on(event, ({ jobId }: { jobId: string }) => heard.push([jobId, event]));
      return { source, heard };
    });
  }

  get isOnMufakat(): boolean {
    return this.store.factory !== undefined;
  }

  startWorker(options: object = {}): Worker {
    const all = { connection: this.store.connection, ...PATIENT, ...options };
    const worker: Worker = this.open(
      () => new this.bullmq.Worker(this.queue.name, (job) => this.process(job, worker), all),
    );
    for (const event of ["completed", "failed"] as const) {
      worker.on(event, (job: Job | undefined) => void (job?.finishedOn && this.ended.add(job.id!)));
    }
    const backend = worker.getBackend();
    const waitForJob = backend.waitForJob.bind(backend);
    backend.waitForJob = (seconds) => {
      this.idle.add(worker);
      return waitForJob(seconds).finally(() => this.idle.delete(worker));
    };
    this.workers.add(worker);
    return worker;
  }

  /** Ends the workers as a crash would. The jobs that they hold stay active. */
  async dropWorkers(): Promise<void> {
    await this.closeWorkers(true);
    this.gates.clear();
  }

  async closeWorkers(force = false): Promise<void> {
    await Promise.all([...this.workers].map((worker) => worker.waitUntilReady().then(() => worker.close(force))));
    this.workers.clear();
  }

  /** @returns the ids, which are `label-0`, `label-1` and so on */
  async add(label: string, jobs: readonly { data?: Task; opts?: object }[]): Promise<string[]> {
    const all = jobs.map(({ data = {}, opts }, at) => ({
      name: label,
      data,
      opts: { ...(opts as JobsOptions), jobId: `${label}-${at}` },
    }));
    return (await this.queue.addBulk(all)).map(({ id }) => id!);
  }

  held(by?: Worker): Start[] {
    return [...this.gates.keys()].filter(({ worker }) => by === undefined || worker === by);
  }

  async release(starts: readonly Start[]): Promise<void> {
    for (const start of starts) {
      this.gates.get(start)!();
      this.gates.delete(start);
    }
    await this.untilEnded(starts.map(({ id }) => id));
  }

  async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    await eventually(() => this.errors.length > 0 || holds(), {
      what: `${what} on ${this.isOnMufakat ? "mufakat" : "Redis"}`,
      intervalMs: 2,
    });
    if (this.errors.length > 0) throw new Error(`An object emitted an error before ${what}: ${this.errors[0]}`);
  }

  untilEnded(ids: readonly string[]): Promise<void> {
    return this.until(`the end of ${ids.join()}`, () => ids.every((id) => this.ended.has(id)));
  }

  untilIdle(): Promise<void> {
    return this.until("idle workers", async () => {
      await Promise.all([...this.workers].map((worker) => worker.waitUntilReady()));
      // The round trip lets the workers' requests reach the store.
      await this.queue.count();
      return [...this.workers].every((worker) => this.idle.has(worker));
    });
  }

  /** Closes the workers. @returns the stored jobs, and each job's runs and events since the last report */
  async report(): Promise<object> {
    await this.closeWorkers();
    let marks = 0;
    for (const { source } of this.listeners) source.once("mark" as "drained", () => marks++);
    await this.producer.publishEvent({ eventName: "mark" });
    await this.until("the listeners' last event", () => marks === this.listeners.length);
    const [first = [], second] = this.listeners.map(({ heard }) => heard.splice(0));
    const events: Record<string, string> = {};
    for (const [id, event] of first) events[id] = `${events[id] ?? ""} ${event}`;
    if (this.isOnMufakat) for (const id in events) events[id] = events[id]!.replaceAll(RETURNED, "");
    const jobs: Record<string, string> = {};
    for (const state of STATES) {
      for (const job of await this.queue.getJobs(state)) {
        const { returnvalue, failedReason, progress, attemptsMade, attemptsStarted, stalledCounter } = job;
        jobs[job.id!] = JSON.stringify({
          state,
          returnvalue,
          failedReason,
          progress,
          attemptsMade,
          attemptsStarted,
          stalledCounter,
        });
      }
    }
    const runs = this.starts
      .splice(0)
      .map(({ id }) => id)
      .toSorted();
    return { jobs, events, runs, listenersAgree: Bun.deepEquals(first, second) };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.dropWorkers();
    const others = [this.queue, this.flows, this.producer, ...this.listeners.map(({ source }) => source)];
    await Promise.all(others.map((each) => each.close()));
  }

  private async process(job: Job<Task>, worker: Worker): Promise<unknown> {
    const start = { id: job.id!, worker, atMs: Date.now() };
    this.starts.push(start);
    if (job.data.isHeld && job.stalledCounter === 0) await new Promise<void>((open) => this.gates.set(start, open));
    await job.updateProgress(job.attemptsMade + 1);
    if (job.attemptsMade < (job.data.failures ?? 0)) throw new Error(`attempt ${job.attemptsMade + 1}`);
    return job.name === "parent" ? Object.keys(await job.getChildrenValues()).toSorted() : job.id;
  }

  private open<Made extends { on(event: "error", listener: (error: Error) => void): unknown }>(
    create: () => Made,
  ): Made {
    const made = onStore(this.bullmq, this.store, create);
    made.on("error", (error) => this.errors.push(error.message));
    return made;
  }
}
