import type { JobTable } from "./table.ts";

// While the shard adds a large flow, workers can neither renew their locks nor finish their jobs. So locks get a *grace
// period*: none expires while the flow is being added, nor for the same length of time afterwards, which lets the
// workers catch up (rule J9).

const GRACE_ID = "grace";

/** Called when a flow is committed. If an earlier flow's grace period is still running, it is extended. */
export function beginGrace(table: JobTable): void {
  const { nowMs } = table.deps;
  const sinceMs = table.task("grace", GRACE_ID)?.sinceMs ?? nowMs;
  table.scheduleTask(GRACE_ID, { type: "grace", sinceMs, committedMs: nowMs }, remainingMs(table));
}

/** Called when all parts of the flow have been added. */
export function scheduleGraceEnd(table: JobTable): void {
  const { nowMs, limits } = table.deps;
  const grace = table.task("grace", GRACE_ID);
  // The grace row should exist here. This is no assertion, because restoring a snapshot validates rows only one by one,
  // and would not notice that this one is missing.
  if (grace === undefined) return;
  const tookMs = Math.min(nowMs - grace.committedMs, limits.maxJobStepGapMs);
  table.scheduleTask(GRACE_ID, grace, Math.max(tookMs, remainingMs(table)));
}

function remainingMs({ tables, deps }: JobTable): number {
  return Math.max(0, (tables.tasks.get(0, GRACE_ID)?.score ?? 0) - deps.nowMs);
}

/**
 * The time against which lock expiry is judged. It is `nowMs`, except that it stands still during a grace period. It
 * lags by at most `maxJobStepGapMs`, however many flows follow each other.
 */
export function lockTimeMs(table: JobTable, nowMs: number): number {
  const grace = table.task("grace", GRACE_ID);
  return grace === undefined ? nowMs : Math.max(grace.sinceMs, nowMs - table.deps.limits.maxJobStepGapMs);
}
