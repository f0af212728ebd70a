import { HashTable } from "../kernel/hash-table.ts";
import { Heap } from "../kernel/heap.ts";
import { limits } from "../kernel/limits.ts";
import { PagedList, type PageDependencies } from "./paged-list.ts";
import type { PagedMessage } from "./pages.ts";
import { isUnpageable, type Message } from "./records.ts";
import { ReleasedMessages } from "./released.ts";
import { ReorderedMessages } from "./reordered.ts";
import { hasFewerMisses, isRetry, type RetryOrder } from "./retries.ts";

function older(a: Message | undefined, b: Message | undefined): Message | undefined {
  return b === undefined || (a !== undefined && a.rank < b.rank) ? a : b;
}

/** The ready messages of one priority. */
class Lane {
  /** The messages that became ready in publish order, sorted by number. */
  readonly fresh: PagedList;
  /** Messages that became ready out of order, such as after a nack or a delay. They are still delivered by rank. */
  private readonly returned = new Heap<Message>((a, b) => a.rank < b.rank);
  /**
   * Indexes the messages in `returned` that are not in `Queue.records`. A message cannot be in both tables, because
   * both use its `chained` field.
   */
  private returnedByNumber: HashTable<Message, number> | undefined = undefined;
  private released: ReleasedMessages | undefined = undefined;
  private retries: ReorderedMessages | undefined = undefined;

  constructor(deps: PageDependencies, revive: (paged: PagedMessage) => Message) {
    this.fresh = new PagedList(deps, revive);
  }

  get size(): number {
    return this.fresh.size + this.returned.size + (this.released?.size ?? 0) + this.retryCount;
  }

  get retryCount(): number {
    return this.retries?.size ?? 0;
  }

  get lowestRank(): number {
    return Math.min(this.fresh.firstNumber, this.oldestReturned?.rank ?? Number.POSITIVE_INFINITY);
  }

  /** The lowest-ranked message that is not in `fresh`. */
  get oldestReturned(): Message | undefined {
    return older(older(this.returned.peek(), this.released?.oldest), this.retries?.oldest);
  }

  /** The next message to deliver, or undefined if that comes from `fresh`. */
  returnedNext(order: RetryOrder): Message | undefined {
    if (order === "first" && this.retryCount > 0) return this.retries?.next;
    const returned = older(this.returned.peek(), order === "by number" ? this.retries?.oldest : undefined);
    const rank = Math.min(this.fresh.firstNumber, returned?.rank ?? Number.POSITIVE_INFINITY);
    const released = this.released?.next;
    // A message that an SQS receiver has released waits for at most `maxReleasedWait` deliveries. Behind a whole
    // backlog it could outlive its retention, and receivers that fail every message would pull all pages into memory
    // (rule U10).
    if (released !== undefined && (released.place < rank || this.waitOf(released) >= limits.maxReleasedWait)) {
      return released;
    }
    return returned?.rank === rank ? returned : undefined;
  }

  /** The messages that are not in `fresh`, in unspecified order. */
  allReturned(): Message[] {
    return [...this.returnedExceptRetries(), ...(this.retries?.values() ?? [])];
  }

  returnedExceptRetries(): Message[] {
    return [...this.returned.values(), ...(this.released?.values() ?? [])];
  }

  find(number: number): Message | PagedMessage | undefined {
    return this.findReturned(number) ?? (number < this.fresh.firstNumber ? undefined : this.fresh.find(number));
  }

  /** Finds a message that is not in `fresh`. May miss a message that is indexed in `Queue.records` instead. */
  findReturned(number: number): Message | undefined {
    return this.returnedByNumber?.get(number) ?? this.released?.get(number) ?? this.retries?.get(number);
  }

  /** How many other messages were delivered while this message, released by an SQS receiver, has been deliverable. */
  waitOf(message: Message): number {
    return this.released?.waitOf(message) ?? 0;
  }

  addReturned(message: Message, wait = 0): void {
    if (message.place > 0) (this.released ??= new ReleasedMessages()).push(message, wait);
    else if (isRetry(message)) (this.retries ??= new ReorderedMessages(hasFewerMisses)).add({ message, heapIndex: -1 });
    else {
      this.returned.push(message);
      if (!isUnpageable(message)) (this.returnedByNumber ??= new HashTable()).add(message);
    }
  }

  /** Removes an in-memory message. */
  remove(message: Message): Message {
    if (message.heapIndex === -1) this.fresh.remove(message);
    else if (message.place > 0) this.released?.remove(message);
    else if (isRetry(message)) this.retries?.remove(message);
    else {
      this.returned.remove(message);
      if (!isUnpageable(message)) this.returnedByNumber?.remove(message);
    }
    return message;
  }

  shift(order: RetryOrder): Message | undefined {
    const next = this.returnedNext(order);
    if (this.released !== undefined) this.released.deliveries += 1;
    return next === undefined ? this.fresh.shift() : this.remove(next);
  }

  shiftOldest(): Message | undefined {
    const oldest = this.oldestReturned;
    return oldest?.rank === this.lowestRank ? this.remove(oldest) : this.fresh.shift();
  }
}

/**
 * A queue's deliverable messages in delivery order: highest priority first, then lowest `rank` (or `place`, if an SQS
 * receiver has released the message).
 */
export class ReadyMessages {
  /** Indexed by priority and allocated lazily. */
  readonly lanes: (Lane | undefined)[] = new Array<Lane | undefined>(limits.maxPriority + 1).fill(undefined);
  size = 0;

  constructor(
    private readonly deps: PageDependencies,
    private readonly revive: (paged: PagedMessage) => Message,
  ) {}

  lane(priority: number): Lane {
    return (this.lanes[priority] ??= new Lane(this.deps, this.revive));
  }

  /** @param fresh whether the message has the highest number of its priority */
  add(message: Message, fresh: boolean): void {
    const lane = this.lane(message.priority);
    if (fresh) lane.fresh.push(message);
    else lane.addReturned(message);
    this.size += 1;
  }

  get retryCount(): number {
    let count = 0;
    for (const lane of this.lanes) count += lane?.retryCount ?? 0;
    return count;
  }

  /** The number of messages that {@link shift} can return in this order. */
  sizeFor(order: RetryOrder): number {
    return order === "never" ? this.size - this.retryCount : this.size;
  }

  shift(order: RetryOrder): Message | undefined {
    for (let priority = limits.maxPriority; priority >= 0; priority--) {
      const message = this.lanes[priority]?.shift(order);
      if (message === undefined) continue;
      this.size -= 1;
      return message;
    }
    return undefined;
  }

  /** The ready messages of some priority whose lowest rank is at most `rank`, if there is such a priority. */
  laneUpTo(rank: number): Lane | undefined {
    return this.lanes.find((lane) => lane !== undefined && lane.lowestRank <= rank);
  }

  /** Removes a message with at most this rank, whatever its priority. */
  shiftUpTo(rank: number): Message | undefined {
    const message = this.laneUpTo(rank)?.shiftOldest();
    if (message !== undefined) this.size -= 1;
    return message;
  }

  /** The message that {@link shift} would return, or undefined if that message is in a `fresh` list. */
  returnedNext(order: RetryOrder): Message | undefined {
    for (let priority = limits.maxPriority; priority >= 0; priority--) {
      const lane = this.lanes[priority];
      if (lane !== undefined && lane.size > (order === "never" ? lane.retryCount : 0)) return lane.returnedNext(order);
    }
    return undefined;
  }

  /** Whether the next message that a worker would get is suspected of having crashed a worker (`suspects.ts`). */
  get isSuspectNext(): boolean {
    return this.returnedNext("by number")?.isSuspect === true;
  }

  /** Removes an in-memory message. */
  remove(message: Message): void {
    this.lane(message.priority).remove(message);
    this.size -= 1;
  }

  /** May miss a message that is in `Queue.records`, so callers must look there first. */
  find(number: number): Message | PagedMessage | undefined {
    for (const lane of this.lanes) {
      const message = lane?.find(number);
      if (message !== undefined) return message;
    }
    return undefined;
  }

  /** Removes a message that {@link find} found in a page. */
  takePaged({ priority, number }: PagedMessage): Message | undefined {
    this.size -= 1;
    return this.lane(priority).fresh.take(number);
  }

  /** Removes the messages with these numbers, in unspecified order. None may have a group or an expiry. */
  takeAll(numbers: ReadonlySet<number>): Message[] {
    const taken: Message[] = [];
    for (const lane of this.lanes) {
      if (lane === undefined) continue;
      const returned = [...numbers].flatMap((number) => lane.findReturned(number) ?? []);
      for (const message of returned) lane.remove(message);
      taken.push(...returned, ...lane.fresh.takeAll(numbers));
    }
    this.size -= taken.length;
    return taken;
  }

  /** Removes all messages. @returns the number and bytes of those that were paged out */
  clear(): { paged: number; pagedBytes: number } {
    let paged = 0;
    let pagedBytes = 0;
    for (const lane of this.lanes) {
      const cleared = lane?.fresh.clear();
      paged += cleared?.paged ?? 0;
      pagedBytes += cleared?.pagedBytes ?? 0;
    }
    this.lanes.fill(undefined);
    this.size = 0;
    return { paged, pagedBytes };
  }
}
