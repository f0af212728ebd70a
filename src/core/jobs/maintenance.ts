import { expire } from "./expiry.ts";
import { addFlowStep, dropFlow } from "./large-flows.ts";
import type { JobTable } from "./table.ts";
import { resumeRemoval } from "./tree-removal.ts";

// The work that the shard does without a client, in log entries that only advance the clock. `records.ts` lists the
// kinds of task.

/** Runs due maintenance tasks, up to one log entry's work budget (rule J5). */
export function runMaintenance(table: JobTable): void {
  const { tasks } = table.tables;
  if (tasks.size === 0 || addFlowStep(table)) return;
  for (const isSpent = table.budget(); !isSpent(); table.work++) {
    const row = tasks.first({ scope: 0, list: "timed", maxScore: table.deps.nowMs });
    if (row === undefined) return;
    const { id, head } = row;
    if (head.type === "flow") dropFlow(table, id, head);
    else if (head.type === "removal") resumeRemoval(table, id, head);
    else if (head.type === "expiry") expire(table, id, head);
    else if (head.type === "grace" || clearScope(table, head.scope)) tasks.delete(0, id);
  }
}

/** Deletes one batch of the rows of a deleted job, queue or flow. @returns whether no rows remain */
function clearScope(table: JobTable, scope: number): boolean {
  const { logs, children, clients, flowParts, flowNotes } = table.tables;
  let left = table.deps.limits.maxJobsPerStep;
  for (const rows of [logs, children, clients, flowParts, flowNotes]) left -= rows.deleteFirst({ scope }, left);
  table.work += table.deps.limits.maxJobsPerStep - left;
  return left > 0;
}
