import { decode, encode } from "../machine/variants.ts";
import { payloadBytes } from "./add.ts";
import type { CommandOf } from "./commands.ts";
import { relink } from "./flows.ts";
import { byOption, type Changes, delay, enqueue, line, update } from "./moves.ts";
import type { Queue } from "./queue.ts";
import { type Job, jobBody } from "./records.ts";
import { beyond, counted, type JobResult, refuse } from "./results.ts";

// The commands that change a single job and do not require its lock.

export function setData(queue: Queue, job: Job, { data }: CommandOf<"setData">): JobResult {
  const old = decode(jobBody, queue.tables.jobs.body(job));
  const body = { ...old, data };
  const bytes = payloadBytes(body);
  queue.countWork(bytes);
  if (bytes > queue.limits.maxJobBytes) return beyond("maxJobBytes");
  const refusal = lacksRoomToGrow(queue, old.data, data);
  if (refusal === undefined) queue.tables.jobs.update(job, job.head, encode(jobBody, body));
  return refusal ?? counted(0);
}

export function setProgress(queue: Queue, job: Job, { progress }: CommandOf<"setProgress">): JobResult {
  if (progress.length > queue.limits.maxJobNoteBytes) return beyond("maxJobNoteBytes");
  const refusal = lacksRoomToGrow(queue, job.head.progress, progress);
  if (refusal !== undefined) return refusal;
  update(queue, job, { progress });
  queue.emit({ event: "progress", jobId: job.id, data: progress });
  return counted(0);
}

/**
 * Allows growth a little beyond the shard's limits. Otherwise a running job would fail on a full shard just because it
 * reports progress or updates its data.
 */
function lacksRoomToGrow(queue: Queue, old: Uint8Array | undefined, value: Uint8Array): JobResult | undefined {
  const bytes = value.length - (old?.length ?? 0);
  return bytes > 0 ? queue.table.lacksRoom({ bytes }, true) : undefined;
}

/**
 * If the job's log is far longer than `keep`, deletes one batch of old rows and returns undefined, so that the sender
 * repeats the command. The command itself runs once the excess fits in one step (rule J5).
 */
export function logInSteps(queue: Queue, job: Job, command: CommandOf<"log">): JobResult | undefined {
  const { table, tables, limits } = queue;
  const own = { scope: job.head.serial };
  const excess = command.keep === undefined || !table.rules.runsMaintenance ? 0 : tables.logs.count(own) - command.keep;
  if (excess <= limits.maxJobsPerStep) return log(queue, job, command);
  const refusal = command.row && checkLogRow(queue, command.row, command.keep ?? 0);
  if (refusal === undefined) table.work += tables.logs.deleteFirst(own, limits.maxJobsPerStep);
  return refusal;
}

/**
 * Returns an error if a job's log has no room for the row.
 *
 * @param count the number of rows that the log would then have
 */
function checkLogRow({ table, limits }: Queue, row: Uint8Array, count: number): JobResult | undefined {
  if (row.length > limits.maxJobNoteBytes) return beyond("maxJobNoteBytes");
  if (count > limits.maxJobLogRows) return beyond("maxJobLogRows");
  return table.lacksRoom({ records: 1, bytes: row.length }, true);
}

export function log(queue: Queue, job: Job, { row, keep = Infinity }: CommandOf<"log">): JobResult {
  const { table, tables } = queue;
  const scope = job.head.serial;
  let count = tables.logs.count({ scope });
  if (row !== undefined) {
    const refusal = checkLogRow(queue, row, Math.min(count + 1, keep));
    if (refusal !== undefined) return refusal;
    tables.logs.put({ scope, id: String(table.store.nextSerial()), list: "all", head: {}, body: row });
    count += 1;
  }
  if (count > keep) table.work += tables.logs.deleteFirst({ scope }, count - keep);
  return counted(Math.min(count, keep));
}

export function setDelay(queue: Queue, job: Job, { wallMs, delayMs }: CommandOf<"setDelay">): JobResult {
  if (job.list !== "delayed") return refuse("wrongState");
  delay(queue, job, wallMs, delayMs);
  return counted(0);
}

export function setPriority(queue: Queue, job: Job, { priority, lifo }: CommandOf<"setPriority">): JobResult {
  const isWaiting = job.list === "waiting" || job.list === "prioritized";
  if (isWaiting) line(queue, job, { front: lifo }, { priority, sinceMs: job.head.sinceMs });
  else update(queue, job, { priority });
  return counted(0);
}

export function promote(queue: Queue, job: Job | undefined): JobResult {
  if (job?.list !== "delayed") return refuse("wrongState");
  enqueue(queue, job, {}, { delayMs: 0 });
  return counted(0);
}

export function retry(queue: Queue, job: Job, command: Omit<CommandOf<"retry">, "type" | "queue">): JobResult {
  if (job.list !== command.state) return refuse("wrongState");
  relink(queue, job);
  enqueue(queue, job, byOption(job, command.lifo), {
    ...unfinished(job),
    attemptsMade: command.resetsMade ? 0 : job.head.attemptsMade,
    attemptsStarted: command.resetsStarted ? 0 : job.head.attemptsStarted,
  });
  return counted(0);
}

/** The changes that clear a finished job's outcome when it is retried. */
export function unfinished({ list }: Job): Changes {
  const outcome = list === "failed" ? { failedReason: undefined } : { returnValue: undefined };
  return { ...outcome, processedOn: undefined, finishedOn: undefined };
}
