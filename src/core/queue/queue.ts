import { type Hashed, HashTable, hashText } from "../kernel/hash-table.ts";
import { Heap } from "../kernel/heap.ts";
import { type Linked, LinkedList } from "../kernel/linked-list.ts";
import type { Timed } from "../machine/deadlines.ts";
import { Bodies } from "./bodies.ts";
import type { MoveTask, OpenMove } from "./move-fields.ts";
import { PagedList, type PageDependencies } from "./paged-list.ts";
import type { PagedMessage } from "./pages.ts";
import type { StoredPush } from "./push-fields.ts";
import { RateLog } from "./rate-log.ts";
import { ReadyMessages } from "./ready.ts";
import { type DedupeRecord, type Expiry, type Group, Message, type Receiver, type Subscription } from "./records.ts";
import type { Retention } from "./retention.ts";
import { DEFAULT_SETTINGS, isDefault } from "./settings.ts";
import type { QueueSettings } from "./queue-settings.ts";
import type { MessageState, Schedule, StoredRecord } from "./types.ts";

/** Totals since the queue was created. */
export interface QueueCounters {
  published: number;
  duplicates: number;
  delivered: number;
  acked: number;
  nacked: number;
  timedOut: number;
  returned: number;
  deadLettered: number;
  redriven: number;
  purged: number;
}

/** The order is part of the snapshot and wire formats. */
export const COUNTERS = [
  "published",
  "duplicates",
  "delivered",
  "acked",
  "nacked",
  "timedOut",
  "returned",
  "deadLettered",
  "redriven",
  "purged",
] as const satisfies readonly (keyof QueueCounters)[];

const NO_TASKS: readonly MoveTask[] = [];

interface ScheduleRecord {
  readonly schedule: Schedule;
  /** The wall time at which the schedule was set. */
  setAtMs: number;
  /** Wall time of the last scheduled time that fired, or 0. Only `correctSchedule` lowers it. */
  firedAtMs: number;
  /**
   * With `overlap`: the number of the last message published, and how many firings were skipped since. Otherwise both
   * are 0.
   */
  lastMessage: number;
  skipped: number;
}

/**
 * One queue. Its deadline is the next time at which a delay ends, a message expires, its retention ends or the rate
 * limit allows a delivery.
 */
export class Queue implements Hashed<Queue>, Timed, Linked<Queue> {
  readonly kind = "queue";
  readonly hash: number;
  chained: Queue | undefined = undefined;
  heapIndex = -1;
  deadlineMs = 0;
  /** Links in the list of idle queues. */
  previous: Queue | undefined = undefined;
  next: Queue | undefined = undefined;
  isEvictable = false;

  settings: QueueSettings = DEFAULT_SETTINGS;
  paused = false;
  record: StoredRecord | undefined = undefined;
  /** Set if the queue's SQS record has a retention period. */
  retention: Retention | undefined = undefined;
  /** The serial issued when the queue was last deleted, or 0. Dedupe ids with lower serials are no longer valid. */
  deletedAt = 0;
  push: StoredPush | undefined = undefined;
  /** The numbers of the messages in flight to a webhook, including those sent to a target that was since replaced. */
  pushed: Set<number> | undefined = undefined;
  /** The part of `pushed` that counts against the concurrency quota for retries: see `retries.ts`. */
  pushedRetries: Set<number> | undefined = undefined;
  move: OpenMove | undefined = undefined;
  /** Newest first. */
  tasks: readonly MoveTask[] = NO_TASKS;
  /** The number of messages that were moved to other queues. */
  moved = 0;
  /** The number of dead letters that must become ready, because the queue no longer has a dead-letter queue. */
  stranded = 0;
  readonly ready: ReadyMessages;
  /** Ready messages that are never paged out, by number: see `isUnpageable`. */
  records = new HashTable<Message, number>();
  /** The number of ready messages that wait behind an earlier message of their group. */
  grouped = 0;
  delayed = new DelayedMessages();
  /** Expiries of ready and delayed messages. */
  expiries = newExpiries();
  groups = new Map<string, Group>();
  inFlight = 0;
  /** Dead letters in arrival order. */
  readonly dead: PagedList;
  readonly bodies: Bodies;
  readonly receivers = new LinkedList<Receiver>();
  /**
   * The lease time at which a consumer last received, waited or settled. Only monitoring reads it: snapshots omit it, so
   * replicas may disagree on it.
   */
  attendedAtMs: number | undefined = undefined;
  readonly subscriptions = new Map<number, Subscription>();
  readonly dedupe = new Map<string, DedupeRecord>();
  /** The log index of the last purge of the live messages and of the dead letters, or 0. */
  readonly purgedAt = { live: 0, dead: 0 };
  readonly schedules = new Map<string, ScheduleRecord>();
  /** Body bytes of messages that are ready or delayed, in flight, and dead. */
  liveBytes = 0;
  flightBytes = 0;
  deadBytes = 0;
  readonly rate = new RateLog();
  /** Used only while an old log is replayed: see `migrate/cell-rate.ts`. */
  arrivalUs = 0;
  readonly counters: QueueCounters = {
    published: 0,
    duplicates: 0,
    delivered: 0,
    acked: 0,
    nacked: 0,
    timedOut: 0,
    returned: 0,
    deadLettered: 0,
    redriven: 0,
    purged: 0,
  };

  constructor(
    readonly key: string,
    readonly serial: number,
    deps: PageDependencies,
  ) {
    this.hash = hashText(key);
    this.bodies = new Bodies(deps);
    this.ready = new ReadyMessages(deps, (paged) => this.revive(paged, "ready"));
    this.dead = new PagedList(deps, (paged) => this.revive(paged, "dead"));
  }

  /** Includes messages that wait behind an earlier message of their group. */
  get readyCount(): number {
    return this.ready.size + this.grouped;
  }

  get runningTask(): MoveTask | undefined {
    const [latest] = this.tasks;
    return latest?.end === undefined ? latest : undefined;
  }

  get messageCount(): number {
    return this.readyCount + this.delayed.size + this.inFlight + this.dead.size;
  }

  get bytes(): number {
    return this.liveBytes + this.flightBytes + this.deadBytes;
  }

  /**
   * Finds a ready message in constant time. Does not find a message in a `PagedList` that has neither group nor expiry.
   */
  findUnpaged(number: number): Message | undefined {
    let message = this.records.get(number);
    for (const lane of this.ready.lanes) message ??= lane?.findReturned(number);
    return message;
  }

  private revive(paged: PagedMessage, state: MessageState): Message {
    const { number, body, priority, attributes, publishedAtMs } = paged;
    const message = new Message(number, this, body, priority, attributes, publishedAtMs, 0);
    message.state = state;
    message.attempt = paged.attempt;
    message.failures = paged.failures;
    message.deadReason = paged.deadReason;
    message.deadAtMs = paged.deadAtMs;
    message.reason = paged.reason;
    this.bodies.add(message);
    return message;
  }

  /** Whether evicting the queue would lose only its counters. */
  get isIdle(): boolean {
    if (this.messageCount > 0 || this.receivers.size > 0 || this.dedupe.size > 0) return false;
    return this.subscriptions.size === 0 && !this.isConfigured;
  }

  /** Whether a client has done more with the queue than wait for its messages. */
  get isUsed(): boolean {
    return this.counters.published > 0 || this.isConfigured;
  }

  /**
   * Whether the queue was deleted, and stays in memory only for its receivers, workers or invalid dedupe ids. Listings
   * omit such a queue.
   */
  get isDeleted(): boolean {
    return this.deletedAt > 0 && !this.isUsed;
  }

  private get isConfigured(): boolean {
    return (
      (this.record ?? this.push) !== undefined || this.schedules.size > 0 || this.paused || !isDefault(this.settings)
    );
  }
}

export function newExpiries(): Heap<Expiry> {
  return new Heap<Expiry>(({ message: a }, { message: b }) => {
    return a.expiresAtMs < b.expiresAtMs || (a.expiresAtMs === b.expiresAtMs && a.number < b.number);
  });
}

/** Messages that are not due yet, earliest first. They are also indexed by number, to drop one among millions. */
export class DelayedMessages {
  private readonly heap = new Heap<Message>(
    (a, b) => a.deadlineMs < b.deadlineMs || (a.deadlineMs === b.deadlineMs && a.number < b.number),
  );
  private readonly byNumber = new HashTable<Message, number>();
  /** The ascending due times of each group's undelivered messages. Built on first use, so only for FIFO queues. */
  private dueByGroup: Map<string, number[]> | undefined;

  get size(): number {
    return this.heap.size;
  }

  /** In unspecified order. */
  values(): Iterable<Message> {
    return this.heap.values();
  }

  get(number: number): Message | undefined {
    return this.byNumber.get(number);
  }

  peek(): Message | undefined {
    return this.heap.peek();
  }

  push(message: Message): void {
    this.heap.push(message);
    this.byNumber.add(message);
    this.addDueTime(message);
  }

  remove(message: Message): void {
    this.heap.remove(message);
    this.byNumber.remove(message);
    const { groupKey, attempt, deadlineMs } = message;
    if (groupKey === undefined || attempt > 0) return;
    const times = this.dueByGroup?.get(groupKey);
    if (times?.[0] === deadlineMs) times.shift();
    else times?.splice(times.indexOf(deadlineMs), 1);
    if (times?.length === 0) this.dueByGroup?.delete(groupKey);
  }

  /** The latest due time among the group's delayed messages that have never been delivered, if there are any. */
  lastDueMs(groupKey: string): number | undefined {
    if (this.dueByGroup === undefined) {
      this.dueByGroup = new Map();
      for (const message of [...this.values()].sort((a, b) => a.deadlineMs - b.deadlineMs)) this.addDueTime(message);
    }
    return this.dueByGroup.get(groupKey)?.at(-1);
  }

  private addDueTime({ groupKey, attempt, deadlineMs }: Message): void {
    if (this.dueByGroup === undefined || groupKey === undefined || attempt > 0) return;
    const times = this.dueByGroup.get(groupKey);
    if (times === undefined) this.dueByGroup.set(groupKey, [deadlineMs]);
    else times.splice(times.findLastIndex((ms) => ms <= deadlineMs) + 1, 0, deadlineMs);
  }
}
