import { type CacheMethods, cacheMethods } from "./cache.ts";
import type { Caller, CallOptions, RequestOptions } from "./caller.ts";
import { asyncDispose } from "./dispose.ts";
import { type LedgerMethods, ledgerMethods } from "./ledger.ts";
import { type LockMethods, lockMethods } from "./locks.ts";
import type { Input, OperationName, Output } from "./operations.ts";
import { type QueueMethods, queueMethods } from "./queue.ts";

/** A client of one cluster. */
export interface Cluster extends LockMethods, QueueMethods, CacheMethods, LedgerMethods, AsyncDisposable {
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
   * Runs any operation of the HTTP API, typed by its definition. Fields have the API's names, and durations are seconds.
   *
   * @example
   * ```ts
   * const { locks } = await cluster.call("locks.list", { prefix: "invoice-" });
   * console.log(Object.keys(locks));
   * ```
   */
  call<Name extends OperationName>(name: Name, input: Input<Name>, options?: CallOptions): Promise<Output<Name>>;

  /**
   * Stops the workers, finishes the publishes, releases the locks and disconnects. Other calls fail with `closed`.
   *
   * @example
   * ```ts
   * await cluster.close();
   * ```
   */
  close(): Promise<void>;
}

export function clusterOver(caller: Caller): Cluster {
  return {
    ...lockMethods(caller),
    ...queueMethods(caller),
    ...cacheMethods(caller),
    ...ledgerMethods(caller),
    status: (options) => caller.call("cluster.status", { consistency: "local" }, options),
    call: (name, input, options) => caller.call(name, input, options),
    close: () => caller.close(),
    [asyncDispose]: () => caller.close(),
  };
}
