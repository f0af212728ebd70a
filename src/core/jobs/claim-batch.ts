import { hasWork, promoteDue, startJobs } from "./claim.ts";
import type { CommandOf } from "./commands.ts";
import { GROUPED } from "./moves.ts";
import type { Queue } from "./queue.ts";
import type { ResultOf } from "./results.ts";

// Claims a batch for a worker with several free slots. The waiting jobs are divided among the workers (rule J7).

export function claimBatch(queue: Queue, command: CommandOf<"claimBatch">): ResultOf<"batch"> {
  const { wallMs, terms, slots } = command;
  promoteDue(queue, wallMs);
  const waiting = countWaiting(queue);
  const workers = waiting > 1 && slots > 1 ? countWorkers(queue) : 1;
  const batchSize = workers > 1 ? Math.floor(jobsToDivide(queue, command, waiting) / workers) : waiting;
  const tokens = tokensOf(command, Math.max(1, Math.min(batchSize, slots)));
  const { jobs, limitedMs } = startJobs(queue, { ...terms, tokens }, wallMs, true);
  return { type: "batch", jobs, limitedMs, hasMore: hasWork(queue, wallMs), isDivided: workers > 1 };
}

/** Generates the lock tokens lazily, because a claim for thousands of slots may end after one job. */
function* tokensOf({ tokenStem, firstToken }: CommandOf<"claimBatch">, count: number): Iterable<string> {
  for (let at = 0; at < count; at++) yield `${tokenStem}${firstToken + at}`;
}

/** Includes the jobs that a pause or a limit holds back. */
export function countWaiting(queue: Queue, maxScore?: number): number {
  return queue.count("waiting", maxScore) + queue.count("prioritized", maxScore);
}

/** Whether a client is a worker rather than an event listener, judged by name as in BullMQ's `getWorkers`. */
export function isWorkerName(prefix: string, clientName: string): boolean {
  return /^:[^:]*(:w:|$)/.test(clientName.slice(prefix.length));
}

function countWorkers({ scope, nowMs, table, tables, siblings }: Queue): number {
  const listed = tables.clients.range({ scope, list: "all", minScore: nowMs + 1 }, { limit: Infinity });
  table.work += listed.length;
  return listed.filter(({ head }) => isWorkerName(siblings.prefix, head)).length;
}

/**
 * How many jobs all workers together can start now. Under a rate or concurrency limit, dividing the whole backlog
 * instead would let one worker's batch use up the entire limit.
 */
function jobsToDivide(queue: Queue, { terms, seen }: CommandOf<"claimBatch">, waiting: number): number {
  const { scope, nowMs, head, tables } = queue;
  // Count one job for each ready group, because the group's limits may allow no more than that.
  const startable = countWaiting(queue, GROUPED - 1) + tables.groups.count({ scope, list: "ready", maxScore: nowMs });
  const max = head.rateMax ?? terms.limiter?.max ?? Infinity;
  const leftOfRate = max - (head.window.endsMs > nowMs ? head.window.count : 0);
  const allowed = Math.min(leftOfRate, (head.concurrency ?? Infinity) - queue.count("active"));
  // Add back the jobs that other workers have claimed since this one was woken. Otherwise each later worker would
  // divide a smaller number, and get a smaller batch.
  const taken = Math.max(0, seen - waiting);
  return Math.min(startable < waiting ? startable : waiting + taken, allowed + taken);
}
