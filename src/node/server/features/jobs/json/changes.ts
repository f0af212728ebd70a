/** The handlers that change one job without the token of a claim, and those that pause a queue. */
import { ApiError } from "../../../../../api/errors.ts";
import { toCount } from "../../../../../api/job-options/numbers.ts";
import {
  appendJobLog,
  cancelJob,
  pauseJobs,
  promoteJob,
  removeJob,
  resumeJobs,
  retryJob,
  setJobData,
} from "../../../../../api/job-queue/jobs.ts";
import type { OperationInput } from "../../../../../api/operation.ts";
import type { JobResult, RefusalReason } from "../../../../../core/jobs/results.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { checkSize, type JobQueue, type JobRequest, type OpenJobQueue, requestOf } from "./job-queue.ts";
import { type BullmqOptions, decodeObject, encodeText } from "./options.ts";
import { showVersion } from "./views.ts";

export function changeOperations(register: Register, open: OpenJobQueue): void {
  stateOperations(register, open);

  register(setJobData, async (input, context) => {
    const { id, data } = input;
    checkSize("data", data.bytes.length, "maxJobBytes");
    const queue = open(input.queue);
    const { result, memo } = await queue.runOn(
      { type: "setData", id, data: data.bytes },
      input.if_version,
      requestOf(setJobData, input, context),
      (view) => showVersion({ ...view, data: data.bytes }),
    );
    if (result.type === "refused") throw queue.notFound(id);
    return { queue: queue.key, id, status: "changed" as const, version: memo || undefined };
  });

  register(appendJobLog, async (input, context) => {
    const { id } = input;
    const row = encodeText(input.row);
    checkSize("row", row.length, "maxJobNoteBytes");
    const queue = open(input.queue);
    const { job } = await queue.query({ type: "job", id });
    const options: BullmqOptions = job === undefined ? {} : decodeObject(job.view.options);
    const keep = toCount(options.keepLogs) || undefined;
    const { result } = await queue.run({ type: "log", id, row, keep }, requestOf(appendJobLog, input, context));
    if (result.type !== "count") throw queue.notFound(id);
    return { queue: queue.key, id, total: result.count };
  });

  for (const operation of [pauseJobs, resumeJobs]) {
    register(operation, async (input, context) => {
      const queue = open(input.queue);
      const paused = operation === pauseJobs;
      if (!paused && !(await queue.exists())) return { queue: queue.key, paused };
      await queue.run({ type: "pause", paused }, requestOf(operation, input, context));
      return { queue: queue.key, paused };
    });
  }
}

function stateOperations(register: Register, open: OpenJobQueue): void {
  register(retryJob, async (input, context) => {
    const { id, reset_attempts: resets } = input;
    const request = requestOf(retryJob, input, context);
    const queue = open(input.queue);
    for (const state of ["failed", "completed"] as const) {
      const command = { type: "retry", id, state, lifo: false, resetsMade: resets, resetsStarted: resets } as const;
      const { result } = await queue.runOn(command, input.if_version, request);
      if (result.type !== "refused") return { queue: queue.key, id, state: "waiting" as const };
    }
    throw await queue.wrongState(id, "Only a failed or completed job can be retried.");
  });

  register(promoteJob, async (input, context) => {
    const { id } = input;
    const queue = open(input.queue);
    const { result } = await queue.runOn(
      { type: "promote", id },
      input.if_version,
      requestOf(promoteJob, input, context),
    );
    if (result.type === "refused") throw await queue.wrongState(id, "Only a delayed job can be promoted.");
    return { queue: queue.key, id, state: "waiting" as const };
  });

  register(cancelJob, async (input, context) => {
    const { id, reason } = input;
    const queue = open(input.queue);
    const { result } = await queue.runOn(
      { type: "cancel", id, reason },
      input.if_version,
      requestOf(cancelJob, input, context),
    );
    if (result.type === "count" && result.count > 0) return { queue: queue.key, id, status: "cancelling" as const };
    throw await queue.wrongState(id, "Only an active job can be cancelled: remove this one instead.");
  });

  register(removeJob, async (input, context) => {
    const queue = open(input.queue);
    await remove(queue, input, requestOf(removeJob, input, context));
    return { queue: queue.key, id: input.id, status: "removed" as const };
  });
}

async function remove(queue: JobQueue, input: OperationInput<typeof removeJob>, request: JobRequest): Promise<void> {
  const { id, let_parent_run: letsParentRun = false } = input;
  const hasGuards = await queue.hasGuards();
  const command = hasGuards
    ? ({ type: "removeJob", id, letsParentRun } as const)
    : ({ type: "remove", id, what: "tree" } as const);
  // Check that the job exists first, because the result of `remove` does not tell a removed job from a missing one.
  const { state } = await queue.query({ type: "state", id });
  if (!hasGuards && !letsParentRun) await queue.refuseFlows([id], "single");
  const receipt = await (state === undefined ? queue.replay(request) : queue.runOn(command, input.if_version, request));
  let result = receipt?.result;
  if (result === undefined || isMissing(result)) throw queue.notFound(id);
  while (result.type === "ids" && result.more) ({ result } = await queue.run(command));
  if (result.type === "refused" && !isMissing(result)) throw removalError(result.reason);
}

function isMissing(result: JobResult): boolean {
  return result.type === "refused" && result.reason === "missingJob";
}

function removalError(reason: RefusalReason): ApiError {
  if (reason === "awaitedByParent") {
    const message =
      "The job's parent waits for it, and would run without it. Retry the job or remove its parent, or else confirm with let_parent_run.";
    return new ApiError("wrong_job_state", { message, details: { needs: "let_parent_run" } });
  }
  const message =
    reason === "belongsToScheduler"
      ? "The job is the next one of its scheduler: remove the scheduler instead."
      : "The job or one of its children is running: cancel it, and remove it once it has ended.";
  return new ApiError("wrong_job_state", { message });
}
