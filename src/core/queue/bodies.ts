import { Heap, type HeapElement } from "../kernel/heap.ts";
import type { PageDependencies } from "./paged-list.ts";
import type { Message } from "./records.ts";

/** The part of a queue that a message is in. `live` means ready or delayed. A purge drops a whole part. */
type Part = "live" | "flight" | "dead";

/**
 * A body that is too short to be paged out is copied if its buffer exceeds this size. Otherwise the body would keep its
 * whole batch or page in memory.
 */
const MAX_SHARED_BYTES = 512;

/** A page of concatenated bodies from one queue. It is dropped when no message refers to it any more. */
export class BodyPage {
  /** The bytes of this page that are still in use, by the part of the queue that their message is in. */
  readonly usedBytes: Record<Part, number> = { live: 0, flight: 0, dead: 0 };

  constructor(
    readonly deps: PageDependencies,
    readonly id: number,
    readonly size: number,
  ) {}

  get isUsed(): boolean {
    const { live, flight, dead } = this.usedBytes;
    return live + flight + dead > 0;
  }
}

/** A reference to a body that has been paged out. It takes the place of the body's bytes in the message. */
export class PagedBody {
  constructor(
    readonly page: BodyPage,
    readonly offset: number,
    readonly length: number,
  ) {}
}

export type Body = Uint8Array | PagedBody;

/** Returns a body's bytes. A paged-out body is copied, because a view would keep its whole page in memory. */
export function bytesOf(body: Body): Uint8Array {
  if (!(body instanceof PagedBody)) return body;
  const { page, offset, length } = body;
  return new Uint8Array(page.deps.loadBodies(page.id).subarray(offset, offset + length));
}

/** A message's element in the heap of bodies that can be paged out. */
export class HotBody implements HeapElement {
  heapIndex = -1;

  constructor(readonly message: Message) {}
}

/**
 * Tracks the bodies of a queue's in-memory messages. A `PagedList` can page out whole messages, but only in list order
 * and only if no group or expiry refers to them. This class can page out the body of any message, and keeps the
 * `Message` object in memory.
 */
export class Bodies {
  /** The pages that hold this queue's bodies, in ascending order of their ids. */
  readonly pages = new Map<number, BodyPage>();
  /** The total size of the bodies in `hot`. */
  hotBytes = 0;
  /** Newest first, because the oldest messages are usually needed next. */
  private readonly hot = new Heap<HotBody>((a, b) => a.message.number > b.message.number);

  constructor(private readonly deps: PageDependencies) {}

  /** Starts tracking a message's body. Call it for each new `Message`, after its `state` has been set. */
  add(message: Message): void {
    const { body } = message;
    if (body instanceof PagedBody) body.page.usedBytes[partOf(message)] += body.length;
    else if (body.length >= this.deps.minPagedBodyBytes) {
      message.hotBody = new HotBody(message);
      this.hot.push(message.hotBody);
      this.hotBytes += body.length;
    } else if (body.buffer.byteLength > MAX_SHARED_BYTES) message.body = new Uint8Array(body);
  }

  /** Call when a `Message` leaves memory. @returns the body bytes that it had in memory */
  remove(message: Message): number {
    const { body } = message;
    if (body instanceof PagedBody) {
      body.page.usedBytes[partOf(message)] -= body.length;
      this.dropIfUnused(body.page);
      return 0;
    }
    this.removeHot(message);
    return body.length;
  }

  /**
   * Forgets the bodies of all live, in-flight or dead messages, without visiting the paged-out bodies one by one.
   *
   * @returns the total size of the paged bodies
   */
  purge(part: Part): number {
    for (const { message } of Array.from(this.hot.values())) if (partOf(message) === part) this.removeHot(message);
    let bytes = 0;
    for (const page of this.pages.values()) {
      bytes += page.usedBytes[part];
      page.usedBytes[part] = 0;
      this.dropIfUnused(page);
    }
    return bytes;
  }

  /** Moves the newest in-memory bodies into a page. At least one body must be in memory. */
  pageOut(maxMessages: number, maxBytes: number): void {
    const messages: Message[] = [];
    let size = 0;
    for (let next = this.hot.peek(); next !== undefined && messages.length < maxMessages && size < maxBytes;) {
      messages.push(next.message);
      size += next.message.body.length;
      this.removeHot(next.message);
      next = this.hot.peek();
    }
    const content = new Uint8Array(size);
    let offset = 0;
    for (const { body } of messages) {
      content.set(bytesOf(body), offset);
      offset += body.length;
    }
    const page = new BodyPage(this.deps, this.deps.store(content), size);
    this.pages.set(page.id, page);
    this.deps.countHot(0, -size);
    offset = 0;
    for (const message of messages) {
      message.body = new PagedBody(page, offset, message.body.length);
      offset += message.body.length;
      this.add(message);
    }
  }

  private removeHot(message: Message): void {
    if (message.hotBody === undefined) return;
    this.hot.remove(message.hotBody);
    this.hotBytes -= message.body.length;
    message.hotBody = undefined;
  }

  private dropIfUnused(page: BodyPage): void {
    if (page.isUsed) return;
    this.pages.delete(page.id);
    this.deps.drop(page.id);
  }
}

/** Sets a message's state. If its body is paged out, also moves its size to the matching `Part` in `usedBytes`. */
export function setState(message: Message, state: Message["state"]): void {
  const { body } = message;
  if (body instanceof PagedBody) body.page.usedBytes[partOf(message)] -= body.length;
  message.state = state;
  if (body instanceof PagedBody) body.page.usedBytes[partOf(message)] += body.length;
}

function partOf({ state }: Message): Part {
  return state === "in_flight" ? "flight" : state === "dead" ? "dead" : "live";
}
