// The public interface of `mufakat/testing`.
import "../library/client/node.ts";
import {
  type BackendAccess,
  backendAccessOf,
  type MemoryAccess,
  withBackendAccess,
} from "../library/client/backend-access.ts";
import type { Cluster } from "../library/client/cluster.ts";
import { connect, type ConnectOptions, connectOptions } from "../library/client/connect.ts";
import { inRange, MufakatError } from "../library/client/errors.ts";
import { readOptions } from "../library/client/options.ts";
import { readNumber } from "../library/client/values.ts";
import { formatHostPort } from "../api/text/addresses.ts";
import { limits } from "../core/kernel/limits.ts";
import { libraryLimits } from "../library/limits.ts";
import { MAX_PAUSE_MS } from "../node/server/plumbing/shards/delivery-turns.ts";
import { MemoryClock } from "./memory-clock.ts";
import { memoryEndpoints, type PushFetch } from "./memory-endpoints.ts";
import { ADDRESS, type MemoryNode, startMemoryNode } from "./memory-node.ts";
import { socketsTo } from "./memory-socket.ts";
import { realDelay, RunningHandlers } from "./running-handlers.ts";

const DEFAULT_IDLE_MS = 15_000;

/** The options of `connect` that do not concern the network. `nearCache` has no effect. */
export type MemoryOptions = Pick<
  ConnectOptions,
  "timeoutMs" | "parse" | "stringify" | "clock" | "name" | "closeTimeoutMs" | "onConnectionChange" | "nearCache"
>;

export interface MemoryClusterOptions extends MemoryOptions {
  /** Gets the requests of every `queue.push`, whatever their URL. If it throws, the endpoint counts as down. */
  readonly fetch?: PushFetch | undefined;
}

export interface IdleOptions {
  /** In real time. Defaults to 15,000. */
  readonly timeoutMs?: number | undefined;
}

/** A cluster inside this process, and its first client. Closing it closes all its clients and discards its state. */
export interface MemoryCluster extends Cluster {
  /** The text of the genesis file, for verifying ledger receipts. */
  readonly genesis: string;

  /**
   * Creates another client of this cluster, which stands for another process.
   *
   * @example
   * ```ts
   * const other = cluster.connect({ timeoutMs: 5_000 });
   * console.log((await other.status()).members.length);
   * await other.close();
   * ```
   */
  connect(options?: MemoryOptions): Cluster;

  /**
   * The cluster's time, in ms since 1970: `Date.now()` plus all advances.
   *
   * @example
   * ```ts
   * console.log(new Date(cluster.now()));
   * ```
   */
  now(): number;

  /**
   * Lets time pass for the cluster and its clients, without waiting for it. Messages and jobs become due, keys
   * expire and schedules fire in order, workers handle them, and holders keep their locks.
   *
   * @example
   * ```ts
   * await cluster.queue("mails").publish("reminder", { delayMs: 3_600_000 });
   * await cluster.advance(3_600_000);
   * ```
   */
  advance(ms: number): Promise<void>;

  /**
   * Waits until the workers, the listeners and the endpoints of pushes have handled everything that is ready for them.
   *
   * @example
   * ```ts
   * await cluster.queue("mails").publish("welcome");
   * await cluster.idle();
   * ```
   */
  idle(options?: IdleOptions): Promise<void>;
}

/**
 * Starts an empty one-node cluster for a test. It runs the server's own code, without a socket or a file.
 *
 * @example
 * ```ts
 * const fresh = memoryCluster();
 * console.log((await fresh.status()).members.length);
 * await fresh.close();
 * ```
 */
export function memoryCluster(options?: MemoryClusterOptions): MemoryCluster {
  const { fetch, ...firstOptions } = readOptions("memoryCluster", options, connectOptions);
  const clock = new MemoryClock();
  const handlers = new RunningHandlers();
  const node = startMemoryNode(clock, memoryEndpoints(fetch, clock, handlers));
  const network = { transport: "connection", WebSocket: socketsTo(node, clock), token: "", discover: false } as const;
  const memory: MemoryAccess = {
    clock,
    get skippedMs() {
      return clock.skippedMs;
    },
    begin: (queue) => handlers.begin(queue),
  };
  const closers: Cluster["close"][] = [];
  let closing: Promise<void> | undefined;
  const stop = async (): Promise<void> => {
    await node.stop();
    clock.stop();
  };
  const close: Cluster["close"] = (given) =>
    (closing ??= Promise.all(closers.map((closeClient) => closeClient(given))).then(stop, (error: unknown) => {
      // The clients have rejected the options of `close` and are still open, so allow another call.
      closing = undefined;
      throw error;
    }));
  const checkOpen = (): void => {
    if (closing !== undefined) throw new MufakatError("closed", "The in-memory cluster is closed.");
  };
  const addClient = (given?: MemoryOptions): Cluster => {
    checkOpen();
    const own = readOptions("connect", given, connectOptions);
    const client = connect(`http://${formatHostPort(ADDRESS)}`, {
      ...own,
      ...network,
      clock: own.clock ?? clock,
      nearCache: undefined,
    });
    closers.push(client.close.bind(client));
    return handlers.watch(withBackendAccess(client, { ...(backendAccessOf(client) as BackendAccess), memory }));
  };
  try {
    return Object.assign(addClient(firstOptions), {
      genesis: node.genesis,
      connect: addClient,
      close,
      [Symbol.asyncDispose]: () => close(),
      now: () => clock.wallMs(),
      async advance(ms: number) {
        checkOpen();
        await advance(clock, node, handlers, inRange("ms", readNumber(ms, "ms"), 0, libraryLimits.maxAdvanceMs));
      },
      async idle(given?: IdleOptions) {
        const { timeoutMs = DEFAULT_IDLE_MS } = readOptions("idle", given, { timeoutMs: readNumber });
        await idle(clock, handlers, inRange("timeoutMs", timeoutMs, 1, limits.maxRetryMs));
      },
    });
  } catch (error) {
    void close();
    throw error;
  }
}

/**
 * Advances the clock by `ms`, skipping from one due event or client timer to the next. Routine timers run late, except
 * while a handler is running, because the node's timers may then keep its delivery alive.
 */
async function advance(clock: MemoryClock, node: MemoryNode, handlers: RunningHandlers, ms: number): Promise<void> {
  for (let restMs = Math.ceil(ms), endings = -1; ;) {
    do await clock.settled();
    while (await handlers.waitBriefly());
    if (restMs === 0 || !clock.isRunning) return;
    // The test or a handler may have made room in a full queue. Topics and stores try it again after a pause.
    const retryMs = endings === handlers.endings ? Infinity : MAX_PAUSE_MS;
    const timerMs = handlers.queues.length > 0 ? clock.timerInMs : clock.exactTimerInMs;
    const nextMs = Math.min(node.leapMs(), timerMs, retryMs);
    if (nextMs === retryMs) ({ endings } = handlers);
    const stepMs = Math.min(restMs, Math.max(1, Math.ceil(nextMs)));
    clock.skip(stepMs);
    restMs -= stepMs;
  }
}

async function idle(clock: MemoryClock, handlers: RunningHandlers, timeoutMs: number): Promise<void> {
  const wait = async (): Promise<true> => {
    for (await clock.settled(); handlers.queues.length > 0; await clock.settled()) await handlers.ended();
    return true;
  };
  if (await Promise.race([wait(), realDelay(timeoutMs)])) return;
  const queues = handlers.queues.map((name) => JSON.stringify(name)).join(", ");
  const cause = queues === "" ? "Its clients keep sending requests." : `Handlers of ${queues} are still running.`;
  throw new MufakatError("aborted", `The in-memory cluster was not idle within ${timeoutMs} ms. ${cause}`);
}
