// The public interface of `mufakat/keyv`. It imports only types from Keyv.
import type { KeyvStoreAdapter } from "keyv";
import { readLastOptions } from "../client/cache/last-options.ts";
import type { Cluster } from "../client/cluster.ts";
import { inRange } from "../client/errors.ts";
import type { OptionReaders } from "../client/options.ts";
import { readFlag, readHook, readNumber, readObject } from "../client/values.ts";
import { limits } from "../../core/kernel/limits.ts";
import type { KeyvStoreOptions } from "./options.ts";
import { KeyvStore } from "./store.ts";

export type { KeyvStoreOptions } from "./options.ts";

const storeOptions: OptionReaders<KeyvStoreOptions> = {
  failOpen: readFlag,
  timeoutMs: readNumber,
  onError: readHook,
};

/**
 * Returns a store for Keyv 5 or 6, and so for cache-manager and NestJS. Each Keyv needs a store of its own.
 *
 * @example
 * ```ts
 * const keyv = new Keyv(keyvStore(cluster), { namespace: "prices" });
 * await keyv.set("tea", 995, 30_000);
 * ```
 */
export function keyvStore(cluster: Cluster, options?: KeyvStoreOptions): KeyvStoreAdapter;
export function keyvStore(cluster: Cluster, options?: KeyvStoreOptions, surplus?: unknown): KeyvStoreAdapter {
  readObject(cluster, "The cluster");
  options = readLastOptions("keyvStore", options, storeOptions, surplus);
  inRange("timeoutMs", options.timeoutMs ?? 1, 1, limits.maxRetryMs);
  // The type is that of the application's Keyv. The two versions describe the same methods with different types.
  return new KeyvStore(cluster, options) as unknown as KeyvStoreAdapter;
}
