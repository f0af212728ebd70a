import { setSystemTime } from "bun:test";
import type {
  FlowProducer,
  IQueueBackend,
  Job,
  Processor,
  Queue,
  QueueEvents,
  QueueEventsProducer,
  Worker,
} from "bullmq";
import { eventually } from "../../../support/eventually.ts";
import { STATES, type Store } from "../application.ts";
import { type Bullmq, onStore } from "../versions.ts";

export const START_MS = Date.UTC(2030, 0, 1, 0, 0, 0, 123);
/** A duration that no trial reaches, for locks and windows that must not end. They expire by the store's own clock. */
export const HOUR_MS = 3_600_000;
export const TOKEN = "token";

interface Closable {
  close(force?: boolean): Promise<void>;
  waitUntilReady(): Promise<unknown>;
  on(event: "error", listener: (error: Error) => void): unknown;
}

let trials = 0;

/** One small program with its own queue. Its fake wall clock moves only when the program advances it. */
export class Trial implements AsyncDisposable {
  readonly name = `trial${trials++}`;
  /** What the objects have emitted as `error`. */
  readonly errors: Error[] = [];
  private readonly opened: Closable[] = [];
  /**
   * The backends to close at the end. A BullMQ constructor that refuses an option has already made its backend, and
   * leaves it open.
   */
  private readonly backends: IQueueBackend[] = [];
  private lastWorker: Worker | undefined;
  queue: Queue;

  constructor(
    private readonly bullmq: Bullmq,
    private readonly store: Store,
  ) {
    setSystemTime(START_MS);
    this.queue = this.openQueue({ skipMetasUpdate: true });
  }

  get worker(): Worker {
    return this.lastWorker ?? this.openWorker({});
  }

  openQueue(options: object): Queue {
    return (this.queue = this.open(options, (all) => new this.bullmq.Queue(this.name, all)));
  }

  openWorker(options: object, processor: Processor | null = null): Worker {
    const settings = { lockDuration: HOUR_MS, ...options };
    return (this.lastWorker = this.open(settings, (all) => new this.bullmq.Worker(this.name, processor, all)));
  }

  openListener(options: object): QueueEvents {
    return this.open(options, (all) => new this.bullmq.QueueEvents(this.name, all));
  }

  openProducer(): QueueEventsProducer {
    return this.open({}, (all) => new this.bullmq.QueueEventsProducer(this.name, all));
  }

  openFlows(options: object = {}): FlowProducer {
    return this.open(options, (all) => new this.bullmq.FlowProducer(all));
  }

  pass(ms: number): void {
    setSystemTime(Date.now() + ms);
  }

  async add(count: number, opts: object = {}): Promise<unknown[]> {
    const jobs = await this.queue.addBulk(Array.from({ length: count }, () => ({ name: "job", data: {}, opts })));
    return jobs.map(({ id }) => id);
  }

  async job(id = "1"): Promise<Job> {
    return (await this.queue.getJob(id))!;
  }

  fetch(): Promise<Job | undefined> {
    return this.worker.getNextJob(TOKEN, { block: false });
  }

  /** Fetches a job `count` times, and leaves each in `state`. @returns the ids */
  async work(count: number, state: "active" | "completed" | "failed", stepMs = 900): Promise<unknown[]> {
    const ids: unknown[] = [];
    while (ids.length < count) {
      const job = await this.fetch();
      ids.push(job?.id);
      if (state === "completed") await job?.moveToCompleted("done", TOKEN, false);
      if (state === "failed") await job?.moveToFailed(new Error("broken"), TOKEN, false);
      this.pass(stepMs);
    }
    return ids;
  }

  /** Waits until the condition holds or an `error` event has occurred. */
  async until(what: string, holds: () => boolean | Promise<boolean>): Promise<void> {
    await eventually(() => this.errors.length > 0 || holds(), { what, intervalMs: 1 });
  }

  /** The jobs in each state, the first job's log, and the schedulers. */
  async observe(): Promise<object> {
    const { queue } = this;
    const describe = (job: Job): string =>
      `${job.id} at ${job.timestamp - START_MS}, priority ${job.priority}, by ${job.processedBy}, ` +
      `${job.attemptsMade} attempts, ${job.stacktrace?.length} traces, ${job.deferredFailure}`;
    const [lists, { logs }, schedulers, rate] = await Promise.all([
      Promise.all(STATES.map(async (state) => [state, (await queue.getJobs(state)).map(describe)] as const)),
      queue.getJobLogs("1"),
      queue.getJobSchedulers(),
      queue.getGlobalRateLimit(),
    ]);
    return {
      ...Object.fromEntries(lists.filter(([, jobs]) => jobs.length > 0)),
      logs,
      due: schedulers.map(({ next }) => next),
      isLimited: Number.isFinite(rate?.max),
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.allSettled(this.backends.map((each) => each.waitUntilReady()));
    await Promise.all(this.opened.map((each) => each.close(true)));
    await Promise.all(this.backends.map((each) => each.close(true)));
    setSystemTime();
  }

  private open<Made extends Closable>(options: object, create: (all: Pick<Store, "connection">) => Made): Made {
    const { connection, factory: plain = this.bullmq.createRedisBackend } = this.store;
    const { backends } = this;
    const factory: Store["factory"] = function (this: unknown, ...inputs) {
      const backend = (plain as NonNullable<Store["factory"]>).apply(this, inputs);
      backends.push(backend);
      return backend;
    };
    const made = onStore(this.bullmq, { connection, factory }, () => create({ connection, ...options }));
    made.on("error", (error) => this.errors.push(error));
    this.opened.push(made);
    return made;
  }
}
