// A Worker times its rate limit, its lock renewals and its checks for stalled jobs with `setTimeout`, which the
// `advance` of an in-memory cluster does not move. This module repeats those timers on the cluster's clock.
import type { Job, Worker } from "bullmq";
import { onAbort } from "../../client/abort.ts";
import type { MemoryAccess } from "../../client/backend-access.ts";
import { MufakatError } from "../../client/errors.ts";
import { requireMethods } from "../../client/private-methods.ts";
import type { JobBackend } from "../backend.ts";

/** BullMQ declares `callProcessJob` as protected, for its subclasses. */
type OpenWorker = Pick<Worker, "opts" | "emit" | "isRunning" | "isPaused"> & {
  callProcessJob(job: Job, token: string, signal?: AbortSignal): unknown;
  delay(delayMs?: number, controller?: AbortController | null): Promise<void>;
};

/** @param owner the receiver of the call to the backend's factory, which is the Worker unless a wrapper has lost it */
export function checkFollowable(owner: unknown): void {
  if (typeof owner === "object" && owner !== null) return requireMethods("BullMQ", owner, ["callProcessJob", "delay"]);
  throw new MufakatError(
    "bad_request",
    "idle() and advance() cannot follow this Worker. Give BullMQ the result of backend(cluster) itself, not a wrapper.",
  );
}

/** @param owner the Worker, whose constructor is still running */
export function followMemoryCluster(owner: unknown, backend: JobBackend, memory: MemoryAccess): void {
  const worker = owner as OpenWorker;
  followDelays(worker, memory);
  followProcessor(worker, backend, memory);
  // BullMQ has checked the Worker's options by then.
  backend.once("ready", () => void recoverStalledJobs(worker, backend, memory));
}

/** Counts a processor as running. A forced close ends that, because the Worker has then given the job up. */
export function beginHandler(memory: MemoryAccess, queue: string, closed: AbortSignal): () => void {
  if (closed.aborted) return () => {};
  const end = memory.begin(queue);
  const stopListening = onAbort(closed, end);
  return () => {
    stopListening();
    end();
  };
}

/** The real timer stays, so that a delay also ends after the cluster has been closed. */
function followDelays(worker: OpenWorker, { clock }: MemoryAccess): void {
  const delay = worker.delay.bind(worker);
  worker.delay = async (delayMs, given) => {
    if (delayMs === undefined) return await delay(delayMs, given);
    const ended = new AbortController();
    const stops = [clock.after(delayMs, () => ended.abort()), onAbort(given?.signal, () => ended.abort())];
    await delay(delayMs, ended);
    for (const stop of stops) stop();
  };
}

function followProcessor(worker: OpenWorker, backend: JobBackend, memory: MemoryAccess): void {
  const call = worker.callProcessJob.bind(worker);
  worker.callProcessJob = (job, token, signal) => {
    const result = call(job, token, signal);
    // A batch worker reports its running batches itself.
    const end = backend.gathersJobs ? undefined : beginHandler(memory, job.queueName, backend.signal);
    const stopRenewing = renewLock(worker, backend, memory, String(job.id), token);
    const ended = (): void => {
      end?.();
      stopRenewing();
    };
    Promise.resolve(result).then(ended, ended);
    return result;
  };
}

/** @returns a function that ends the renewals */
function renewLock(
  { opts }: OpenWorker,
  backend: JobBackend,
  memory: MemoryAccess,
  id: string,
  token: string,
): () => void {
  const { skipLockRenewal, lockRenewTime = 0, lockDuration = 0 } = opts;
  if (skipLockRenewal || lockRenewTime <= 0) return () => {};
  const renew = (): void => {
    if (backend.signal.aborted) return;
    // If the lock is lost, the Worker reports that when the job ends.
    if (memory.skippedMs > 0) backend.extendLock(id, token, lockDuration).catch(() => {});
    stopTimer = memory.clock.after(lockRenewTime / 2, renew);
  };
  let stopTimer = memory.clock.after(lockRenewTime / 2, renew);
  return () => stopTimer();
}

async function recoverStalledJobs(worker: OpenWorker, backend: JobBackend, memory: MemoryAccess): Promise<void> {
  const { skipStalledCheck, stalledInterval } = worker.opts;
  if (skipStalledCheck || stalledInterval === undefined) return;
  for (;;) {
    await backend.queue.session.pauseRoutine(stalledInterval);
    if (backend.signal.aborted) return;
    if (memory.skippedMs === 0 || !worker.isRunning() || worker.isPaused()) continue;
    // The Worker's own check reports a failure.
    for (const id of await backend.moveStalledJobsToWait().catch(() => [])) worker.emit("stalled", id, "active");
  }
}
