import { encode } from "../machine/variants.ts";
import { countId, payloadBytes } from "./add.ts";
import { log } from "./change.ts";
import type { CommandOf } from "./commands.ts";
import { findDeduplication, freeDeduplication } from "./deduplicate.ts";
import { findChildKind, link } from "./flows.ts";
import { erase, isLocked, line, place, type Unplaced } from "./moves.ts";
import type { Queue } from "./queue.ts";
import { FOREVER, type Job, jobBody } from "./records.ts";
import { beyond, counted, type JobResult, refuse } from "./results.ts";
import type { ExportedJob, TransferStep } from "./transfer-fields.ts";
import { viewBytes, toJobView } from "./views.ts";

// A job that moves between stores keeps all its fields. No step emits an event or releases a parent, so the jobs of a
// flow can move in any order.

type Step<Type extends TransferStep["type"]> = Extract<TransferStep, { type: Type }>;

export function transfer(queue: Queue, { step }: CommandOf<"transfer">): JobResult {
  if (step.type === "dropScheduler") return counted(Number(queue.tables.schedulers.delete(queue.scope, step.id)));
  if (step.type === "dropJob") return dropJob(queue, step);
  // Only a paused queue accepts copied jobs. Otherwise a delayed copy could bring back a job that has since run here.
  if (!queue.head.isPaused) return refuse("notPaused");
  if (step.type === "job") return putJob(queue, step);
  if (step.type === "scheduler") return putScheduler(queue, step);
  const job = queue.job(step.id);
  if (job === undefined) return refuse("missingJob");
  if (step.type === "log") return putLogRow(queue, job, step);
  return step.type === "child" ? putChild(queue, job, step) : putHold(queue, job, step);
}

function putJob(queue: Queue, { job, group, atMs }: Step<"job">): JobResult {
  const { id, state, name, data, options, ...fields } = job;
  const { maxJobBytes, maxJobNoteBytes } = queue.limits;
  if (queue.job(id) !== undefined) return counted(0);
  if (Math.max(payloadBytes(job), job.returnValue?.length ?? 0) > maxJobBytes) return beyond("maxJobBytes");
  const notes = [job.progress, job.failedReason, job.stacktrace];
  if (notes.some((note) => (note?.length ?? 0) > maxJobNoteBytes)) return beyond("maxJobNoteBytes");
  const refusal = queue.table.lacksRoom({ jobs: 1, records: group === undefined ? 0 : 1, bytes: viewBytes(job) });
  if (refusal !== undefined) return refusal;

  const head = { ...fields, group, serial: queue.table.store.nextSerial(), sinceMs: queue.nowMs, token: undefined };
  const arrived: Unplaced = { id, head, body: encode(jobBody, { name, data, options }) };
  countId(queue);
  queue.countWork(arrived.body.length);
  if (state === "waiting" || state === "prioritized") line(queue, arrived, { ignoresPriority: state === "waiting" });
  else place(queue, arrived, { list: state, score: atMs });
  return counted(1);
}

function putLogRow(queue: Queue, job: Job, { id, index, row }: Step<"log">): JobResult {
  if (queue.tables.logs.count({ scope: job.head.serial }) !== index) return counted(0);
  const result = log(queue, job, { type: "log", queue: queue.name, id, row, keep: undefined });
  return result.type === "count" ? counted(1) : result;
}

function putChild(queue: Queue, job: Job, { child, kind, value }: Step<"child">): JobResult {
  const { table, tables, limits } = queue;
  if (findChildKind({ queue, job }, child) !== undefined) return counted(0);
  if (value.length > limits.maxJobBytes) return beyond("maxJobBytes");
  if (tables.children.count({ scope: job.head.serial }) >= limits.maxJobChildren) return beyond("maxJobChildren");
  const refusal = table.lacksRoom({ records: 1, bytes: value.length });
  if (refusal === undefined) link({ queue, job }, child, kind, value);
  return refusal ?? counted(1);
}

function putHold(queue: Queue, job: Job, { ttlMs, successor }: Step<"hold">): JobResult {
  const { scope, table, tables } = queue;
  const id = job.head.deduplicationId;
  if (id === undefined || findDeduplication(queue, id) !== undefined) return counted(0);
  const bytes = successor === undefined ? 0 : payloadBytes(successor);
  if (bytes > queue.limits.maxJobBytes) return beyond("maxJobBytes");
  const refusal = table.lacksRoom({ records: 2, bytes });
  if (refusal !== undefined) return refusal;
  tables.deduplications.put({ scope, id, list: "all", score: ttlMs ? queue.nowMs + ttlMs : FOREVER, head: job.id });
  // Drop the parent: BullMQ forbids one on a deduplicated job, and the sender's grant for the parent's queue was not
  // checked.
  if (successor) tables.successors.put({ scope, id, list: "all", head: { ...successor, parent: undefined } });
  return counted(1);
}

function putScheduler(queue: Queue, { type: _, id, nextMs, data, ...fields }: Step<"scheduler">): JobResult {
  const { scope, table, tables, limits } = queue;
  if (tables.schedulers.get(scope, id) !== undefined) return counted(0);
  const bytes = payloadBytes({ name: fields.name, data, options: fields.details });
  if (bytes > limits.maxJobBytes) return beyond("maxJobBytes");
  if (tables.schedulers.count({ scope }) >= limits.maxJobSchedulers) return beyond("maxJobSchedulers");
  const refusal = table.lacksRoom({ records: 1, bytes });
  if (refusal !== undefined) return refusal;
  const head = { ...fields, jobId: `repeat:${id}:${nextMs}` };
  tables.schedulers.put({ scope, id, list: "all", score: nextMs, head, body: data });
  return counted(1);
}

function dropJob(queue: Queue, { id, timestamp, maxPending }: Step<"dropJob">): JobResult {
  const job = queue.job(id);
  if (job?.head.timestamp !== timestamp || isLocked(queue, job)) return counted(0);
  if (queue.tables.children.count({ scope: job.head.serial, list: "unprocessed" }) > maxPending) return counted(0);
  erase(queue, job);
  freeDeduplication(queue, job);
  return counted(1);
}

/** @returns the job, and about the size of its encoding */
export function exportJob(queue: Queue, id: string): [ExportedJob | undefined, number] {
  const job = queue.job(id);
  if (job === undefined) return [undefined, 0];
  const { logs, children } = queue.tables;
  const own = { scope: job.head.serial };
  const hold = exportHold(queue, job);
  const exported = {
    job: toJobView(queue, job),
    isLocked: isLocked(queue, job),
    atMs: ["waiting", "prioritized", "active"].includes(job.list) ? 0 : job.score,
    logs: logs.count(own),
    children: children.count(own),
    hold,
  };
  return [exported, viewBytes(exported.job) + (hold?.successor === undefined ? 0 : payloadBytes(hold.successor))];
}

function exportHold(queue: Queue, job: Job): ExportedJob["hold"] {
  const id = job.head.deduplicationId;
  if (id === undefined) return undefined;
  const held = findDeduplication(queue, id);
  if (held?.jobId !== job.id) return undefined;
  const successor = queue.tables.successors.get(queue.scope, id)?.head;
  return { ttlMs: held.endsMs === FOREVER ? 0 : Math.ceil(held.endsMs - queue.nowMs), successor };
}
