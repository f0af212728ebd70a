import { assert } from "../kernel/assert.ts";
import { ByteReader, type ByteWriter, demand } from "../kernel/bytes.ts";
import { Heap, type HeapElement } from "../kernel/heap.ts";
import { limits } from "../kernel/limits.ts";
import { type BlockReader, type BlockWriter, type Pieces, readBytes, writeBytes } from "../kernel/snapshot-blocks.ts";
import { readPageContent, type SnapshotPiece } from "../kernel/snapshot-pages.ts";
import type { Steps } from "../kernel/steps.ts";
import { FloatColumn, IntColumn } from "./columns.ts";
import type { StoreDependencies } from "./dependencies.ts";
import type { Slot, RowSlots } from "./slots.ts";

/** A value's position is `page number * PAGE_SPAN + offset`. A value starts below `pageBytes`, so its offset fits. */
const PAGE_SPAN = limits.pageBytes;
/**
 * A value's header has two u32: the hash of its row's key, by which compaction finds the row, and the value's length.
 */
const HEADER_BYTES = 8;
/** The value that fills a page is stored whole, so a page can exceed `pageBytes` by one value. */
const MAX_PAGE_BYTES = limits.pageBytes + limits.maxJobValueBytes + HEADER_BYTES;
/** Pages are compacted only while their dead bytes exceed their live bytes by this many pages. */
const SLACK_PAGES = 4;

type VisitValue = (slot: Slot, start: number, length: number) => void;

interface ReadablePage {
  readonly id: number;
  readonly content: Uint8Array;
  forEachLive(visit: VisitValue): void;
}

class Page implements HeapElement {
  heapIndex = -1;
  /** The id that `deps.store` returned for the page, or 0 while the page is open. */
  id = 0;
  size = 0;
  liveBytes = 0;

  /** @param number identifies the page in memory. Unlike `id`, it can differ between replicas */
  constructor(readonly number: number) {}
}

/**
 * Log-structured storage for at most one value per row of a table. A new value is appended to the *open* page, which is
 * *sealed* when it is full. A sealed page never changes, so successive checkpoints share it. It is dropped when its
 * last value is deleted. If most of its bytes are dead, it is compacted by appending its live values again. All of this
 * depends only on the order of the changes, so all replicas have identical pages.
 */
export class Values {
  /** The size of the live values, with their headers. */
  bytes = 0;
  /** The size of the sealed pages. */
  private sealedBytes = 0;
  private readonly positions = new FloatColumn();
  /** 0 for a row without a value. */
  private readonly sizes = new IntColumn();
  /** The sealed pages by their numbers, oldest first. */
  private readonly sealed = new Map<number, Page>();
  private readonly emptiest = new Heap<Page>(isEmptier);
  private open = new Page(0);
  /**
   * The content of the page that is being filled, plus spare room. A written byte never changes, so views of it stay
   * valid.
   */
  private buffer: Uint8Array = new Uint8Array(0);

  constructor(
    private readonly deps: StoreDependencies,
    private readonly slots: RowSlots,
    private readonly pageBytes: number,
  ) {
    assert(pageBytes <= PAGE_SPAN, "pages are too large");
  }

  get pageCount(): number {
    return this.sealed.size;
  }

  /** Reads the value in its page, without a copy. A row without a value reads as empty. */
  read(slot: Slot): ByteReader {
    const size = this.sizes.get(slot);
    if (size === 0) return new ByteReader(this.buffer, 0, 0);
    const position = this.positions.get(slot);
    const page = this.pageAt(position);
    const offset = (position - page.number * PAGE_SPAN) | 0;
    const content = page === this.open ? this.buffer : this.deps.loadBodies(page.id);
    return new ByteReader(content, offset + HEADER_BYTES, offset + size);
  }

  /** Sets a row's value to the first `length` bytes of `bytes`. */
  set(slot: Slot, bytes: Uint8Array, length: number = bytes.length): void {
    assert(length <= limits.maxJobValueBytes, "a value is too large");
    this.delete(slot);
    if (length > 0) this.append(slot, bytes, 0, length);
  }

  delete(slot: Slot): void {
    if (this.sizes.get(slot) === 0) return;
    const page = this.pageAt(this.positions.get(slot));
    this.release(slot, page);
    if (page === this.open) return;
    if (page.liveBytes === 0) this.drop(page);
    else this.emptiest.update(page);
    // Compaction frees more than it copies, so a log entry's work is proportional to what it deletes (rule D10).
    if (this.sealedBytes <= 2 * (this.bytes - this.open.liveBytes) + SLACK_PAGES * this.pageBytes) return;
    const emptiest = this.emptiest.peek() as Page;
    const content = this.deps.load(emptiest.id);
    this.drop(emptiest);
    this.rewrite(emptiest, content);
  }

  /** The ids of the sealed pages, oldest first. They are the same on every replica, and the open page has the id 0. */
  get pageIds(): number[] {
    return Array.from(this.sealed.values(), ({ id }) => id);
  }

  /** @param slots if given, skips the sealed pages that hold no value of these rows */
  *pages(ids: readonly number[], slots: readonly Slot[] | undefined): Generator<ReadablePage> {
    const wanted = slots && new Set(slots.map((slot) => Math.floor(this.positions.get(slot) / PAGE_SPAN)));
    const byId = new Map(Array.from(this.sealed.values(), (page) => [page.id, page]));
    for (const id of ids) {
      const page = byId.get(id);
      if (page === undefined) yield this.readable(this.open, this.buffer.subarray(0, this.open.size));
      else if (wanted?.has(page.number) !== false) yield this.readable(page, this.deps.loadBodies(id));
    }
  }

  /** Captures the values for a snapshot. The result does not reflect later changes. */
  freeze(): FrozenValues {
    const { deps, open, buffer, sealed, positions, sizes } = this;
    return new FrozenValues(
      deps,
      buffer.subarray(0, open.size),
      [...sealed.values()],
      positions.freeze(),
      sizes.freeze(),
    );
  }

  /** @param ids the page ids that other tables already use. This table's page ids are added to it. */
  *readPages(input: BlockReader, ids: Set<number>): Steps {
    if (input.isEmpty) yield;
    const openBytes = input.bytes.varint();
    demand(openBytes < this.pageBytes, "the open page is too large");
    let lastId = 0;
    for (let left = input.bytes.varint(); left > 0; left--) {
      if (input.isEmpty) yield;
      const id = input.bytes.varint();
      demand(id > lastId && id <= this.deps.pageCounter && !ids.has(id), "a page's id is out of order or taken");
      demand(Number.isSafeInteger(2 * id * PAGE_SPAN), "a page's id is too large");
      const page = new Page(id);
      page.id = lastId = id;
      page.size = input.bytes.varint();
      demand(page.size >= this.pageBytes && page.size <= MAX_PAGE_BYTES, "a page has an impossible size");
      ids.add(id);
      this.sealed.set(id, page);
      this.sealedBytes += page.size;
    }
    this.open = new Page(lastId + 1);
    this.open.size = openBytes;
  }

  /** @returns whether the row has a value */
  readReference(bytes: ByteReader, slot: Slot): boolean {
    const size = bytes.varint();
    if (size === 0) return false;
    const id = bytes.varint();
    const offset = bytes.varint();
    const page = id === 0 ? this.open : this.sealed.get(id);
    demand(page !== undefined && offset < this.pageBytes, "a row refers to no page");
    demand(offset + size <= page.size, "a value ends outside of its page");
    this.hold(slot, page, offset, size);
    return true;
  }

  /** @param check validates a value. It is not called for pages that the snapshot passes by reference */
  *readContents(input: BlockReader, check: (slot: Slot, value: Uint8Array) => void): Steps {
    const verify = (page: Page, content: Uint8Array): void => {
      let liveBytes = 0;
      this.forEachLive(page, content, (slot, start, length) => {
        demand(HEADER_BYTES + length === this.sizes.get(slot) && length > 0, "a value does not match its reference");
        liveBytes += HEADER_BYTES + length;
        check(slot, content.subarray(start, start + length));
      });
      demand(liveBytes === page.liveBytes, "a row refers to no value");
    };
    if (input.isEmpty) yield;
    this.buffer = yield* readBytes(input, this.open.size);
    demand(this.buffer.length === this.open.size, "the open page is too short");
    verify(this.open, this.buffer);
    for (const page of this.sealed.values()) {
      demand(page.liveBytes > 0, "no row refers to a page");
      this.emptiest.push(page);
      const content = yield* readPageContent(input, page);
      if (content === undefined) continue;
      verify(page, content);
      this.deps.pages.put(page.id, content);
    }
    if (this.sealed.size === 0) return;
    yield;
    demand(input.bytes.u8() === 0, "the pages do not end");
  }

  private readable(page: Page, content: Uint8Array): ReadablePage {
    return { id: page.id, content, forEachLive: (visit) => this.forEachLive(page, content, visit) };
  }

  private pageAt(position: number): Page {
    const number = Math.floor(position / PAGE_SPAN);
    return number === this.open.number ? this.open : (this.sealed.get(number) as Page);
  }

  private hold(slot: Slot, page: Page, offset: number, size: number): void {
    this.positions.set(slot, page.number * PAGE_SPAN + offset);
    this.sizes.set(slot, size);
    page.liveBytes += size;
    this.bytes += size;
  }

  private release(slot: Slot, page: Page): void {
    const size = this.sizes.get(slot);
    this.sizes.set(slot, 0);
    page.liveBytes -= size;
    this.bytes -= size;
  }

  private append(slot: Slot, bytes: Uint8Array, start: number, length: number): void {
    const { open } = this;
    const offset = open.size;
    open.size += HEADER_BYTES + length;
    if (open.size > this.buffer.length) this.grow(open.size);
    putU32(this.buffer, offset, this.slots.hashOf(slot));
    putU32(this.buffer, offset + 4, length);
    copy(bytes, start, length, this.buffer, offset + HEADER_BYTES);
    this.hold(slot, open, offset, open.size - offset);
    if (open.size < this.pageBytes) return;
    const content = this.buffer.subarray(0, open.size);
    this.buffer = new Uint8Array(0);
    this.open = new Page(open.number + 1);
    // A mostly dead page is compacted instead of stored, so short-lived values rarely cost a stored page.
    if (2 * open.liveBytes < content.length) return this.rewrite(open, content);
    open.id = this.deps.store(content);
    this.sealed.set(open.number, open);
    this.sealedBytes += open.size;
    this.emptiest.push(open);
  }

  /** Allocates a little more than a page, because the last value usually overshoots the page size slightly. */
  private grow(size: number): void {
    const { buffer, pageBytes } = this;
    this.buffer = new Uint8Array(Math.max(size, pageBytes + (pageBytes >> 4)));
    this.buffer.set(buffer);
  }

  private drop(page: Page): void {
    this.sealed.delete(page.number);
    this.sealedBytes -= page.size;
    this.emptiest.remove(page);
    this.deps.drop(page.id);
  }

  private rewrite(page: Page, content: Uint8Array): void {
    this.forEachLive(page, content, (slot, start, length) => {
      this.release(slot, page);
      this.append(slot, content, start, length);
    });
  }

  private forEachLive(page: Page, content: Uint8Array, visit: VisitValue): void {
    const { slots, sizes, positions } = this;
    for (const reader = new ByteReader(content); reader.remaining > 0;) {
      const offset = reader.position;
      const hash = reader.u32() | 0;
      const length = reader.u32();
      reader.skip(length);
      for (let slot = slots.find(hash); slot !== 0; slot = slots.find(hash, slot)) {
        if (sizes.get(slot) === 0 || positions.get(slot) !== page.number * PAGE_SPAN + offset) continue;
        visit(slot, offset + HEADER_BYTES, length);
        break;
      }
    }
  }
}

/** Writes {@link Values} into a snapshot: first the pages' sizes, then each row's reference, then the contents. */
export class FrozenValues {
  /** The ids of the sealed pages by their numbers. */
  private readonly ids = new Map<number, number>();

  constructor(
    private readonly deps: StoreDependencies,
    private readonly open: Uint8Array,
    private readonly sealed: readonly Pick<Page, "number" | "id" | "size">[],
    private readonly positions: Pick<FloatColumn, "get">,
    private readonly sizes: Pick<IntColumn, "get">,
  ) {}

  *writePages(out: BlockWriter): Pieces {
    out.bytes.varint(this.open.length);
    out.bytes.varint(this.sealed.length);
    for (const { number, id, size } of this.sealed) {
      if (out.isFull) yield out.take();
      out.bytes.varint(id);
      out.bytes.varint(size);
      this.ids.set(number, id);
    }
  }

  writeReference(bytes: ByteWriter, slot: Slot): void {
    const size = this.sizes.get(slot);
    bytes.varint(size);
    if (size === 0) return;
    const position = this.positions.get(slot);
    const number = Math.floor(position / PAGE_SPAN);
    // The open page has the id 0.
    bytes.varint(this.ids.get(number) ?? 0);
    bytes.varint(position - number * PAGE_SPAN);
  }

  *writeContents(out: BlockWriter): Pieces<SnapshotPiece> {
    yield* writeBytes(out, this.open);
    if (this.sealed.length === 0) return;
    yield out.take();
    for (const { id } of this.sealed) yield { id, load: () => this.deps.load(id) };
    // Write an end marker, because the snapshot's last block could otherwise be empty.
    out.bytes.u8(0);
  }
}

/** A loop is faster than a view and a native copy up to this size. */
const SHORT_BYTES = 128;

function copy(source: Uint8Array, start: number, length: number, target: Uint8Array, offset: number): void {
  if (length > SHORT_BYTES)
    target.set(length === source.length ? source : source.subarray(start, start + length), offset);
  else for (let i = 0; i < length; i++) target[offset + i] = source[start + i] as number;
}

function putU32(bytes: Uint8Array, offset: number, value: number): void {
  for (let i = 0; i < 4; i++) bytes[offset + i] = value >> (8 * i);
}

function isEmptier(a: Page, b: Page): boolean {
  const difference = a.liveBytes * b.size - b.liveBytes * a.size;
  return difference === 0 ? a.id < b.id : difference < 0;
}
