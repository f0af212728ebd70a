import {
  type BackendFactory,
  type FlowJob,
  FlowProducer,
  type Job,
  type JobType,
  Queue,
  type RedisQueueBackend,
  Worker,
} from "bullmq";
import { backend } from "../../../../src/library/bullmq/index.ts";
import { type Cluster, connect } from "../../../../src/library/client/index.ts";
import type { TortureClient } from "../../client.ts";
import type { Fields, History, ItemOperationName, OperationRecord } from "../../history.ts";
import { publish } from "./native.ts";
import { DEPOT, FINISHING, PLANT } from "./places.ts";

const QUEUE = "steps";
const STATES: JobType[] = ["waiting", "prioritized", "delayed", "waiting-children", "active", "failed"];
/** A job leaves the cluster only by completing. */
const JOB_OPTIONS = { attempts: 1_000, backoff: 50, removeOnComplete: true };
const WORKER_OPTIONS = { concurrency: 4, lockDuration: 2_000, stalledInterval: 500, maxStalledCount: 1_000 };

type Completion = Pick<OperationRecord, "input" | "from_us">;

/** Runs the pipelines' jobs. A flow's parent adds a job in another shard, and that job publishes to a message queue. */
export class Flows {
  private readonly cluster: Cluster;
  private readonly producers = new Map<string, FlowProducer>();
  private readonly workers: Worker[] = [];
  /** The runs that have returned a result which the cluster has not confirmed. */
  private readonly completions = new Map<string, Completion>();

  constructor(
    urls: readonly string[],
    private readonly history: History,
    private readonly client: TortureClient,
  ) {
    this.cluster = connect([...urls]);
    for (const prefix of [PLANT, DEPOT]) {
      const options = { connection: {}, prefix };
      this.producers.set(prefix, ignoreErrors(new FlowProducer(options, factoryOf(this.cluster))));
      const run = (job: Job): Promise<string> => this.run(prefix, job);
      const worker = ignoreErrors(new Worker(QUEUE, run, { ...options, ...WORKER_OPTIONS }, factoryOf(this.cluster)));
      worker.on("completed", (_, result: string) => this.complete(result, "ok"));
      this.workers.push(worker);
    }
  }

  /** Adds one job with this many children. @param from the items that it continues @returns whether it was confirmed */
  async add(client: TortureClient, place: string, children: number, from: readonly string[]): Promise<boolean> {
    const jobOf = (name: string): FlowJob => ({
      name,
      queueName: QUEUE,
      opts: { ...JOB_OPTIONS, jobId: client.fresh() },
    });
    const flow = { ...jobOf("parent"), children: Array.from({ length: children }, () => jobOf("child")) };
    const items = [flow, ...flow.children].map(({ opts }) => opts?.jobId);
    const from_us = this.history.nowUs();
    const isAdded = await this.producers
      .get(place)
      ?.add(flow)
      .then(
        () => true,
        () => false,
      );
    this.record("items.put", { input: { place, items, by: "add", from }, from_us }, isAdded ? "ok" : "unknown");
    return isAdded === true;
  }

  async close(): Promise<void> {
    await Promise.all(this.workers.map((worker) => worker.close()));
    await Promise.all([...this.producers.values()].map((producer) => producer.close()));
    await this.cluster.close();
    for (const run of this.completions.keys()) this.complete(run, "unknown");
  }

  /** @returns the name of this run */
  private async run(place: string, { id = "", name }: Job): Promise<string> {
    const client = this.client.another(0);
    const taken = { input: { place, by: "worker" }, from_us: this.history.nowUs() };
    this.record("items.take", taken, "ok", { items: [id] });
    if (client.prng.chance(0.1)) throw new Error("This attempt fails.");
    if (name === "parent") {
      const handing = place === PLANT ? this.add(client, DEPOT, 0, [id]) : publish(client, FINISHING, 1, [id]);
      if (!(await handing)) throw new Error("The work was not handed on.");
    }
    this.completions.set(client.name, { input: { place, items: [id], by: "complete" }, from_us: this.history.nowUs() });
    return client.name;
  }

  private complete(run: string, outcome: OperationRecord["outcome"]): void {
    const completion = this.completions.get(run);
    this.completions.delete(run);
    if (completion !== undefined) this.record("items.remove", completion, outcome);
  }

  private record(
    operation: ItemOperationName,
    asked: Completion,
    outcome: OperationRecord["outcome"],
    output?: Fields,
  ) {
    const sender = { type: "operation", client: this.client.name, node: "any" } as const;
    const answer = { outcome, ...(outcome === "unknown" && { code: "unconfirmed" }), ...(output && { output }) };
    this.history.add<OperationRecord>({ ...sender, operation, ...asked, to_us: this.history.nowUs(), ...answer });
  }
}

/** The ids of the unfinished jobs under a prefix. @throws if the node does not answer */
export async function listJobs(url: string, prefix: string): Promise<string[]> {
  await using cluster = connect(url);
  const queue = ignoreErrors(new Queue(QUEUE, { connection: {}, prefix }, factoryOf(cluster)));
  try {
    // A job that completes during the listing leaves a gap.
    const jobs: readonly (Job | undefined)[] = await queue.getJobs(STATES);
    return jobs.flatMap((job) => job?.id ?? []);
  } finally {
    await queue.close();
  }
}

/** With type arguments, BullMQ's classes accept only a factory that has the type of their default. */
function factoryOf(cluster: Cluster): BackendFactory<RedisQueueBackend> {
  return backend(cluster) as BackendFactory<RedisQueueBackend>;
}

/**
 * Ignores error events, which are expected after faults and lost locks. The checks of the history decide whether they
 * did harm.
 */
function ignoreErrors<Emitter extends { on(event: "error", listener: () => void): unknown }>(
  emitter: Emitter,
): Emitter {
  emitter.on("error", () => {});
  return emitter;
}
