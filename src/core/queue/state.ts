import { ChurnMap } from "../kernel/churn.ts";
import { HashTable } from "../kernel/hash-table.ts";
import { LinkedList } from "../kernel/linked-list.ts";
import type { Deadlines } from "../machine/deadlines.ts";
import type { MachineLimits } from "../machine/state.ts";
import type { OperationId } from "../machine/types.ts";
import type { ShardRefusal } from "../tenant/results.ts";
import { changes, type Transitions } from "../tenant/transitions.ts";
import { NO_BOUNDS, type QueueBounds } from "./bounds.ts";
import { MoveTable } from "./move-table.ts";
import type { PageDependencies } from "./paged-list.ts";
import { Queue } from "./queue.ts";
import type { DedupeRecord, Message, QueueIngress, QueueOperation, Receiver, Subscription } from "./records.ts";
import type { QueueResult } from "./results.ts";
import { NumberWindows } from "./search/windows.ts";
import { type ReplayRules, rulesAt } from "../migrate/replay-rules.ts";

export type QueueLimits = MachineLimits<
  | "maxQueues"
  | "maxMessages"
  | "maxQueuedBytes"
  | "maxReceivers"
  | "maxReceiveBytes"
  | "maxDedupeIds"
  | "maxInFlight"
  | "maxRequestClients"
  | "requestClientKeepMs"
  | "maxSchedulesPerQueue"
  | "maxPushes"
  | "maxHotMessages"
  | "maxHotBytes"
  | "headMessages"
  | "pageMessages"
  | "pageBytes"
  | "minPagedBodyBytes"
>;

/** What has a deadline. A message has its own only while it is in flight. Otherwise its queue's deadline covers it. */
export type QueueDue = Message | Receiver | Queue | DedupeRecord | Subscription;

/** The part of the shard that the queues use. */
export interface QueueDependencies extends Pick<PageDependencies, "store" | "load" | "loadBodies" | "drop"> {
  readonly limits: QueueLimits;
  readonly transitions: Transitions;
  readonly deadlines: Pick<Deadlines<QueueDue>, "schedule" | "cancel">;
  readonly ingresses: { find(id: number): QueueIngress | undefined };
  /** Receives the pages that are read from a snapshot. */
  readonly pages: { put(id: number, content: Uint8Array): void };
  readonly nowMs: number;
  readonly featureLevel: number;
  readonly appliedIndex: number;
  readonly serialCounter: number;
  readonly pageCounter: number;
  nextSerial(): number;
  suspend(operation: OperationId, receiver: Receiver): void;
  finishWaiting(operation: QueueOperation, result: QueueResult | ShardRefusal): void;
  /** Tells the other tenants. */
  queueDeleted(queue: string): void;
}

/** The message queues of one shard. The other files in this folder are mostly functions over it. */
export class QueueState implements PageDependencies {
  messageCounter = 0;
  /** The number and body bytes of all messages in the shard. */
  messages = 0;
  bytes = 0;
  /** The number of messages in memory, and the bytes of the bodies in memory. A body can be paged out by itself. */
  hotMessages = 0;
  hotBytes = 0;
  receivers = 0;
  dedupeIds = 0;
  subscriptions = 0;
  /** The size limits of queues that set none of their own. Every shard has a copy. */
  defaultBounds: QueueBounds = NO_BOUNDS;
  /** Wall time minus lease time, or 0 if it is unknown: see `wall-clock.ts`. */
  clockOffsetMs = 0;
  /**
   * The original cluster's id, set by the first restore or recovery. The ids of SQS messages derive from it, so they
   * stay the same in the new cluster.
   */
  firstClusterId: string | undefined = undefined;

  readonly queues = new Queues(this);
  /** Dedupe ids whose messages a purge can drop, by message number. */
  readonly purgeable = new HashTable<DedupeRecord, number>();
  /** The queues that have schedules. */
  readonly scheduled = new Set<Queue>();
  /** The queues that have a webhook. */
  readonly pushing = new Set<Queue>();
  /**
   * The queues that the last log entry changed, and that have a webhook and a ready message. Not part of the replicated
   * state.
   */
  readonly readyPushes: string[] = [];
  readonly moves = new MoveTable();
  /** The messages in flight, by number. */
  readonly inFlight = new ChurnMap<number, Message>();

  /** The queues that the current entry has changed, for `afterEntry`. Empty between entries. */
  readonly touched = new Set<Queue>();

  readonly searchWindows = new NumberWindows();

  readonly limits: QueueLimits;
  readonly transitions: Transitions;
  readonly deadlines: QueueDependencies["deadlines"];

  constructor(readonly shard: QueueDependencies) {
    this.limits = shard.limits;
    this.transitions = shard.transitions;
    this.deadlines = shard.deadlines;
  }

  /** The lease time of the entry that is being applied. */
  get nowMs(): number {
    return this.shard.nowMs;
  }

  get featureLevel(): number {
    return this.shard.featureLevel;
  }

  /** What entries do at the present feature level. */
  get rules(): ReplayRules {
    return rulesAt(this.featureLevel);
  }

  get minPagedBodyBytes(): number {
    return this.limits.minPagedBodyBytes;
  }

  get headMessages(): number {
    return this.limits.headMessages;
  }

  store(content: Uint8Array): number {
    return this.shard.store(content);
  }

  load(id: number): Uint8Array {
    return this.shard.load(id);
  }

  loadBodies(id: number): Uint8Array {
    return this.shard.loadBodies(id);
  }

  drop(id: number): void {
    this.shard.drop(id);
  }

  countHot(messages: number, bytes: number): void {
    this.hotMessages += messages;
    this.hotBytes += bytes;
  }
}

/** The queues of a shard, by name. A queue is created on first use. At `maxQueues`, an idle one is evicted. */
class Queues {
  private readonly byName = new HashTable<Queue>();
  /** Idle queues, longest idle first. */
  private readonly evictable = new LinkedList<Queue>();

  constructor(private readonly state: QueueState) {}

  get size(): number {
    return this.byName.size;
  }

  find(name: string): Queue | undefined {
    return this.byName.get(name);
  }

  /** @returns undefined if there are `maxQueues` queues and none is idle */
  findOrAdd(name: string): Queue | undefined {
    const known = this.byName.get(name);
    if (known !== undefined) return known;
    const { state } = this;
    if (this.byName.size >= state.limits.maxQueues) {
      const { first } = this.evictable;
      if (first === undefined) return undefined;
      this.evict(first);
    }
    const queue = new Queue(name, state.shard.nextSerial(), state);
    state.transitions.note(changes.queueAdded, queue.hash, queue.serial);
    this.byName.add(queue);
    this.updateIdle(queue);
    return queue;
  }

  /** Adds a queue from a snapshot. Call {@link updateIdle} once the queue is fully restored. */
  restore(queue: Queue): void {
    this.byName.add(queue);
  }

  /** Call after changing a queue, to keep the idle list current. */
  updateIdle(queue: Queue): void {
    if (queue.isIdle !== queue.isEvictable) {
      queue.isEvictable = !queue.isEvictable;
      if (queue.isEvictable) this.evictable.push(queue);
      else this.evictable.remove(queue);
    }
    if (queue.isEvictable && queue.isDeleted) this.evict(queue);
  }

  /** Longest idle first. */
  *idle(): Generator<Queue> {
    for (let queue = this.evictable.first; queue !== undefined; queue = queue.next) yield queue;
  }

  /** In unspecified order. */
  values(): Iterable<Queue> {
    return this.byName.values();
  }

  /** In an arbitrary order that is the same on every replica. */
  ordered(): Iterable<Queue> {
    return this.byName.ordered();
  }

  /** Up to `limit` accepted queues whose names start with `prefix` and sort after `after`, in code-unit order. */
  page(
    { prefix, after, limit }: { prefix: string; after: string; limit: number },
    accepts: (queue: Queue) => boolean,
  ): Queue[] {
    let found: Queue[] = [];
    const first = (): Queue[] => found.sort((a, b) => (a.key < b.key ? -1 : 1)).slice(0, limit);
    // Sorting all queues would stall the loop, so trim the candidates to `limit` whenever there are twice as many.
    let last: string | undefined;
    for (const queue of this.byName.values()) {
      const { key } = queue;
      if ((last !== undefined && key > last) || key <= after || !key.startsWith(prefix) || !accepts(queue)) continue;
      if (found.push(queue) < 2 * limit) continue;
      found = first();
      last = found.at(-1)?.key;
    }
    return first();
  }

  private evict(queue: Queue): void {
    this.state.transitions.note(changes.queueForgotten, queue.hash, queue.serial);
    this.evictable.remove(queue);
    this.state.deadlines.cancel(queue);
    this.byName.remove(queue);
  }
}
