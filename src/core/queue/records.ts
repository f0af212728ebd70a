import { type Hashed, hashNumber } from "../kernel/hash-table.ts";
import type { HeapElement } from "../kernel/heap.ts";
import { type Linked, LinkedList } from "../kernel/linked-list.ts";
import type { MessageAttributes } from "./message-attributes.ts";
import type { Timed } from "../machine/deadlines.ts";
import type { IngressRecord } from "../machine/deduplication.ts";
import type { AdmittedOperation } from "../machine/types.ts";
import { haveSameAttributes } from "./attributes.ts";
import type { Body, HotBody } from "./bodies.ts";
import type { Queue } from "./queue.ts";
import type { DeadReason, MessageState, WorkerReport } from "./types.ts";

/** A message's delivery history and state. It is a separate object so that undelivered messages can share `NO_PAST`. */
class Past {
  /** Deliveries so far. Never decreases. */
  attempt = 0;
  /** Deliveries that ended in a nack or timeout. Invariant: failures ≤ attempt. */
  failures = 0;
  /**
   * The number of webhook requests for the message that got no answer (rule U8). The count must not change while the
   * message is in `Queue.ready`, whose order depends on it. It is 0 for every message that can be paged out: those that
   * were never delivered, and dead letters.
   */
  misses = 0;
  /**
   * The message may have crashed a worker, so a worker gets it without other messages (rule U5). Never set on a message
   * that can be paged out.
   */
  isSuspect = false;
  /** The nonce of the latest delivery. */
  nonce = 0;
  /** Set while the message is in flight. */
  batch: DeliveryBatch | undefined = undefined;
  /** Set while the message is in flight to a subscription. */
  subscriber: Subscriber | undefined = undefined;
  /** Set while the message is in flight to an SQS receiver. */
  isWithSqs = false;
  /** A store's transaction has acked the delivery that is in flight: see `handled.ts`. */
  isHandled = false;
  /** After a failed SQS delivery, the message is ordered as if this were its number (rule U10). Otherwise 0. */
  place = 0;
  /** After a redrive in a queue with a retention period, the message's `rank`. Otherwise 0, also for a dead letter. */
  redrivenAs = 0;
  deadReason: DeadReason | undefined = undefined;
  /** The wall time at which the message became a dead letter, or 0: see `Death`. */
  deadAtMs = 0;
  /** The most recent nack reason. */
  reason: string | undefined = undefined;
}

/** Shared by the messages that were never delivered, which makes each a third smaller. */
const NO_PAST = new Past();

/** An in-memory message. It is in at most one list and one heap, depending on `state`. */
export class Message implements Timed, Linked<Message>, Hashed<Message, number> {
  /** Changed through `setState`. */
  state: MessageState = "ready";
  /** The end of the delay (`delayed`) or of the visibility timeout (`in_flight`). */
  deadlineMs = 0;
  heapIndex = -1;
  previous: Message | undefined = undefined;
  next: Message | undefined = undefined;
  /** The chain link in the table of delayed messages or in `Queue.records`. */
  chained: Message | undefined = undefined;
  /** Set when the message first becomes ready, and cleared when it is dead-lettered. */
  group: Group | undefined = undefined;
  /** Set while the message is ready or delayed and can expire. */
  expiry: Expiry | undefined = undefined;
  /** Set while the message's body is in memory and can be paged out. */
  hotBody: HotBody | undefined = undefined;
  private past = NO_PAST;

  constructor(
    /** Increases from 1 within the shard. */
    readonly number: number,
    readonly queue: Queue,
    public body: Body,
    readonly priority: number,
    public attributes: MessageAttributes,
    readonly publishedAtMs: number,
    /** Lease time, or 0 for never. Dead letters do not expire. */
    public expiresAtMs: number,
  ) {}

  get kind(): "message" {
    return "message";
  }

  get attempt(): number {
    return this.past.attempt;
  }

  set attempt(value: number) {
    if (value !== this.past.attempt) this.ownPast().attempt = value;
  }

  get failures(): number {
    return this.past.failures;
  }

  set failures(value: number) {
    if (value !== this.past.failures) this.ownPast().failures = value;
  }

  get misses(): number {
    return this.past.misses;
  }

  set misses(value: number) {
    if (value !== this.past.misses) this.ownPast().misses = value;
  }

  get isSuspect(): boolean {
    return this.past.isSuspect;
  }

  set isSuspect(value: boolean) {
    if (value !== this.past.isSuspect) this.ownPast().isSuspect = value;
  }

  get nonce(): number {
    return this.past.nonce;
  }

  set nonce(value: number) {
    if (value !== this.past.nonce) this.ownPast().nonce = value;
  }

  get batch(): DeliveryBatch | undefined {
    return this.past.batch;
  }

  set batch(value: DeliveryBatch | undefined) {
    if (value !== this.past.batch) this.ownPast().batch = value;
  }

  get subscriber(): Subscriber | undefined {
    return this.past.subscriber;
  }

  set subscriber(value: Subscriber | undefined) {
    if (value !== this.past.subscriber) this.ownPast().subscriber = value;
  }

  get isWithSqs(): boolean {
    return this.past.isWithSqs;
  }

  set isWithSqs(value: boolean) {
    if (value !== this.past.isWithSqs) this.ownPast().isWithSqs = value;
  }

  get isHandled(): boolean {
    return this.past.isHandled;
  }

  set isHandled(value: boolean) {
    if (value !== this.past.isHandled) this.ownPast().isHandled = value;
  }

  get place(): number {
    return this.past.place;
  }

  set place(value: number) {
    if (value !== this.past.place) this.ownPast().place = value;
  }

  get redrivenAs(): number {
    return this.past.redrivenAs;
  }

  set redrivenAs(value: number) {
    if (value !== this.past.redrivenAs) this.ownPast().redrivenAs = value;
  }

  /** The number by which the message is ordered and ages. A redrive can make it newer, while the id stays. */
  get rank(): number {
    return this.past.redrivenAs || this.number;
  }

  get deadReason(): DeadReason | undefined {
    return this.past.deadReason;
  }

  set deadReason(value: DeadReason | undefined) {
    if (value !== this.past.deadReason) this.ownPast().deadReason = value;
  }

  get deadAtMs(): number {
    return this.past.deadAtMs;
  }

  set deadAtMs(value: number) {
    if (value !== this.past.deadAtMs) this.ownPast().deadAtMs = value;
  }

  get reason(): string | undefined {
    return this.past.reason;
  }

  set reason(value: string | undefined) {
    if (value !== this.past.reason) this.ownPast().reason = value;
  }

  get groupKey(): string | undefined {
    return this.attributes.groupKey;
  }

  get serial(): number {
    return this.number;
  }

  get key(): number {
    return this.number;
  }

  get hash(): number {
    return hashNumber(this.number);
  }

  private ownPast(): Past {
    if (this.past === NO_PAST) this.past = new Past();
    return this.past;
  }
}

/** Whether a group or an expiry refers to the message while it is ready, so that it must stay in memory. */
export function isUnpageable({ groupKey, expiresAtMs }: Message): boolean {
  return groupKey !== undefined || expiresAtMs > 0;
}

/** A message's element in its queue's expiry heap. */
export class Expiry implements HeapElement {
  heapIndex = -1;

  constructor(readonly message: Message) {}
}

/**
 * The messages delivered to one receive, so that a cancel can find them even after the receive's result has left the
 * ingress's deduplication window.
 */
export class DeliveryBatch {
  /** May include messages whose delivery has ended. */
  readonly messages: Message[] = [];
  /** The number still in flight. */
  left = 0;

  constructor(
    readonly ingress: number,
    readonly sequence: number,
  ) {}
}

/** A receive that waits for messages. Only a log entry ends the wait (rule L7). */
export class Receiver implements Timed, Linked<Receiver> {
  readonly kind = "receiver";
  heapIndex = -1;
  previous: Receiver | undefined = undefined;
  next: Receiver | undefined = undefined;

  constructor(
    readonly serial: number,
    readonly queue: Queue,
    readonly operation: QueueOperation,
    readonly max: number,
    readonly visibilityMs: number | undefined,
    readonly nonce: number,
    public deadlineMs: number,
    readonly subscriber: Subscriber | undefined,
    readonly takesRuns: boolean,
    readonly isSqs: boolean,
  ) {}
}

/**
 * One worker's deliveries and waiting requests on one queue (rule U4). The subscription is dropped at its deadline if
 * it has neither.
 */
export class Subscription implements Timed {
  readonly kind = "subscription";
  heapIndex = -1;
  deadlineMs = 0;
  /**
   * A worker raises its epoch when it resumes after possibly missing a reply. This is the latest epoch, or 0. Requests
   * with lower epochs get no messages.
   */
  epoch = 0;
  /** The worker's latest report, if it has sent one, and the lease time at which it arrived. */
  report: WorkerReport | undefined = undefined;
  reportedAtMs = 0;
  /** In an order that may differ between replicas. */
  readonly deliveries = new LinkedList<Message>();
  /** Longest waiting first. */
  readonly receivers = new Set<Receiver>();

  constructor(
    readonly serial: number,
    readonly queue: Queue,
    readonly id: number,
  ) {}
}

/** The subscription and epoch under which a worker sent a request. The request's deliveries carry them too. */
export interface Subscriber {
  readonly subscription: Subscription;
  readonly epoch: number;
}

/** A dedupe id within its window. */
export class DedupeRecord implements Timed, Hashed<DedupeRecord, number> {
  readonly kind = "dedupe";
  heapIndex = -1;
  /** The chain link in `QueueState.purgeable`. */
  chained: DedupeRecord | undefined = undefined;
  /**
   * Whether a purge of the live messages or of the dead letters would drop the message. Undefined if the message was
   * acked or predates the rule `purgeForgetsDedupeIds`.
   */
  part: "live" | "dead" | undefined = undefined;
  /** The log index at which the message entered `part`. */
  sinceIndex = 0;

  constructor(
    readonly serial: number,
    readonly queue: Queue,
    readonly id: string,
    /** The number of the message published with this id. */
    readonly message: number,
    public deadlineMs: number,
  ) {}

  get key(): number {
    return this.message;
  }

  get hash(): number {
    return hashNumber(this.message);
  }
}

export type QueueOperation = AdmittedOperation<object>;
export type QueueIngress = Pick<IngressRecord<unknown, Receiver, DeliveryBatch>, "waiting" | "granted">;

/** The messages with one group key. Only the head can be delivered; the others wait until it is acked or removed. */
export class Group {
  /** The group's first message. Undefined only briefly, while a command is changing the group. */
  head: Message | undefined = undefined;
  /** The group's messages that are in flight besides `head`, oldest first, if there are any: see `runs.ts`. */
  followers: Message[] | undefined = undefined;
  /** In the order in which they became ready. */
  waiting = new LinkedList<Message>();

  constructor(readonly key: string) {}

  /** Makes the message a member. It shares the head's attributes if they are equal, to save memory. */
  admit(message: Message): void {
    message.group = this;
    const shared = this.head?.attributes;
    if (shared !== undefined && haveSameAttributes(shared, message.attributes)) message.attributes = shared;
  }
}
