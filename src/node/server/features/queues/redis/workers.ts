import { limits } from "../../../../../core/kernel/limits.ts";
import type { WorkerView } from "../../../../../core/queue/types.ts";
import { isListed } from "../../../../../core/queue/views.ts";
import type { QueueCalls } from "./queue-calls.ts";

/** How many workers are read from Redis concurrently. */
const PAGE = 50;

/**
 * Implements `QueueBackend.workers`. If there are more than `maxListedWorkers`, it returns those that reported most
 * recently.
 */
export async function listWorkers(calls: QueueCalls, queue: string): Promise<WorkerView[]> {
  // Twice the limit, because the set still holds the workers that have just stopped.
  const ids = await calls.router.query(calls.keys.workers(queue), (redis, key) =>
    redis.zrange(key, -2 * limits.maxListedWorkers, "-1"),
  );
  const found: WorkerView[] = [];
  while (ids.length > 0 && found.length <= limits.maxListedWorkers) {
    const page = await Promise.all(ids.splice(-PAGE).map((id) => readWorker(calls, queue, Number(id))));
    found.push(...page.filter((worker) => worker !== undefined).filter(isListed));
  }
  return found;
}

async function readWorker(calls: QueueCalls, queue: string, subscription: number): Promise<WorkerView | undefined> {
  const keys = [calls.keys.subscription(queue, subscription), calls.keys.workers(queue)];
  const reply = await calls.call("worker", queue, [subscription], { keys, isRead: true });
  const [name, capacity, stopping, inFlight, lastSeenMs] = reply as [
    Buffer | undefined,
    number,
    number,
    number,
    number,
  ];
  if (name === undefined) return undefined;
  return { name: name.toString(), capacity, isStopping: stopping === 1, subscription, inFlight, lastSeenMs };
}
