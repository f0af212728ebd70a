import { Redis } from "ioredis";
// @ts-expect-error The package's `exports` omit its type declarations.
import Redlock from "redlock";
import type { LockClient } from "../clusters/system.ts";

interface Locker {
  acquire(names: string[], ttlMs: number): Promise<{ release(): Promise<unknown> }>;
}

/** Redlock over independent Redis servers, with one auto-pipelined connection to each. */
export function connectRedlock(ports: readonly number[]): LockClient {
  const servers = ports.map((port) => new Redis({ host: "127.0.0.1", port, enableAutoPipelining: true }));
  const redlock: Locker = new Redlock(servers);
  let pairs = 0;
  return {
    async pair(name) {
      // A call returns once a majority has answered. A fresh key cannot collide with one left on the slowest server.
      const lock = await redlock.acquire([`${name}-${pairs++}`], 60_000);
      await lock.release();
    },
    close() {
      for (const server of servers) server.disconnect();
    },
  };
}
