import { capability } from "../kernel/feature-level.ts";
import { countId, insert, payloadBytes } from "./add.ts";
import type { CommandOf } from "./commands.ts";
import { MAX_MS, type NewJob } from "./fields.ts";
import { erase } from "./moves.ts";
import type { Queue } from "./queue.ts";
import type { Job } from "./records.ts";
import { discard } from "./remove.ts";
import { beyond, BOUND_LIMIT, counted, type JobResult, refuse } from "./results.ts";

// A scheduler has one pending job at a time. The worker that claims that job sends `advanceScheduler` to add the
// following one, so schedulers need no timer.

/** A scheduled job's id contains its due time. If that id is taken, this many later times are tried. */
const MAX_SLOTS = 32;

type Iteration = CommandOf<"setScheduler" | "advanceScheduler" | "restartScheduler">;
type Scheduler = NonNullable<ReturnType<Queue["tables"]["schedulers"]["get"]>>;

export function setScheduler(queue: Queue, command: CommandOf<"setScheduler">): JobResult {
  const { id, name, data, details, everyMs, startMs } = command;
  const { schedulers } = queue.tables;
  const old = schedulers.get(queue.scope, id);
  const bytes = payloadBytes(command) + details.length;
  if (bytes > queue.limits.maxJobBytes) return beyond("maxJobBytes");
  if (old === undefined && schedulers.count({ scope: queue.scope }) >= queue.limits.maxJobSchedulers) {
    return beyond("maxJobSchedulers");
  }
  // Only a new scheduler is refused: applications set their schedulers again at each start, which must work even when
  // the queue or shard is full.
  if (old === undefined && queue.isFull) return beyond(BOUND_LIMIT);
  const refusal = queue.table.lacksRoom({ jobs: 1, records: 1, bytes: 2 * bytes }, old !== undefined);
  if (refusal !== undefined) return refusal;

  const latest = old && queue.job(old.head.jobId);
  const replaced = latest !== undefined && isReplaceable(queue, latest) ? latest : undefined;
  let { nextMs, offsetMs = 0 } = command;
  if (everyMs !== undefined) {
    const previousMs = old?.head.everyMs === everyMs ? old.score : undefined;
    nextMs =
      previousMs === undefined ? firstDue(command, everyMs) : laterDue(previousMs, command.wallMs, everyMs, offsetMs);
    offsetMs ||= nextMs % everyMs;
    if (replaced !== undefined) nextMs = previousMs ?? nextMs;
  }
  let jobId = iterationId(id, nextMs);
  for (let tries = 1; jobId !== replaced?.id && queue.job(jobId) !== undefined; tries++) {
    if (everyMs === undefined && replaced === undefined) return refuse("schedulerCollision");
    if (tries > MAX_SLOTS) return refuse("schedulerSlotsBusy");
    if (everyMs !== undefined) nextMs = Math.min(nextMs + everyMs, MAX_MS);
    // With a cron pattern, the id is taken if the job for that time was promoted early. BullMQ on Redis overwrites that
    // job, but here the new job gets a different id.
    jobId = iterationId(id, everyMs === undefined ? nextMs + tries : nextMs);
  }

  queue.create();
  if (replaced !== undefined) discard(queue, replaced);
  const head = {
    jobId,
    name,
    details,
    everyMs,
    startMs,
    offsetMs: replaced === undefined ? offsetMs : (command.offsetMs ?? old?.head.offsetMs),
    iterations: old?.head.iterations ?? 1,
  };
  schedulers.put({ scope: queue.scope, id, list: "all", score: nextMs, head, body: data });
  return addIteration(queue, command, { id: jobId, name, data }, nextMs);
}

function iterationId(scheduler: string, dueMs: number): string {
  return `repeat:${scheduler}:${dueMs}`;
}

/** In a paused queue, BullMQ keeps the scheduler's old waiting job as well as the new one, and its tests check that. */
function isReplaceable(queue: Queue, { list }: Job): boolean {
  return list === "delayed" || list === "prioritized" || (list === "waiting" && !queue.head.isPaused);
}

export function advanceScheduler(queue: Queue, command: CommandOf<"advanceScheduler">): JobResult {
  const { id, wallMs } = command;
  const scheduler = queue.tables.schedulers.get(queue.scope, id);
  if (scheduler?.head.jobId !== command.producer) return counted(0);
  const { everyMs, offsetMs = 0 } = scheduler.head;
  const nextMs = everyMs === undefined ? command.nextMs : laterDue(scheduler.score, wallMs, everyMs, offsetMs);
  let jobId = iterationId(id, nextMs);
  // If `setScheduler` has passed over the id of a promoted job, the following times may have been promoted too. Any
  // other collision ends the scheduler, as BullMQ's tests demand.
  if (
    command.producer !== iterationId(id, scheduler.score) &&
    queue.table.supports(capability.schedulersPassTakenIds)
  ) {
    for (let tries = 1; tries <= MAX_SLOTS && queue.job(jobId) !== undefined; tries++) {
      jobId = iterationId(id, nextMs + tries);
    }
  }
  if (queue.job(jobId) !== undefined) {
    queue.emit({ event: "duplicated", jobId });
    return counted(0);
  }
  return addNext(queue, scheduler, command, jobId, nextMs);
}

/** Intervals whose jobs exist, because they were run early, are passed over. For a pattern, the sender does that. */
export function restartScheduler(queue: Queue, command: CommandOf<"restartScheduler">): JobResult {
  const { id, wallMs } = command;
  const scheduler = queue.tables.schedulers.get(queue.scope, id);
  if (scheduler?.score !== command.lastMs || !hasFinished(queue.job(scheduler.head.jobId))) return counted(0);
  const { everyMs, offsetMs = 0 } = scheduler.head;
  let nextMs = everyMs === undefined ? command.nextMs : laterDue(scheduler.score, wallMs, everyMs, offsetMs);
  for (let tries = 1; queue.job(iterationId(id, nextMs)) !== undefined; tries++) {
    if (everyMs === undefined || tries > MAX_SLOTS) return refuse("schedulerSlotsBusy");
    nextMs = Math.min(nextMs + everyMs, MAX_MS);
  }
  return addNext(queue, scheduler, command, iterationId(id, nextMs), nextMs);
}

function hasFinished(job: Job | undefined): boolean {
  return job === undefined || job.list === "completed" || job.list === "failed";
}

function addNext(queue: Queue, scheduler: Scheduler, command: Iteration, jobId: string, nextMs: number): JobResult {
  const { id } = command;
  const { schedulers } = queue.tables;
  const { name, iterations } = scheduler.head;
  const data = schedulers.body(scheduler);
  const bytes = payloadBytes({ name, data, options: command.options });
  // Allow some slack: a later job's options are a little longer than those of the first job, which met the exact limit.
  if (bytes > queue.limits.maxJobBytes + queue.limits.maxJobNoteBytes) return beyond("maxJobBytes");
  const refusal = queue.table.lacksRoom({ jobs: 1, bytes }, true);
  if (refusal !== undefined) return refusal;
  const head = { ...scheduler.head, jobId, iterations: iterations + 1 };
  schedulers.put({ scope: queue.scope, id, list: "all", score: nextMs, head });
  return addIteration(queue, command, { id: jobId, name, data }, nextMs);
}

export function removeScheduler(queue: Queue, { id }: CommandOf<"removeScheduler">): JobResult {
  const scheduler = queue.tables.schedulers.get(queue.scope, id);
  if (scheduler === undefined) return counted(0);
  queue.tables.schedulers.delete(queue.scope, id);
  const job = queue.job(scheduler.head.jobId);
  if (job?.list === "delayed") {
    erase(queue, job);
    queue.emit({ event: "removed", jobId: job.id, prev: "delayed" });
  }
  return counted(1);
}

function firstDue({ wallMs, startMs, offsetMs = 0 }: CommandOf<"setScheduler">, everyMs: number): number {
  if (startMs !== undefined) return Math.max(startMs, wallMs);
  return offsetMs > 0 ? nextSlot(wallMs, everyMs, offsetMs) : wallMs;
}

/** The due time that follows `previousMs`. Intervals that have already passed are skipped. */
function laterDue(previousMs: number, wallMs: number, everyMs: number, offsetMs: number): number {
  return previousMs + everyMs < wallMs ? nextSlot(wallMs, everyMs, offsetMs) : Math.min(previousMs + everyMs, MAX_MS);
}

function nextSlot(wallMs: number, everyMs: number, offsetMs: number): number {
  const slotMs = wallMs - (wallMs % everyMs) + offsetMs;
  return Math.min(slotMs > wallMs ? slotMs : slotMs + everyMs, MAX_MS);
}

function addIteration(
  queue: Queue,
  command: Iteration,
  template: Pick<NewJob, "id" | "name" | "data">,
  dueMs: number,
): JobResult {
  const { id } = template;
  const delayMs = Math.max(0, dueMs - command.wallMs);
  const job: NewJob = {
    ...template,
    queue: queue.name,
    options: command.options,
    timestamp: command.wallMs,
    delayMs,
    priority: command.priority,
    lifo: command.lifo,
    waitsForChildren: false,
    parent: undefined,
    group: command.group,
    scheduler: command.id,
    deduplication: undefined,
  };
  countId(queue);
  insert(queue, job, id);
  return { type: "scheduled", id, delayMs };
}
