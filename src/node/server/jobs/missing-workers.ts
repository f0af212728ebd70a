import type { listJobQueues } from "../../../api/jobs.ts";
import type { OperationOutput } from "../../../api/operation.ts";
import { splitQueueKey } from "../../../core/jobs/fields.ts";
import { isWorkerName } from "../../../core/jobs/share.ts";
import type { JobShards } from "./job-shards.ts";

type ListedQueue = OperationOutput<typeof listJobQueues>["queues"][number];

/** A listing asks for the workers of this many queues at once, so that it leaves room for other requests. */
const QUEUES_AT_ONCE = 50;

/** An active job counts too: if its worker has died, only another worker can take it over. */
export function needsWorker({ paused, waiting, active, oldest_waiting_ms: oldestMs }: ListedQueue): boolean {
  return !paused && (waiting > 0 || active > 0 || oldestMs > 0);
}

export function hasWorker(prefix: string, clientNames: readonly string[]): boolean {
  return clientNames.some((name) => isWorkerName(prefix, name));
}

/** Sets `no_worker` on the queues that need a worker and have none. */
export async function flagMissingWorkers(shards: JobShards, queues: readonly ListedQueue[]): Promise<ListedQueue[]> {
  const flag = async (listed: ListedQueue): Promise<ListedQueue> => {
    if (!needsWorker(listed)) return listed;
    const { prefix, queue } = splitQueueKey(listed.queue);
    const { names } = await shards.ask(prefix, { type: "clients", queue });
    return hasWorker(prefix, names) ? listed : { ...listed, no_worker: true };
  };
  const flagged: ListedQueue[] = [];
  for (let at = 0; at < queues.length; at += QUEUES_AT_ONCE) {
    flagged.push(...(await Promise.all(queues.slice(at, at + QUEUES_AT_ONCE).map(flag))));
  }
  return flagged;
}
