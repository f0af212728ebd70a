import { assert } from "../kernel/assert.ts";
import { capability } from "../kernel/feature-level.ts";
import { countId, insert } from "./add.ts";
import { claimJobs, hasUngrouped, mayStart, NOTHING_CLAIMED, promoteDue } from "./claim.ts";
import type { CommandOf } from "./commands.ts";
import { passDeduplication } from "./deduplicate.ts";
import { hasChildren, findChildKind, tellParent } from "./flows.ts";
import { returnTurn, uncountStart } from "./groups.ts";
import { lockTimeMs } from "./lock-grace.ts";
import { countFinished } from "./metrics.ts";
import { byOption, type Changes, delay, enqueue, erase, isLocked, place } from "./moves.ts";
import type { Queue } from "./queue.ts";
import type { Job } from "./records.ts";
import { leaveParent, retain } from "./remove.ts";
import { beyond, counted, type JobResult, type RefusalReason, refuse, type ResultOf } from "./results.ts";
import { withoutStart } from "./windows.ts";
import { planExpiry } from "./expiry.ts";

// The commands with which a worker renews, finishes or returns a job that it has locked, and the recovery of jobs whose
// locks have expired (rule J2).

/** BullMQ's token for a caller that holds no lock. */
const ANY_TOKEN = "0";

/** The failure reason of a job that was cancelled without a reason. */
export const DEFAULT_CANCELLATION = "job was cancelled";

/** Returns the reason why this token may not change the job's state, or undefined if it may. */
export function lockFault(queue: Queue, job: Job, token: string): RefusalReason | undefined {
  if (token === ANY_TOKEN) return job.list === "active" ? undefined : "wrongState";
  if (!isLocked(queue, job)) return "missingLock";
  return job.head.token === token ? undefined : "lockMismatch";
}

function held(queue: Queue, { id, token }: { id: string; token: string }): Job | undefined {
  const job = queue.job(id);
  return job !== undefined && isLocked(queue, job) && job.head.token === token ? job : undefined;
}

export function extend(queue: Queue, { locks, lockMs }: CommandOf<"extend">): JobResult {
  const ids: string[] = [];
  for (const lock of locks) {
    const job = held(queue, lock);
    if (job === undefined) ids.push(lock.id);
    else queue.tables.jobs.move(job, "active", queue.nowMs + lockMs);
  }
  return { type: "ids", ids, more: false };
}

export function finish(queue: Queue, job: Job, command: CommandOf<"finish">): JobResult {
  const { state, wallMs } = command;
  const fault = (state === "completed" ? childrenFault(queue, job) : undefined) ?? lockFault(queue, job, command.token);
  if (fault !== undefined) return refuse(fault);
  if (state === "completed" && command.value.length > queue.limits.maxJobBytes) return beyond("maxJobBytes");

  assert(job.list === "active", "only an active job may finish");
  const failure = state === "failed" ? failureChanges(queue, job, command.value, command.stacktrace) : undefined;
  const value = failure?.failedReason ?? command.value;
  const outcome = failure === undefined ? { returnValue: value } : { ...failure, deferredFailure: undefined };
  const attemptsMade = job.head.attemptsMade + 1;
  if (command.keepCount === 0) erase(queue, job);
  else place(queue, job, { list: state, score: wallMs }, { ...outcome, attemptsMade, finishedOn: wallMs });

  const successor = passDeduplication(queue, job);
  if (successor !== undefined) {
    countId(queue);
    insert(queue, { ...successor, timestamp: wallMs, waitsForChildren: false }, successor.id);
  }
  tellParent(queue, job, state, value, wallMs);
  if (command.keepCount === 0) leaveParent(queue, job);
  else retain(queue, command);
  planExpiry(queue, command);

  const jobId = job.id;
  if (state === "completed") queue.emit({ event: state, jobId, returnvalue: value, prev: "active" });
  else {
    queue.emit({ event: state, jobId, failedReason: value, prev: "active" });
    if (attemptsMade >= command.attempts) queue.emit({ event: "retries-exhausted", jobId, attemptsMade });
  }
  countFinished(queue, command);
  const claimed = command.next && claimJobs(queue, command.next, wallMs);
  if (isDrained(queue, claimed)) queue.emit({ event: "drained" });
  return claimed ?? NOTHING_CLAIMED;
}

function childrenFault(queue: Queue, job: Job): RefusalReason | undefined {
  if (hasChildren(queue, job, "unprocessed")) return "pendingChildren";
  return hasChildren(queue, job, "failed") ? "failedChildren" : undefined;
}

/** BullMQ emits no `drained` if a pause or a limit held the claim back, or if a job is due later. */
function isDrained(queue: Queue, claimed: ResultOf<"claimed"> | undefined): boolean {
  if (claimed !== undefined && (claimed.limitedMs > 0 || claimed.nextDueMs > 0 || !mayStart(queue))) return false;
  return !queue.has("active") && !queue.has("waiting") && !queue.has("prioritized");
}

/**
 * Failing a job must always succeed, so an oversized reason is truncated. An oversized stack trace is dropped instead,
 * because it is JSON and truncating would corrupt it.
 */
function failureChanges(
  queue: Queue,
  job: Job,
  reason: Uint8Array | undefined,
  stack: Uint8Array | undefined,
): Changes {
  const { maxJobNoteBytes } = queue.limits;
  return {
    failedReason: reason?.subarray(0, maxJobNoteBytes) ?? job.head.failedReason,
    stacktrace: stack !== undefined && stack.length <= maxJobNoteBytes ? stack : job.head.stacktrace,
  };
}

export function postpone(queue: Queue, job: Job, command: CommandOf<"postpone">): JobResult {
  const fault = lockFault(queue, job, command.token);
  if (fault !== undefined) return refuse(fault);
  const failure = failureChanges(queue, job, command.failedReason, command.stacktrace);
  if (!endIfCancelled(queue, job, failure)) {
    const attemptsMade = job.head.attemptsMade + (command.countsAttempt ? 1 : 0);
    if (command.failedReason !== undefined) queue.countTotal("retried");
    delay(queue, job, command.wallMs, command.delayMs, { ...failure, attemptsMade });
  }
  return command.next === undefined ? NOTHING_CLAIMED : claimJobs(queue, command.next, command.wallMs);
}

export function requeue(queue: Queue, job: Job, command: CommandOf<"requeue">): JobResult {
  const fault = lockFault(queue, job, command.token);
  if (fault !== undefined) return refuse(fault);
  promoteDue(queue, command.wallMs);
  const failure = failureChanges(queue, job, command.failedReason, command.stacktrace);
  if (endIfCancelled(queue, job, failure)) return counted(0);
  if (command.failedReason !== undefined) queue.countTotal("retried");
  enqueue(queue, job, byOption(job, command.lifo), { ...failure, attemptsMade: job.head.attemptsMade + 1 });
  return counted(0);
}

export function giveBack(queue: Queue, job: Job, { token }: CommandOf<"giveBack">): JobResult {
  const fault = lockFault(queue, job, token);
  if (fault !== undefined && fault !== "wrongState") return refuse(fault);
  if (fault === undefined && !endIfCancelled(queue, job)) {
    enqueue(queue, job, { front: true }, { deferredFailure: deferredFailureOf(queue, job) });
  }
  return counted(Math.max(0, queue.head.window.endsMs - queue.nowMs));
}

export function unclaim(queue: Queue, { locks }: CommandOf<"unclaim">): JobResult {
  const ids: string[] = [];
  for (const lock of locks.toReversed()) {
    // Accept the token even if its lock has expired: the job never ran, so it must not count as stalled.
    const job = queue.table.rules.claimsFairly ? queue.job(lock.id) : held(queue, lock);
    if (job?.head.token !== lock.token) {
      ids.unshift(lock.id);
      continue;
    }
    const { head } = job;
    assert(head.attemptsStarted > 0, "the start of an active job must have been counted");
    if (head.deferredFailure === undefined) queue.change({ window: withoutStart(queue.head.window, head.sinceMs) });
    uncountStart(queue, job);
    const attemptsStarted = head.attemptsStarted - 1;
    const unstarted = attemptsStarted === 0 ? { processedOn: undefined, processedBy: undefined } : {};
    const deferredFailure = deferredFailureOf(queue, job);
    enqueue(queue, job, { front: true }, { ...unstarted, attemptsStarted, deferredFailure });
    returnTurn(queue, job, hasUngrouped(queue));
  }
  return { type: "ids", ids, more: false };
}

export function awaitChildren(queue: Queue, job: Job, { token, child, wallMs }: CommandOf<"awaitChildren">): JobResult {
  if (hasChildren(queue, job, "failed")) return refuse("failedChildren");
  const waits = child ? findChildKind({ queue, job }, child) === "unprocessed" : hasChildren(queue, job, "unprocessed");
  if (!waits) return counted(0);
  const fault = lockFault(queue, job, token);
  if (fault !== undefined) return refuse(fault);
  if (endIfCancelled(queue, job)) return counted(1);
  place(queue, job, { list: "waiting-children", score: wallMs });
  queue.emit({ event: "waiting-children", jobId: job.id, prev: "active" });
  return counted(1);
}

export function recoverStalled(queue: Queue, { maxStalls, intervalMs }: CommandOf<"recoverStalled">): JobResult {
  const ids: string[] = [];
  const { scope, nowMs, tables } = queue;
  if (nowMs < queue.head.nextCheckMs) return { type: "ids", ids, more: false };
  queue.deleteExpired();
  const endedMs = lockTimeMs(queue.table, nowMs);
  for (const isSpent = queue.table.budget(); !isSpent();) {
    const job = queue.first("active", endedMs);
    if (job === undefined) break;
    assert(!isLocked(queue, job), "a job must not stall while its lock lasts");
    const { scheduler } = job.head;
    const stalls = job.head.stalls + 1;
    const isScheduled = scheduler !== undefined && tables.schedulers.get(scope, scheduler) !== undefined;
    const deferredFailure =
      stalls > maxStalls && !isScheduled ? "job stalled more than allowable limit" : deferredFailureOf(queue, job);
    enqueue(queue, job, { front: true, ignoresPriority: true }, { stalls, deferredFailure });
    queue.emit({ event: "stalled", jobId: job.id });
    ids.push(job.id);
  }
  const more = queue.has("active", endedMs);
  queue.change({ stalled: queue.head.stalled + ids.length, nextCheckMs: more ? nowMs : nowMs + intervalMs });
  return { type: "ids", ids, more };
}

export function cancel(queue: Queue, job: Job, { reason }: CommandOf<"cancel">): JobResult {
  const { token } = job.head;
  if (token === undefined) return counted(0);
  assert(job.list === "active", "only an active job may be marked as cancelled");
  // Workers poll for cancellations numbered above the last number they saw. The number comes from the event counter,
  // which keeps rising across a restore from backup. The serial counter does not.
  const score = queue.tables.events.nextNumber();
  queue.tables.cancellations.put({ scope: queue.scope, id: job.id, list: "all", score, head: { token, reason } });
  return counted(1);
}

/**
 * Keeps a cancelled job from running again after its worker has missed the cancellation (rule J2). The job goes to the
 * very front, where the next claimer fails it and counts the attempt. The table cannot fail the job itself, because
 * only workers know its retention.
 *
 * @returns false if the job is not cancelled
 */
function endIfCancelled(queue: Queue, job: Job, changes?: Changes): boolean {
  const isCancelled = queue.tables.cancellations.get(queue.scope, job.id) !== undefined;
  if (!isCancelled || !queue.table.supports(capability.finalCancellations)) return false;
  const deferredFailure = deferredFailureOf(queue, job);
  enqueue(queue, job, { front: true, ignoresPriority: true }, { ...changes, deferredFailure });
  return true;
}

/**
 * Turns a job's pending cancellation into a failure reason. Otherwise the job would run again if its worker had missed
 * the cancellation.
 */
function deferredFailureOf(queue: Queue, job: Job): string | undefined {
  const cancellation = queue.tables.cancellations.get(queue.scope, job.id)?.head;
  return cancellation === undefined ? job.head.deferredFailure : cancellation.reason || DEFAULT_CANCELLATION;
}
