import type { Cluster } from "../library/client/cluster.ts";
import type { Queue } from "../library/client/queue.ts";
import type { Store } from "../library/client/store.ts";
import type { Topic } from "../library/client/topic.ts";
import { refuseGenerator } from "../library/client/values.ts";

interface Running {
  readonly queue: string;
  /** Resolves when the handler has returned, or its signal has aborted. */
  readonly ended: Promise<void>;
  /** Set once `advance` has waited `MAX_WAIT_MS` for this handler. It then does not wait for the handler again. */
  isSlow: boolean;
}

/** The real time for which an advancing clock waits for a handler, which may be writing to a database. */
const MAX_WAIT_MS = 250;

/** The handlers that are running in the workers and listeners of an in-memory cluster. */
export class RunningHandlers {
  /** Counts the handlers that have ended. */
  endings = 0;
  private readonly all = new Set<Running>();

  get queues(): string[] {
    return [...new Set([...this.all].map(({ queue }) => queue))];
  }

  /** Makes the client's workers and listeners report their handlers here. */
  watch(client: Cluster): Cluster {
    const open = client.queue.bind(client);
    client.queue = <Data>(...args: [name: string]): Queue<Data> => {
      const queue = open<Data>(...args);
      return {
        ...queue,
        work: (handler, options) =>
          queue.work(
            this.track(queue.name, handler, (_, delivery) => [delivery]),
            options,
          ),
        workBatch: (handler, options) =>
          queue.workBatch(
            this.track(queue.name, handler, (batch) => batch),
            options,
          ),
        drain: (handler, options) =>
          queue.drain(
            this.track(queue.name, handler, (_, delivery) => [delivery]),
            options,
          ),
      };
    };
    const openTopic = client.topic.bind(client);
    client.topic = <Data>(...args: [name: string]): Topic<Data> => {
      const topic = openTopic<Data>(...args);
      return { ...topic, listen: async (handler, options) => topic.listen(this.track(topic.name, handler), options) };
    };
    const openStore = client.store.bind(client);
    client.store = <Value>(...args: [name: string]): Store<Value> => {
      const store = openStore<Value>(...args);
      return {
        ...store,
        listen: async (first, options) =>
          store.listen(typeof first === "function" ? this.track(store.name, first) : first, options),
      };
    };
    return client;
  }

  /** Counts a handler of the queue as running. @returns the function that ends it */
  begin(queue: string): () => void {
    const { promise: ended, resolve } = Promise.withResolvers<void>();
    const running = { queue, ended, isSlow: false };
    this.all.add(running);
    return () => {
      if (this.all.delete(running)) this.endings++;
      resolve();
    };
  }

  /** @param deliveriesOf picks a call's deliveries. Once all their signals have aborted, the worker has given it up. */
  private track<Args extends unknown[]>(
    queue: string,
    handler: (...args: Args) => unknown,
    deliveriesOf: (...args: Args) => readonly { readonly signal: AbortSignal }[] = () => [],
  ): (...args: Args) => unknown {
    // Pass an invalid handler on unwrapped, so that the worker refuses it with its usual error.
    if (typeof handler !== "function") return handler;
    refuseGenerator(handler, "The handler");
    return async (...args) => {
      const end = this.begin(queue);
      const deliveries = deliveriesOf(...args);
      let unaborted = deliveries.length;
      for (const { signal } of deliveries) signal.addEventListener("abort", () => --unaborted === 0 && end());
      try {
        return await handler(...args);
      } finally {
        end();
      }
    };
  }

  async ended(): Promise<void> {
    await Promise.all([...this.all].map(({ ended }) => ended));
  }

  /**
   * Waits briefly for the running handlers to end, at most once for each.
   *
   * @returns whether any handler was waited for
   */
  async waitBriefly(): Promise<boolean> {
    const fresh = [...this.all].filter(({ isSlow }) => !isSlow);
    if (fresh.length === 0) return false;
    await Promise.race([Promise.all(fresh.map(({ ended }) => ended)), realDelay(MAX_WAIT_MS)]);
    for (const running of fresh) running.isSlow = true;
    return true;
  }
}

/**
 * Sleeps in real time. It uses `Atomics.waitAsync`, which fake timers do not replace, and which does not keep the
 * process alive.
 */
export async function realDelay(ms: number): Promise<void> {
  await Atomics.waitAsync(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms).value;
}
