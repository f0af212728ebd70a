import { reinstateStranded } from "./moves.ts";
import { pageOut } from "./page-out.ts";
import type { Queue } from "./queue.ts";
import { allowedAtMs } from "./rate-limit.ts";
import { available, serveReceivers } from "./receive.ts";
import { dropOverdue, overdueAtMs } from "./retention.ts";
import type { QueueState } from "./state.ts";

/**
 * Runs once for each queue that the log entry changed: applies retention, serves waiting receivers, pages messages out
 * of memory and resets the queue's timer.
 */
export function afterEntry(state: QueueState): void {
  let budget = state.limits.maxExpiriesPerEntry;
  for (const queue of state.touched) {
    if (queue.stranded > 0) reinstateStranded(state, queue);
    budget -= dropOverdue(state, queue, budget);
    serveReceivers(state, queue);
    if (queue.push !== undefined && queue.ready.size > 0) state.readyPushes.push(queue.key);
    pageOut(state, queue);
    setTimer(state, queue);
    state.queues.updateIdle(queue);
  }
  state.touched.clear();
}

function setTimer(state: QueueState, queue: Queue): void {
  const delayedMs = queue.delayed.peek()?.deadlineMs ?? Number.POSITIVE_INFINITY;
  const expiryMs = queue.expiries.peek()?.message.expiresAtMs ?? Number.POSITIVE_INFINITY;
  const strandedMs = queue.stranded > 0 ? state.nowMs : Number.POSITIVE_INFINITY;
  const dueMs = Math.min(strandedMs, delayedMs, expiryMs, allowedMs(state, queue), overdueAtMs(state, queue));
  if (dueMs === Number.POSITIVE_INFINITY) state.deadlines.cancel(queue);
  else state.deadlines.schedule(queue, dueMs);
}

/** When the rate limit next allows a delivery, or infinity if no receiver is waiting because of the rate limit. */
function allowedMs(state: QueueState, queue: Queue): number {
  if (queue.receivers.size === 0 || queue.paused || queue.ready.size === 0) return Number.POSITIVE_INFINITY;
  if (queue.settings.rateLimit === 0 || available(state, queue) > 0) return Number.POSITIVE_INFINITY;
  const atMs = allowedAtMs(state, queue);
  return atMs > state.nowMs ? atMs : Number.POSITIVE_INFINITY;
}
