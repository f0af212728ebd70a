import type { RedisDurability } from "../../../io/redis/server-checks.ts";
import type { CancelSignal, Sender } from "../../../../core/kernel/interrupt.ts";
import type { QueueSettings } from "../../../../core/queue/queue-settings.ts";
import type { ShardAnswer, ShardQuery } from "../../../../core/shard/queries.ts";
import type { QueueBounds } from "../../../../core/queue/bounds.ts";
import type { Declared } from "../../../../core/shard/commands.ts";
import type { BasicCommand } from "../../../../core/queue/commands.ts";
import type { MoveTask, MoveTerms } from "../../../../core/queue/move-fields.ts";
import type { SearchRequest } from "../../../../core/queue/search/fields.ts";
import type { SearchCursor } from "../../../../core/search/message-cursor.ts";
import type {
  Delivery,
  DropResult,
  MessageState,
  MessageView,
  NewMessage,
  Published,
  QueueRecord,
  QueueStatistics,
  Receipt,
  RedriveResult,
  RequestId,
  Schedule,
  ScheduleView,
  Settlement,
  SettlementResult,
  StoredRecord,
  WorkerReport,
  WorkerView,
} from "../../../../core/queue/types.ts";

/**
 * What a confirmation guarantees (rule U2). `majority_disk`: fdatasync on a majority. The `redis_` values reflect
 * Redis's persistence setting; a Redis failover may lose confirmed writes.
 */
export type Durability = "majority_disk" | RedisDurability;

export interface QueryOptions {
  /** Aborts when the client disconnects. */
  readonly signal?: CancelSignal | undefined;
}

export interface ChangeOptions extends QueryOptions {
  /** Requests repeated with the same key are executed once (rule Q1). */
  readonly idempotencyKey?: string | undefined;
  /** Deduplicates the retries of a client that numbers its requests. It cannot be combined with `idempotencyKey`. */
  readonly requestId?: RequestId | undefined;
  readonly sender?: Sender | undefined;
}

export interface ReceiveRequest {
  /** The most messages to return: 1…`maxReceiveMessages`. */
  readonly max: number;
  /** How long to wait for the first message. 0 returns at once. */
  readonly waitMs: number;
  /** The visibility timeout of the deliveries. Defaults to the queue's setting. */
  readonly visibilityMs: number | undefined;
}

interface SqsReceiveRequest extends ReceiveRequest {
  readonly takesRuns: boolean;
}

/** A worker's request (rule U4). `max` is its credit: how many more messages it can take. It may be 0. */
export interface SubscribeRequest extends ReceiveRequest {
  readonly subscription: number;
  readonly epoch: number;
  readonly acks: readonly Receipt[];
  /**
   * Set when the worker resumes its subscription, which starts a new `epoch`: the deliveries from earlier epochs that
   * the worker still holds.
   */
  readonly held: readonly Receipt[] | undefined;
  /** The worker's name and capacity, for listings. */
  readonly report?: WorkerReport | undefined;
}

export interface SubscribeOptions extends QueryOptions {
  /** Called at most once, when all acks have succeeded and the request starts to wait. */
  readonly onWaiting?: (() => void) | undefined;
}

export interface Subscribed<Body extends Uint8Array = Uint8Array> {
  /** The result of each ack, in request order. */
  readonly ends: readonly SettlementResult[];
  readonly deliveries: readonly Delivery<Body>[];
}

export interface BrowseRequest {
  readonly state: MessageState;
  /**
   * Starts after this message id, or at the oldest. Messages are in publish order. Dead letters are in order of
   * failure, and also take a `deadLetterCursor`.
   */
  readonly after: string | undefined;
  readonly limit: number;
}

/**
 * The features of a store beyond {@link QueueBackend}. `capabilities.ts` refuses requests for features that the store
 * lacks.
 */
export interface QueueCapabilities {
  /** The store supports the queue settings and message attributes of all feature levels up to this one. */
  readonly level: number;
  /** Only the embedded store offers `commands` and `records`. */
  readonly commands?: QueueCommands;
  readonly records?: QueueRecords;
  /** Opens a search whose steps see every change that was confirmed before this call. @throws {QueueError} */
  readonly search?: (queue: string) => Promise<QueueSearch>;
}

/** The steps of one request that searches a queue. The methods throw {@link QueueError}. */
export interface QueueSearch {
  /** Whether the scan runs in another process, such as Redis, and not on this node's event loop. */
  readonly isRemote: boolean;
  step(request: Omit<SearchRequest, "queue" | "searchId" | "namedNumber">): Promise<FoundMessages>;
}

export interface FoundMessages {
  readonly messages: readonly MessageView[];
  readonly scanned: number;
  /** The cursor that begins this search again, with the same bounds. */
  readonly start: SearchCursor;
  readonly next: SearchCursor | undefined;
  /**
   * Redrives or drops those of `messages` whose state has not changed since they were found. Messages in flight are
   * skipped.
   *
   * @returns how many were changed
   */
  change(action: "redrive" | "drop", options: Pick<ChangeOptions, "sender">): Promise<number>;
  /**
   * Like `change`, but once for each idempotency key. A retry gets the count and the memo of the first attempt.
   *
   * @param request.fingerprint is equal for a request and its retries
   * @returns undefined, without any change, if the store cannot do that yet
   */
  changeOnce?(
    action: "redrive" | "drop",
    request: { readonly fingerprint: number; readonly memo: string },
    options: Pick<ChangeOptions, "sender" | "idempotencyKey">,
  ): Promise<{ readonly count: number; readonly memo: string } | undefined>;
}

export interface QueueDescription {
  readonly record: StoredRecord | undefined;
  /** Whether the queue has ever had a message, is paused, or has a setting, schedule, push or SQS record. */
  readonly isUsed: boolean;
  readonly settings: QueueSettings;
  readonly statistics: QueueStatistics;
  /** Set if the cluster was restored or recovered: the id of the original cluster in which its queues were created. */
  readonly firstClusterId: string | undefined;
}

/**
 * What the SQS protocol needs of a store. A queue's *record* holds its SQS attributes, and makes it exist for SQS. The
 * methods throw {@link QueueError}.
 */
export interface QueueRecords {
  describe(queue: string): Promise<QueueDescription>;
  /**
   * Sets the queue's SQS record and the settings atomically, if the record's version is still `version` (0 if there is
   * no record).
   *
   * @returns false if the version differs
   */
  setRecord(
    queue: string,
    version: number,
    record: QueueRecord,
    changes: Partial<QueueSettings>,
    options?: ChangeOptions,
  ): Promise<boolean>;
  /**
   * Like {@link QueueBackend.list}, but only for queues that have an SQS record. `deadLetterQueue` further restricts
   * the list to the queues that send their dead letters there.
   */
  names(request: {
    prefix: string;
    after: string;
    limit: number;
    deadLetterQueue?: string | undefined;
  }): Promise<string[]>;
  /**
   * A publish for SQS that keeps the order within each message group.
   *
   * @returns an empty list if the queue has no SQS record
   */
  send(queue: string, messages: readonly NewMessage[]): Promise<readonly Published[]>;
  /**
   * Starts an SQS message move task.
   *
   * @returns the task's id, or undefined if the queue has no SQS record or already runs a task
   */
  startMoveTask(queue: string, terms: MoveTerms, options?: ChangeOptions): Promise<number | undefined>;
  /** @returns whether the task was running */
  cancelMoveTask(queue: string, task: number): Promise<boolean>;
  /** The queue's latest SQS message move tasks, newest first. */
  moveTasks(queue: string): Promise<readonly MoveTask[]>;
  /** Drops all messages. @returns how many were dropped */
  purgeAll(queue: string, options?: ChangeOptions): Promise<number>;
  /** Drops the queue's messages, dedupe ids, settings, schedules and SQS record. @returns the number of messages */
  delete(queue: string, options?: ChangeOptions): Promise<number>;
  /**
   * A receive for SQS, whose failed messages are requeued behind the waiting ones (rule U10). With `takesRuns` it may
   * take several messages of a group, in order, and the rest of the group waits until they are settled.
   */
  receiveSqs(queue: string, request: SqsReceiveRequest, options?: QueryOptions): Promise<readonly Delivery[]>;
  /** An ack that also removes a message whose delivery has ended, unless a later delivery has begun (rule U1). */
  ackLate(queue: string, receipts: readonly Receipt[]): Promise<readonly SettlementResult[]>;
}

/** Runs any declared command or query on the shard of its queue. The methods throw {@link QueueError}. */
export interface QueueCommands {
  /** Refuses with `feature_level` if the shard has not reached the command's level. */
  execute<Command extends BasicCommand, Result>(
    declared: Declared<Command, Result>,
    fields: NoInfer<Omit<Command, "type">>,
    options?: ChangeOptions,
  ): Promise<Result>;
  query<Type extends ShardAnswer["type"]>(
    query: ShardQuery & { readonly queue: string },
    answer: Type,
  ): Promise<Extract<ShardAnswer, { type: Type }>>;
  /** The number by which commands address a message. Undefined if the id cannot belong to this queue. */
  messageNumber(queue: string, id: string): number | undefined;
}

/**
 * The queue interface, independent of storage. One conformance suite runs against all its implementations.
 *
 * A queue exists as soon as it is named. Delivery is at least once: a confirmed message is redelivered until it is
 * acked or dead-lettered. Within one priority, undelayed messages get their first delivery in publish order. All
 * methods throw {@link QueueError}.
 */
export interface QueueBackend<Body extends Uint8Array = Uint8Array> {
  readonly durability: Durability;
  /** The minimum number of Redis replicas that confirm each publish. Undefined without `--redis-wait`. */
  readonly replicas?: number | undefined;
  readonly capabilities: QueueCapabilities;

  /** Publishes all messages or none. Results are in request order. */
  publish(queue: string, messages: readonly NewMessage<Body>[], options?: ChangeOptions): Promise<readonly Published[]>;

  /**
   * Returns up to `max` messages, or none if none became available within `waitMs`. If `signal` aborts before they are
   * returned, they are requeued and the delivery does not count.
   */
  receive(queue: string, request: ReceiveRequest, options?: QueryOptions): Promise<readonly Delivery<Body>[]>;

  /**
   * Acks, resumes and receives in one atomic step (rule U4). It waits like {@link receive}, but only if all its acks
   * succeeded. If the worker has since resumed under a higher epoch, the request only acks.
   */
  subscribe(queue: string, request: SubscribeRequest, options?: SubscribeOptions): Promise<Subscribed<Body>>;

  /**
   * Requeues messages that no consumer has processed. The delivery does not count.
   *
   * @returns the receipts whose messages had expired, and are now dead letters
   */
  giveBack(receipts: readonly Receipt[]): Promise<readonly Receipt[]>;

  /** All receipts must belong to `queue`. Results are in request order. */
  settle(
    queue: string,
    receipts: readonly Receipt[],
    settlement: Settlement,
    options?: ChangeOptions,
  ): Promise<readonly SettlementResult[]>;

  browse(queue: string, request: BrowseRequest, options?: QueryOptions): Promise<readonly MessageView<Body>[]>;
  statistics(queue: string, options?: QueryOptions): Promise<QueueStatistics>;
  /**
   * The workers that have reported within `workerKeepMs`, except those that have stopped, in unspecified order. A list
   * of more than `maxListedWorkers` may be incomplete.
   */
  workers(queue: string, options?: QueryOptions): Promise<readonly WorkerView[]>;
  /** Lists up to `limit` queues with names after `after`, in code-unit order. */
  list(request: { prefix: string; after: string; limit: number }, options?: QueryOptions): Promise<QueueStatistics[]>;
  settings(queue: string, options?: QueryOptions): Promise<QueueSettings>;

  /** Changes only the given settings. @returns all settings */
  configure(queue: string, changes: Partial<QueueSettings>, options?: ChangeOptions): Promise<QueueSettings>;
  /**
   * The default size bounds for queues that set none. Redis returns one copy of them, and the embedded store one copy
   * per shard.
   */
  defaultBounds(): Promise<readonly QueueBounds[]>;
  /**
   * Changes only the given default bounds. A failed call may have changed them on only some shards, and is safe to
   * repeat.
   */
  setDefaultBounds(changes: Partial<QueueBounds>, options?: Pick<ChangeOptions, "sender">): Promise<void>;
  /** A paused queue delivers nothing. All other operations still work. */
  pause(queue: string, paused: boolean, options?: ChangeOptions): Promise<void>;
  /**
   * Drops the ready and delayed messages, or the dead letters, and forgets their dedupe ids. Messages in flight stay.
   *
   * @returns how many were dropped
   */
  purge(queue: string, part: "live" | "dead", options?: ChangeOptions): Promise<number>;
  /**
   * Requeues the oldest dead letters with a fresh delivery count. Attempt numbers keep rising. @returns how many were
   * requeued
   */
  redrive(queue: string, max: number, options?: ChangeOptions): Promise<number>;

  /** One message in any state, by its id. @returns undefined if the queue does not hold it */
  message(queue: string, id: string, options?: QueryOptions): Promise<MessageView<Body> | undefined>;
  /**
   * Drops one message that is ready, delayed or dead, and forgets its dedupe id.
   *
   * @param state if given, a message in another of those states counts as not found
   */
  dropMessage(queue: string, id: string, options?: ChangeOptions, state?: MessageState): Promise<DropResult>;
  /** {@link redrive} for one dead letter. */
  redriveMessage(queue: string, id: string, options?: ChangeOptions): Promise<RedriveResult>;

  /** Creates the schedule, or replaces the one with the same id. */
  setSchedule(queue: string, schedule: Schedule<Body>, options?: ChangeOptions): Promise<void>;
  /** @returns whether the schedule existed */
  removeSchedule(queue: string, id: string, options?: ChangeOptions): Promise<boolean>;
  schedules(queue: string, options?: QueryOptions): Promise<readonly ScheduleView<Body>[]>;

  close(): Promise<void>;
}
