import type { Prng } from "../../../../src/core/kernel/prng.ts";

/** Sends a request. Resolves with the reply's body if its status is 200. */
export type Send = (method: string, path: string, body?: string) => Promise<string | undefined>;

type Task = (send: Send, prng: Prng, user: string) => Promise<unknown>;

const KEYS = 100;
const LOCKS = 20;
const QUEUES = 10;

const readCache: Task = (send, prng) => send("GET", `/cache/item:${prng.int(KEYS)}`);

const writeCache: Task = (send, prng) =>
  send("POST", `/cache/item:${prng.int(KEYS)}`, `{"data":{"price":${prng.int(1_000)}}}`);

const produce: Task = (send, prng, user) =>
  send("POST", `/queue/orders-${prng.int(QUEUES)}`, `{"order":${prng.int(1_000)},"by":"${user}"}`);

const consume: Task = async (send, prng) => {
  const message = await send("GET", `/queue/orders-${prng.int(QUEUES)}`);
  const token = /"ack_token":"([^"]+)"/.exec(message ?? "")?.[1];
  if (token !== undefined) await send("POST", `/queue/ack/${token}`);
};

const lockAndUnlock: Task = async (send, prng, user) => {
  const path = `/lock/resource-${prng.int(LOCKS)}?owner=${user}`;
  const granted = await send("POST", `${path}&ttl=30&timeout=5`);
  if (granted !== undefined) await send("DELETE", path);
};

const readLock: Task = (send, prng) => send("GET", `/lock/resource-${prng.int(LOCKS)}`);

const readMetrics: Task = (send) => send("GET", "/metrics");

/** The list repeats each task by its weight, so that a uniform draw gives the intended mix. */
export const TASKS: readonly Task[] = [
  ...Array<Task>(3).fill(readCache),
  ...Array<Task>(2).fill(produce),
  ...Array<Task>(2).fill(consume),
  writeCache,
  lockAndUnlock,
  readLock,
  readMetrics,
];
