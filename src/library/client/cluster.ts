import { type CacheMethods, cacheMethods } from "./cache.ts";
import type { Caller, CallOptions, CloseOptions, RequestOptions } from "./caller.ts";
import type { ConnectionState } from "./connection-watch.ts";
import { bindContext, deferCallback } from "./context.ts";
import { MufakatError } from "./errors.ts";
import { readInput } from "./inputs.ts";
import { jobQueueMethods } from "./job-queue.ts";
import type { JobQueueMethods } from "./job-queue/types.ts";
import { type LedgerMethods, ledgerMethods } from "./ledger.ts";
import { type LockMethods, lockMethods } from "./locks.ts";
import type { NearCacheOptions } from "./near-cache.ts";
import { type Input, type OperationName, type Output, routes } from "./operations.ts";
import { type OptionReaders, readClosingOptions, readOptions, requestOptions } from "./options.ts";
import { type QueueMethods, queueMethods } from "./queue.ts";
import { type RateLimitMethods, rateLimitMethods } from "./rate-limit.ts";
import { type StoreMethods, storeMethods } from "./store.ts";
import { type TopicMethods, topicMethods } from "./topic.ts";
import type { Route } from "./transport.ts";
import { readFlag, readHook, readLimit, readNumber, readText } from "./values.ts";

/** A client of one cluster. */
export interface Cluster
  extends
    LockMethods,
    QueueMethods,
    JobQueueMethods,
    TopicMethods,
    StoreMethods,
    CacheMethods,
    RateLimitMethods,
    LedgerMethods,
    AsyncDisposable {
  /** The `name` option, or the host and the pid. */
  readonly name: string;

  /**
   * Tells whether the cluster is reachable, without waiting. From the first call on, an idle client checks every
   * second.
   *
   * @example
   * ```ts
   * console.log(cluster.connectionState() === "connected" ? "ready" : "not ready");
   * ```
   */
  connectionState(): ConnectionState;

  /**
   * Returns the members and the consensus groups, as `GET /cluster` does. It works without a leader.
   *
   * @example
   * ```ts
   * const { members } = await cluster.status();
   * console.log(members.filter((member) => member.connected).length);
   * ```
   */
  status(options?: RequestOptions): Promise<Output<"cluster.status">>;

  /**
   * Runs any operation of the HTTP API, typed by its definition. Fields have the API's names, and durations are
   * seconds.
   *
   * @example
   * ```ts
   * const { locks } = await cluster.call("locks.list", { prefix: "invoice-" });
   * console.log(Object.keys(locks));
   * ```
   */
  call<Name extends OperationName>(name: Name, input: Input<Name>, options?: CallOptions): Promise<Output<Name>>;

  /**
   * Stops the workers and listeners, finishes the publishes, writes and invalidations, releases the locks and disconnects.
   * Calls that are waiting, for example for a lock, fail with `closed` within a second. Other calls keep working until
   * the client disconnects.
   *
   * @example
   * ```ts
   * await cluster.close({ timeoutMs: 10_000 });
   * ```
   */
  close(options?: CloseOptions): Promise<void>;
}

const callOptions: OptionReaders<CallOptions> = {
  ...requestOptions,
  idempotencyKey: readText,
  repeatable: readFlag,
  attemptMs: readLimit,
  retryMs: readLimit,
  onSend: readHook,
  onWaiting: readHook,
};

export function clusterOver(caller: Caller, nearCache?: NearCacheOptions): Cluster {
  return {
    ...lockMethods(caller),
    ...queueMethods(caller),
    ...jobQueueMethods(caller),
    ...topicMethods(caller),
    ...storeMethods(caller),
    ...cacheMethods(caller, nearCache),
    ...rateLimitMethods(() => caller),
    ...ledgerMethods(caller),
    name: caller.name,
    connectionState() {
      caller.watch.keepChecking();
      return caller.watch.state;
    },
    status: async (options) =>
      caller.call("cluster.status", { consistency: "local" }, readOptions("status", options, requestOptions)),
    call(operation, input, given) {
      // An async function would do the same with one more promise for each call.
      try {
        const name = readText(operation, "The operation") as typeof operation;
        const options = readOptions("call", given, callOptions);
        if (options.idempotencyKey !== undefined) refuseIgnoredKey(name);
        const onSend = bindContext(options.onSend);
        const onWaiting = options.onWaiting && deferCallback(options.onWaiting);
        return caller.callUntilClosing(name, readInput(name, input) as typeof input, {
          ...options,
          onSend,
          onWaiting,
          isVerbatim: true,
        });
      } catch (error) {
        return Promise.reject(error);
      }
    },
    ...closingMethods(caller),
  };
}

export function closingMethods(caller: Caller): Pick<Cluster, "close" | typeof Symbol.asyncDispose> {
  return {
    // The default makes `close.length` 0. Otherwise `afterAll(cluster.close)` would wait for a `done` callback.
    close: async (given = {}) => caller.close(readClosingOptions("close", given, { timeoutMs: readNumber }).timeoutMs),
    [Symbol.asyncDispose]: () => caller.close(),
  };
}

/** A read may have a key, because repeating it has no effect either way. */
function refuseIgnoredKey(name: OperationName): void {
  const route: Route | undefined = routes[name];
  if (route === undefined || route.isRead || route.takesId || route.takesKey) return;
  const message = `${name} does not support idempotencyKey, so a repeated call would take effect again. Leave the option out.`;
  throw new MufakatError("bad_request", message);
}
