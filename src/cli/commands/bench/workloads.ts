/** The operations that `bench` repeats. They use only the public interface of the client. */
import { type Cluster, MufakatError, RawJson } from "../../../library/client/index.ts";
import { limits } from "../../../core/kernel/limits.ts";

export interface Load {
  /** A prefix unique to this run. The name of every lock, queue and key starts with it. */
  readonly name: string;
  /** The number of concurrent loops. Each lane runs one step at a time. */
  readonly lanes: number;
  /** The operations in one step. */
  readonly batch: number;
  /** The size of each payload, in bytes. */
  readonly size: number;
}

export interface Workload {
  /** @throws {MufakatError} */
  step(lane: number): Promise<unknown>;
  /** Removes what the steps left in the cluster. */
  cleanUp?(): Promise<unknown>;
}

/** Leaves room for any id in a payload. */
export const MIN_PAYLOAD_BYTES = 32;
/** Exceeds the default visibility timeout, after which a lost delivery is repeated. */
const ACK_TIMEOUT_MS = 45_000;
const STOP_TIMEOUT_MS = 2_000;

function payload(size: number, id = 0): RawJson {
  return new RawJson(`${`{"id":${id},"bench":"`.padEnd(size - 2, "x")}"}`);
}

export function lockWorkload(cluster: Cluster, { name, size }: Load): Workload {
  const options = { value: size === 0 ? undefined : "x".repeat(size) };
  return {
    async step(lane) {
      const lock = await cluster.lock(`${name}-${lane}`, options);
      if (!(await lock.release())) throw new MufakatError("lock_lost", "The cluster did not confirm the release.");
    },
  };
}

export function cacheWorkload(cluster: Cluster, { name, lanes, size }: Load): Workload {
  const value = payload(size);
  const keyOf = (lane: number) => cluster.cache(`${name}-${lane}`);
  return {
    async step(lane) {
      const key = keyOf(lane);
      await key.set(value);
      if ((await key.get()) === undefined) throw new MufakatError("absent", "The cache did not keep the value.");
    },
    cleanUp: () => Promise.all(Array.from({ length: lanes }, (_, lane) => keyOf(lane).delete())),
  };
}

export function ledgerWorkload(cluster: Cluster, { size }: Load): Workload {
  const entry = payload(size);
  return { step: () => cluster.ledger.submit(entry) };
}

/** A step publishes one batch, and ends when the cluster has confirmed all its acks. */
export function queueWorkload(cluster: Cluster, { name, lanes, batch, size }: Load): Workload {
  const queue = cluster.queue(name);
  const steps = new Map<number, PromiseWithResolvers<void> & { unacked: number }>();
  const stepOf = (data: unknown) => steps.get((data as { readonly id: number }).id);
  const count = Math.ceil((lanes * batch) / limits.maxWorkerMessages);
  const workers = Array.from({ length: count }, () =>
    queue.work(() => {}, {
      concurrency: Math.ceil((lanes * batch) / count),
      onCompleted(data) {
        const step = stepOf(data);
        if (step !== undefined && --step.unacked === 0) step.resolve();
      },
      // Only an error about a job fails its step. After any other error, the worker retries or rejects `done`.
      onError: (error, job) => job && stepOf(JSON.parse(job.raw))?.reject(error),
    }),
  );
  let failure: MufakatError | undefined;
  Promise.all(workers.map(({ done }) => done)).catch((error: MufakatError) => {
    failure = error;
    for (const step of steps.values()) step.reject(error);
  });
  let lastId = 0;
  return {
    async step() {
      if (failure !== undefined) throw failure;
      const id = ++lastId;
      const step = { ...Promise.withResolvers<void>(), unacked: batch };
      steps.set(id, step);
      const late = (): void => step.reject(new MufakatError("delivery_lost", "A message was not acked in time."));
      const timer = setTimeout(late, ACK_TIMEOUT_MS);
      const data = payload(size, id);
      try {
        const published =
          batch === 1 ? queue.publish(data) : queue.publishBatch(Array.from({ length: batch }, () => ({ data })));
        await Promise.all([published, step.promise]);
      } finally {
        clearTimeout(timer);
        steps.delete(id);
      }
    },
    async cleanUp() {
      await Promise.all(workers.map((worker) => worker.stop({ timeoutMs: STOP_TIMEOUT_MS })));
      await Promise.all([queue.purge(), queue.purge({ part: "dead" })]);
    },
  };
}
