import type { QueueBounds } from "./bounds.ts";
import type { MessageAttributes } from "./message-attributes.ts";
import type { PushState } from "./push-fields.ts";

/** Types shared by all queue backends. Their snake_case wire forms are in `api/`. Durations are integer ms. */

/** A message to publish. A store returns bodies unchanged, so the type parameter `Body` carries over to deliveries. */
export interface NewMessage<Body extends Uint8Array = Uint8Array> extends MessageAttributes {
  /** Opaque to the queue. 0…`maxStoredBodyBytes` bytes. */
  readonly body: Body;
  /** The time from publishing until the message is ready. 0…`maxDelayMs`. */
  readonly delayMs: number;
  /** 0…`maxPriority`. Higher priorities are delivered first; within a priority, older messages. */
  readonly priority: number;
  /** Another publish with this id within the queue's dedupe window is a duplicate. */
  readonly dedupeId: string | undefined;
  /**
   * A message that is not delivered within this time after publishing becomes a dead letter. 0 selects the queue's
   * `expiresMs`, which counts from when the message is due.
   */
  readonly expiresMs: number;
}

/** The result of publishing one message. */
export interface Published {
  /** Opaque, unique in the cluster, and never reused. */
  readonly id: string;
  /** Whether the `dedupeId` was already known. `id` is then that of the original message. */
  readonly duplicate: boolean;
}

/** Identifies one delivery of one message. It is valid only while that attempt is in flight (rule U1). */
export interface Receipt {
  /** The index of the shard or Redis instance. */
  readonly shard: number;
  readonly queue: string;
  /** The message's number, increasing from 1 within its shard. */
  readonly message: number;
  /** The number of this delivery, from 1. Never decreases. */
  readonly attempt: number;
  /** Random, 0…2⁴⁸−1, so that an old receipt does not match a new attempt after a store rolls back (rule U2). */
  readonly nonce: number;
}

export interface Delivery<Body extends Uint8Array = Uint8Array> extends MessageAttributes {
  readonly id: string;
  readonly body: Body;
  readonly attempt: number;
  readonly receipt: Receipt;
  readonly priority: number;
  /** Wall time, for display only. */
  readonly publishedAtMs: number;
  /** How long the receipt is valid, unless it is extended. */
  readonly visibilityMs: number;
  /** Undefined in a result from before the rule `reportsFailures`. */
  readonly history?: FailureHistory | undefined;
}

/** A message's failures before this delivery. */
export interface FailureHistory {
  /** The earlier deliveries that count towards `maxDeliveries`. */
  readonly failures: number;
  /** Whether a nack of this delivery makes the message a dead letter. */
  readonly isLastAttempt: boolean;
}

/** What a worker reports about itself. */
export interface WorkerReport {
  /** The name of the worker's client: 1…`maxClientNameBytes` bytes. */
  readonly name: string;
  /** The most messages that the worker holds at once: 1…`maxWorkerMessages`. */
  readonly capacity: number;
  readonly isStopping: boolean;
}

export interface WorkerView extends WorkerReport {
  readonly subscription: number;
  readonly inFlight: number;
  /** The time since the worker's last report. */
  readonly lastSeenMs: number;
}

/** Identifies a client's request across its retries (rule Q1). Each field is in 1…2⁵³−1. */
export interface RequestId {
  readonly client: number;
  readonly sequence: number;
  /** The client's lowest sequence without a final answer. At most `sequence`. */
  readonly floor: number;
}

/** An action on a delivery. */
export type Settlement =
  | { readonly type: "ack" }
  /**
   * Requeues the message after `delayMs`, or by default after the queue's back-off, and counts a failure. The message
   * keeps the latest `reason` (at most `maxReasonBytes`) until it is redriven.
   */
  | { readonly type: "nack"; readonly delayMs: number | undefined; readonly reason?: string | undefined }
  /** A nack that dead-letters the message, whatever `maxDeliveries` allows. */
  | { readonly type: "deadLetter"; readonly reason: string }
  /** Makes the receipt valid for `visibilityMs` from now. */
  | { readonly type: "extend"; readonly visibilityMs: number };

/**
 * - `dead`: the message is now a dead letter: on request, at `maxDeliveries`, or because it had expired.
 * - `stale_attempt`: the attempt already ended in an ack, nack or timeout.
 * - `unknown_receipt`: the queue never made this delivery.
 */
export type SettlementResult = "done" | "dead" | "stale_attempt" | "unknown_receipt";

/** The result of dropping one message. */
export type DropResult = "done" | "in_flight" | "not_found";

/** The result of redriving one message. `not_dead` means that it exists in another state. */
export type RedriveResult = "done" | "not_dead" | "not_found";

/** `dead` messages are in the queue's dead-letter part, which has no dead-letter part of its own (rule U3). */
export type MessageState = "ready" | "delayed" | "in_flight" | "dead";

/** `deliveries`: it failed too often, or a nack dead-lettered it. `expired`: it was not consumed in time. */
export type DeadReason = "deliveries" | "expired";

/** A message as shown by a peek. */
export interface MessageView<Body extends Uint8Array = Uint8Array> extends MessageAttributes {
  readonly id: string;
  readonly state: MessageState;
  readonly body: Body;
  readonly attempt: number;
  /** Deliveries that ended in a nack or timeout. */
  readonly failures: number;
  readonly priority: number;
  readonly publishedAtMs: number;
  /** The remaining delay (`delayed`) or visibility timeout (`in_flight`); otherwise 0. */
  readonly dueInMs: number;
  /** Set for dead letters. */
  readonly deadReason: DeadReason | undefined;
  /** The wall time at which the message became a dead letter, if that was recorded. */
  readonly deadAtMs?: number | undefined;
  /** The most recent nack reason. */
  readonly reason: string | undefined;
}

export interface QueueStatistics {
  readonly queue: string;
  readonly paused: boolean;
  readonly ready: number;
  readonly delayed: number;
  readonly inFlight: number;
  readonly dead: number;
  /** The total size of all bodies. */
  readonly bytes: number;
  /** Requests that wait for a message. */
  readonly receivers: number;
  /** The age of the oldest ready message, if there is one. */
  readonly oldestReadyMs: number | undefined;
  /** This and the following counters are totals since the queue was created. */
  readonly published: number;
  readonly duplicates: number;
  readonly delivered: number;
  readonly acked: number;
  readonly nacked: number;
  /** Deliveries whose visibility timeout expired. */
  readonly timedOut: number;
  /** Deliveries that were returned unstarted. They do not count as failures. */
  readonly returned: number;
  readonly deadLettered: number;
  readonly redriven: number;
  readonly purged: number;
  /** Set if the queue has an SQS record. */
  readonly sqs?: SqsFigures | undefined;
  /** The queue's effective size limits, if it has any. */
  readonly bounds?: QueueBounds | undefined;
  /** The health of the queue's webhook, if it has one. */
  readonly push?: PushState | undefined;
}

export interface SqsFigures extends Omit<QueueRecord, "content"> {
  /** The number of messages that were moved to other queues. */
  readonly moved: number;
}

/** What the SQS protocol stores about a queue. A queue that has a record is never evicted as idle. */
export interface QueueRecord {
  /** JSON, of which the queue reads only `attributes.DelaySeconds`. At most `maxQueueRecordBytes` bytes. */
  readonly content: string;
  /** A message that has been in the queue for this long is dropped. 0 means no limit. */
  readonly retentionMs: number;
  /** The queue to which its dead letters are moved (rule U6). */
  readonly deadLetterQueue: string | undefined;
}

export interface StoredRecord extends QueueRecord {
  /** Changes whenever the record is set. */
  readonly version: number;
}

/** A message that is published on a schedule. */
export interface Schedule<Body extends Uint8Array = Uint8Array> {
  /** Chosen by the client: 1…`maxNameBytes` bytes. */
  readonly id: string;
  /** Five fields, or six with seconds first; or an interval, as `intervalText` writes it. */
  readonly cron: string;
  /** IANA name, such as Asia/Jakarta. */
  readonly zone: string;
  /** Whether scheduled times that were missed are coalesced into one firing or skipped. */
  readonly missed: "once" | "skip";
  /** If set, a firing is skipped while the schedule's previous message is still ready, delayed or in flight. */
  readonly overlap?: "skip";
  readonly message: Omit<NewMessage<Body>, "dedupeId">;
}

export interface ScheduleView<Body extends Uint8Array = Uint8Array> extends Schedule<Body> {
  /** The last scheduled time that fired, as wall time, if any has. */
  readonly firedAtMs: number | undefined;
  /** Only with `overlap`: how many firings were skipped since the last message. */
  readonly skipped?: number;
}
