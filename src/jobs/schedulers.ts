import { countId, insert, sizeOf } from "./add.ts";
import type { CommandOf } from "./commands.ts";
import { MAX_MS, type NewJob } from "./fields.ts";
import { erase } from "./moves.ts";
import type { Queue } from "./queue.ts";
import type { Job } from "./records.ts";
import { discard, iterationId } from "./remove.ts";
import { beyond, counted, type JobResult, refuse } from "./results.ts";

// A scheduler has one next job. The worker that takes it asks for the one after it, so nothing here has a timer.

/** How many later intervals a new job tries if its id is taken. */
const MAX_SLOTS = 32;

type Iteration = CommandOf<"setScheduler"> | CommandOf<"advanceScheduler">;

export function setScheduler(queue: Queue, command: CommandOf<"setScheduler">): JobResult {
  const { id, name, data, details, everyMs, startMs } = command;
  const { schedulers } = queue.tables;
  const old = schedulers.get(queue.scope, id);
  const bytes = sizeOf(command) + details.length;
  if (bytes > queue.limits.maxJobBytes) return beyond("maxJobBytes");
  if (old === undefined && schedulers.count({ scope: queue.scope }) >= queue.limits.maxJobSchedulers) {
    return beyond("maxJobSchedulers");
  }
  // Applications set their schedulers at each start, which a full shard must not prevent.
  const refusal = queue.table.lacksRoom({ jobs: 1, records: 1, bytes: 2 * bytes }, old !== undefined);
  if (refusal !== undefined) return refusal;

  const latest = old && queue.job(iterationId(id, old.score));
  const replaced = latest !== undefined && isUnstarted(latest) ? latest : undefined;
  let { nextMs, offsetMs = 0 } = command;
  if (everyMs !== undefined) {
    const previousMs = old?.head.everyMs === everyMs ? old.score : undefined;
    nextMs =
      previousMs === undefined ? firstDue(command, everyMs) : laterDue(previousMs, command.wallMs, everyMs, offsetMs);
    offsetMs ||= nextMs % everyMs;
    if (replaced !== undefined) nextMs = previousMs ?? nextMs;
  }
  const occupant = (): Job | undefined => {
    const job = queue.job(iterationId(id, nextMs));
    return job?.id === replaced?.id ? undefined : job;
  };
  for (let tries = 0; everyMs !== undefined && occupant() !== undefined; tries++) {
    if (tries === MAX_SLOTS) return refuse("schedulerSlotsBusy");
    nextMs = Math.min(nextMs + everyMs, MAX_MS);
  }
  // The job that was promoted and has run ahead of its time gives way, unless it is still running.
  const early = occupant();
  if (early !== undefined && (replaced === undefined || early.list === "active")) return refuse("schedulerCollision");

  queue.create();
  for (const each of [replaced, early]) {
    const current = each && queue.job(each.id);
    if (current !== undefined) discard(queue, current);
  }
  const head = {
    name,
    details,
    everyMs,
    startMs,
    offsetMs: replaced === undefined ? offsetMs : (command.offsetMs ?? old?.head.offsetMs),
    iterations: old?.head.iterations ?? 1,
  };
  schedulers.put({ scope: queue.scope, id, list: "all", score: nextMs, head, body: data });
  return addIteration(queue, command, { name, data }, nextMs);
}

function isUnstarted({ list }: Job): boolean {
  return list === "delayed" || list === "waiting" || list === "prioritized";
}

export function advanceScheduler(queue: Queue, command: CommandOf<"advanceScheduler">): JobResult {
  const { id, wallMs } = command;
  const { schedulers } = queue.tables;
  const scheduler = schedulers.get(queue.scope, id);
  if (scheduler === undefined || command.producer !== iterationId(id, scheduler.score)) return counted(0);
  const { name, everyMs, offsetMs = 0, iterations } = scheduler.head;
  const nextMs = everyMs === undefined ? command.nextMs : laterDue(scheduler.score, wallMs, everyMs, offsetMs);
  if (queue.job(iterationId(id, nextMs)) !== undefined) {
    queue.emit({ event: "duplicated", jobId: iterationId(id, nextMs) });
    return counted(0);
  }
  const data = schedulers.body(scheduler);
  const bytes = sizeOf({ name, data, options: command.options });
  // The options of a later job are a little longer than those of the first, which passed the exact limit.
  if (bytes > queue.limits.maxJobBytes + queue.limits.maxJobNoteBytes) return beyond("maxJobBytes");
  const refusal = queue.table.lacksRoom({ jobs: 1, bytes }, true);
  if (refusal !== undefined) return refusal;
  const head = { ...scheduler.head, iterations: iterations + 1 };
  schedulers.put({ scope: queue.scope, id, list: "all", score: nextMs, head });
  return addIteration(queue, command, { name, data }, nextMs);
}

export function removeScheduler(queue: Queue, { id }: CommandOf<"removeScheduler">): JobResult {
  const scheduler = queue.tables.schedulers.get(queue.scope, id);
  if (scheduler === undefined) return counted(0);
  queue.tables.schedulers.delete(queue.scope, id);
  const job = queue.job(iterationId(id, scheduler.score));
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

/** Intervals that have passed are skipped. */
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
  template: Pick<NewJob, "name" | "data">,
  dueMs: number,
): JobResult {
  const id = iterationId(command.id, dueMs);
  const delayMs = Math.max(0, dueMs - command.wallMs);
  const job: NewJob = {
    ...template,
    queue: queue.name,
    id,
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
