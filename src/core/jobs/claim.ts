import { assert } from "../kernel/assert.ts";
import type { Claim, ClaimTerms, JobView } from "./fields.ts";
import { countStart, nextInTurn } from "./groups.ts";
import { enqueue, GROUPED, place } from "./moves.ts";
import type { Queue } from "./queue.ts";
import type { Job } from "./records.ts";
import type { ResultOf } from "./results.ts";
import { viewBytes, toJobView } from "./views.ts";
import { limitedMs, withStart } from "./windows.ts";

export const NOTHING_CLAIMED: ResultOf<"claimed"> = { type: "claimed", jobs: [], limitedMs: 0, nextDueMs: 0 };

export function claimJobs(queue: Queue, claim: Claim, wallMs: number): ResultOf<"claimed"> {
  promoteDue(queue, wallMs);
  return startJobs(queue, claim, wallMs, false);
}

/**
 * Locks waiting jobs for a worker: first those without a priority, then prioritized ones. `groups.ts` decides when a
 * job group has its turn.
 */
export function startJobs(
  queue: Queue,
  claim: ClaimTerms & { readonly tokens: Iterable<string> },
  wallMs: number,
  isBatch: boolean,
): ResultOf<"claimed"> {
  const { nowMs } = queue;
  const max = queue.head.rateMax ?? claim.limiter?.max;
  const isSpent = queue.table.budget();
  const jobs: JobView[] = [];
  let bytes = 0;
  for (const token of claim.tokens) {
    if (!mayStart(queue) || limitedMs(queue.head.window, max, nowMs) > 0) break;
    const ungrouped = queue.first("waiting", GROUPED - 1) ?? queue.first("prioritized", GROUPED - 1);
    const job = nextInTurn(queue, ungrouped, claim.groups, isSpent);
    if (job === undefined || (isBatch && !mayFollow(job, jobs.at(-1)))) break;
    // A job that is only taken to be failed does not count against the rate limit.
    if (max !== undefined && job.head.deferredFailure === undefined) {
      queue.change({ window: withStart(queue.head.window, windowMs(queue, claim), nowMs) });
    }
    const view = start(queue, job, { claim, token, wallMs });
    jobs.push(view);
    bytes += viewBytes(view);
    if (bytes >= queue.limits.maxAnswerBytes) break;
  }
  const nextDueMs = nextDue(queue, wallMs);
  return { type: "claimed", jobs, limitedMs: limitedMs(queue.head.window, max, nowMs), nextDueMs };
}

/**
 * Whether the job may join a batch after `previous`. The worker has not asked for the later jobs of a batch yet, so
 * they must be safe to return with `unclaim`.
 */
function mayFollow(job: Job, previous: JobView | undefined): boolean {
  if (previous === undefined) return true;
  // After a scheduler's job, a Worker waits for the next iteration to commit before it fetches again, so the rest of
  // the batch would sit idle.
  if (previous.scheduler !== undefined) return false;
  // A job that has stalled may have crashed its worker, so it is claimed alone. Another crash would stall, and so could
  // fail, every job in its batch.
  if (previous.stalls > 0 || job.head.stalls > 0) return false;
  // A job with a priority can be in the `waiting` list, and `unclaim` could not put it back there.
  return job.list === "prioritized" || job.head.priority === 0;
}

/**
 * The length of the rate limit's window. The queue's setting overrides the worker's, as in BullMQ 6.9. Before the rule
 * `runsMaintenance`, the worker's setting wins, as in BullMQ 6.7.
 */
function windowMs({ head, table }: Queue, { limiter }: ClaimTerms): number {
  return (
    (table.rules.runsMaintenance ? (head.rateMs ?? limiter?.durationMs) : (limiter?.durationMs ?? head.rateMs)) ?? 0
  );
}

function start(queue: Queue, job: Job, by: { claim: ClaimTerms; token: string; wallMs: number }): JobView {
  assert(job.list === "waiting" || job.list === "prioritized", "only a waiting job may start");
  assert(!queue.head.isPaused, "a paused queue must not start a job");
  countStart(queue, job, by.claim.groups);
  const head = place(
    queue,
    job,
    { list: "active", score: queue.nowMs + by.claim.lockMs },
    {
      token: by.token,
      processedOn: by.wallMs,
      processedBy: by.claim.worker ?? job.head.processedBy,
      attemptsStarted: job.head.attemptsStarted + 1,
    },
  );
  queue.emit({ event: "active", jobId: job.id, prev: "waiting" });
  return toJobView(queue, { ...job, list: "active", head });
}

export function mayStart(queue: Queue): boolean {
  return !queue.head.isPaused && !queue.isMaxed;
}

/**
 * Moves the delayed jobs that are due to the waiting lists. Only the sender's wall time decides what is due. The table
 * does not store that time, so a sender with a wrong clock affects only its own command (rule T3).
 */
export function promoteDue(queue: Queue, wallMs: number): void {
  for (const isSpent = queue.table.budget(); !isSpent();) {
    const job = queue.first("delayed", wallMs);
    if (job === undefined) return;
    enqueue(queue, job, {}, { delayMs: 0 });
  }
}

/** The wall time at which a delayed job is due or a group's window ends, or 0 if there is none. */
export function nextDue({ scope, nowMs, tables }: Queue, wallMs: number): number {
  const dueMs = tables.jobs.firstScore({ scope, list: "delayed" }) ?? Infinity;
  const endsMs = tables.groups.firstScore({ scope, list: "ready", minScore: nowMs + 1 }) ?? Infinity;
  const nextMs = Math.min(dueMs, wallMs + endsMs - nowMs);
  return nextMs === Infinity ? 0 : nextMs;
}

/** Whether a claim would do anything: promote a due job, take a job, or mark a job group as full or rate-limited. */
export function hasWork(queue: Queue, wallMs: number): boolean {
  const { scope, nowMs, tables } = queue;
  if (queue.has("delayed", wallMs)) return true;
  if (!mayStart(queue)) return false;
  return hasUngrouped(queue) || tables.groups.firstScore({ scope, list: "ready", maxScore: nowMs }) !== undefined;
}

export function hasUngrouped(queue: Queue): boolean {
  return queue.has("waiting", GROUPED - 1) || queue.has("prioritized", GROUPED - 1);
}
