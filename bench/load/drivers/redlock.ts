import { setTimeout as sleep } from "node:timers/promises";
import { Redis } from "ioredis";
// @ts-expect-error The package's `exports` omit its type declarations.
import Redlock, { ExecutionError } from "redlock";
import { loop } from "../clients/closed-loop.ts";
import { HOST } from "../servers/loopback.ts";
import { type LockSetup, openClients, type Run } from "./setups.ts";

interface Lock {
  release(): Promise<unknown>;
}

export interface Locker {
  acquire(names: string[], ttlMs: number): Promise<Lock>;
}

const TTL_MS = 60_000;
/** The library's default, which it varies by half in both directions. */
const RETRY_MS = 200;

let pairs = 0;

/** Redlock over three independent Redis servers. A client has one connection to each. */
export async function locks({ ports, clients, callers, holdMs, retryMs = RETRY_MS }: LockSetup): Promise<Run> {
  // Pipelining only delays a client that has one caller.
  const options = { host: HOST, enableAutoPipelining: callers > clients };
  const lockerOf = await openClients(clients, (): Locker => {
    const servers = ports.map((port) => new Redis({ ...options, port }));
    return new Redlock(servers, { retryCount: 0 });
  });
  const uncontended = async (caller: number): Promise<void> => {
    // A call returns once a majority has answered. A fresh key cannot collide with one left on the slowest server.
    const lock = await lockerOf(caller).acquire([`bench-${process.pid}-${pairs++}`], TTL_MS);
    await lock.release();
  };
  const contended = async (caller: number): Promise<void> => {
    const lock = await waitFor(lockerOf(caller), `shared-${caller}`, retryMs);
    await sleep(holdMs);
    await lock.release();
  };
  return (seconds) => loop(callers, seconds, holdMs === undefined ? uncontended : contended);
}

/**
 * A failed `acquire` frees the servers that it got. The library's own retries keep them, so that a split vote would block
 * every process until the retries run out.
 */
async function waitFor(locker: Locker, name: string, retryMs: number): Promise<Lock> {
  const endMs = performance.now() + TTL_MS;
  for (;;) {
    try {
      return await locker.acquire([name], TTL_MS);
    } catch (error) {
      if (!(error instanceof ExecutionError) || performance.now() > endMs) throw error;
    }
    await sleep(retryMs * (0.5 + Math.random()));
  }
}
