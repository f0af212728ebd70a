import { Redis } from "ioredis";
// @ts-expect-error The package's `exports` omit its type declarations.
import Redlock from "redlock";
import { repeat } from "../clients/closed-loop.ts";
import type { Stage } from "../rounds/stage.ts";
import type { Load } from "../rounds/workload.ts";
import { HOST } from "../servers/cluster.ts";
import { type Persistence, startRedis } from "./redis.ts";

interface Locker {
  acquire(names: string[], ttlMs: number): Promise<{ release(): Promise<unknown> }>;
}

/** Redlock over three independent Redis servers, with one auto-pipelined connection to each. */
export function redlockPairs(persistence: Persistence, outstanding: number): Load {
  let pairs = 0;
  return async (stage, seconds) => {
    const redlock = await stage.once(`Redlock, ${persistence}`, () => startRedlock(stage, persistence));
    return repeat(outstanding, seconds, async () => {
      // A call returns once a majority has answered. A fresh key cannot collide with one left on the slowest server.
      const lock = await redlock.acquire([`bench-${outstanding}-${pairs++}`], 60_000);
      await lock.release();
    });
  };
}

async function startRedlock(stage: Stage, persistence: Persistence): Promise<Locker> {
  const ports = await Promise.all(Array.from({ length: 3 }, () => startRedis(stage, persistence)));
  const servers = ports.map((port) => new Redis({ host: HOST, port, enableAutoPipelining: true }));
  for (const server of servers) stage.clients.defer(() => server.disconnect());
  return new Redlock(servers);
}
