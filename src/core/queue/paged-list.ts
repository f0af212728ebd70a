import { assert } from "../kernel/assert.ts";
import { LinkedList } from "../kernel/linked-list.ts";
import { bytesOf } from "./bodies.ts";
import { decodePage, encodePage, type Page, type PagedMessage } from "./pages.ts";
import type { Message } from "./records.ts";

/** The part of the shard's state that paging uses. */
export interface PageDependencies {
  /** A list of at most this length is never paged. */
  readonly headMessages: number;
  /** A body shorter than this is paged out only together with its message. */
  readonly minPagedBodyBytes: number;
  /** Stores a page under an id that was never used before. */
  store(content: Uint8Array): number;
  load(id: number): Uint8Array;
  /** Like `load`, but keeps the last few pages in memory, because their bodies are read one at a time. */
  loadBodies(id: number): Uint8Array;
  drop(id: number): void;
  /** Adjusts the number and bytes of in-memory messages by these deltas. */
  countHot(messages: number, bytes: number): void;
}

type PageReader = (page: Page) => Iterable<PagedMessage>;

/**
 * A FIFO list of messages in three parts: `head`, `pages` and `tail`. Only the middle of a long list is paged out, so a
 * backlog of millions needs little memory, and a message that is consumed promptly is never paged.
 */
export class PagedList {
  head = new LinkedList<Message>();
  /** Pages before `firstPage` have been consumed. */
  private pages: Page[] = [];
  private firstPage = 0;
  tail = new LinkedList<Message>();
  size = 0;
  private tailBytes = 0;
  /** The number of messages in `tail` that belong to a group or have an expiry. Such messages cannot be paged out. */
  private pinned = 0;

  /** @param revive rebuilds a `Message` from its paged form */
  constructor(
    private readonly deps: PageDependencies,
    private readonly revive: (paged: PagedMessage) => Message,
  ) {}

  get pageCount(): number {
    return this.pages.length - this.firstPage;
  }

  /** In list order. */
  *allPages(): Generator<Page> {
    for (let i = this.firstPage; i < this.pages.length; i++) yield this.pages[i] as Page;
  }

  /** The first message's number, if the list is sorted by number; infinity if it is empty. */
  get firstNumber(): number {
    const first = this.head.first ?? this.pages[this.firstPage] ?? this.tail.first;
    if (first === undefined) return Number.POSITIVE_INFINITY;
    return "minNumber" in first ? first.minNumber : first.number;
  }

  /** The wall time at which the first message was published, or undefined for an empty list. */
  get firstPublishedAtMs(): number | undefined {
    const first = this.head.first ?? this.pages[this.firstPage] ?? this.tail.first;
    if (first === undefined) return undefined;
    return "firstPublishedAtMs" in first ? first.firstPublishedAtMs : first.publishedAtMs;
  }

  push(message: Message): void {
    this.size += 1;
    if (this.pageCount === 0 && this.tail.size === 0 && this.head.size < this.deps.headMessages)
      this.head.push(message);
    else this.pushTail(message);
  }

  /** The first message. It is read from its page if need be. */
  peek(): Message | undefined {
    if (this.head.first === undefined) this.refill();
    return this.head.first;
  }

  shift(): Message | undefined {
    const first = this.peek();
    if (first === undefined) return undefined;
    this.head.remove(first);
    this.size -= 1;
    return first;
  }

  /** Removes an in-memory message. The list must be sorted by number. */
  remove(message: Message): void {
    const { first } = this.tail;
    this.removeFrom(first !== undefined && message.number >= first.number ? this.tail : this.head, message);
  }

  /**
   * Moves the oldest messages of the tail into a page, if there are enough to fill a page.
   *
   * @returns whether a page was written
   */
  pageOut(maxMessages: number, maxBytes: number): boolean {
    if (this.pinned > 0 || (this.tail.size < maxMessages && this.tailBytes < maxBytes)) return false;
    const messages: Message[] = [];
    let bytes = 0;
    for (let next = this.tail.first; next !== undefined && messages.length < maxMessages && bytes < maxBytes;) {
      messages.push(next);
      bytes += next.body.length;
      next = next.next;
    }
    if (messages.length === 0) return false;
    for (const message of messages) this.tail.remove(message);
    this.tailBytes -= bytes;
    this.pages.push(this.store(messages));
    for (const message of messages) this.deps.countHot(-1, -message.queue.bodies.remove(message));
    return true;
  }

  /** Finds a message by number. Reads at most one page if the list is sorted by number, possibly more otherwise. */
  find(number: number): Message | PagedMessage | undefined {
    return recordIn(this.head, number) ?? recordIn(this.tail, number) ?? this.pageWith(number)?.found;
  }

  /** Removes a message by number. If it is in a page, the page is rewritten without it. */
  take(number: number): Message | undefined {
    for (const part of [this.head, this.tail]) {
      const message = recordIn(part, number);
      if (message === undefined) continue;
      this.removeFrom(part, message);
      return message;
    }
    const place = this.pageWith(number);
    return place && this.takeFromPage(place.index, place.page, place.messages, new Set([number]))[0];
  }

  /** Like {@link take} for several messages, but it rewrites no page twice. The list must be sorted by number. */
  takeAll(numbers: ReadonlySet<number>): Message[] {
    const wanted = [...numbers];
    const lowest = Math.min(...wanted);
    const highest = Math.max(...wanted);
    const taken: Message[] = [];
    for (const part of [this.head, this.tail]) {
      for (let next = part.first; next !== undefined && next.number <= highest; next = next.next) {
        if (numbers.has(next.number)) taken.push(next);
      }
    }
    for (const message of taken) this.remove(message);
    for (let index = this.pages.length - 1; index >= this.firstPage; index--) {
      const page = this.pages[index] as Page;
      if (page.minNumber > highest || page.maxNumber < lowest) continue;
      if (!wanted.some((each) => each >= page.minNumber && each <= page.maxNumber)) continue;
      taken.push(...this.takeFromPage(index, page, [...this.read(page)], numbers));
    }
    return taken;
  }

  /**
   * Removes the messages that have one of these numbers and an index in [`from`, `to`).
   *
   * @returns the removed messages, in list order
   */
  takeBetween(from: number, to: number, numbers: ReadonlySet<number>): Message[] {
    const taken: Message[] = [];
    let index = 0;
    const isWanted = ({ number }: PagedMessage): boolean => index++ >= from && index <= to && numbers.has(number);
    const takeFrom = (part: LinkedList<Message>): void => {
      for (let message = part.first; message !== undefined && index < to;) {
        const { next } = message;
        if (isWanted(message)) {
          this.removeFrom(part, message);
          taken.push(message);
        }
        message = next;
      }
    };
    takeFrom(this.head);
    for (let at = this.firstPage; at < this.pages.length && index < to; at++) {
      const page = this.pages[at] as Page;
      if (index + page.count <= from) {
        index += page.count;
        continue;
      }
      const messages = [...this.read(page)];
      const wanted = new Set(messages.filter(isWanted).map(({ number }) => number));
      taken.push(...this.takeFromPage(at, page, messages, wanted));
      // The emptied page is gone, and the next one has its index.
      if (wanted.size === page.count) at -= 1;
    }
    takeFrom(this.tail);
    return taken;
  }

  /** The messages from an index on. It reads no page before that index. */
  *fromIndex(index: number, read: PageReader): Generator<Message | PagedMessage> {
    let skip = index;
    for (const part of [this.head, ...this.allPages(), this.tail]) {
      const count = part instanceof LinkedList ? part.size : part.count;
      if (skip >= count) skip -= count;
      else {
        for (const message of part instanceof LinkedList ? chain(part.first) : read(part)) {
          if (skip === 0) yield message;
          else skip -= 1;
        }
      }
    }
  }

  /**
   * The messages numbered above `after`. Pages that hold only lower numbers are not read. The list must be sorted by
   * number.
   *
   * @param last the message numbered `after`, if it is known to be in this list and in memory. It saves a scan
   */
  *afterNumber(after: number, read: PageReader, last?: Message): Generator<Message | PagedMessage> {
    const { head, tail } = this;
    const isInTail = after >= (tail.first?.number ?? Number.POSITIVE_INFINITY);
    if (!isInTail) {
      if (after < (head.last?.number ?? 0)) yield* above(after, chain(last ?? head.first));
      for (const page of this.allPages()) if (page.maxNumber > after) yield* above(after, read(page));
    }
    yield* above(after, chain((isInTail ? last : undefined) ?? tail.first));
  }

  /** Like {@link fromIndex}, backwards from the message before `index`. */
  *beforeIndex(index: number, read: PageReader): Generator<Message | PagedMessage> {
    let skip = this.size - index;
    for (const part of [this.head, ...this.allPages(), this.tail].reverse()) {
      const count = part instanceof LinkedList ? part.size : part.count;
      if (skip >= count) skip -= count;
      else {
        for (const message of part instanceof LinkedList ? chainBack(part.last) : [...read(part)].reverse()) {
          if (skip <= 0) yield message;
          else skip -= 1;
        }
      }
    }
  }

  /** Like {@link afterNumber}, for the messages below a number, the highest first. */
  *beforeNumber(before: number, read: PageReader, last?: Message): Generator<Message | PagedMessage> {
    const { head, tail } = this;
    const isInTail = before >= (tail.first?.number ?? Number.POSITIVE_INFINITY);
    if (isInTail) yield* below(before, chainBack(last ?? tail.last));
    for (const page of [...this.allPages()].reverse()) {
      if (page.minNumber < before) yield* below(before, [...read(page)].reverse());
    }
    yield* below(before, chainBack((isInTail ? undefined : last) ?? head.last));
  }

  /** Removes all messages. @returns the number and bytes of those that were paged out */
  clear(): { paged: number; pagedBytes: number } {
    let paged = 0;
    let pagedBytes = 0;
    for (const { id, count, bytes } of this.allPages()) {
      paged += count;
      pagedBytes += bytes;
      this.deps.drop(id);
    }
    this.head = new LinkedList();
    this.tail = new LinkedList();
    this.pages = [];
    this.firstPage = 0;
    this.size = 0;
    this.tailBytes = 0;
    this.pinned = 0;
    return { paged, pagedBytes };
  }

  /** Appends a message from a snapshot. Restore the head, the pages and the tail in that order. */
  restore(part: "head" | "tail", message: Message): void {
    this.size += 1;
    if (part === "head") this.head.push(message);
    else this.pushTail(message);
  }

  restorePage(page: Page): void {
    this.pages.push(page);
    this.size += page.count;
  }

  /** Decodes a page without changing the list. Bodies are views into its content. */
  read(page: Page): Generator<PagedMessage> {
    return decodePage(this.deps.load(page.id));
  }

  private removeFrom(part: LinkedList<Message>, message: Message): void {
    part.remove(message);
    this.size -= 1;
    if (part !== this.tail) return;
    this.tailBytes -= message.body.length;
    if (isPinned(message)) this.pinned -= 1;
  }

  private takeFromPage(
    index: number,
    page: Page,
    messages: readonly PagedMessage[],
    numbers: ReadonlySet<number>,
  ): Message[] {
    const found = messages.filter(({ number }) => numbers.has(number));
    if (found.length === 0) return [];
    const rest = messages.filter(({ number }) => !numbers.has(number));
    if (rest.length === 0) this.pages.splice(index, 1);
    else this.pages[index] = this.store(rest);
    this.deps.drop(page.id);
    for (const { body } of found) this.deps.countHot(1, body.length);
    this.size -= found.length;
    // Copy the body: a view would keep the whole page alive.
    return found.map((each) => this.revive({ ...each, body: bytesOf(each.body).slice() }));
  }

  private pageWith(number: number) {
    for (let index = this.firstPage; index < this.pages.length; index++) {
      const page = this.pages[index];
      if (page === undefined || number < page.minNumber || number > page.maxNumber) continue;
      const messages = [...this.read(page)];
      const found = messages.find((message) => message.number === number);
      if (found !== undefined) return { index, page, messages, found };
    }
    return undefined;
  }

  /** @param messages at least one */
  private store(messages: readonly (Message | PagedMessage)[]): Page {
    const content = encodePage(messages);
    const id = this.deps.store(content);
    const numbers = messages.map(({ number }) => number);
    return {
      id,
      size: content.length,
      count: messages.length,
      bytes: messages.reduce((sum, { body }) => sum + body.length, 0),
      minNumber: Math.min(...numbers),
      maxNumber: Math.max(...numbers),
      firstPublishedAtMs: messages[0]?.publishedAtMs ?? 0,
    };
  }

  private pushTail(message: Message): void {
    this.tail.push(message);
    this.tailBytes += message.body.length;
    if (isPinned(message)) this.pinned += 1;
  }

  private refill(): void {
    const page = this.pages[this.firstPage];
    if (page === undefined) {
      [this.head, this.tail] = [this.tail, this.head];
      this.tailBytes = 0;
      this.pinned = 0;
      return;
    }
    for (const paged of this.read(page)) this.head.push(this.revive(paged));
    assert(this.head.size === page.count, "a page's message count must match its metadata");
    this.deps.countHot(page.count, page.bytes);
    this.deps.drop(page.id);
    this.firstPage += 1;
    // Compact only when half of the array is consumed, for amortized O(1).
    if (this.firstPage * 2 > this.pages.length) {
      this.pages = this.pages.slice(this.firstPage);
      this.firstPage = 0;
    }
  }
}

function* chain(first: Message | undefined): Generator<Message> {
  for (let next = first; next !== undefined; next = next.next) yield next;
}

function* above<Each extends PagedMessage>(after: number, messages: Iterable<Each>): Generator<Each> {
  for (const message of messages) if (message.number > after) yield message;
}

function* chainBack(last: Message | undefined): Generator<Message> {
  for (let next = last; next !== undefined; next = next.previous) yield next;
}

function* below<Each extends PagedMessage>(before: number, messages: Iterable<Each>): Generator<Each> {
  for (const message of messages) if (message.number < before) yield message;
}

function isPinned({ expiry, group }: Message): boolean {
  return expiry !== undefined || group !== undefined;
}

function recordIn(list: LinkedList<Message>, number: number): Message | undefined {
  let message = list.first;
  while (message !== undefined && message.number !== number) message = message.next;
  return message;
}
