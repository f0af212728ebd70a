import type { JobTable } from "./table.ts";

// While the shard adds a large flow, workers can neither renew their locks nor finish their jobs. So no lock ends
// during that time, nor for as long again, in which the workers catch up (rule J9).

const GRACE_ID = "grace";

/** Runs when a flow is committed. If the grace of an earlier flow still lasts, it goes on. */
export function beginGrace(table: JobTable): void {
  const { nowMs } = table.deps;
  const sinceMs = table.task("grace", GRACE_ID)?.sinceMs ?? nowMs;
  table.scheduleTask(GRACE_ID, { type: "grace", sinceMs, committedMs: nowMs }, remainingMs(table));
}

/** Runs when the flow is whole. */
export function scheduleGraceEnd(table: JobTable): void {
  const { nowMs, limits } = table.deps;
  const grace = table.task("grace", GRACE_ID);
  // No entry deletes the grace early, but restoring a snapshot checks each row only by itself.
  if (grace === undefined) return;
  const tookMs = Math.min(nowMs - grace.committedMs, limits.maxJobStepGapMs);
  table.scheduleTask(GRACE_ID, grace, Math.max(tookMs, remainingMs(table)));
}

function remainingMs({ tables, deps }: JobTable): number {
  return Math.max(0, (tables.tasks.get(0, GRACE_ID)?.score ?? 0) - deps.nowMs);
}

/** The lease time up to which locks have ended. It lags by at most `maxJobStepGapMs`, however many flows follow. */
export function lockTimeMs(table: JobTable, nowMs: number): number {
  const grace = table.task("grace", GRACE_ID);
  return grace === undefined ? nowMs : Math.max(grace.sinceMs, nowMs - table.deps.limits.maxJobStepGapMs);
}
