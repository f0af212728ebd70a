import type { Program } from "../../../test/support/cluster/process-cluster.ts";
import { BenchCluster } from "../clusters/bench-cluster.ts";
import { MufakatSystem } from "../clusters/mufakat-system.ts";
import type { QueueContender, QueueRow } from "./contender.ts";
import { HttpRefusal, openHttpLoad } from "./http-load.ts";
import type { RedisServer } from "./redis-server.ts";

const NODES = 3;

/**
 * Three mufakat nodes, with clients spread over all. @returns the reason for skipping, if the program has no queue
 * routes
 */
export async function mufakatContender(program: Program): Promise<QueueContender | string> {
  const cluster = await BenchCluster.start(new MufakatSystem(program), NODES);
  const contender: QueueContender = {
    row: "mufakat",
    open: (shape) =>
      openHttpLoad(
        cluster.places.map(({ host, clientPort }) => ({ host, port: clientPort })),
        shape,
      ),
    [Symbol.asyncDispose]: () => cluster[Symbol.asyncDispose](),
  };
  try {
    await tryOnce(contender);
    return contender;
  } catch (error) {
    await cluster[Symbol.asyncDispose]();
    if (error instanceof HttpRefusal && error.status === 404) return "this program has no queue routes";
    throw error;
  }
}

/** mufakat with the Redis store. It runs one node, to match BullMQ's single HTTP process. */
export async function mufakatRedisContender(
  program: Program,
  row: QueueRow,
  redis: RedisServer,
): Promise<QueueContender> {
  const flags = ["--queue-store", "redis", "--redis", `redis://127.0.0.1:${redis.port}`];
  const cluster = await BenchCluster.start(new MufakatSystem(program, flags), 1);
  const { host, clientPort } = cluster.place(0);
  return {
    row,
    open: (shape) => openHttpLoad([{ host, port: clientPort }], shape),
    async [Symbol.asyncDispose]() {
      await cluster[Symbol.asyncDispose]();
      await redis[Symbol.asyncDispose]();
    },
  };
}

async function tryOnce(contender: QueueContender): Promise<void> {
  for (const batch of [1, 2]) {
    const load = await contender.open({ outstanding: 1, batch, bodyBytes: 100, queues: 1 });
    try {
      await load.pass(0);
    } finally {
      await load.close();
    }
  }
}
