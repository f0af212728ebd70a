import { decode } from "../machine/variants.ts";
import type { JobView } from "./fields.ts";
import { noteBytes, type Queue } from "./queue.ts";
import { type Job, jobBody } from "./records.ts";

export function toJobView(queue: Queue, job: Job): JobView {
  const { name, data, options } = decode(jobBody, queue.tables.jobs.body(job));
  const { head } = job;
  return {
    id: job.id,
    state: job.list,
    name,
    data,
    options,
    timestamp: head.timestamp,
    delayMs: head.delayMs,
    priority: head.priority,
    attemptsStarted: head.attemptsStarted,
    attemptsMade: head.attemptsMade,
    stalls: head.stalls,
    processedOn: head.processedOn,
    finishedOn: head.finishedOn,
    processedBy: head.processedBy,
    progress: head.progress,
    returnValue: head.returnValue,
    failedReason: head.failedReason,
    stacktrace: head.stacktrace,
    deferredFailure: head.deferredFailure,
    parent: head.parent,
    deduplicationId: head.deduplicationId,
    scheduler: head.scheduler,
  };
}

/** About the size of the view's encoding. A character of its texts may take three bytes. */
export function viewBytes(view: JobView): number {
  const { id, name, processedBy, deferredFailure, deduplicationId, scheduler, parent } = view;
  const texts = [id, name, processedBy, deferredFailure, deduplicationId, scheduler, parent?.queue, parent?.id];
  const characters = texts.reduce((sum, text) => sum + (text?.length ?? 0), 0);
  return 3 * characters + view.data.length + view.options.length + noteBytes(view);
}
