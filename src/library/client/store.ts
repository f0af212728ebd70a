import { limits } from "./api/limits.ts";
import { Batcher } from "./batcher.ts";
import type { Caller, RequestOptions } from "./caller.ts";
import { MufakatError } from "./errors.ts";
import type { RawJson } from "./json.ts";
import type { Output } from "./operations.ts";
import { type OptionReaders, readIteratorOptions, readOptions, refuseOptions, requestOptions } from "./options.ts";
import { type Fields, fieldsOf, nameOrGiven } from "./queue.ts";
import { SharedReads } from "./shared-reads.ts";
import { type ChangeHandler, listen, type StoreListener, type StoreListenOptions } from "./store/listener.ts";
import {
  deleteOperation,
  deleteOptions,
  incrementOperation,
  incrementOptions,
  type Operation,
  readKey,
  readWriteOptions,
  setOperation,
  setOptions,
  type StoreDeleteOptions,
  type StoreIncrementOptions,
  type StoreSetOptions,
} from "./store/operations.ts";
import { Reader, type WireEntry } from "./store/reader.ts";
import { StoreTransaction, type Transaction, type TransactionOptions } from "./store/transaction.ts";
import { asyncUpdateError, Updater } from "./store/updater.ts";
import { wireBytes, Writer } from "./store/writer.ts";
import {
  integerInRange,
  readFlag,
  readForHandle,
  readFunction,
  readHook,
  readLimit,
  readList,
  readText,
} from "./values.ts";

export interface StoreEntry<Value = unknown> {
  readonly key: string;
  readonly value: Value;
  /** The value's JSON, exactly as it was written. */
  readonly text: string;
  /** Changes with every write, and never repeats. */
  readonly version: string;
  /** Undefined if the key does not expire. */
  readonly expiresInMs: number | undefined;
}

/** `timeoutMs` applies to each page of the listing. */
export interface StoreListOptions extends RequestOptions {
  readonly prefix?: string | undefined;
  /** Exclusive bounds, which only narrow the prefix. */
  readonly after?: string | undefined;
  readonly before?: string | undefined;
  /** Lists the highest key first. */
  readonly reverse?: boolean | undefined;
  /** The most entries in all. By default there is no limit. */
  readonly limit?: number | undefined;
}

type StatsReply = Output<"stores.stats">;
export type StoreStats = Fields<Omit<StatsReply, "store" | "targets">> & {
  readonly targets: readonly Fields<StatsReply["targets"][number]>[];
};

/**
 * A durable, ordered map. One client's writes to a key take effect in the order of their calls, and `get`, `read` and
 * `readMany` wait for its earlier writes to their keys. The calls of one turn share a request.
 */
export interface Store<Value = unknown> {
  readonly name: string;

  /**
   * Returns a key's value, or undefined if the key does not exist.
   *
   * @example
   * ```ts
   * console.log(await cluster.store<boolean>("flags").get("new-checkout"));
   * ```
   */
  get(key: string, options?: RequestOptions): Promise<Value | undefined>;

  /**
   * Returns a key's value with its version and TTL, or undefined if the key does not exist.
   *
   * @example
   * ```ts
   * const flags = cluster.store<boolean>("flags");
   * const entry = await flags.read("new-checkout");
   * await flags.set("new-checkout", !entry?.value, { ifVersion: entry?.version ?? "none" });
   * ```
   */
  read(key: string, options?: RequestOptions): Promise<StoreEntry<Value> | undefined>;

  /**
   * Reads up to 1,000 keys and 4 MiB atomically, and returns their entries in the same order.
   *
   * @example
   * ```ts
   * const [from, to] = await cluster.store<number>("accounts").readMany(["ani", "budi"]);
   * console.log(from?.value, to?.value);
   * ```
   */
  readMany(keys: readonly string[], options?: RequestOptions): Promise<(StoreEntry<Value> | undefined)[]>;

  /**
   * Sets a key and replaces its TTL. It resolves once the write is on a majority's disks.
   *
   * @example
   * ```ts
   * const { version } = await cluster.store("logins").set("c0ffee", { user: "ani" }, { ttlMs: 3_600_000 });
   * console.log(version);
   * ```
   */
  set(
    key: string,
    value: Value | RawJson,
    options?: StoreSetOptions & RequestOptions,
  ): Promise<{ readonly version: string }>;

  /**
   * Deletes a key, and returns whether it existed.
   *
   * @example
   * ```ts
   * await cluster.store("logins").delete("c0ffee");
   * ```
   */
  delete(key: string, options?: StoreDeleteOptions & RequestOptions): Promise<boolean>;

  /**
   * Adds to a key's integer, and returns the result. A missing key counts as 0, and `by` defaults to 1. Concurrent
   * increments never conflict.
   *
   * @example
   * ```ts
   * const stock = cluster.store<number>("stock");
   * await stock.increment("tea", 10);
   * console.log(await stock.increment("tea", -1, { min: 0 }));
   * ```
   */
  increment(key: string, by?: number, options?: StoreIncrementOptions & RequestOptions): Promise<number>;

  /**
   * Replaces a key's value with what a function makes of it, atomically, and returns the new value. The function must
   * be synchronous, and may run more than once. If it returns undefined and leaves its argument alone, nothing changes.
   * The key keeps its TTL unless `ttlMs` is given, where `Infinity` removes it.
   *
   * @example
   * ```ts
   * console.log(await cluster.store<string[]>("carts").update("ani", (cart = []) => [...cart, "tea"]));
   * ```
   */
  update(key: string, change: (value: Value | undefined) => Defined<Value>, options?: UpdateOptions): Promise<Value>;
  update(
    key: string,
    change: (value: Value | undefined) => Value | undefined,
    options?: UpdateOptions,
  ): Promise<Value | undefined>;

  /**
   * Lists entries in the order of their keys' UTF-8 bytes, fetching a page at a time. A listing is no snapshot.
   *
   * @example
   * ```ts
   * for await (const { key, value } of cluster.store("shop").list({ prefix: "order:" })) console.log(key, value);
   * ```
   */
  list(options?: StoreListOptions): AsyncIterable<StoreEntry<Value>>;

  /**
   * Keeps a live copy of the keys with a prefix, and resolves once it is complete. The handler then gets the current
   * entries, and after that each transaction's changes, one call at a time. After a gap it gets the net changes.
   * Without a handler, the options come first.
   *
   * @example
   * ```ts
   * const flags = await cluster.store<boolean>("flags").listen((changes) => console.log(changes));
   * console.log(flags.values.get("new-checkout"));
   * await flags.close();
   * ```
   */
  listen(
    handler?: ChangeHandler<Value> | StoreListenOptions,
    options?: StoreListenOptions,
  ): Promise<StoreListener<Value>>;

  /**
   * Starts a transaction of up to 128 operations: checks, writes, messages, events, jobs and acks.
   *
   * @example
   * ```ts
   * const tx = cluster.store("shop").transaction({ dedupeId: "order:7" });
   * await tx.set("order:7", { total: 12 }).publish(cluster.queue("mails"), { order: 7 }).commit();
   * ```
   */
  transaction(options?: TransactionOptions): Transaction<Value>;

  /**
   * Returns the store's size, and the messages, events and jobs that wait for their targets.
   *
   * @example
   * ```ts
   * const { keys, blockedEffects } = await cluster.store("shop").stats();
   * console.log(keys, blockedEffects);
   * ```
   */
  stats(options?: RequestOptions): Promise<StoreStats>;

  /**
   * Deletes all keys and dedupe ids, and returns the number of keys. Committed effects still reach their targets.
   *
   * @example
   * ```ts
   * await cluster.store("logins").drop();
   * ```
   */
  drop(options?: RequestOptions): Promise<number>;
}

type Defined<Value> = Value & ({} | null);
type UpdateOptions = RequestOptions & Pick<StoreSetOptions, "ttlMs">;

export interface StoreMethods {
  /**
   * Returns a handle on a store, without a request. A store exists from its first write.
   *
   * @example
   * ```ts
   * const flags = cluster.store<boolean>("flags");
   * await flags.set("new-checkout", true);
   * ```
   */
  store<Value = unknown>(name: string): Store<Value>;
}

/** What the handles of one client share. */
interface Shared {
  readonly caller: Caller;
  readonly reader: Reader;
  readonly writer: Writer;
  readonly updater: Updater;
  readonly changes: SharedReads<"stores.changes">;
}

const options = {
  set: { ...setOptions, ...requestOptions },
  delete: { ...deleteOptions, ...requestOptions },
  increment: { ...incrementOptions, ...requestOptions },
  update: { ttlMs: readLimit, ...requestOptions },
};
const listOptions: OptionReaders<StoreListOptions> = {
  ...requestOptions,
  prefix: readText,
  after: readText,
  before: readText,
  reverse: readFlag,
  limit: readLimit,
};
const listenOptions: OptionReaders<StoreListenOptions> = { ...requestOptions, prefix: readText, onError: readHook };

export function storeMethods(caller: Caller): StoreMethods {
  const batcher = new Batcher(caller, ["operations on stores", "calls"]);
  const reader = new Reader(caller, batcher);
  const writer = new Writer(caller, batcher);
  const updater = new Updater(caller, batcher, reader, writer);
  const shared = { caller, reader, writer, updater, changes: new SharedReads(caller, "stores.changes") };
  return {
    store<Value>(givenName: string, extra?: unknown): Store<Value> {
      refuseOptions("store", extra);
      const store = readForHandle(readText, givenName, "The store's name");
      return {
        name: nameOrGiven(store, givenName),
        ...readMethods<Value>(shared, store),
        ...writeMethods<Value>(shared, store),
      };
    },
  };
}

type ReadMethods<Value> = Pick<Store<Value>, "get" | "read" | "readMany" | "list" | "listen" | "stats">;

function readMethods<Value>({ caller, reader, changes }: Shared, store: () => string): ReadMethods<Value> {
  return {
    async get(key, given, next?: unknown) {
      const [entry] = await reader.read(store(), [readKey(key)], readOptions("store.get", given, requestOptions, next));
      return entry?.value && (caller.parse(entry.value) as Value);
    },
    async read(key, given, next?: unknown) {
      const [entry] = await reader.read(
        store(),
        [readKey(key)],
        readOptions("store.read", given, requestOptions, next),
      );
      return entryOf(caller, entry as WireEntry);
    },
    async readMany(givenKeys, given, next?: unknown) {
      const keys = readList(givenKeys, "keys").map(readKey);
      if (keys.length > limits.maxStoreReadKeys) {
        const message = `readMany takes at most ${limits.maxStoreReadKeys} keys, not ${keys.length}. Use get or list if the read need not be atomic.`;
        throw new MufakatError("bad_request", message);
      }
      const entries = await reader.read(store(), keys, readOptions("store.readMany", given, requestOptions, next));
      return entries.map((entry) => entryOf(caller, entry));
    },
    list(given) {
      const read = readIteratorOptions("store.list", given, listOptions);
      return (async function* () {
        yield* list<Value>(caller, store(), read());
      })();
    },
    async listen(first, second) {
      const hasHandler = typeof first === "function" || (first !== undefined && second !== undefined);
      const handler = hasHandler ? (first as ChangeHandler<Value>) : () => {};
      const given = hasHandler ? second : (second ?? (first as StoreListenOptions | undefined));
      readFunction(handler, "The handler");
      const { prefix, ...others } = readOptions("store.listen", given, listenOptions);
      return listen(caller, changes, { ...others, range: { store: store(), prefix }, handler });
    },
    async stats(given) {
      const reply = await caller.call(
        "stores.stats",
        { store: store() },
        readOptions("store.stats", given, requestOptions),
      );
      const { store: _, targets, ...figures } = reply;
      return { ...fieldsOf(figures), targets: targets.map(fieldsOf) };
    },
  };
}

type WriteMethods<Value> = Omit<Store<Value>, "name" | keyof ReadMethods<Value>>;

function writeMethods<Value>({ caller, writer, updater }: Shared, store: () => string): WriteMethods<Value> {
  const write = (key: string, operation: Operation, request: RequestOptions) =>
    writer.write(store(), { items: [operation], bytes: wireBytes(operation) }, [key], request);
  return {
    async set(givenKey, value, given) {
      const key = readKey(givenKey);
      const own = readWriteOptions("store.set", given, options.set);
      const [{ version }] = await write(key, setOperation(caller, key, value, own), own);
      return { version };
    },
    async delete(givenKey, given, next?: unknown) {
      const key = readKey(givenKey);
      const own = readWriteOptions("store.delete", given, options.delete, next);
      const [{ results }] = await write(key, deleteOperation(key, own), own);
      return results?.[0] === true;
    },
    async increment(givenKey, by, given) {
      const key = readKey(givenKey);
      const own = readWriteOptions("store.increment", given, options.increment);
      const [{ results }] = await write(key, incrementOperation(key, by, own), own);
      return results?.[0] as number;
    },
    async update(givenKey: string, change: (value: Value | undefined) => unknown, given?: UpdateOptions) {
      const key = readKey(givenKey);
      readFunction(change, "The update");
      if (Object.prototype.toString.call(change) === "[object AsyncFunction]") throw asyncUpdateError(key);
      const own = readOptions("store.update", given, options.update);
      return (await updater.update(store(), key, change as (value: unknown) => unknown, own)) as Value;
    },
    transaction(given, next?: unknown) {
      // Other errors wait for `commit`, which a caller who expects a callback to be run would never call.
      if (typeof given === "function" || Array.isArray(given) || typeof next === "function") {
        const message =
          "store.transaction takes no function or list. Chain the operations on its result, and await commit().";
        throw new MufakatError("bad_request", message);
      }
      return new StoreTransaction(caller, writer, store, given);
    },
    async drop(given) {
      const request = readOptions("store.drop", given, requestOptions);
      return (await caller.closeAfter(caller.call("stores.drop", { store: store() }, request))).keys;
    },
  };
}

async function* list<Value>(caller: Caller, store: string, given: StoreListOptions): AsyncIterable<StoreEntry<Value>> {
  const { prefix, reverse, limit = Infinity, signal, timeoutMs } = given;
  let { after, before } = given;
  let left = limit === Infinity ? limit : integerInRange("limit", limit, 0, Number.MAX_SAFE_INTEGER);
  while (left > 0) {
    const input = { store, prefix, after, before, reverse, limit: Math.min(left, limits.maxStoreReadKeys) };
    const { entries, next } = await caller.call("stores.list", input, { signal, timeoutMs });
    for (const entry of entries) yield entryOf(caller, entry) as StoreEntry<Value>;
    if (next === undefined) return;
    left -= entries.length;
    if (reverse) before = next;
    else after = next;
  }
}

function entryOf<Value>(
  caller: Caller,
  { key, value, version, expires_in_ms }: WireEntry,
): StoreEntry<Value> | undefined {
  return value && { key, value: caller.parse(value) as Value, text: value.text, version, expiresInMs: expires_in_ms };
}
