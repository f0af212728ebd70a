/** The two ends of a move: a Redis process and a cluster, with fresh prefixes for each test. */
import * as newest from "bullmq";
import type { BackendFactory, FlowProducer, Job, Processor, Queue, Worker, WorkerOptions } from "bullmq";
import * as oldest from "bullmq-oldest";
import { Redis } from "ioredis";
import { backend } from "../../../../src/library/bullmq/index.ts";
import type { Cluster } from "../../../../src/library/client/cluster.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { RedisServer } from "../../redis/redis-server.ts";

export type Kind = "redis" | "mufakat";
export const DIRECTIONS: [Kind, Kind][] = [
  ["redis", "mufakat"],
  ["mufakat", "redis"],
];
export const VERSIONS = Object.entries({ oldest: oldest as unknown as typeof newest, newest });
export const HOUR_MS = 3_600_000;

/** The queues `a` and `b` of one prefix on one store. */
export class Site {
  readonly a: Queue;
  readonly b: Queue;
  readonly flows: FlowProducer;
  private readonly workers: Worker[] = [];

  constructor(
    readonly bullmq: typeof newest,
    readonly kind: Kind,
    readonly options: { readonly connection: Redis; readonly prefix: string },
    private readonly factory: BackendFactory,
  ) {
    this.a = new bullmq.Queue("a", options, factory) as Queue;
    this.b = new bullmq.Queue("b", options, factory) as Queue;
    this.flows = new bullmq.FlowProducer(options, factory) as FlowProducer;
  }

  worker(queue: string, processor: Processor | null, options?: Partial<WorkerOptions>): Worker {
    const worker = new this.bullmq.Worker(queue, processor, { ...this.options, ...options }, this.factory) as Worker;
    this.workers.push(worker);
    return worker;
  }

  /** Starts the next job under the token `t`. No worker renews its lock. */
  async take(queue = "a", lockDuration = HOUR_MS): Promise<Job> {
    const worker =
      this.workers.find(({ name, opts }) => name === queue && opts.lockDuration === lockDuration) ??
      this.worker(queue, null, { lockDuration });
    await worker.waitUntilReady();
    return (await worker.getNextJob("t", { block: false }))!;
  }

  pairsTo(target: Site): { from: Queue; to: Queue }[] {
    return [
      { from: this.a, to: target.a },
      { from: this.b, to: target.b },
    ];
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await Promise.all([this.a, this.b, this.flows, ...this.workers].map((each) => each.waitUntilReady()));
    await Promise.all([this.a, this.b, this.flows, ...this.workers].map((each) => each.close()));
  }
}

export class Sites {
  readonly redis: Redis;
  private opened = 0;

  private constructor(
    readonly server: RedisServer,
    readonly cluster: Cluster,
  ) {
    this.redis = new Redis(server.url, { maxRetriesPerRequest: null }).setMaxListeners(100);
  }

  static async start(cluster: Cluster = memoryCluster()): Promise<Sites> {
    return new Sites(await RedisServer.start(), cluster);
  }

  open(bullmq: typeof newest, kind: Kind, prefix = `app:{${++this.opened}}`): Site {
    const factory = kind === "redis" ? bullmq.createRedisBackend : backend(this.cluster);
    return new Site(bullmq, kind, { connection: this.redis, prefix }, factory as BackendFactory);
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.redis.disconnect();
    await Promise.all([this.cluster.close(), this.server[Symbol.asyncDispose]()]);
  }
}
