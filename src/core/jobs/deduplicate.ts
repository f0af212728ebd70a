import type { NewJob } from "./fields.ts";
import { delay, erase } from "./moves.ts";
import type { Queue } from "./queue.ts";
import { FOREVER, type Job } from "./records.ts";

type Deduplication = NonNullable<NewJob["deduplication"]>;

/** The row of a deduplication id that has not expired. */
export function findDeduplication(queue: Queue, id: string): { jobId: string; endsMs: number } | undefined {
  const row = queue.tables.deduplications.get(queue.scope, id);
  return row !== undefined && row.score > queue.nowMs ? { jobId: row.head, endsMs: row.score } : undefined;
}

/**
 * Applies the option `deduplication` of a job that is about to be added as `jobId`.
 *
 * @returns the id of the existing job that it duplicates, or undefined if the caller must add the job
 */
export function deduplicate(queue: Queue, job: NewJob, jobId: string, rule: Deduplication): string | undefined {
  const held = findDeduplication(queue, rule.id);
  const holder = held && queue.job(held.jobId);
  const announce = (kept: string, dropped: string): number =>
    queue.emit({ event: "deduplicated", jobId: kept, deduplicationId: rule.id, deduplicatedJobId: dropped });
  if (held === undefined || (holder === undefined && held.endsMs === FOREVER)) {
    if (held !== undefined) queue.tables.successors.delete(queue.scope, rule.id);
    hold(queue, rule, jobId);
    return undefined;
  }
  const replaces = rule.replace && !job.waitsForChildren;
  if (replaces && holder?.list === "delayed") {
    erase(queue, holder);
    queue.emit({ event: "removed", jobId: holder.id, prev: "delayed" });
    announce(jobId, holder.id);
    queue.tables.successors.delete(queue.scope, rule.id);
    hold(queue, rule, jobId, rule.extend ? undefined : held.endsMs);
    return undefined;
  }
  if (rule.keepLastIfActive && holder?.list === "active") {
    queue.tables.successors.put({ scope: queue.scope, id: rule.id, list: "all", head: { ...job, id: jobId } });
    hold(queue, rule, holder.id);
    announce(holder.id, jobId);
  } else if (!replaces) {
    if (rule.extend && rule.ttlMs > 0) hold(queue, rule, held.jobId);
    announce(held.jobId, jobId);
    const reschedules = rule.reschedule && !job.waitsForChildren;
    if (reschedules && holder?.list === "delayed") delay(queue, holder, job.timestamp, job.delayMs);
  }
  return held.jobId;
}

function hold(queue: Queue, rule: Deduplication, jobId: string, endsMs = queue.nowMs + rule.ttlMs): void {
  const score = rule.keepLastIfActive || rule.ttlMs === 0 ? FOREVER : endsMs;
  queue.tables.deduplications.put({ scope: queue.scope, id: rule.id, list: "all", score, head: jobId });
}

/**
 * Frees the deduplication id of a job that has finished.
 *
 * @returns the duplicate that `keepLastIfActive` saved while the job ran, which the caller must add
 */
export function passDeduplication(queue: Queue, job: Job): NewJob | undefined {
  const id = job.head.deduplicationId;
  if (id === undefined) return undefined;
  const { scope, tables } = queue;
  const held = findDeduplication(queue, id);
  if (held?.jobId === job.id && held.endsMs === FOREVER) tables.deduplications.delete(scope, id);
  const successor = tables.successors.get(scope, id)?.head;
  if (successor?.deduplication === undefined) return undefined;
  tables.successors.delete(scope, id);
  // Another job may have taken the saved duplicate's id in the meantime.
  if (queue.job(successor.id) !== undefined) return undefined;
  hold(queue, successor.deduplication, successor.id);
  return successor;
}

/** Frees the deduplication id of a job that is removed, whatever its TTL. */
export function freeDeduplication(queue: Queue, job: Job): void {
  const id = job.head.deduplicationId;
  if (id === undefined || findDeduplication(queue, id)?.jobId !== job.id) return;
  queue.tables.deduplications.delete(queue.scope, id);
  queue.tables.successors.delete(queue.scope, id);
}
