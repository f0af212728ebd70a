import type { BackendFactory, IQueueBackend, Job, Worker, WorkerOptions } from "bullmq";
import { systemClock } from "../client/clock.ts";
import { inRange, MufakatError } from "../client/errors.ts";
import { integerInRange, readNumber, readObject, refuseGenerator, wrongValue } from "../client/values.ts";
import { warnOnce } from "../client/warnings.ts";
import { libraryLimits } from "../limits.ts";
import type { JobBackend } from "./backend.ts";
import type { BatchProcessor, BatchWorkerOptions } from "./batch-types.ts";
import { Batches, type BatchRules } from "./batches.ts";
import { beginHandler } from "./memory/worker.ts";
import { OWN_FACTORY } from "./preload/copies.ts";
import { allCopies } from "./all-copies.ts";

const SANDBOX_OPTIONS = ["useWorkerThreads", "workerForkOptions", "workerThreadsOptions"] as const;

/**
 * Starts a Worker whose processor gets several jobs at once. If the processor throws, all of them fail. `concurrency`
 * counts batches, and the Worker's events report single jobs. Closing or pausing it starts the gathered jobs at once.
 *
 * @param factory is `backend(cluster)`. It defaults to BullMQ's default backend.
 * @throws {MufakatError} `bad_request` for an invalid option, a sandboxed processor, or another backend than mufakat's
 * @example
 * ```ts
 * setDefaultBackendFactory(backend(cluster));
 * const worker = batchWorker<{ to?: string }>(
 *   "mails",
 *   async (job) => {
 *     for (const mail of job.getBatch()) if (!mail.data.to) mail.setAsFailed(new Error("The mail has no address."));
 *   },
 *   { batch: { size: 50, minSize: 10, timeout: 1_000 } },
 * );
 * await worker.close();
 * ```
 */
export function batchWorker<Data = unknown, Result = unknown, Name extends string = string>(
  name: string,
  processor: BatchProcessor<Data, Result, Name>,
  options: BatchWorkerOptions,
  factory?: BackendFactory<IQueueBackend, unknown>,
): Worker<Data, Result, Name> {
  const { batch, ...workerOptions } = options ?? {};
  refuseSandbox(processor, workerOptions);
  const rules = readRules(batch);
  const readConcurrency = (value: unknown): number => {
    const most = Math.floor(libraryLimits.maxWorkerSlots / rules.size);
    return integerInRange("concurrency", readNumber(value, "concurrency"), 1, most);
  };
  let concurrency = readConcurrency(workerOptions.concurrency ?? 1);
  // BullMQ's constructor assigns `concurrency` the number of slots, before `batches` exists.
  let isConstructed = false;

  // The class is declared here, because the copy of BullMQ that it must extend is known only at run time.
  class BatchWorker extends workerClassFor(factory) {
    override get concurrency(): number {
      return concurrency;
    }

    override set concurrency(value: number) {
      if (isConstructed) concurrency = readConcurrency(value);
      super.concurrency = concurrency * rules.size;
      if (isConstructed) batches.advance();
    }

    override cancelJob(jobId: string, reason?: string): boolean {
      return batches.cancel((job) => job.id === jobId, reason);
    }

    override cancelAllJobs(reason?: string): void {
      batches.cancel(() => true, reason);
    }

    override async pause(doNotWaitActive?: boolean): Promise<void> {
      const pausing = super.pause(doNotWaitActive);
      batches.advance();
      await pausing;
    }

    override async close(force?: boolean): Promise<void> {
      if (force && this.closing === undefined) batches.abandon();
      const closing = super.close(force);
      batches.advance();
      await closing;
    }
  }

  const slotOptions = { connection: {}, ...workerOptions, concurrency: concurrency * rules.size };
  const worker = new BatchWorker(name, (job: Job) => batches.add(job), slotOptions, factory as undefined);
  const backend = worker.getBackend() as unknown as JobBackend;
  const { session } = backend.queue;
  backend.gathersJobs = true;
  const batches: Batches = new Batches(processor as BatchProcessor, rules, {
    get concurrency() {
      return concurrency;
    },
    get isStopping() {
      return worker.closing !== undefined || worker.isPaused();
    },
    clock: session.memory?.clock ?? systemClock,
    begin: () => session.memory && beginHandler(session.memory, name, session.signal),
    defer: (run) => session.defer(run),
    whenFetched: () => backend.fetches.whenFetched(),
  });
  isConstructed = true;
  return worker as unknown as Worker<Data, Result, Name>;
}

/**
 * Finds the `Worker` class of the copy of BullMQ that uses our backend. If this package is linked (`npm link`), it
 * imports a different copy than the one whose default backend the application has set.
 */
function workerClassFor(factory: object | undefined): typeof Worker {
  const found = allCopies().find((copy) => OWN_FACTORY in Object(factory ?? copy.getDefaultBackendFactory?.()));
  if (found?.Worker !== undefined) return found.Worker;
  throw new MufakatError(
    "bad_request",
    "batchWorker needs mufakat's backend. Call `setDefaultBackendFactory(backend(cluster))` first, or pass `backend(cluster)` as the last argument.",
  );
}

function refuseSandbox(processor: unknown, options: Partial<WorkerOptions>): void {
  const isFile = typeof processor === "string" || processor instanceof URL;
  const cause = isFile ? "a file as its processor" : SANDBOX_OPTIONS.find((option) => options[option]);
  if (cause !== undefined) {
    const message = `batchWorker does not take ${cause}, because a batch cannot run in a sandboxed processor. Pass a function.`;
    throw new MufakatError("bad_request", message);
  }
  if (typeof processor !== "function") throw wrongValue("The processor", "a function", processor);
  refuseGenerator(processor, "The processor");
}

function readRules(batch: unknown): BatchRules {
  const { size: givenSize, minSize: givenMinSize, timeout, ...others } = readObject(batch, "The option batch");
  const unknown = Object.keys(others).find((option) => others[option]);
  if (unknown !== undefined) {
    const message = `batch.${unknown.slice(0, libraryLimits.maxShownName)} is not supported. The options of a batch are size, minSize and timeout.`;
    throw new MufakatError("bad_request", message);
  }
  const size = integerInRange("batch.size", readNumber(givenSize, "batch.size"), 1, libraryLimits.maxBatchJobs);
  const minSize = integerInRange("batch.minSize", readNumber(givenMinSize ?? 1, "batch.minSize"), 1, size);
  if (timeout === undefined || timeout === null) return { size, minSize, timeoutMs: undefined };
  const timeoutMs = inRange("batch.timeout", readNumber(timeout, "batch.timeout"), 0, libraryLimits.maxBatchWaitMs);
  if (givenMinSize === undefined) warnOnce("batch.timeout has no effect without batch.minSize. Set both, or neither.");
  return { size, minSize, timeoutMs };
}
