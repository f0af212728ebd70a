import { assert } from "../kernel/assert.ts";
import { ByteReader, ByteWriter, demand } from "../kernel/bytes.ts";
import { hashNumber, hashText } from "../kernel/hash-table.ts";
import type { BlockReader, Frozen } from "../kernel/snapshot-blocks.ts";
import type { SnapshotPiece } from "../kernel/snapshot-pages.ts";
import type { Steps } from "../kernel/steps.ts";
import type { Field } from "../machine/fields.ts";
import { readCounter } from "../machine/snapshot.ts";
import type { StoreDependencies } from "./dependencies.ts";
import { type Cursor, Order } from "./order.ts";
import { type Slot, RowSlots } from "./slots.ts";
import { Values } from "./values.ts";

/** A *line* identifies one list of one scope, as `scope * MAX_LISTS + index of the list`. */
const MAX_LISTS = 16;
/**
 * The size of a page of heads (the small, changing part of each row), as a fraction of a page of bodies. It is small
 * because heads are read at random.
 */
const HEAD_PAGE_FRACTION = 1 / 8;
/**
 * If a scan by page covers at most this many rows, it first looks up which pages hold them, so that a small queue in a
 * large shard loads only its own pages. Every step repeats that lookup, which would take quadratic time without a
 * limit.
 */
const MAX_LOCATED_ROWS = 20_000;
const scratch = new ByteWriter();

/** A row's primary key. */
export interface RowKey {
  readonly scope: number;
  readonly id: string;
}

/** A copy of a row. It does not reflect later changes to the table. */
export interface Row<Head, List extends string = string> extends RowKey {
  readonly list: List;
  readonly score: number;
  /**
   * The table's count of inserts and moves when the row was last inserted or moved. It is negated if the row went to
   * the front.
   */
  readonly sequence: number;
  readonly head: Head;
}

export interface NewRow<Head, List extends string = string> extends RowKey {
  readonly list: List;
  /** An integer in 0…2⁵³−1. The default is 0. */
  readonly score?: number | undefined;
  /** Places the row before the rows of equal score, instead of after them. */
  readonly front?: boolean | undefined;
  readonly head: Head;
  /** A replaced row keeps its body if this is omitted. */
  readonly body?: Uint8Array | undefined;
}

/** Selects rows of one scope: those of all lists, of one list, or of one list between two inclusive scores. */
export interface Range<List extends string = string> {
  readonly scope: number;
  readonly list?: List | undefined;
  readonly minScore?: number | undefined;
  /** Among the rows whose score equals `minScore`, excludes those with a lower sequence. */
  readonly minSequence?: number | undefined;
  readonly maxScore?: number | undefined;
  /** Among the rows whose score equals `maxScore`, excludes those with a higher sequence. */
  readonly maxSequence?: number | undefined;
}

export interface Slice {
  readonly offset?: number | undefined;
  readonly limit: number;
  /** Starts at the range's end. */
  readonly reverse?: boolean | undefined;
}

/**
 * A table. Each row is found by its scope and id, and belongs to one list of that scope, sorted by score and arrival.
 * It has a *head*, which is rewritten whole at each change, and may have a *body* for large data that rarely changes.
 *
 * Ids, heads and bodies are stored in pages. Memory holds about 70 bytes of numbers for each row, and no object.
 */
export class Rows<Head, List extends string = string> {
  /** The arrival counter, which rises each time a row is inserted or moved. */
  sequence = 0;
  private readonly slots = new RowSlots();
  private readonly order = new Order();
  /** Each value is a row's id followed by its head. */
  private readonly heads: Values;
  private readonly bodies: Values;
  /** The row that was read last, or 0. It is usually the next to change. */
  private recentSlot: Slot = 0;
  private recentId = "";
  /** Bytes by scope. Derived from the rows, so not in snapshots. Undefined unless {@link weighScopes} was called. */
  private scopeBytes: Map<number, number> | undefined;

  constructor(
    private readonly deps: StoreDependencies,
    private readonly field: Field<Head>,
    private readonly lists: readonly List[],
  ) {
    assert(lists.length <= MAX_LISTS, "a table has too many lists");
    this.heads = new Values(deps, this.slots, deps.limits.pageBytes * HEAD_PAGE_FRACTION);
    this.bodies = new Values(deps, this.slots, deps.limits.pageBytes);
  }

  get size(): number {
    return this.slots.size;
  }

  /** The size of all ids, heads and bodies. */
  get bytes(): number {
    return this.heads.bytes + this.bodies.bytes;
  }

  /** Turns on tracking of each scope's size in bytes. Call it while the table is empty. */
  weighScopes(): this {
    this.scopeBytes = new Map();
    return this;
  }

  /** The part of {@link bytes} that a scope has. Needs {@link weighScopes}. */
  bytesOf(scope: number): number {
    return this.scopeBytes?.get(scope) ?? 0;
  }

  get largestScopeBytes(): number {
    return Math.max(0, ...(this.scopeBytes?.values() ?? []));
  }

  get pageCount(): number {
    return this.heads.pageCount + this.bodies.pageCount;
  }

  get(scope: number, id: string): Row<Head, List> | undefined {
    const slot = this.find(scope, id);
    return slot === 0 ? undefined : this.rowAt(slot);
  }

  /** Whether the row has been neither moved nor deleted since this copy was read. */
  isInPlace({ scope, id, sequence }: Pick<Row<Head, List>, "scope" | "id" | "sequence">): boolean {
    const slot = this.find(scope, id);
    return slot !== 0 && this.order.sequences.get(slot) === sequence;
  }

  /**
   * The row's body, or an empty array if it has none. Like the blobs in a row's head, the result is a view that keeps
   * its page in memory.
   */
  body(row: RowKey): Uint8Array {
    const reader = this.bodies.read(this.slotOf(row));
    return reader.raw(reader.remaining);
  }

  /** Adds a row, or replaces and moves the one with its key. */
  put({ scope, id, list, score = 0, front = false, head, body }: NewRow<Head, List>): void {
    let slot = this.find(scope, id);
    if (slot === 0) slot = this.slots.add(hashOf(scope, id));
    else this.order.remove(slot);
    this.place(slot, this.lineOf(scope, list), score, front);
    this.fill(slot, id, head, body);
  }

  /**
   * Like {@link put}, but a row whose list and score are unchanged keeps its place, which is faster.
   *
   * @returns whether the row is new
   */
  set(scope: number, id: string, list: List, score: number, head: Head, body?: Uint8Array): boolean {
    const { order } = this;
    const line = this.lineOf(scope, list);
    const known = this.find(scope, id);
    const slot = known === 0 ? this.slots.add(hashOf(scope, id)) : known;
    if (known === 0 || order.lines.get(slot) !== line || order.scores.get(slot) !== score) {
      if (known !== 0) order.remove(slot);
      this.place(slot, line, score, false);
    }
    this.fill(slot, id, head, body);
    return known === 0;
  }

  /** Like {@link put}, for a key that is known to be new and a head that is encoded already. */
  add(scope: number, id: string, list: List, score: number, head: ByteWriter): void {
    const slot = this.slots.add(hashOf(scope, id));
    this.place(slot, this.lineOf(scope, list), score, false);
    scratch.reset();
    scratch.string(id);
    scratch.append(head);
    this.store(slot, undefined);
  }

  /** Changes a row's content, but not its list or its position in the list. */
  update(row: RowKey, head: Head, body?: Uint8Array): void {
    this.fill(this.slotOf(row), row.id, head, body);
  }

  /** Moves a row to another list or position, as `put` does, without changing its content. */
  move(row: RowKey, list: List, score = 0, front = false): void {
    const slot = this.slotOf(row);
    this.order.remove(slot);
    this.place(slot, this.lineOf(row.scope, list), score, front);
  }

  /** @returns whether the row existed */
  delete(scope: number, id: string): boolean {
    const slot = this.find(scope, id);
    if (slot === 0) return false;
    this.order.remove(slot);
    this.clear(slot);
    return true;
  }

  /** Deletes up to `limit` rows from the start of a range, without reading them. @returns how many */
  deleteFirst(range: Range<List>, limit: number): number {
    if (this.size === 0) return 0;
    const start = this.startOf(range);
    const slots = this.order.slice(start, this.endOf(range), 0, limit, false);
    for (const slot of slots) this.clear(slot);
    this.order.removeRun(start, slots.length);
    return slots.length;
  }

  count(range: Range<List>): number {
    return this.order.count(this.startOf(range), this.endOf(range));
  }

  range(range: Range<List>, { offset = 0, limit, reverse = false }: Slice): Row<Head, List>[] {
    return this.slice(range, offset, limit, reverse).map((slot) => this.rowAt(slot));
  }

  first(range: Range<List>): Row<Head, List> | undefined {
    const slot = this.firstSlot(range);
    return slot === 0 ? undefined : this.rowAt(slot);
  }

  last(range: Range<List>): Row<Head, List> | undefined {
    return this.range(range, { limit: 1, reverse: true })[0];
  }

  /** The first `limit` rows of a range that have not been inserted or moved since `sequence` was `arrival`. */
  *arrivedBy(range: Range<List>, arrival: number, limit: number, reverse: boolean): Generator<Row<Head, List>> {
    const slots: Slot[] = [];
    this.order.scan(this.startOf(range), this.endOf(range), reverse, (slot) => {
      if (this.arrivalOf(slot) <= arrival) slots.push(slot);
      return slots.length < limit;
    });
    for (const slot of slots) yield this.rowAt(slot);
  }

  /** The first `limit` rows inserted or moved after `arrival`, in order of arrival. It scans the ranges in memory. */
  *arrivedAfter(ranges: readonly Range<List>[], arrival: number, limit: number): Generator<Row<Head, List>> {
    const slots: Slot[] = [];
    let latest = Infinity;
    const keepEarliest = (): void => {
      const [dropped] = slots.sort((a, b) => this.arrivalOf(a) - this.arrivalOf(b)).splice(limit);
      if (dropped !== undefined) latest = this.arrivalOf(dropped);
    };
    for (const range of ranges) {
      this.order.scan(this.startOf(range), this.endOf(range), false, (slot) => {
        const own = this.arrivalOf(slot);
        if (own > arrival && own < latest && slots.push(slot) === 2 * limit) keepEarliest();
        return true;
      });
    }
    keepEarliest();
    for (const slot of slots) yield this.rowAt(slot);
  }

  /**
   * The ids of the full, immutable pages of bodies, oldest first. Compaction only ever moves a body to the page that is
   * still being filled.
   */
  get bodyPageIds(): number[] {
    return this.bodies.pageIds;
  }

  /**
   * The rows of some lists that pass `accept`, one page of bodies at a time. `count` is the number of rows examined.
   *
   * @param accept gets a function for the row, because reading its head may load another page
   */
  *byBodyPage(
    scope: number,
    lists: readonly List[],
    pageIds: readonly number[],
    accept: (body: Uint8Array, list: List, row: () => Row<Head, List>) => boolean,
  ): Generator<{ id: number; rows: Row<Head, List>[]; count: number }> {
    const lines = lists.map((list) => this.lineOf(scope, list));
    const isFew = lists.reduce((sum, list) => sum + this.count({ scope, list }), 0) <= MAX_LOCATED_ROWS;
    const slots = isFew ? lists.flatMap((list) => this.slice({ scope, list }, 0, Infinity, false)) : undefined;
    for (const page of this.bodies.pages(pageIds, slots)) {
      const rows: Row<Head, List>[] = [];
      let count = 0;
      page.forEachLive((slot, start, length) => {
        const list = lists[lines.indexOf(this.order.lines.get(slot))];
        if (list === undefined) return;
        count++;
        const body = page.content.subarray(start, start + length);
        if (accept(body, list, () => this.rowAt(slot))) rows.push(this.rowAt(slot));
      });
      yield { id: page.id, rows, count };
    }
  }

  /** Cheaper than {@link first}, because scores are in memory and no page is loaded. */
  firstScore(range: Range<List>): number | undefined {
    const slot = this.firstSlot(range);
    return slot === 0 ? undefined : this.order.scores.get(slot);
  }

  lastScore(range: Range<List>): number | undefined {
    const [slot] = this.slice(range, 0, 1, true);
    return slot === undefined ? undefined : this.order.scores.get(slot);
  }

  /**
   * Captures the table for a snapshot. The result writes the rows in sorted order, so the bytes do not depend on slot
   * numbers or chunk boundaries, which differ between replicas.
   */
  freeze(): Frozen<SnapshotPiece> {
    const { sequence: latest, size } = this;
    const { lines, scores, sequences, chunks } = this.order.freeze();
    const hashes = this.slots.freezeHashes();
    const heads = this.heads.freeze();
    const bodies = this.bodies.freeze();
    const writeRow = (bytes: ByteWriter, slot: Slot): void => {
      const sequence = sequences.get(slot);
      bytes.varint(lines.get(slot));
      bytes.varint(scores.get(slot));
      bytes.varint(2 * Math.abs(sequence) + (sequence < 0 ? 1 : 0));
      bytes.u32(hashes.get(slot));
      heads.writeReference(bytes, slot);
      bodies.writeReference(bytes, slot);
    };
    return function* (out) {
      yield* heads.writePages(out);
      yield* bodies.writePages(out);
      out.bytes.varint(latest);
      out.bytes.varint(size);
      for (const slots of chunks) {
        for (let at = 0; at < slots.length; at++) {
          if (out.isFull) yield out.take();
          writeRow(out.bytes, slots[at] as Slot);
        }
      }
      yield* heads.writeContents(out);
      yield* bodies.writeContents(out);
    };
  }

  /** Fills an empty table. @param pageIds collects the ids of all tables' pages */
  *read(input: BlockReader, maxScope: number, pageIds: Set<number>): Steps {
    const { order, heads, bodies } = this;
    yield* heads.readPages(input, pageIds);
    yield* bodies.readPages(input, pageIds);
    this.sequence = readCounter(input.bytes);
    let slot: Slot = 0;
    const count = input.bytes.varint();
    this.slots.reserve(count);
    for (let left = count; left > 0; left--) {
      if (input.isEmpty) yield;
      const { bytes } = input;
      const line = bytes.varint();
      demand(scopeOf(line) <= maxScope && line % MAX_LISTS < this.lists.length, "a row is in an unknown list");
      const score = bytes.varint();
      const signed = bytes.varint();
      const sequence = signed % 2 === 0 ? signed / 2 : (1 - signed) / 2;
      demand(sequence !== 0 && Math.abs(sequence) <= this.sequence, "a row's sequence is out of range");
      demand(slot === 0 || order.isBefore(slot, line, score, sequence), "rows are out of order");
      slot = this.slots.add(bytes.u32() | 0);
      order.insert(slot, line, score, sequence, order.end);
      const bytesBefore = this.bytes;
      demand(heads.readReference(bytes, slot), "a row has no head");
      bodies.readReference(bytes, slot);
      this.weigh(slot, bytesBefore);
    }
    const sharedHashKeys = new Set<string>();
    yield* heads.readContents(input, (owner, value) => this.checkHead(owner, value, sharedHashKeys));
    yield* bodies.readContents(input, () => {});
  }

  /** @param keys collects the keys of rows whose hashes collide, in order to detect duplicate keys */
  private checkHead(slot: Slot, value: Uint8Array, keys: Set<string>): void {
    const reader = new ByteReader(value);
    const scope = scopeOf(this.order.lines.get(slot));
    const id = reader.string();
    this.field.read(reader);
    reader.finish();
    const hash = hashOf(scope, id);
    demand(hash === this.slots.hashOf(slot), "a row has the hash of another key");
    if (this.slots.find(hash, this.slots.find(hash)) === 0) return;
    demand(!keys.has(`${scope}:${id}`), "two rows have one key");
    keys.add(`${scope}:${id}`);
  }

  /** Reads a page only if a row has the key's hash, so a new key almost never costs a read. */
  private find(scope: number, id: string): Slot {
    if (this.size === 0) return 0;
    const { recentSlot } = this;
    if (recentSlot !== 0 && id === this.recentId && scopeOf(this.order.lines.get(recentSlot)) === scope) {
      return recentSlot;
    }
    const hash = hashOf(scope, id);
    for (let slot = this.slots.find(hash); slot !== 0; slot = this.slots.find(hash, slot)) {
      if (scopeOf(this.order.lines.get(slot)) !== scope) continue;
      if (this.heads.read(slot).string() === id) return slot;
    }
    return 0;
  }

  private arrivalOf(slot: Slot): number {
    return Math.abs(this.order.sequences.get(slot));
  }

  private slotOf({ scope, id }: RowKey): Slot {
    const slot = this.find(scope, id);
    assert(slot !== 0, "the row does not exist");
    return slot;
  }

  private rowAt(slot: Slot): Row<Head, List> {
    const { lines, scores, sequences } = this.order;
    const reader = this.heads.read(slot);
    const line = lines.get(slot);
    this.recentSlot = slot;
    this.recentId = reader.string();
    return {
      scope: scopeOf(line),
      id: this.recentId,
      list: this.lists[line % MAX_LISTS] as List,
      score: scores.get(slot),
      sequence: sequences.get(slot),
      head: this.field.read(reader),
    };
  }

  private place(slot: Slot, line: number, score: number, front: boolean): void {
    assert(Number.isSafeInteger(score) && score >= 0, "a score must be an integer in 0…2^53-1");
    this.sequence += 1;
    this.order.insert(slot, line, score, front ? -this.sequence : this.sequence);
    this.deps.note(this.slots.hashOf(slot), front ? ~line : line, score);
  }

  private fill(slot: Slot, id: string, head: Head, body: Uint8Array | undefined): void {
    scratch.reset();
    scratch.string(id);
    this.field.write(scratch, head);
    this.store(slot, body);
  }

  /** Stores a row's content. The caller has already encoded the row's id and head into `scratch`. */
  private store(slot: Slot, body: Uint8Array | undefined): void {
    const bytesBefore = this.bytes;
    this.heads.set(slot, scratch.buffer, scratch.length);
    if (body !== undefined) this.bodies.set(slot, body);
    this.weigh(slot, bytesBefore);
    this.deps.note(this.slots.hashOf(slot), checksum(scratch), body?.length ?? -1);
  }

  /** Frees a row's slot. The caller removes it from the order. */
  private clear(slot: Slot): void {
    this.deps.note(this.slots.hashOf(slot), -1, -1);
    if (slot === this.recentSlot) this.recentSlot = 0;
    const bytesBefore = this.bytes;
    this.heads.delete(slot);
    this.bodies.delete(slot);
    this.weigh(slot, bytesBefore);
    this.slots.remove(slot);
  }

  /**
   * Adds the table's change in size to the total of the row's scope. This also works for a row that was just removed
   * from `order`, because its entry in `lines` remains.
   */
  private weigh(slot: Slot, bytesBefore: number): void {
    const { scopeBytes } = this;
    if (scopeBytes === undefined) return;
    const scope = scopeOf(this.order.lines.get(slot));
    const bytes = (scopeBytes.get(scope) ?? 0) + this.bytes - bytesBefore;
    if (bytes === 0) scopeBytes.delete(scope);
    else scopeBytes.set(scope, bytes);
  }

  /** Faster than `slice`, because it needs one binary search instead of two. */
  private firstSlot(range: Range<List>): Slot {
    if (this.size === 0) return 0;
    const { maxScore = Infinity, maxSequence = Infinity } = range;
    const slot = this.order.slotAt(this.startOf(range));
    return slot !== 0 && this.order.isBefore(slot, this.lastLineOf(range), maxScore, maxSequence + 1) ? slot : 0;
  }

  private slice(range: Range<List>, offset: number, limit: number, reverse: boolean): Slot[] {
    return this.order.slice(this.startOf(range), this.endOf(range), offset, limit, reverse);
  }

  private startOf({ scope, list, minScore = 0, minSequence = -Infinity }: Range<List>): Cursor {
    return this.order.seek(list === undefined ? scope * MAX_LISTS : this.lineOf(scope, list), minScore, minSequence);
  }

  private endOf(range: Range<List>): Cursor {
    const { maxScore = Infinity, maxSequence = Infinity } = range;
    return this.order.seek(this.lastLineOf(range), maxScore, maxSequence + 1);
  }

  private lastLineOf({ scope, list }: Range<List>): number {
    return list === undefined ? (scope + 1) * MAX_LISTS - 1 : this.lineOf(scope, list);
  }

  private lineOf(scope: number, list: List): number {
    return scope * MAX_LISTS + this.lists.indexOf(list);
  }
}

function scopeOf(line: number): number {
  return Math.floor(line / MAX_LISTS);
}

/** FNV-1a, which is faster than CRC32C for a short head. */
function checksum({ buffer: bytes, length }: ByteWriter): number {
  let hash = 0x811c9dc5 | 0;
  for (let i = 0; i < length; i++) hash = Math.imul(hash ^ (bytes[i] ?? 0), 0x01000193);
  return hash;
}

/** Snapshots and pages store this hash, so the function must never change. */
function hashOf(scope: number, id: string): number {
  return hashText(id) ^ hashNumber(scope);
}
