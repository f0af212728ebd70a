import { Job, Queue, type Worker } from "bullmq";
import { type Cluster, connect } from "../../../../src/library/client/index.ts";
import { eventually } from "../../../support/eventually.ts";
import { jobs } from "../../../support/jobs/bullmq-app.ts";
import type { BurstRecord } from "../../history.ts";
import type { Recovery } from "../../recovery.ts";
import { factoryOf, quiet } from "../jobs.ts";
import { Programs, type Service, type ServiceContext } from "../service.ts";
import { countersOf, LOCK_MS, WatchedWorker } from "./watched-worker.ts";

/** Its window outlasts the run and never fills, so it counts every start. */
const COUNTED = { name: "bursts-counted", workers: 3, limiter: { max: 1e9, duration: 30 * 86_400_000 } };
/** With one Worker, the order of all its jobs can be checked, including the returned ones. */
const LIMITED = { name: "bursts-limited", workers: 1, limiter: { max: 12, duration: 300 } };
const QUEUES = [COUNTED, LIMITED];
const CALM = { name: "bursts-calm", workers: 4, jobs: 12, bursts: 5, idleMs: 300 };
const SLOTS = 16;
const BURST_MS = 1_200;
const CHANGE_MS = 800;
const EMPTY_MS = 90_000;

/** Bursts of jobs, for Workers with many slots that change their concurrency, pause and close (rule J7). */
export class BurstApplication implements Service {
  private readonly producers: Programs;
  private readonly workers: Programs;
  private names = 0;

  constructor(private readonly context: ServiceContext) {
    this.producers = new Programs(context);
    this.workers = new Programs(context);
    this.producers.start("burst-producer", (cluster) => this.produce(cluster));
    for (const profile of QUEUES) {
      for (let number = 1; number <= profile.workers; number++)
        this.workers.start(`${profile.name}${number}`, (cluster) => this.serve(cluster, profile));
    }
  }

  async finish(recovery: Pick<Recovery, "demand">): Promise<void> {
    await this.producers.stop();
    await using operator = connect([...this.context.urls]);
    const queues = QUEUES.map(({ name }) => openQueue(operator, name));
    await recovery.demand("the Workers finish their bursts", async () => {
      for (const queue of queues) await emptied(queue);
      await this.workers.stop();
      for (const queue of queues) await this.show(queue);
    });
    const calm = openQueue(operator, CALM.name);
    await recovery.demand("idle Workers start a burst", () => this.splitBursts(calm));
    for (const queue of [...queues, calm]) await queue.close();
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.producers.stop(), this.workers.stop()]);
  }

  /** The queue numbers the jobs, so their ids are their order. */
  private async produce(cluster: Cluster): Promise<void> {
    const { prng } = this.context;
    const queues = QUEUES.map(({ name }) => openQueue(cluster, name));
    while (!this.producers.isStopping) {
      const burst = jobs(prng.pick([2, 6, 12, 24]), { attempts: 1_000 });
      // After an error the jobs may or may not exist.
      await prng
        .pick(queues)
        .addBulk(burst)
        .catch(() => {});
      await Bun.sleep(prng.next() * BURST_MS);
    }
    for (const queue of queues) await queue.close();
  }

  private async serve(cluster: Cluster, { name, limiter }: typeof COUNTED): Promise<void> {
    const { prng } = this.context;
    const queue = openQueue(cluster, name);
    while (!this.workers.isStopping) {
      const place = this.place(cluster, name);
      const watched: WatchedWorker = new WatchedWorker(place, { concurrency: SLOTS, limiter }, (job) =>
        this.run(job, watched, queue),
      );
      do {
        await Bun.sleep(prng.next() * CHANGE_MS);
        await this.disturb(watched.worker);
      } while (!this.workers.isStopping && prng.chance(0.9));
      await watched.worker.close();
    }
    await queue.close();
  }

  private async disturb(worker: Worker): Promise<void> {
    const { prng } = this.context;
    worker.concurrency = this.producers.isStopping ? SLOTS : prng.pick([1, 2, 4, SLOTS, SLOTS]);
    if (!prng.chance(0.3)) return;
    await worker.pause(prng.chance(0.5));
    await Bun.sleep(prng.next() * CHANGE_MS);
    await worker.resume();
  }

  private async run(job: Job, watched: WatchedWorker, queue: Queue): Promise<void> {
    const { prng } = this.context;
    // This lowers the concurrency in the middle of a share.
    if (prng.chance(0.05)) watched.worker.concurrency = 2;
    if (prng.chance(0.25)) {
      await new Job(queue, job.name, job.data, {}, job.id).extendLock(job.token ?? "", LOCK_MS).then(
        (count) => watched.record("extended", { ...countersOf(job), is_refused: count === 0 }),
        () => {},
      );
    }
    await Bun.sleep(prng.pick([0, 5, 20, 150]));
  }

  /** Records the counters of the jobs, and how many starts the rate limit has counted. */
  private async show(queue: Queue): Promise<void> {
    for (const job of await queue.getCompleted()) this.record("kept", queue, countersOf(job));
    if (queue.name !== COUNTED.name) return;
    // A queue only tells whether its window has reached a given count, so this is a binary search.
    let count = 0;
    for (let step = 2 ** 24; step >= 1; step /= 2) if ((await queue.getRateLimitTtl(count + step)) > 0) count += step;
    this.record("counted", queue, { count });
  }

  /** No job ends before its whole burst has started, because a job's end would claim the next. */
  private async splitBursts(queue: Queue): Promise<void> {
    const programs = new Programs(this.context);
    const running: { readonly at: number; readonly end: () => void }[] = [];
    for (let at = 0; at < CALM.workers; at++) {
      programs.start(`${CALM.name}${at + 1}`, async (cluster) => {
        const hold = () => new Promise<void>((end) => running.push({ at, end }));
        const { worker } = new WatchedWorker(this.place(cluster, CALM.name), { concurrency: SLOTS }, hold);
        await programs.sleep(Infinity);
        await worker.close(true);
      });
    }
    const endJobs = (): void => running.splice(0).forEach(({ end }) => end());
    try {
      for (let burst = 0; burst < CALM.bursts; burst++) {
        await eventually(async () => (await queue.getWorkersCount()) === CALM.workers, { what: "all are listed" });
        await Bun.sleep(CALM.idleMs);
        const from_us = this.context.history.nowUs();
        await queue.addBulk(jobs(CALM.jobs));
        await eventually(() => running.length >= CALM.jobs, { what: "every job starts" });
        const split = Array.from({ length: CALM.workers }, (_, at) => running.filter((job) => job.at === at).length);
        this.record("split", queue, { count: CALM.jobs, split, from_us });
        await emptied(queue, endJobs);
      }
    } finally {
      await programs.stop();
    }
  }

  private place(cluster: Cluster, queue: string) {
    return { cluster, queue, history: this.context.history, name: `worker${++this.names}` };
  }

  private record(event: BurstRecord["event"], { name: queue }: Queue, more: Partial<BurstRecord>): void {
    const { history } = this.context;
    const to_us = history.nowUs();
    history.add<BurstRecord>({ type: "burst", event, queue, from_us: to_us, to_us, ...more });
  }
}

function openQueue(cluster: Cluster, name: string): Queue {
  return quiet(new Queue(name, { connection: {} }, factoryOf(cluster)));
}

async function emptied(queue: Queue, beforeCounting = (): void => {}): Promise<void> {
  const isEmpty = async (): Promise<boolean> => {
    beforeCounting();
    return (await queue.getJobCountByTypes("waiting", "active")) === 0;
  };
  await eventually(isEmpty, { deadlineMs: EMPTY_MS, intervalMs: 100, what: `no job is left in ${queue.name}` });
}
