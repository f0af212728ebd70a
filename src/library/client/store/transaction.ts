import { limits } from "../api/limits.ts";
import type { Caller, RequestOptions } from "../caller.ts";
import { MufakatError } from "../errors.ts";
import { jobInput, type JobOptions, jobOptions } from "../job-queue/job-options.ts";
import type { JobQueue } from "../job-queue/types.ts";
import { byteLength, type RawJson } from "../json.ts";
import { type OptionReaders, readOptions, requestOptions } from "../options.ts";
import type { Queue } from "../queue.ts";
import { DeliveredJob } from "../queue/delivery.ts";
import {
  eventInput,
  type EventOptions,
  eventOptions,
  messageInput,
  type MessageOptions,
  messageOptions,
  seconds,
} from "../queue/messages.ts";
import { pushedAcks, type TransactionalAck } from "../queue/transactional-ack.ts";
import type { Topic } from "../topic.ts";
import { readNumber, readText } from "../values.ts";
import {
  deleteOperation,
  deleteOptions,
  incrementOperation,
  incrementOptions,
  type Operation,
  readKey,
  readVersion,
  readWriteOptions,
  reworded,
  setOperation,
  setOptions,
  type StoreDeleteOptions,
  type StoreIncrementOptions,
  type StoreSetOptions,
  tooLarge,
} from "./operations.ts";
import { type BullmqQueue, readAckToken, readJobQueue, readPublishTarget } from "./targets.ts";
import { FIELD_BYTES, wireBytes, type Writer } from "./writer.ts";

export interface TransactionOptions {
  /** While the store remembers this id, another transaction with it only acks its deliveries. */
  readonly dedupeId?: string | undefined;
  /** How long the store remembers `dedupeId`. Defaults to a day. */
  readonly dedupeWindowMs?: number | undefined;
}

export interface Committed {
  /** The version of every key that the transaction wrote. For a duplicate, it is that of the first commit. */
  readonly version: string;
  /** The store already knew the `dedupeId`. */
  readonly duplicate: boolean;
}

/** The delivery that a worker's or webhook's handler gets, a received message, a webhook's request, or an ack token. */
export type Acknowledgeable =
  | { readonly ackToken: string }
  | { readonly ack_token: string }
  | { readonly headers: { get(name: string): string | null } }
  | string;

/**
 * Operations that commit as one, or not at all. Nothing is sent before `commit`, which also throws the error of an
 * invalid operation.
 */
export interface Transaction<Value = unknown> {
  /**
   * Requires a key to have a version, or with `"none"` not to exist. Every version is compared with the key as it was
   * before the transaction.
   *
   * @example
   * ```ts
   * await cluster.store("shop").transaction().check("closed", "none").set("order:7", { total: 12 }).commit();
   * ```
   */
  check(key: string, version: string): this;

  /**
   * Sets a key, as the store's `set` does.
   *
   * @example
   * ```ts
   * await cluster.store("shop").transaction().set("order:7", { total: 12 }).set("last-order", 7).commit();
   * ```
   */
  set(key: string, value: Value | RawJson, options?: StoreSetOptions): this;

  /**
   * Deletes a key, if it exists.
   *
   * @example
   * ```ts
   * await cluster.store("shop").transaction().delete("cart:ani").set("order:7", { total: 12 }).commit();
   * ```
   */
  delete(key: string, options?: StoreDeleteOptions): this;

  /**
   * Adds to a key's integer, as the store's `increment` does. It sees the transaction's earlier writes.
   *
   * @example
   * ```ts
   * await cluster.store("shop").transaction().increment("sold").increment("revenue", 12).commit();
   * ```
   */
  increment(key: string, by?: number, options?: StoreIncrementOptions): this;

  /**
   * Publishes a message or an event, with the options of the direct call. A name stands for a queue. It enters its
   * target once, shortly after the commit.
   *
   * @example
   * ```ts
   * const tx = cluster.store("shop").transaction().set("order:7", { total: 12 });
   * await tx.publish(cluster.queue("mails"), { order: 7 }, { delayMs: 60_000 }).commit();
   * ```
   */
  publish<Data>(queue: Queue<Data> | string, data: NoInfer<Data> | RawJson, options?: MessageOptions): this;
  publish<Data>(topic: Topic<Data>, data: NoInfer<Data> | RawJson, options?: EventOptions): this;

  /**
   * Adds a job, with the options of `jobQueue.add`. It enters its queue once, shortly after the commit. A BullMQ `Queue`
   * contributes its prefix and its `defaultJobOptions`.
   *
   * @example
   * ```ts
   * const tx = cluster.store("shop").transaction().set("order:7", { total: 12 });
   * await tx.add(cluster.jobQueue("invoices"), "render", { order: 7 }, { attempts: 3 }).commit();
   * ```
   */
  add<Data>(
    queue: JobQueue<Data> | BullmqQueue | string,
    name: string,
    data: NoInfer<Data> | RawJson,
    options?: JobOptions,
  ): this;

  /**
   * Acks a message of the queue that has the store's name. The commit fails with `stale_attempt` if the delivery has
   * ended, so only one transaction commits for each message.
   *
   * @example
   * ```ts
   * const worker = cluster.queue<number>("sales").work(async (amount, delivery) => {
   *   await cluster.store("sales").transaction().increment("total", amount).ack(delivery).commit();
   * });
   * await worker.stop();
   * ```
   */
  ack(delivery: Acknowledgeable): this;

  /**
   * Commits, exactly once in spite of retries. An error's `details.index` is that of the operation that has failed. It
   * may be called again only after a failure that is definite, or after any failure if there is a `dedupeId`.
   *
   * @example
   * ```ts
   * const { duplicate } = await cluster.store("shop").transaction({ dedupeId: "order:7" }).increment("sold").commit();
   * console.log(duplicate);
   * ```
   */
  commit(options?: RequestOptions): Promise<Committed>;
}

const transactionOptions: OptionReaders<TransactionOptions> = { dedupeId: readText, dedupeWindowMs: readNumber };
/** Begins the ordering groups that are no keys. No key has a lone surrogate. */
const NO_KEY = "\ud800";

export class StoreTransaction<Value> implements Transaction<Value> {
  private readonly operations: Operation[] = [];
  /** The deliveries of this process's workers and webhooks, by the index of their ack. */
  private readonly deliveries = new Map<number, TransactionalAck>();
  private dedupe: { readonly dedupeId?: string | undefined; readonly dedupeWindow?: number | undefined } = {};
  /** The size of the keys, values and data, which the node limits. */
  private dataBytes = 0;
  /** The first error. It is kept for `commit`, so that a caller who catches it cannot commit the other operations. */
  private invalid: { readonly error: unknown } | undefined;
  private state: "open" | "committing" | "committed" | "uncertain" | "repeatable" = "open";
  private wasCommitCalled = false;

  constructor(
    private readonly caller: Caller,
    private readonly writer: Writer,
    private readonly store: () => string,
    given: TransactionOptions | undefined,
  ) {
    try {
      const { dedupeId, dedupeWindowMs } = readOptions("store.transaction", given, transactionOptions);
      if (dedupeWindowMs !== undefined && dedupeId === undefined) {
        throw new MufakatError("bad_request", "dedupeWindowMs needs a dedupeId.");
      }
      this.dedupe = { dedupeId, dedupeWindow: seconds("dedupeWindowMs", dedupeWindowMs, 1, limits.maxStoreTtlMs) };
    } catch (error) {
      this.invalid = { error };
    }
  }

  /** A handler may drop a transaction that has only acks, when it finds that there is nothing to do. */
  get hasUnsentWork(): boolean {
    return !this.wasCommitCalled && (this.invalid !== undefined || this.operations.some(({ op }) => op !== "ack"));
  }

  check(key: string, version: string): this {
    return this.append(() => ({ op: "check", key: readKey(key), version: readVersion(version, "The version") }));
  }

  set(key: string, value: unknown, given?: StoreSetOptions): this {
    return this.append(() =>
      setOperation(this.caller, readKey(key), value, readWriteOptions("transaction.set", given, setOptions)),
    );
  }

  delete(key: string, given?: StoreDeleteOptions): this {
    return this.append(() =>
      deleteOperation(readKey(key), readWriteOptions("transaction.delete", given, deleteOptions)),
    );
  }

  increment(key: string, by?: number, given?: StoreIncrementOptions): this {
    return this.append(() =>
      incrementOperation(readKey(key), by, readWriteOptions("transaction.increment", given, incrementOptions)),
    );
  }

  publish(target: unknown, data: unknown, given?: object): this {
    return this.append(() => {
      const { kind, name } = readPublishTarget(target);
      if (kind === "queue") {
        const options = readOptions<MessageOptions>("transaction.publish to a queue", given, messageOptions);
        return { op: "publish", queue: name, ...messageInput(this.caller, data, options) };
      }
      const options = readOptions<EventOptions>("transaction.publish to a topic", given, eventOptions);
      return { op: "publish_event", topic: name, ...eventInput(this.caller, data, options) };
    });
  }

  add(target: unknown, name: string, data: unknown, given?: JobOptions): this {
    return this.append(() => {
      const { queue, defaults } = readJobQueue(target);
      const options = readOptions("transaction.add", given, jobOptions);
      const own = Object.fromEntries(Object.entries(options).filter(([, value]) => value !== undefined));
      return { op: "add_job", queue, ...jobInput(this.caller, { ...defaults, ...own, name, data }) };
    });
  }

  ack(given: Acknowledgeable): this {
    const delivery = DeliveredJob.deliveryOf(given) ?? pushedAcks.get(given as object);
    if (delivery !== undefined) (delivery.transactions ??= []).push(this);
    return this.append(() => {
      const token = readAckToken(given);
      if (delivery !== undefined) this.deliveries.set(this.operations.length, delivery);
      return { op: "ack", ack_token: token };
    });
  }

  commit(given?: RequestOptions): Promise<Committed> {
    this.wasCommitCalled = true;
    const commit = this.send(given);
    if (this.deliveries.size === 0) return commit;
    for (const delivery of this.deliveries.values()) delivery.commit = commit;
    return commit.finally(() => {
      for (const delivery of this.deliveries.values()) if (delivery.commit === commit) delivery.commit = undefined;
    });
  }

  private async send(given: RequestOptions | undefined): Promise<Committed> {
    const { operations, deliveries, dedupe } = this;
    const options = readOptions("transaction.commit", given, requestOptions);
    if (this.state !== "repeatable") this.refuseUnlessOpen();
    if (this.invalid !== undefined) throw this.invalid.error;
    if (operations.length === 0) throw new MufakatError("bad_request", "The transaction has no operations.");
    const store = this.store();
    const groups = operations.flatMap(groupOf);
    if (dedupe.dedupeId !== undefined) groups.push(`${NO_KEY}id ${dedupe.dedupeId}`);
    const bytes = operations.reduce(
      (sum, each) => sum + wireBytes(each),
      FIELD_BYTES + 6 * (dedupe.dedupeId?.length ?? 0),
    );
    const wasUncertain = this.state === "repeatable";
    this.state = "committing";
    try {
      const [written] = await this.writer.write(store, { items: operations, bytes, ...dedupe }, groups, options);
      this.state = "committed";
      for (const delivery of deliveries.values()) delivery.isHandled = true;
      return { version: written.version, duplicate: written.duplicate };
    } catch (thrown) {
      const error = thrown as MufakatError;
      if (error.outcome === "definite" && !wasUncertain) this.state = "open";
      else this.state = dedupe.dedupeId === undefined ? "uncertain" : "repeatable";
      const stale = error.code === "stale_attempt" ? deliveries.get(Number(error.details?.["index"])) : undefined;
      if (stale !== undefined) stale.staleCommit = error;
      throw error;
    }
  }

  private append(make: () => Operation): this {
    this.refuseUnlessOpen();
    if (this.invalid !== undefined) return this;
    const index = this.operations.length;
    try {
      if (index === limits.maxTransactionOperations) {
        throw new MufakatError("bad_request", `A transaction has at most ${index} operations.`);
      }
      const operation = make();
      this.dataBytes += dataBytesOf(operation);
      if (this.dataBytes > limits.maxTransactionBytes) throw tooLarge("this operation", {});
      this.operations.push(operation);
    } catch (error) {
      this.invalid = {
        error: reworded(error, (message) => `Operation ${index} of the transaction: ${message}`, { index }),
      };
    }
    return this;
  }

  private refuseUnlessOpen(): void {
    if (this.state === "open") return;
    const isUncertain = this.state === "uncertain" || this.state === "repeatable";
    const message = isUncertain
      ? "This transaction may have committed. Only an unchanged one with a dedupeId can be committed again."
      : "commit() was already called on this transaction. Start a new one.";
    throw new MufakatError("bad_request", message);
  }
}

function dataBytesOf(operation: Operation): number {
  if ("data" in operation) return byteLength((operation.data as RawJson).text);
  if (!("key" in operation)) return 0;
  return byteLength(operation.key) + (operation.op === "set" ? byteLength((operation.value as RawJson).text) : 0);
}

/** The transactions that have a key, a message group or another target in common commit in the order of the calls. */
function groupOf(operation: Operation): string | [] {
  switch (operation.op) {
    case "check":
    case "set":
    case "delete":
    case "increment":
      return operation.key;
    case "publish":
      return `${NO_KEY}queue ${operation.queue}${NO_KEY}${operation.group ?? ""}`;
    case "publish_event":
      return `${NO_KEY}topic ${operation.topic}`;
    case "add_job":
      return `${NO_KEY}jobs ${operation.queue.replace(/^bull:/, "")}`;
    case "ack":
      return [];
  }
}
