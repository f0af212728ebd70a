/** What a worker does with a claimed job. The job's options decide what follows, as in BullMQ's `moveToFailed`. */
import { ApiError, badField } from "../../../../../api/errors.ts";
import { toCount } from "../../../../../api/job-options/numbers.ts";
import { chooseRetention } from "../../../../../api/job-options/stored.ts";
import { completeJob, completeJobs, extendJob, failJob, releaseJob } from "../../../../../api/job-queue/work.ts";
import { shownName } from "../../../../../api/names.ts";
import type { OperationInput, OperationOutput } from "../../../../../api/operation.ts";
import { DEFAULT_CANCELLATION } from "../../../../../core/jobs/active.ts";
import type { CommandOf } from "../../../../../core/jobs/commands.ts";
import type { FinishedState, JobView } from "../../../../../core/jobs/fields.ts";
import type { AnswerOf } from "../../../../../core/jobs/queries.ts";
import type { JobResult, RefusalReason } from "../../../../../core/jobs/results.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import { checkSize, type JobQueue, type JobRequest, type OpenJobQueue, requestOf } from "./job-queue.ts";
import {
  attemptsOf,
  backoffMs,
  backoffOf,
  type BullmqOptions,
  decodeObject,
  encodeJson,
  encodeText,
} from "./options.ts";
import { stayListed } from "./upkeep.ts";
import { tracesOf } from "./views.ts";

/**
 * JSON needs at most six bytes per character, so a failure reason or a stack trace of this length always fits
 * `maxJobNoteBytes`.
 */
const MAX_NOTE_CHARACTERS = Math.floor(limits.maxJobNoteBytes / 7);

type Command<Type extends "finish" | "postpone" | "requeue" | "giveBack"> = Type extends unknown
  ? Omit<CommandOf<Type>, "queue">
  : never;
type Held = { readonly id: string; readonly token: string };
type Attempt = AnswerOf<"attempt"> & { readonly job: JobView };
type Failure = { readonly reason: string; readonly stack?: string | undefined };

/** A command that ends an attempt, and the state in which it leaves the job. */
interface Ending {
  readonly command: Command<"finish" | "postpone" | "requeue" | "giveBack">;
  readonly outcome: Pick<OperationOutput<typeof failJob>, "state" | "due_at_ms">;
}

export function settlementOperations(register: Register, open: OpenJobQueue): void {
  register(completeJob, async (input, context) => {
    const queue = open(input.queue);
    const request = requestOf(completeJob, input, context, true);
    const command = await completion(queue, input, "result");
    return settle(queue, input, request, command && { command, outcome: { state: "completed" } });
  });

  register(completeJobs, async (input) => {
    const queue = open(input.queue);
    const commands = await Promise.all(input.jobs.map((job, at) => completion(queue, job, `jobs.${at}.result`)));
    const outcomes = (await queue.runAll(commands.filter((command) => command !== undefined))).values();
    const results = commands.map((command) => (command ? batchResult(outcomes.next().value) : "stale_attempt"));
    return { queue: queue.key, results };
  });

  register(failJob, async (input, context) => {
    const request = requestOf(failJob, input, context, true);
    const queue = open(input.queue);
    const attempt = await findAttempt(queue, input, "query");
    return settle(queue, input, request, attempt && afterFailure(attempt, input, queue.clock.wallMs()));
  });

  register(releaseJob, async (input, context) => {
    const request = requestOf(releaseJob, input, context, true);
    const queue = open(input.queue);
    const attempt = await findAttempt(queue, input, "query");
    return settle(queue, input, request, attempt && afterRelease(attempt, input, queue.clock.wallMs()));
  });

  register(extendJob, async (input, context) => {
    const { id, token, progress } = input;
    checkSize("progress", progress?.bytes.length ?? 0, "maxJobNoteBytes");
    const queue = open(input.queue);
    const command = { type: "extend", locks: [{ id, token }], lockMs: input.visibility } as const;
    const { result } = await queue.run(command, requestOf(extendJob, input, context, true));
    if (result.type !== "ids" || result.ids.length > 0) throw staleAttempt();
    const { job, cancellation } = await queue.peek({ type: "attempt", id, token });
    if (job !== undefined) {
      if (progress !== undefined) await queue.run({ type: "setProgress", id, progress: progress.bytes });
      await stayListed(queue, job.processedBy ?? "");
    }
    return {
      queue: queue.key,
      id,
      state: "active" as const,
      cancelled: cancellation !== undefined,
      reason: cancellation,
    };
  });
}

/** @returns undefined if the token does not hold the job */
async function completion(
  queue: JobQueue,
  held: Held & Pick<OperationInput<typeof completeJob>, "result">,
  resultField: string,
): Promise<Command<"finish"> | undefined> {
  const value = held.result?.bytes ?? encodeText("null");
  checkSize(resultField, value.length, "maxJobBytes");
  const attempt = (await findAttempt(queue, held, "peek")) ?? (await findAttempt(queue, held, "query"));
  return attempt && finish(attempt.job, held.token, "completed", value, queue.clock.wallMs());
}

function batchResult(result: JobResult | undefined): OperationOutput<typeof completeJobs>["results"][number] {
  if (result === undefined || result.type === "limit") return "limit";
  if (result.type !== "refused") return "completed";
  return concernsChildren(result.reason) ? "wrong_job_state" : "stale_attempt";
}

/** @param ending is undefined if the token does not hold the job */
async function settle(
  queue: JobQueue,
  held: Held,
  request: JobRequest,
  ending: Ending | undefined,
): Promise<OperationOutput<typeof failJob>> {
  const receipt = await (ending
    ? queue.run(ending.command, request, JSON.stringify(ending.outcome))
    : queue.replay(request));
  if (receipt === undefined) throw staleAttempt();
  if (receipt.result.type === "refused") throw refusalError(receipt.result.reason);
  return { queue: queue.key, id: held.id, ...(JSON.parse(receipt.memo) as Ending["outcome"]) };
}

/**
 * A job's options and its count of attempts do not change while a token holds it. So a replica that knows the token
 * needs a read barrier only to learn of a cancellation.
 */
async function findAttempt(queue: JobQueue, { id, token }: Held, read: "peek" | "query"): Promise<Attempt | undefined> {
  const { job, ...rest } = await queue[read]({ type: "attempt", id, token });
  return job && { ...rest, job };
}

function afterRelease(
  { job, cancellation }: Attempt,
  { id, token, delay: delayMs }: OperationInput<typeof releaseJob>,
  wallMs: number,
): Ending {
  if (cancellation !== undefined) {
    const reason = cancellation || DEFAULT_CANCELLATION;
    return { command: finalFailure(job, token, { reason }, wallMs), outcome: { state: "failed" } };
  }
  if (delayMs === 0) return { command: { type: "giveBack", id, token }, outcome: { state: "waiting" } };
  const unchanged = { failedReason: undefined, stacktrace: undefined, countsAttempt: false, next: undefined };
  return { command: { type: "postpone", id, token, wallMs, delayMs, ...unchanged }, outcome: { state: "delayed" } };
}

function afterFailure({ job, cancellation }: Attempt, input: OperationInput<typeof failJob>, wallMs: number): Ending {
  const { id, token, retry = true } = input;
  const options: BullmqOptions = decodeObject(job.options);
  const attempt = job.attemptsMade + 1;
  if (!retry || cancellation !== undefined || attempt >= attemptsOf(options)) {
    return { command: finalFailure(job, token, input, wallMs), outcome: { state: "failed" } };
  }
  const delayMs = input.delay ?? backoffMs(options, attempt, Math.random());
  if (delayMs === undefined) {
    const strategy = shownName(String(backoffOf(options)?.type));
    throw badField("delay", `is required, because only a BullMQ Worker can compute the job's backoff ${strategy}`);
  }
  const common = { id, token, wallMs, ...failureNotes(job, input) };
  if (delayMs === 0) {
    return { command: { type: "requeue", ...common, lifo: Boolean(options.lifo) }, outcome: { state: "waiting" } };
  }
  return {
    command: { type: "postpone", ...common, delayMs, countsAttempt: true, next: undefined },
    outcome: { state: "delayed", due_at_ms: wallMs + delayMs },
  };
}

/** Fails a job without a further attempt. */
export function finalFailure(job: JobView, token: string, failure: Failure, wallMs: number): Command<"finish"> {
  const { failedReason, stacktrace } = failureNotes(job, failure);
  return { ...finish(job, token, "failed", failedReason, wallMs), stacktrace };
}

function finish(
  job: JobView,
  token: string,
  state: FinishedState,
  value: Uint8Array,
  wallMs: number,
): Command<"finish"> {
  const options: BullmqOptions = decodeObject(job.options);
  const retention = chooseRetention(state === "completed" ? options.removeOnComplete : options.removeOnFail, undefined);
  return {
    type: "finish",
    id: job.id,
    token,
    wallMs,
    state,
    value,
    attempts: attemptsOf(options),
    ...retention,
    // These workers have no `metrics` option. A lower number would trim the history that BullMQ's Workers keep.
    metricsPoints: limits.maxJobMetricsPoints,
    stacktrace: undefined,
    next: undefined,
  };
}

/**
 * Builds the stored reason and stack traces. Failing a job must never be refused for size, so long texts are truncated
 * and the oldest stack traces are dropped.
 */
function failureNotes(job: JobView, { reason, stack }: Failure): { failedReason: Uint8Array; stacktrace: Uint8Array } {
  const options: BullmqOptions = decodeObject(job.options);
  const all = stack === undefined ? tracesOf(job) : [...tracesOf(job), stack.slice(0, MAX_NOTE_CHARACTERS)];
  let traces = all.slice(Math.max(0, all.length - (toCount(options.stackTraceLimit) ?? Infinity)));
  while (encodeJson(traces).length > limits.maxJobNoteBytes) traces = traces.slice(Math.ceil(traces.length / 4));
  return { failedReason: encodeText(reason.slice(0, MAX_NOTE_CHARACTERS)), stacktrace: encodeJson(traces) };
}

function staleAttempt(): ApiError {
  return new ApiError("stale_attempt", {
    message:
      "The token does not hold this job: the attempt has already ended, its visibility has run out, or the token is of another job.",
  });
}

function concernsChildren(reason: RefusalReason): boolean {
  return reason === "pendingChildren" || reason === "failedChildren";
}

function refusalError(reason: RefusalReason): ApiError {
  if (!concernsChildren(reason)) return staleAttempt();
  const children = reason === "pendingChildren" ? "unfinished children" : "a failed child";
  return new ApiError("wrong_job_state", {
    message: `The job has ${children}, so it cannot complete: fail it instead.`,
  });
}
