/**
 * As in BullMQ, finished jobs normally expire only when another job finishes. A queue at its size limit accepts no new
 * job, so it could stay full indefinitely. This schedules a maintenance task that keeps applying the last finish's
 * `keepMs` until the queue has room again (rule J10).
 */
import type { CommandOf } from "./commands.ts";
import { type Queue, Queues } from "./queue.ts";
import type { TaskOf } from "./records.ts";
import { retain } from "./remove.ts";
import type { JobTable } from "./table.ts";

export function planExpiry(
  queue: Queue,
  { state, wallMs, keepMs }: Pick<CommandOf<"finish">, "state" | "wallMs" | "keepMs">,
): void {
  if (keepMs === undefined || !queue.isFull) return;
  const { scope, table, name, siblings } = queue;
  const oldestMs = table.tables.jobs.firstScore({ scope, list: state });
  if (oldestMs === undefined) return;
  const clock = { wallMs, atMs: table.deps.nowMs };
  const expiry = { type: "expiry", prefix: siblings.prefix, queue: name, scope, state, keepMs, ...clock } as const;
  table.scheduleTask(`expiry:${scope}:${state}`, expiry, Math.max(1, oldestMs + keepMs - wallMs));
}

export function expire(table: JobTable, id: string, expiry: TaskOf<"expiry">): void {
  table.tables.tasks.delete(0, id);
  const { nowMs } = table.deps;
  const queues = new Queues(table, expiry.prefix, nowMs);
  const queue = queues.open(expiry.queue);
  // The queue may have been obliterated, and created again.
  if (queue.scope !== expiry.scope) return;
  // Lease time never runs faster than real time, so no job expires early.
  const retention = { state: expiry.state, keepMs: expiry.keepMs, wallMs: expiry.wallMs + nowMs - expiry.atMs };
  retain(queue, { ...retention, keepLimit: undefined, keepCount: undefined });
  planExpiry(queue, retention);
  queues.save();
}
