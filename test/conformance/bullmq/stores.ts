import { Redis } from "ioredis";
import { backend } from "../../../src/library/bullmq/index.ts";
import { memoryCluster } from "../../../src/testing/index.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import type { Store } from "./application.ts";

export interface Stores extends AsyncDisposable {
  readonly redis: Store;
  readonly ours: Store;
}

/** A Redis process and an in-memory cluster. */
export async function startStores(): Promise<Stores> {
  const server = await RedisServer.start();
  const connection = new Redis(server.url, { maxRetriesPerRequest: null });
  const cluster = memoryCluster();
  return {
    redis: { connection },
    ours: { connection: {}, factory: backend(cluster) },
    async [Symbol.asyncDispose]() {
      connection.disconnect();
      await Promise.all([cluster.close(), server[Symbol.asyncDispose]()]);
    },
  };
}
