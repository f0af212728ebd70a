// What becomes of each job of a batch.
import type { Job } from "bullmq";
import * as bullmq from "bullmq";
import { MufakatError } from "../client/errors.ts";
import type { BatchedJob, BatchJob } from "./batch-types.ts";

/** Tells the Worker that a job has already left `active`, so that it only fetches the next one. */
const MOVED = Object.assign(new Error("The job was moved."), { name: "WaitingError" });
/** The errors with which a processor says that it has moved its job. */
const AFTER_MOVE = ["DelayedError", "WaitingError", "WaitingChildrenError"];

/** One job of a batch, tracked from the Worker's call of the processor until the end of its batch. */
export class Member {
  readonly job: BatchedJob;
  cancellation: { readonly reason: string | undefined } | undefined;
  failure: Error | undefined;
  /** The processor has moved the job out of `active`. `dueMs` is set if it has delayed the job. */
  hasMoved = false;
  dueMs: number | undefined;
  private result: { readonly value: unknown } | undefined;
  /** Created on first use, because a controller for every job would cost more than the rest of the batching. */
  private controller: AbortController | undefined;
  private isCompleted = false;

  constructor(
    job: Job,
    readonly arrivedMs: number,
    private readonly resolve: (result: unknown) => void,
    private readonly reject: (error: Error) => void,
  ) {
    this.job = job as BatchedJob;
    this.job.setAsFailed = (error) => {
      this.refuseIfCompleted("setAsFailed", error);
      this.failure ??= toError(error);
    };
    this.job.setResult = (value) => {
      this.refuseIfCompleted("setResult");
      this.result = { value };
    };
    this.job.getSignal = () => {
      this.controller ??= new AbortController();
      if (this.cancellation !== undefined) this.controller.abort(this.cancellation.reason);
      return this.controller.signal;
    };
    const own = Object.getPrototypeOf(job) as Job;
    job.moveToDelayed = async (timestamp, token) => {
      await own.moveToDelayed.call(job, timestamp, token);
      this.hasMoved = true;
      this.dueMs = timestamp;
    };
    job.moveToWait = async (token) => {
      const limitedMs = await own.moveToWait.call(job, token);
      this.hasMoved = true;
      return limitedMs;
    };
    job.moveToWaitingChildren = async (token, options) =>
      (this.hasMoved = await own.moveToWaitingChildren.call(job, token, options));
  }

  cancel(reason: string | undefined): void {
    this.cancellation ??= { reason };
    this.controller?.abort(reason);
  }

  /** Settles the job's promise. This job's own move, failure or result overrides the outcome of the batch. */
  settle(batchFailure: Error | undefined, batchResult?: unknown): void {
    const failure = this.hasMoved ? MOVED : (this.failure ?? batchFailure);
    this.isCompleted = failure === undefined;
    if (failure !== undefined) this.reject(failure);
    else this.resolve(this.result === undefined ? batchResult : this.result.value);
  }

  private refuseIfCompleted(method: string, cause?: unknown): void {
    if (!this.isCompleted) return;
    const message = `${method} came after the batch processor had returned, so job ${this.job.id} has completed without it. Await the processor's work.`;
    throw new MufakatError("bad_request", message, { cause });
  }
}

/** The job that the processor gets. Delaying or returning it moves all jobs that have no outcome of their own. */
export function toBatchJob(members: readonly Member[]): BatchJob {
  const jobs = members.map(({ job }) => job);
  const undecided = (): Member[] => members.filter(({ hasMoved, failure }) => !hasMoved && failure === undefined);
  // The jobs themselves get no `getBatch`: a listener that calls it for each completed job would see each batch many
  // times.
  const job: BatchJob = Object.assign(Object.create(Object.getPrototypeOf(jobs[0])), jobs[0]);
  job.getBatch = () => [...jobs];
  job.moveToDelayed = async (timestamp) => void (await move(undecided(), timestamp));
  job.moveToWait = async () => (await move(undecided()))[0] ?? 0;
  return job;
}

/** Moves jobs to `delayed`, or without a time to the front of the queue, and keeps their order. */
async function move(members: readonly Member[], dueMs?: number): Promise<(number | void)[]> {
  const moves =
    dueMs === undefined
      ? members.toReversed().map(({ job }) => job.moveToWait(job.token))
      : members.map(({ job }) => job.moveToDelayed(dueMs, job.token));
  // Even after an error, every member must know whether it has moved.
  await Promise.allSettled(moves);
  return Promise.all<number | void>(moves);
}

/** Returns jobs that have not started to the queue. If that fails, the stalled check recovers them. */
export function returnUnstarted(members: readonly Member[]): void {
  move(members).catch(() => {});
  for (const member of members) member.settle(MOVED);
}

/** Settles every job after the processor has returned `result` or thrown `failure`. */
export async function settleBatch(
  members: readonly Member[],
  failure: Error | undefined,
  result: unknown,
): Promise<void> {
  const isLeftWith = (member: Member, name: string): boolean =>
    !member.hasMoved && (member.failure ?? failure)?.name === name;
  // After such an error, the Worker forgets a job, which would stay active until it stalls.
  const left = members.filter((member) => AFTER_MOVE.some((name) => isLeftWith(member, name)));
  if (left.length > 0) {
    const dueMs = members.findLast((member) => member.dueMs !== undefined)?.dueMs;
    const hasMoves = members.some(({ hasMoved }) => hasMoved);
    const delayed = new Set(dueMs === undefined ? [] : left.filter((member) => isLeftWith(member, "DelayedError")));
    const returned = left.filter((member) => !delayed.has(member) && (hasMoves || isLeftWith(member, "WaitingError")));
    // Returning the jobs after any other misuse would run the batch again in a tight loop.
    for (const member of new Set(left).difference(new Set([...delayed, ...returned]))) {
      const { name } = member.failure ?? failure ?? MOVED;
      member.failure = new Error(`The processor threw ${name} without moving a job of its batch first.`);
    }
    await Promise.allSettled([move([...delayed], dueMs), move(returned)]);
  }
  // The Worker puts each rate-limited job at the front of the queue, so those must come in reverse.
  const isLimited = (member: Member): boolean => (member.failure ?? failure)?.message === bullmq.RATE_LIMIT_ERROR;
  for (const member of members) if (!isLimited(member)) member.settle(failure, result);
  for (const member of members.filter(isLimited).reverse()) member.settle(failure, result);
}

/**
 * BullMQ reads properties of what was thrown, so it must be an object. This avoids `instanceof Error`, because an error
 * may come from another realm.
 */
export function toError(thrown: unknown): Error {
  if (typeof thrown === "object" && thrown !== null) return thrown as Error;
  return new Error(String((thrown as string | undefined) ?? "The job failed without an error."));
}
