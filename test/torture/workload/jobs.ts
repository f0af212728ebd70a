import {
  type BackendFactory,
  type FlowJob,
  FlowProducer,
  type Job,
  Queue,
  QueueEvents,
  type RedisQueueBackend,
  Worker,
} from "bullmq";
import { backend } from "../../../src/library/bullmq/index.ts";
import { type Cluster, connect } from "../../../src/library/client/index.ts";
import type { Prng } from "../../../src/core/kernel/prng.ts";
import { eventually } from "../../support/eventually.ts";
import type { History, JobRecord } from "../history.ts";
import type { Hosts } from "../hosts.ts";
import { HttpJobs, type JobData, type Keying, paddingOf } from "./http-jobs.ts";

/** These two BullMQ prefixes belong to different shards. */
const PREFIXES = ["bull", "shop"];
const QUEUES = ["mails", "reports"];
/** Each application has its own client, and for each prefix a producer and one worker per queue. */
const APPLICATIONS = 3;
const THINK_MS = 150;
const SHORT_LOCK_MS = 400;
const UNFINISHED = ["waiting", "prioritized", "delayed", "waiting-children", "active"] as const;

/**
 * Applications that add and run jobs and flows through BullMQ's own classes, and others that share their queues over plain
 * HTTP. Every job must complete in the end.
 */
export class JobApplications {
  /** These only count and list the jobs. */
  private readonly queues: Queue<JobData, string, string, JobData, string, string>[];
  private readonly client: Cluster;
  private readonly http: HttpJobs;
  private readonly applications: Promise<void>[];
  private readonly producers: Promise<void>[] = [];
  private isStopping = false;
  private isClosing = false;
  private names = 0;

  constructor(
    private readonly urls: readonly string[],
    private readonly history: History,
    hosts: Hosts,
    private readonly prng: Prng,
  ) {
    this.client = connect([...urls]);
    const factory = factoryOf(this.client);
    this.queues = PREFIXES.flatMap((prefix) =>
      QUEUES.map((name) =>
        quiet(new Queue<JobData, string, string, JobData, string, string>(name, { connection: {}, prefix }, factory)),
      ),
    );
    this.applications = Array.from({ length: APPLICATIONS }, (_, at) =>
      hosts.run(`jobs${at + 1}`, () => this.serve(at)),
    );
    this.http = new HttpJobs(urls, history, prng);
    this.startHttpPrograms(this.http, hosts);
  }

  /** Stops adding jobs, and waits until none is left to run. */
  async drain(deadlineMs: number): Promise<void> {
    this.isStopping = true;
    await Promise.all(this.producers);
    let left: unknown[] = [];
    const isDrained = async (): Promise<boolean> => {
      // The chosen node may not be a member. The next round chooses again.
      for (const { qualifiedName } of this.queues) await this.http.promoteStranded(qualifiedName).catch(() => {});
      const counts = await Promise.all(this.queues.map((queue) => queue.getJobCounts(...UNFINISHED)));
      left = counts;
      return counts.every((ofQueue) => Object.values(ofQueue).every((count) => count === 0));
    };
    // A child may release its parent in a queue that was just counted, so the queues are counted twice.
    const what = (): string => `no unfinished job: ${JSON.stringify(left)}`;
    await eventually(async () => (await isDrained()) && (await isDrained()), { deadlineMs, intervalMs: 200, what });
  }

  /** Records the completed jobs that the cluster has. */
  async show(): Promise<void> {
    for (const queue of this.queues) {
      for (const { id, returnvalue: run, data } of await queue.getCompleted()) {
        const { add, padding } = data;
        if (padding !== paddingOf(add ?? id ?? "")) continue;
        this.record("kept", queue.qualifiedName, id, { run, ...(add !== undefined && { add }) });
      }
    }
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.isStopping = this.isClosing = true;
    await Promise.all(this.applications);
    for (const each of [...this.queues, this.client]) await each.close();
  }

  /** Each queue gets one worker that sends keys, and one that does not. */
  private startHttpPrograms(http: HttpJobs, hosts: Hosts): void {
    const queues = this.queues.map(({ qualifiedName }) => qualifiedName);
    const keyings = ["Idempotency-Key", "request_id"] as const;
    for (const [at, keying] of keyings.entries()) {
      const producer = hosts.run(`http-producer${at + 1}`, () => http.produce(queues, keying, () => this.isStopping));
      this.producers[APPLICATIONS + at] = producer;
      this.applications.push(producer);
    }
    const workers = queues.flatMap((queue, at): [string, Keying][] => [
      [queue, keyings[at % keyings.length] ?? "none"],
      [queue, "none"],
    ]);
    for (const [at, [queue, keying]] of workers.entries()) {
      this.applications.push(hosts.run(`http-worker${at + 1}`, () => http.work(queue, keying, () => this.isClosing)));
    }
  }

  private async serve(application: number): Promise<void> {
    const client = connect([...this.urls]);
    const factory = factoryOf(client);
    const opened: { close(): Promise<void> }[] = [];
    const producers: Promise<void>[] = [];
    for (const prefix of PREFIXES) {
      const options = { connection: {}, prefix };
      const producer = quiet(new FlowProducer(options, factory));
      opened.push(producer);
      producers.push(this.produce(producer));
      for (const name of QUEUES) {
        // The first application renews no lock, so its slow jobs stall and their results come late.
        const locks = { lockDuration: application === 0 ? SHORT_LOCK_MS : 2_000, skipLockRenewal: application === 0 };
        const settings = { ...options, ...locks, concurrency: 4, stalledInterval: 300, maxStalledCount: 1_000 };
        const worker = quiet(new Worker<JobData, string>(name, (job) => this.run(job), settings, factory));
        opened.push(worker);
        worker.on("completed", (job, run) => this.record("completed", job.queueQualifiedName, job.id, { run }));
        if (application > 0) continue;
        const events = quiet(new QueueEvents(name, options, factory));
        opened.push(events);
        events.on("completed", ({ jobId, returnvalue: run }) =>
          this.record("announced", events.qualifiedName, jobId, { run }),
        );
      }
    }
    // This replaces the producers of a killed process, which never end.
    this.producers[application] = Promise.all(producers).then(() => {});
    while (!this.isClosing) await Bun.sleep(100);
    for (const each of [...opened.toReversed(), client]) await each.close();
  }

  private async produce(producer: FlowProducer): Promise<void> {
    while (!this.isStopping) {
      const flow = this.flow(this.prng.pick([0, 0, 1, 2]));
      const confirm = ({ queueName, opts, children = [] }: FlowJob): void => {
        this.record("added", `${producer.opts.prefix}:${queueName}`, opts?.jobId, {});
        for (const child of children) confirm(child);
      };
      // After an error the jobs may or may not exist.
      await producer.add(flow).then(
        () => confirm(flow),
        () => {},
      );
      await Bun.sleep(this.prng.next() * THINK_MS);
    }
  }

  private flow(depth: number): FlowJob {
    const { prng } = this;
    const jobId = `job-${++this.names}`;
    const children = Array.from({ length: depth === 0 ? 0 : 1 + prng.int(3) }, () => this.flow(prng.int(depth)));
    const data: JobData = { children: children.map(({ opts }) => opts?.jobId ?? ""), padding: paddingOf(jobId) };
    const order = { delay: prng.pick([0, 0, 0, 200]), priority: prng.pick([0, 0, 1, 2]) };
    const opts = { jobId, ...order, attempts: 1_000, backoff: prng.pick([0, 50]) };
    return { name: "step", queueName: prng.pick(QUEUES), data, opts, ...(depth > 0 && { children }) };
  }

  /** @returns the name of this run */
  private async run(job: Job<JobData, string>): Promise<string> {
    const from_us = this.history.nowUs();
    const run = `run-${++this.names}`;
    const ended = job.attemptsMade + job.stalledCounter;
    await Bun.sleep(this.prng.chance(0.03) ? 2 * SHORT_LOCK_MS : this.prng.next() * 20);
    this.record("ran", job.queueQualifiedName, job.id, { run, ended, children: job.data.children, from_us });
    if (this.prng.chance(0.1)) throw new Error("This attempt fails.");
    return run;
  }

  private record(event: JobRecord["event"], queue: string, id: string | undefined, more: Partial<JobRecord>): void {
    const to_us = this.history.nowUs();
    this.history.add<JobRecord>({ type: "job", event, queue, id: id ?? "", to_us, ...more });
  }
}

/** With type arguments, BullMQ's classes accept only a factory that has the type of their default. */
export function factoryOf(client: Cluster): BackendFactory<RedisQueueBackend> {
  return backend(client) as BackendFactory<RedisQueueBackend>;
}

/** Errors are expected after faults and lost locks. The checks of the history decide whether they did harm. */
export function quiet<Opened extends { on(event: "error", listener: () => void): unknown }>(opened: Opened): Opened {
  opened.on("error", () => {});
  return opened;
}
