/** Shows the job table's rows as the JSON API's replies. */
import type { JobStateName, ShownJob } from "../../../../../api/job-queue/fields.ts";
import { type JsonText, jsonText, toJsonText } from "../../../../../api/json-text.ts";
import type { JobState, JobView } from "../../../../../core/jobs/fields.ts";
import { versionOf } from "../../../../../core/jobs/version.ts";
import { attemptsOf, type BullmqOptions, decodeObject, decodeText } from "./options.ts";

export function stateName(state: JobState): JobStateName {
  if (state === "prioritized") return "waiting";
  return state === "waiting-children" ? "waiting_children" : state;
}

/**
 * The job table's lists that hold the jobs of an API state. Without a state: all lists, in the order in which a job
 * passes through them.
 */
export function listsOf(state: JobStateName | undefined): JobState[] {
  if (state === "waiting") return ["waiting", "prioritized"];
  if (state !== undefined) return [state === "waiting_children" ? "waiting-children" : state];
  return ["waiting-children", "delayed", "waiting", "prioritized", "active", "failed", "completed"];
}

/**
 * Returns stored JSON byte for byte. The binary job API can also store other bytes, which are shown as a string. The
 * bytes are copied, because a view would keep its whole page in memory.
 */
export function showJson(bytes: Uint8Array): JsonText {
  return jsonText(new Uint8Array(bytes)) ?? toJsonText(decodeText(bytes));
}

export function tracesOf({ stacktrace }: JobView): string[] {
  const traces = stacktrace && showJson(stacktrace).toJSON();
  return Array.isArray(traces) ? traces.filter((trace) => typeof trace === "string") : [];
}

export function showVersion(view: JobView): string {
  return versionOf(view).toString(36);
}

/** @param score the job's sort key in its list. Pass it if the job may be delayed, because it gives the due time */
export function showJob(prefix: string, view: JobView, score?: number): ShownJob {
  const { state, parent } = view;
  const options: BullmqOptions = decodeObject(view.options);
  const stack = tracesOf(view);
  return {
    id: view.id,
    name: view.name,
    state: stateName(state),
    data: showJson(view.data),
    result: state === "completed" && view.returnValue !== undefined ? showJson(view.returnValue) : undefined,
    reason: view.failedReason && decodeText(view.failedReason),
    stack: stack.length === 0 ? undefined : stack,
    progress: view.progress && showJson(view.progress),
    priority: view.priority,
    attempts: attemptsOf(options),
    attempts_made: view.attemptsMade,
    stalls: view.stalls,
    group: options.group ? String(options.group.id) : undefined,
    deduplication_id: view.deduplicationId,
    scheduler: view.scheduler,
    parent: parent && { queue: `${prefix}:${parent.queue}`, id: parent.id },
    worker: view.processedBy,
    added_at_ms: view.timestamp,
    due_at_ms: state === "delayed" ? score : undefined,
    started_at_ms: view.processedOn,
    finished_at_ms: view.finishedOn,
    options: showJson(view.options),
  };
}
