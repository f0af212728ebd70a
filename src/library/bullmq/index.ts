// The public interface of `mufakat/bullmq`.
import type { BackendFactory, IQueueBackend } from "bullmq";
import * as bullmq from "bullmq";
import { backendAccessOf } from "../client/backend-access.ts";
import type { Cluster } from "../client/cluster.ts";
import { MufakatError } from "../client/errors.ts";
import { refuseOptions } from "../client/options.ts";
import { allCopies } from "./all-copies.ts";
import { JobBackend } from "./backend.ts";
import { MemoryBackend } from "./memory/backend.ts";
import { checkFollowable, followMemoryCluster } from "./memory/worker.ts";
import type { BackendOptions } from "./options.ts";
import { OWN_FACTORY } from "./preload/copies.ts";
import { prepareSandboxes } from "./preload/sandbox.ts";
import { extendRetries } from "./retries.ts";
import { pause, Session } from "./session.ts";
import { checkLoopTokens } from "./slots.ts";
import { checkBullmqVersion } from "./version.ts";
import { checkWorkerOptions } from "./worker-options.ts";

export type { BatchedJob, BatchJob, BatchOptions, BatchProcessor, BatchWorkerOptions } from "./batch-types.ts";
export { batchWorker } from "./batch-worker.ts";
export { moveJobs } from "./move/move-jobs.ts";
export type { LeftJob, MoveOptions, MoveProgress, MoveReport, QueuePair } from "./move/types.ts";
export type { GroupOptions, JobGroup } from "./options.ts";

/** A Queue or a Worker. */
interface Backed {
  getBackend(): IQueueBackend;
}

interface CancellableWorker extends Backed {
  readonly id: string;
  cancelJob(jobId: string, reason?: string): boolean;
  emit(event: "error", error: Error): boolean;
}

/** The delay before a worker retries a cancellation that has failed, or whose job is claimed but not started yet. */
const CANCEL_AGAIN_MS = 250;

/**
 * Makes BullMQ keep its jobs in the cluster. Pass the result to `setDefaultBackendFactory`, to `withBackend`, or as a
 * constructor's last argument. The `connection` option is ignored, but a Worker insists on one: `{}` will do.
 *
 * Sandboxed processors inherit the default backend. A client that only BullMQ uses lets the process exit once BullMQ's
 * objects are closed. Close any other client after them.
 *
 * @throws {MufakatError} `bad_request` if BullMQ is not version 6.2 or a later 6
 * @example
 * ```ts
 * setDefaultBackendFactory(backend(cluster));
 * const mails = new Queue("mails");
 * await mails.add("welcome", { to: "ana@example.com" });
 * await mails.close();
 * ```
 */
export function backend(cluster: Cluster): BackendFactory<IQueueBackend, unknown>;
export function backend(cluster: Cluster, extra?: unknown): BackendFactory<IQueueBackend, unknown> {
  checkBullmqVersion(bullmq.Queue);
  if (typeof (cluster as Partial<Cluster> | undefined)?.call !== "function") {
    throw new MufakatError("bad_request", "backend takes a client, as in `backend(connect(urls))`.");
  }
  refuseOptions("backend", extra, "connect, or to BullMQ's constructors");
  // BullMQ calls the factory as a method of the Queue or Worker that it is constructing.
  const factory: BackendFactory<IQueueBackend, unknown> = function (
    this: unknown,
    queue,
    options: BackendOptions,
    { blocking: isListener = false, withBlockingConnection: isWorker = false } = {},
  ) {
    if (isWorker) {
      checkWorkerOptions(options);
      if (backendAccessOf(cluster)?.memory !== undefined) checkFollowable(this);
      for (const copy of allCopies()) {
        // A BullMQ 5 in the same process has no backends.
        if (copy.Job !== undefined && copy.getDefaultBackendFactory !== undefined) extendRetries(copy.Job);
      }
    }
    const session = new Session(cluster, isWorker || isListener, (error) => made.emit("error", error));
    const made: JobBackend = new (session.memory === undefined ? JobBackend : MemoryBackend)(session, queue, options);
    if (isListener) closeDuplicateClient(options);
    if (isWorker) {
      checkLoopTokens(bullmq.Worker);
      if (session.memory !== undefined) followMemoryCluster(this, made, session.memory);
      prepareSandboxes(options, import.meta.url, () =>
        isDefault(factory) ? { settings: backendAccessOf(cluster)?.settings() } : undefined,
      );
    }
    if (isWorker) void made.setName(made.clientName(options.name ? `:w:${options.name}` : ""));
    return made;
  };
  return Object.assign(factory, { [OWN_FACTORY]: true });
}

function isDefault(factory: unknown): boolean {
  return allCopies().some((copy) => copy.getDefaultBackendFactory?.() === factory);
}

/**
 * In BullMQ 6.2, QueueEvents duplicates the application's Redis client and expects its backend to close the duplicate,
 * which would otherwise keep the process alive. By 6.7, the backend gets the application's own client, which must stay
 * open.
 */
function closeDuplicateClient(options: object): void {
  const { connection } = options as { readonly connection: { disconnect(): void } };
  if (bullmq.isRedisInstance(connection) && String(bullmq.QueueEvents).includes(".duplicate(")) connection.disconnect();
}

/**
 * Cancels a running job, in whichever process it runs: unless this attempt completes, the job fails and is not retried.
 * Its signal aborts if its worker uses {@link acceptCancellations}.
 *
 * @returns false if the job is not active
 * @example
 * ```ts
 * const exports = new Queue("exports", { connection: {} }, backend(cluster));
 * console.log(await cancelJob(exports, "report-7", "The user has left."));
 * await exports.close();
 * ```
 */
export async function cancelJob(queue: Backed, jobId: string, reason = "The job was cancelled."): Promise<boolean> {
  return requireJobBackend(queue, "cancelJob").cancel(jobId, reason);
}

/**
 * Lets {@link cancelJob} reach this worker until it closes. The processor gets the signal as its third parameter.
 *
 * @example
 * ```ts
 * setDefaultBackendFactory(backend(cluster));
 * const worker = new Worker("exports", (job, _token, signal) => fetch(job.data.url, { signal }), { connection: {} });
 * acceptCancellations(worker);
 * await worker.close();
 * ```
 */
export function acceptCancellations(worker: CancellableWorker): void {
  void relayCancellations(worker, requireJobBackend(worker, "acceptCancellations"));
}

async function relayCancellations(worker: CancellableWorker, source: JobBackend): Promise<void> {
  const { signal } = source;
  source.acceptsCancellations = true;
  for (let after = 0, hasFailed = false; !signal.aborted;) {
    try {
      const { jobs, last } = await source.cancellations(after);
      const own = jobs.filter(({ token }) => token.startsWith(worker.id));
      if (own.map(({ id, reason }) => worker.cancelJob(id, reason)).includes(false))
        await pause(CANCEL_AGAIN_MS, signal);
      else after = last;
      hasFailed = false;
    } catch (error) {
      if (!signal.aborted && !hasFailed) worker.emit("error", error as Error);
      hasFailed = true;
      await pause(CANCEL_AGAIN_MS, signal);
    }
  }
}

function requireJobBackend(owner: Backed, helper: string): JobBackend {
  const found = owner.getBackend();
  if (found instanceof JobBackend) return found;
  throw new MufakatError("bad_request", `${helper} needs a Queue or a Worker that uses \`backend(cluster)\`.`);
}
