import { assert } from "../kernel/assert.ts";
import type { GroupLimits } from "./fields.ts";
import { NO_WINDOW, type Queue } from "./queue.ts";
import { FOREVER, type GroupHead, type Job } from "./records.ts";
import { limitedMs, withoutStart, withStart } from "./windows.ts";

// Groups of jobs, served round-robin (rule J6). A group's *line* holds its waiting jobs in order. The group itself is
// in one of three lists:
// - `ready`, sorted by the lease time from which it may start a job. It goes to the back after each job.
// - `full` if it has reached its concurrency limit, until one of its active jobs ends.
// - `idle` if its line is empty. The row is kept until the group has no active job and its rate limit's window has
//   ended.
// A worker sends the limits with each claim, so only a claim can detect that a group is full or rate-limited.

/** Updates a job's group after the job has entered (`+1`) or left (`-1`) the state `job.list`. */
export function noteInGroup(queue: Queue, job: Placed, change: 1 | -1, front = false): void {
  const id = job.head.group?.id;
  const isWaiting = job.list === "waiting" || job.list === "prioritized";
  if (id === undefined || (!isWaiting && job.list !== "active")) return;
  const { scope, nowMs } = queue;
  const { groups, lines } = queue.tables;
  const group = groups.get(scope, id);
  assert(group !== undefined || (isWaiting && change > 0), "a group must outlast its waiting and active jobs");
  let head: GroupHead = group?.head ?? { serial: queue.table.store.nextSerial(), active: 0, window: NO_WINDOW };
  if (!isWaiting) {
    head = { ...head, active: head.active + change };
    assert(head.active >= 0, "a group must count each of its active jobs");
  } else if (change < 0) {
    const wasInLine = lines.delete(head.serial, job.id);
    assert(wasInLine, "a waiting job must be in its group's line");
  } else {
    const score = job.list === "waiting" ? 0 : job.head.priority;
    lines.put({ scope: head.serial, id: job.id, list: "all", score, front, head: {} });
  }

  const hasFreedPlace = !isWaiting && change < 0;
  if (lines.firstScore({ scope: head.serial }) === undefined) {
    groups.put({ scope, id, list: "idle", score: head.active > 0 ? FOREVER : head.window.endsMs, head });
  } else if (group === undefined || group.list === "idle" || (group.list === "full" && hasFreedPlace)) {
    groups.put({ scope, id, list: "ready", score: nowMs, head });
  } else if (head !== group.head) groups.update(group, head);
}

type Placed = Pick<Job, "id" | "list" | "head">;

/**
 * A placeholder group that represents the jobs without a group. No real group has this id or this serial. With
 * the rule `claimsFairly`, its row is in `idle`, and `active` holds the *streak*: how many ungrouped jobs have started
 * in a row. In older logs, it takes turns in `ready` like a real group.
 */
export const UNGROUPED = { id: "", head: { serial: 0, active: 0, window: NO_WINDOW } } as const;

/** The most ungrouped jobs that start in a row while a group is ready. Groups thus get at least one start in ten. */
const MAX_STREAK = 9;

/** @param ungrouped the first of the jobs without a group, which have precedence */
export function nextInTurn(
  queue: Queue,
  ungrouped: Job | undefined,
  defaults: GroupLimits | undefined,
  isSpent: () => boolean,
): Job | undefined {
  const { scope, nowMs, table } = queue;
  const { groups } = queue.tables;
  if (groups.size === 0) return ungrouped;
  if (!table.rules.runsMaintenance) return ungrouped ?? nextInGroups(queue, defaults, isSpent);
  if (table.rules.claimsFairly) {
    if (groups.get(scope, UNGROUPED.id)?.list === "ready") groups.delete(scope, UNGROUPED.id);
    if (ungrouped !== undefined && streakOf(queue) < MAX_STREAK) return ungrouped;
    return nextInGroups(queue, defaults, isSpent) ?? ungrouped;
  }
  if (ungrouped !== undefined && groups.get(scope, UNGROUPED.id) !== undefined) {
    const earlier = nextInGroups(queue, defaults, isSpent);
    if (earlier !== undefined) return earlier;
  }
  groups.delete(scope, UNGROUPED.id);
  if (ungrouped === undefined) return nextInGroups(queue, defaults, isSpent);
  if (firstTurnMs(queue) !== undefined) groups.put({ scope, ...UNGROUPED, list: "ready", score: nowMs });
  return ungrouped;
}

/**
 * The lease time since which the next group in the round-robin has been ready, or undefined if no group may start a job
 * now.
 */
function firstTurnMs({ scope, nowMs, tables }: Queue): number | undefined {
  return tables.groups.firstScore({ scope, list: "ready", maxScore: nowMs });
}

function streakOf({ scope, tables }: Queue): number {
  return tables.groups.get(scope, UNGROUPED.id)?.head.active ?? 0;
}

function setStreak({ scope, tables: { groups } }: Queue, active: number): void {
  if (active <= 0) groups.delete(scope, UNGROUPED.id);
  else groups.put({ scope, id: UNGROUPED.id, list: "idle", score: FOREVER, head: { ...UNGROUPED.head, active } });
}

/** The next job of the first group within its limits. Returns undefined if {@link UNGROUPED} has its turn first. */
function nextInGroups(queue: Queue, defaults: GroupLimits | undefined, isSpent: () => boolean): Job | undefined {
  const { scope, nowMs } = queue;
  const { groups, lines } = queue.tables;
  while (!isSpent()) {
    const group = groups.first({ scope, list: "ready", maxScore: nowMs });
    if (group === undefined || group.id === UNGROUPED.id) return undefined;
    const next = lines.first({ scope: group.head.serial });
    const job = next && queue.job(next.id);
    assert(job?.head.group?.id === group.id, "the line of a ready group must begin with one of its jobs");
    const { concurrency = Infinity, rate } = job.head.group.limits ?? defaults ?? {};
    const { active, window } = group.head;
    if (active >= concurrency) groups.move(group, "full");
    else if (limitedMs(window, rate?.max, nowMs) > 0) groups.move(group, "ready", window.endsMs);
    else return job;
  }
  return undefined;
}

/** Counts the start of a job from {@link nextInTurn} against its group's rate limit, and ends the group's turn. */
export function countStart(queue: Queue, job: Job, defaults: GroupLimits | undefined): void {
  const { scope, nowMs, tables } = queue;
  const group = job.head.group && tables.groups.get(scope, job.head.group.id);
  if (tables.groups.size > 0 && queue.table.rules.claimsFairly) {
    setStreak(queue, group === undefined && firstTurnMs(queue) !== undefined ? streakOf(queue) + 1 : 0);
  }
  if (group === undefined) return;
  assert(group.list === "ready" && group.score <= nowMs, "a full or limited group must not start a job");
  const rate = (job.head.group?.limits ?? defaults)?.rate;
  const window = rate === undefined ? group.head.window : withStart(group.head.window, rate.durationMs, nowMs);
  tables.groups.put({ scope, id: group.id, list: "ready", score: nowMs, head: { ...group.head, window } });
}

/** Undoes {@link countStart} in the group's rate limit, for a claimed job that is returned without having run. */
export function uncountStart(queue: Queue, job: Job): void {
  const { scope, nowMs, tables } = queue;
  const group = job.head.group && tables.groups.get(scope, job.head.group.id);
  if (group === undefined) return;
  tables.groups.update(group, { ...group.head, window: withoutStart(group.head.window, job.head.sinceMs) });
  if (group.list === "ready" && group.score > nowMs) tables.groups.move(group, "ready", nowMs);
}

/** Rewinds the round-robin for a claimed job that is returned without having run, so that it starts next. */
export function returnTurn(queue: Queue, job: Job, hasUngrouped: boolean): void {
  const { scope, nowMs, table, tables } = queue;
  if (!table.rules.claimsFairly) return;
  const id = job.head.group?.id;
  if (id === undefined) return setStreak(queue, streakOf(queue) - 1);
  setStreak(queue, hasUngrouped ? MAX_STREAK : 0);
  tables.groups.move({ scope, id }, "ready", firstTurnMs(queue) ?? nowMs, true);
}
