import type { ShopEvent } from "../support/cache/tagged-shop.ts";
import { readFileSync } from "node:fs";

/** The version of the format described in test/torture/README.md. */
export const HISTORY_FORMAT = 1;

export type OperationName =
  | "locks.acquire"
  | "locks.acquireAll"
  | "locks.release"
  | "locks.inspect"
  | "locks.list"
  | "sessions.open"
  | "sessions.renew"
  | "sessions.close"
  | "sessions.list"
  | "fences.check"
  | "semaphores.acquire"
  | "semaphores.release"
  | "semaphores.inspect"
  | QueueOperationName
  | CacheOperationName
  | SqsOperationName
  | ItemOperationName;

export type QueueOperationName =
  | "queues.publish"
  | "queues.publishBatch"
  | "queues.receive"
  | "queues.receiveBatch"
  | "queues.ack"
  | "queues.nack"
  | "queues.extend"
  | "queues.configure"
  | "queues.redrive"
  | "queues.drop"
  | "queues.redriveMessage"
  | "queues.stats"
  | "queues.dead";

export type CacheOperationName = "cache.read" | "cache.write" | "cache.delete" | "cache.invalidate";

export type SqsOperationName =
  | "sqs.create"
  | "sqs.attributes"
  | "sqs.move"
  | "sqs.send"
  | "sqs.receive"
  | "sqs.delete"
  | "sqs.release";
/** A request of the pipelines, in any protocol, named after what it does to items. */
export type ItemOperationName = "items.put" | "items.take" | "items.return" | "items.remove" | "items.clear";
export type NativeOperationName = Exclude<OperationName, SqsOperationName | ItemOperationName>;

export type Fields = Readonly<Record<string, unknown>>;

/** The `node` of a read that the client's near cache has answered. */
export const NEAR = "near";

/** One request to one node, from before sending until its outcome was known. Times are µs on one monotonic clock. */
export interface OperationRecord {
  readonly type: "operation";
  readonly n: number;
  readonly client: string;
  readonly node: string;
  readonly operation: OperationName;
  /** As sent, in wire names and seconds. */
  readonly input: Fields;
  /** The `Idempotency-Key`: requests with the same one are the same request. */
  readonly key?: string;
  readonly from_us: number;
  readonly to_us: number;
  /** `error`: it had no effect and never will. `unknown`: it may have taken effect, or may do so later. */
  readonly outcome: "ok" | "error" | "unknown";
  readonly status?: number;
  /** The API error code or the connection error. */
  readonly code?: string;
  /** The response body, if any. */
  readonly output?: Fields;
}

/** What an application saw of a job. */
export interface JobRecord {
  readonly type: "job";
  readonly n: number;
  /**
   * `completed` is a worker's confirmed result, `announced` an event, and `kept` the state at the end. `accepted` and
   * `refused` are the replies to an HTTP worker's request with the token of `run`.
   */
  readonly event: "added" | "ran" | "accepted" | "refused" | "completed" | "announced" | "kept";
  /** `PREFIX:QUEUE`. */
  readonly queue: string;
  readonly id: string;
  /** Names one run of the processor, and is its result. */
  readonly run?: string;
  /** For `added` and `kept`: names the keyed HTTP request that added the job. */
  readonly add?: string;
  /** For `accepted` and `refused`. */
  readonly action?: "complete" | "fail" | "release" | "extend";
  /** The job's failed attempts and stalls when it was claimed for the run. A run with more was claimed later. */
  readonly ended?: number;
  /** For `ran`: the ids of the job's children. */
  readonly children?: readonly string[];
  /** When the run started, or when the request was first sent. */
  readonly from_us?: number;
  readonly to_us: number;
}

/** A step of a Worker that serves bursts, or a result of its queue. The README explains the events. */
export interface BurstRecord {
  readonly type: "burst";
  readonly n: number;
  readonly event:
    | "share"
    | "claimed"
    | "fetched"
    | "started"
    | "extended"
    | "returning"
    | "returned"
    | "quiet"
    | "failed"
    | "kept"
    | "counted"
    | "split";
  readonly queue: string;
  readonly worker?: string;
  /** The job's id, which rises in the queue's order. */
  readonly job?: number;
  /** BullMQ's `attemptsStarted`, `attemptsMade` and `stalledCounter`. */
  readonly starts?: number;
  readonly attempts?: number;
  readonly stalls?: number;
  readonly lock_us?: number;
  /** The token did not hold the job's lock. */
  readonly is_refused?: boolean;
  /** The jobs of a share or a burst, or the starts in a rate limit's window. */
  readonly count?: number;
  /** How many jobs of the burst each Worker has started. */
  readonly split?: readonly number[];
  readonly from_us: number;
  readonly to_us: number;
}

/** A confirmed publish to a queue with a push, a request as its endpoint saw it, or a dead letter at the end. */
export interface PushRecord {
  readonly type: "push";
  readonly n: number;
  readonly event: "published" | "request" | "dead";
  readonly queue: string;
  readonly group: string | undefined;
  /** Names the message within its queue, and rises with each publish. */
  readonly number: number;
  /** For a request: the endpoint's answer, which is absent if it gave none, and the push's limits. */
  readonly status?: number;
  readonly retry_after_us?: number;
  readonly concurrency?: number;
  readonly timeout_us?: number;
  /** For a request: the number of the endpoint's outage that kept it from being handled. */
  readonly outage?: number;
  /** From the request's headers, or from the dead letter. */
  readonly id?: string;
  readonly attempt?: number;
  readonly failures?: number;
  readonly max_deliveries?: number;
  readonly free_misses?: number;
  readonly from_us: number;
  readonly to_us: number;
}

/** A time in which the endpoint of a queue handled no new request. */
export interface OutageRecord {
  readonly type: "outage";
  readonly n: number;
  readonly queue: string;
  /** Counts the outages of one endpoint. */
  readonly outage: number;
  /** `refusing` and `crashed` cut the open requests and refuse connections, so the requests meanwhile have no record. */
  readonly kind: "refusing" | "crashed" | "swallowing" | "bad-gateway" | "unavailable" | "throttling";
  readonly from_us: number;
  readonly to_us: number;
}

/** A time in which the test's own process did not run, so that its endpoints read and sent nothing. */
export interface StallRecord {
  readonly type: "stall";
  readonly n: number;
  readonly from_us: number;
  readonly to_us: number;
}

/** A linearizable read of a pushed queue. It shows that the queue's shard had a leader. */
export interface ShardRecord {
  readonly type: "shard";
  readonly n: number;
  readonly queue: string;
  readonly term: number;
  readonly from_us: number;
  readonly to_us: number;
}

/** One call of `queue.drain`. */
export interface DrainRecord {
  readonly type: "drain";
  readonly n: number;
  readonly queue: string;
  /** Numbers the calls of all functions. */
  readonly call: number;
  readonly timeout_us: number;
  readonly concurrency: number;
  /** The result, or the error's code. The code is `killed` if the function's process was. */
  readonly completed?: number;
  readonly is_empty?: boolean;
  readonly code?: string;
  /** `onError` got `delivery_lost`. */
  readonly is_lost?: true;
  /** How long the function's process stood still during the call. */
  readonly stalled_us: number;
  readonly from_us: number;
  readonly to_us: number;
}

/** What happened to a message of a drained queue. `completed` is a confirmed ack, and `dead` a dead letter at the end. */
export interface DrainedRecord {
  readonly type: "drained";
  readonly n: number;
  readonly event: "published" | "ran" | "completed" | "dead";
  readonly queue: string;
  readonly group: string | undefined;
  /** Names the message within its queue, and rises with each publish. */
  readonly number: number;
  readonly call?: number;
  /** For `ran`: `returned`, `threw`, `killed`, or the code with which `job.signal` aborted. */
  readonly ending?: string;
  readonly attempt?: number;
  readonly failures?: number;
  /** For `dead`. */
  readonly max_deliveries?: number;
  readonly from_us: number;
  readonly to_us: number;
}

/** The settings that a topic has for the whole run. */
export interface TopicRecord {
  readonly type: "topic";
  readonly n: number;
  readonly topic: string;
  readonly retention_us: number;
  readonly max_bytes: number;
}

/** One call that publishes events to a topic, with the client's own retries. */
export interface EventsRecord {
  readonly type: "events";
  readonly n: number;
  readonly topic: string;
  /** A publisher gets a new name when it restarts. */
  readonly client: string;
  /** Names the first event within the run. The others have the next numbers, and later calls have higher ones. */
  readonly number: number;
  /** One for each event. An event without a key has the empty one. */
  readonly keys: readonly string[];
  /** No less than the topic counts for these events. */
  readonly bytes: number;
  readonly outcome: OperationRecord["outcome"];
  readonly code?: string;
  /** The first event's position, if the outcome is `ok`. */
  readonly position?: number;
  readonly from_us: number;
  readonly to_us: number;
}

/** A step of one listener, from `listen` until it is closed or killed. */
export interface ListenerRecord {
  readonly type: "listener";
  readonly n: number;
  readonly event: "opened" | "heard" | "gap" | "closed";
  readonly topic: string;
  /** Numbers the calls of `listen`. */
  readonly listener: number;
  /** That of the event for `heard`, and otherwise the listener's. */
  readonly position: number;
  /** For `opened`: the options, and when `listen` was called. */
  readonly after?: number | "start" | undefined;
  readonly filters?: readonly string[];
  readonly from_us?: number;
  /** For `heard`. */
  readonly number?: number;
  readonly key?: string;
  readonly to_us: number;
}

/** A subscribe that has taken effect, or may do so at any later time. An unsubscribe has no filters. */
export interface SubscriptionRecord {
  readonly type: "subscription";
  readonly n: number;
  readonly topic: string;
  readonly queue: string;
  readonly filters: readonly string[];
  readonly outcome: "ok" | "unknown";
  readonly from_us: number;
  readonly to_us: number;
}

/** A worker of a subscribed queue has got an event. */
export interface CopyRecord {
  readonly type: "copy";
  readonly n: number;
  readonly topic: string;
  readonly queue: string;
  readonly number: number;
  /** The number in the message's id, which rises in the order in which messages enter the queue. */
  readonly message: number;
  readonly to_us: number;
}

/** A confirmed transaction of the bank. It has applied a `transfer`, or it is the `order` of the transfers up to `number`. */
export interface CommitRecord {
  readonly type: "commit";
  readonly n: number;
  readonly kind: "order" | "transfer";
  readonly number: number;
  readonly version: number;
  readonly to_us: number;
}

/** The sum of all accounts in one atomic read, or in a listener's copy. A listener records it only when it changes. */
export interface TotalRecord {
  readonly type: "total";
  readonly n: number;
  /** Absent for a read. */
  readonly listener?: string;
  readonly total: number;
  readonly to_us: number;
}

/** A fault of one of the bank's real worker processes. */
export interface TellerFaultRecord {
  readonly type: "teller-fault";
  readonly n: number;
  readonly fault: "kill" | "pause" | "cut";
  readonly teller: string;
  readonly from_us: number;
  readonly to_us: number;
}

/** Everything that the bank has in the cluster and in its listeners, when it has finished its work. */
export interface BooksRecord {
  readonly type: "books";
  readonly n: number;
  readonly entries: Readonly<Record<string, { readonly value: number; readonly version: number }>>;
  /** The numbers of the transfers whose effects each target has, in the order of their arrival. */
  readonly effects: Readonly<Record<"receipt" | "event" | "job", readonly number[]>>;
  readonly copies: readonly {
    readonly listener: string;
    readonly prefix: string;
    readonly values: Readonly<Record<string, number>>;
  }[];
  readonly to_us: number;
}

/** The bank continues from the backup that was requested at `backup_us`. No transaction is open meanwhile. */
export interface RestoredRecord {
  readonly type: "restored";
  readonly n: number;
  readonly backup_us: number;
}

export type KeyCall =
  | { readonly call: "read" | "delete" }
  /** An `if_version` of 0 stands for `none`. */
  | { readonly call: "set"; readonly value: number; readonly if_version?: number }
  | { readonly call: "increment"; readonly by: number };

/** What a call has returned. It is empty for the read of a missing key. */
export interface KeyAnswer {
  readonly value?: number;
  readonly version?: number;
  readonly existed?: boolean;
  readonly is_mismatch?: true;
}

/** One call on a store's key, with the client's own retries. Without an `output`, it may take effect at any later time. */
export interface KeyRecord {
  readonly type: "key";
  readonly n: number;
  readonly key: string;
  readonly input: KeyCall;
  readonly output?: KeyAnswer;
  readonly from_us: number;
  readonly to_us: number;
}

/** A call of a rate limit that has taken effect, or may do so at any later time. */
export interface RateRecord {
  readonly type: "rate";
  readonly n: number;
  readonly name: string;
  readonly key: string;
  readonly limit: number;
  readonly window_ms: number;
  /** Absent for a reset. */
  readonly cost?: number;
  readonly outcome: "ok" | "unknown";
  readonly allowed?: boolean;
  readonly remaining?: number;
  readonly retry_after_ms?: number;
  readonly reset_ms?: number;
  readonly from_us: number;
  readonly to_us: number;
}

/** The cache's epoch on a node with a lease. It rises when a node fails, stops, returns or joins. */
export interface EpochRecord {
  readonly type: "epoch";
  readonly n: number;
  readonly epoch: number;
  readonly from_us: number;
  readonly to_us: number;
}

/** A client that lives through the faults has `started`, or has `worked`: it has finished one round of its load's work. */
export interface ProgressRecord {
  readonly type: "progress";
  readonly n: number;
  readonly load: string;
  readonly event: "started" | "worked";
  readonly from_us: number;
  readonly to_us: number;
}

/** A call of an application on a cache namespace. */
export interface TagRecord extends ShopEvent {
  readonly type: "tag";
  readonly n: number;
  readonly from_us: number;
  readonly to_us: number;
}

/** What a client library has told its application. */
export interface LibraryRecord {
  readonly type: "library";
  readonly n: number;
  readonly client: string;
  readonly event: "held" | "claimed" | "published" | "handled";
  /** The lock, the claim, or the number of the message. */
  readonly name: string;
  /** For `handled`: the message's id. */
  readonly id?: string;
  /** For `held`: it was granted by `granted_us`, and the client still vouched for it after `held_us`. */
  readonly token?: number;
  readonly shared?: boolean;
  readonly granted_us?: number;
  readonly held_us?: number;
  readonly to_us: number;
}

/** Every item of the pipelines that the cluster has, after a restore or at the end. No client runs meanwhile. */
export interface CensusRecord {
  readonly type: "census";
  readonly n: number;
  /** The request for the backup from which the cluster has just been restored. */
  readonly backup?: { readonly node: string; readonly from_us: number; readonly to_us: number };
  readonly from_us: number;
  readonly to_us: number;
  /** The names of the items, by place. */
  readonly places: Readonly<Record<string, readonly string[]>>;
}

/** An injected fault. */
export interface FaultRecord {
  readonly type: "fault";
  readonly n: number;
  readonly fault: string;
  readonly nodes: readonly string[];
  readonly detail?: string;
  /** For a step of a monotonic clock: the most by which it may have shortened a lease. */
  readonly shortens_us?: number;
  /** The nodes that cannot be part of a majority during the fault. Defaults to `nodes`. */
  readonly without?: readonly string[];
  /** The nodes were down one at a time. */
  readonly in_turn?: true;
  /** The members after the fault, if they changed. */
  readonly members?: readonly string[];
  /** The nodes that may exit by themselves, because they were removed or must not start. */
  readonly may_end?: readonly string[];
  /** The nodes that restarted without their data. */
  readonly renewed?: readonly string[];
  readonly from_us: number;
  readonly to_us: number;
}

/** A change in a node's reported role, term or leader. */
export interface ViewRecord {
  readonly type: "view";
  readonly n: number;
  readonly node: string;
  readonly role: string;
  readonly term: number;
  readonly leader: string | null;
  readonly from_us: number;
  readonly to_us: number;
}

/** A node's process exited without being signalled. */
export interface ExitRecord {
  readonly type: "exit";
  readonly n: number;
  readonly node: string;
  readonly code: number | null;
  /** Its last line of output. */
  readonly said?: string;
  readonly at_us: number;
}

/** A condition that must hold by a deadline after healing, such as having a leader or no leftover holds. */
export interface RecoveryRecord {
  readonly type: "recovery";
  readonly n: number;
  readonly what: string;
  readonly done: boolean;
  readonly from_us: number;
  readonly to_us: number;
}

/** The run itself went wrong: a step threw or never ended, or nothing caught a client's error. */
export interface FailureRecord {
  readonly type: "failure";
  readonly n: number;
  readonly what: string;
  readonly at_us: number;
}

/** A node's local state at the end of the run. */
export interface ReplicaRecord {
  readonly type: "replica";
  readonly n: number;
  readonly node: string;
  readonly as_of_index: number;
  /** `locks` of `GET /locks` and `sessions` of `GET /sessions`, without time-dependent fields. */
  readonly locks: Fields;
  readonly sessions: readonly unknown[];
  /** `GET /semaphore/:name` of every semaphore of the run, likewise. */
  readonly semaphores?: Fields;
}

/** Counters summed over all nodes, by metric name. */
export interface CountersRecord {
  readonly type: "counters";
  readonly n: number;
  readonly totals: Readonly<Record<string, number>>;
}

/** The first line. */
export interface RunRecord {
  readonly type: "run";
  readonly n: number;
  readonly format: number;
  readonly seed: number;
  readonly nodes: readonly string[];
  readonly clients: number;
  readonly load?: readonly string[];
  readonly faults: readonly string[];
  readonly network: string;
  readonly program: string;
  readonly version: string;
  readonly started_at: string;
  /** Node clocks run at 1 ± this rate. Absent if the run has no clock faults. */
  readonly max_drift?: number;
}

/** The last line. Without it the history is truncated, and unrecorded operations may have taken effect. */
export interface EndRecord {
  readonly type: "end";
  readonly n: number;
  /** When the last fault ended. */
  readonly healed_us: number;
  readonly at_us: number;
}

export type HistoryRecord =
  | OperationRecord
  | JobRecord
  | BurstRecord
  | PushRecord
  | OutageRecord
  | StallRecord
  | ShardRecord
  | DrainRecord
  | DrainedRecord
  | TopicRecord
  | EventsRecord
  | ListenerRecord
  | SubscriptionRecord
  | CopyRecord
  | CommitRecord
  | TotalRecord
  | TellerFaultRecord
  | BooksRecord
  | RestoredRecord
  | KeyRecord
  | RateRecord
  | EpochRecord
  | ProgressRecord
  | TagRecord
  | LibraryRecord
  | CensusRecord
  | FaultRecord
  | ViewRecord
  | ExitRecord
  | RecoveryRecord
  | FailureRecord
  | ReplicaRecord
  | CountersRecord
  | RunRecord
  | EndRecord;

/** A record before it has its number. */
type Unnumbered<R> = R extends HistoryRecord ? Omit<R, "n"> : never;

/** Collects records in order of completion and writes each as a JSON line. */
export class History {
  readonly records: HistoryRecord[] = [];
  private readonly startMs = performance.now();
  private readonly file: ReturnType<ReturnType<typeof Bun.file>["writer"]>;
  private isClosed = false;

  constructor(readonly path: string) {
    this.file = Bun.file(path).writer({ highWaterMark: 1 << 16 });
  }

  /** The time since the run began. */
  nowUs(): number {
    return Math.round((performance.now() - this.startMs) * 1_000);
  }

  /** A closed history drops the record, because the clients of a failed run may still be running. */
  add<R extends HistoryRecord>(unnumbered: Unnumbered<R>): R {
    // The cast is safe: R is its unnumbered form plus `n`.
    const record = { n: this.records.length + 1, ...unnumbered } as unknown as R;
    if (this.isClosed) return record;
    this.records.push(record);
    void this.file.write(`${JSON.stringify(record)}\n`);
    return record;
  }

  async close(): Promise<void> {
    if (this.isClosed) return;
    this.isClosed = true;
    await this.file.end();
  }
}

/** @throws for a line that is not JSON, or a history of another format */
export function readHistory(path: string): HistoryRecord[] {
  const lines = readFileSync(path, "utf8").split("\n");
  const records = lines.filter((line) => line !== "").map((line) => JSON.parse(line) as HistoryRecord);
  const [first] = records;
  if (first?.type !== "run" || first.format !== HISTORY_FORMAT) {
    throw new Error(`${path} is not a history in format ${HISTORY_FORMAT}`);
  }
  return records;
}
