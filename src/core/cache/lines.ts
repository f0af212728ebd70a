import { assert } from "../kernel/assert.ts";
import type { ByteWriter } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import { LinkedList } from "../kernel/linked-list.ts";
import { utf8Length } from "../kernel/utf8.ts";
import { ReplyCache } from "./reply-cache.ts";
import type { Copy, Line, SeenLine } from "./line.ts";
import type { LineState } from "./line-table.ts";
import type { TrackedCopies } from "./tracking-table.ts";
import type { Value } from "./messages.ts";
import { PackedLine, writeLine } from "./packed-line.ts";
import { type Packing, type PackedRef, PackedEntries } from "./packed-entries.ts";

export interface CacheBounds {
  readonly maxEntries: number;
  /** Memory for values and their overhead: see {@link sizeOf}. */
  readonly maxBytes: number;
  /**
   * Approximate number of lines kept as objects. The others are stored as bytes. {@link PackedEntries} has the default.
   */
  readonly maxUnpacked?: number;
}

/** Approximate resident bytes of a line and its directory entry, excluding the value. */
const LINE_BYTES = 250;
/** Memory per stored byte: under churn, a sixth of {@link LogMemory} is unused. */
const VALUE_PART = 1.2;
/** 1/16 of the capacity is kept in reserve, so that write-backs have time to complete. */
const SPARE_PART = 16;

/** Maximum second chances per eviction, which bounds the search when every line is hot. */
const MAX_CHANCES = 64;

const NO_READERS: number[] = [];
const NO_CHANGES: never[] = [];

/** A set of lines that hold values. The totals also count lines stored as bytes (packed), which are not listed. */
class LineList {
  unpacked = new LinkedList<Line>();
  entries = 0;
  bytes = 0;

  clear(): void {
    this.unpacked = new LinkedList();
    this.entries = this.bytes = 0;
  }

  add(line: Line): void {
    this.unpacked.push(line);
    this.entries++;
    this.bytes += line.bytes;
  }

  remove(line: Line): void {
    this.unpacked.remove(line);
    this.entries--;
    this.bytes -= line.bytes;
  }
}

/** A node's lines, indexed by key and ordered for eviction. Lookups and updates are O(1). */
export class Lines implements Packing<Line> {
  readonly byKey: PackedEntries<Line>;
  /** The lines in eviction order, coldest first. Lines stored as bytes (packed) count as colder than all others. */
  private readonly used = new LineList();
  /** Lines in state SI, which wait for their write-back to be acknowledged. Oldest first. */
  private readonly leaving = new LineList();
  /**
   * Lines that a client's near cache may hold, oldest first. Eviction does not visit them, and they are never packed.
   */
  private readonly trackedLines = new LineList();
  private readonly replies = new ReplyCache();

  /** Number of lines in each state. */
  readonly states: Record<LineState, number> = { M: 0, E: 0, S: 0, I: 0, IS: 0, IM: 0, SM: 0, EM: 0, SI: 0 };

  /** The current size limit. It is below `bounds.maxBytes` while the node needs the memory for something else. */
  maxBytes: number;

  constructor(readonly bounds: CacheBounds) {
    this.maxBytes = bounds.maxBytes;
    this.byKey = new PackedEntries(this, bounds.maxUnpacked);
  }

  /** Number of lines that hold a value, at most `maxEntries`. */
  get entries(): number {
    return this.used.entries + this.leaving.entries + this.trackedLines.entries;
  }

  /** Never more than `maxBytes`. */
  get bytes(): number {
    return this.used.bytes + this.leaving.bytes + this.trackedLines.bytes;
  }

  get(key: string): Line | undefined {
    return this.byKey.get(key);
  }

  /** Returns the key's line if it has an unexpired value, and marks it as used. */
  use(key: string, nowMs: number): SeenLine | undefined {
    const line = this.byKey.findUnpacked(key);
    if (line !== undefined) {
      const { state, copy } = line;
      if (copy === undefined || copy.expiresAtMs <= nowMs) return undefined;
      line.isUsed = true;
      return { state, expiresAtMs: copy.expiresAtMs, copy };
    }
    const packed = this.findPacked(key);
    if (packed === undefined || packed.expiresAtMs <= nowMs) return undefined;
    packed.touch();
    return packed;
  }

  /** Returns the reply passed to {@link remember} if the line is unchanged, and marks it as used. */
  recall(key: string): object | undefined {
    return this.replies.get(key);
  }

  /** Caches a reply rendered from the line's current value and state. Values with a TTL are skipped. */
  remember(key: string, reply: object, bytes: number): void {
    if (this.use(key, 0)?.expiresAtMs === Number.POSITIVE_INFINITY) this.replies.set(key, reply, bytes);
  }

  findPacked(key: string): PackedLine | undefined {
    const at = this.byKey.findPacked(key);
    return at === undefined ? undefined : new PackedLine(at);
  }

  /** Creates a line in state I. Call {@link add} to insert it. */
  blank(key: string, epoch: number): Line {
    // One literal with all fields keeps them adjacent in memory. The fields that a hit reads come first.
    return {
      isUsed: false,
      copy: undefined,
      state: "I",
      key,
      bytes: 0,
      isKept: false,
      previous: undefined,
      next: undefined,
      epoch,
      ownership: undefined,
      asked: 0,
      readers: NO_READERS,
      changes: NO_CHANGES,
      postponed: undefined,
      tracked: undefined,
    };
  }

  /**
   * Replaces the line's empty arrays with shared ones. An emptied array keeps its capacity, and most lines are idle.
   */
  tidy(line: Line): void {
    if (line.readers.length === 0) line.readers = NO_READERS;
    if (line.changes.length === 0) line.changes = NO_CHANGES;
  }

  add(line: Line): void {
    this.byKey.add(line);
    this.states[line.state]++;
  }

  remove(line: Line): void {
    assert(line.copy === undefined, "a line must be emptied before it is removed");
    this.byKey.delete(line);
    this.states[line.state]--;
  }

  /** Installs a value as the hottest line, or the coldest if `isCold`. The caller must have made room. */
  put(line: Line, copy: Copy, isCold = false): void {
    this.empty(line);
    this.replies.forget(line.key);
    line.copy = copy;
    line.bytes = sizeOf(line.key, copy.value);
    this.used.add(line);
    if (!isCold) return;
    this.used.unpacked.remove(line);
    this.used.unpacked.unshift(line);
  }

  empty(line: Line): void {
    if (line.copy === undefined) return;
    assert(line.tracked === undefined, "a tracked line must be recalled before it changes");
    this.listOf(line).remove(line);
    this.replies.forget(line.key);
    line.copy = undefined;
    line.bytes = 0;
  }

  /** Gives the line a second chance (Corbató, 1968). A hit sets one bit, whereas LRU would relink three other lines. */
  touch(line: Line): void {
    line.isUsed = true;
  }

  /**
   * Changes the line's state. Lines that await a write-back (SI) have their own list, so that eviction does not revisit
   * them.
   */
  enter(line: Line, state: LineState): void {
    const before = this.listOf(line);
    this.states[line.state]--;
    this.states[state]++;
    if (line.state !== state) this.replies.forget(line.key);
    line.state = state;
    const after = this.listOf(line);
    if (before === after || line.copy === undefined) return;
    before.remove(line);
    after.add(line);
  }

  /**
   * Whether a client's near cache may get a copy of the line. At most half of the cache may have such tracked copies,
   * so that eviction always finds lines that it can drop without waiting for clients.
   */
  mayTrack({ bytes }: Line): boolean {
    const { trackedLines, bounds } = this;
    return (
      2 * (trackedLines.entries + 1) <= Math.min(bounds.maxEntries, 2 * limits.maxLentLines) &&
      2 * (trackedLines.bytes + bytes) <= this.maxBytes
    );
  }

  get oldestTracked(): Line | undefined {
    return this.trackedLines.unpacked.first;
  }

  /** Sets or clears the line's tracked copies, and moves the line to the newest end of the matching eviction list. */
  setTracked(line: Line, tracked: TrackedCopies | undefined): void {
    this.listOf(line).remove(line);
    line.tracked = tracked;
    // `get` unpins the line, so that it can be packed again.
    if (tracked === undefined) this.byKey.get(line.key);
    this.listOf(line).add(line);
  }

  /** Makes a tracked line's value expire now. */
  expire(line: Line): void {
    line.copy = { ...(line.copy as Copy), expiresAtMs: 0 };
    this.replies.forget(line.key);
  }

  hasRoom(line: Line, bytes: number): boolean {
    const entries = this.entries + (line.copy === undefined ? 1 : 0);
    return entries <= this.bounds.maxEntries && this.bytes - line.bytes + bytes <= this.maxBytes;
  }

  /** Whether another value fits without using the capacity that is reserved for write-backs. */
  hasRoomToSpare(bytes: number): boolean {
    const { maxEntries } = this.bounds;
    const { maxBytes } = this;
    const isAmple = this.entries < maxEntries - Math.max(0, spareOf(maxEntries) - this.leaving.entries);
    return isAmple && this.bytes + bytes <= maxBytes - Math.max(0, spareOf(maxBytes) - this.leaving.bytes);
  }

  /** Whether the cache is using its reserved capacity, and would still do so after the pending write-backs. */
  get isNearlyFull(): boolean {
    const { maxEntries } = this.bounds;
    const { entries, bytes, leaving, maxBytes } = this;
    return (
      entries - leaving.entries > maxEntries - spareOf(maxEntries) ||
      bytes - leaving.bytes > maxBytes - spareOf(maxBytes)
    );
  }

  get firstToLeave(): Line | undefined {
    return this.leaving.unpacked.first;
  }

  /** Picks an eviction victim. Lines that were used recently or cannot be evicted move to the back of the list. */
  coldest(isEvictable: (line: Line) => boolean): Line | undefined {
    const packed = this.byKey.unpackOldest((key) => this.replies.wasUsed(key), MAX_CHANCES);
    if (packed !== undefined) return packed;
    const { unpacked } = this.used;
    let chances = MAX_CHANCES;
    for (let tries = unpacked.size; tries > 0; tries--) {
      const first = unpacked.first as Line;
      if (this.replies.wasUsed(first.key)) first.isUsed = true;
      if ((!first.isUsed || chances === 0) && isEvictable(first)) return first;
      if (first.isUsed && chances > 0) chances--;
      first.isUsed = false;
      unpacked.remove(first);
      unpacked.push(first);
    }
    return unpacked.first !== undefined && isEvictable(unpacked.first) ? unpacked.first : undefined;
  }

  /** Yields lines, starting with those most recently installed or given a second chance. */
  *recent(): Generator<Pick<Line, "key" | "state">> {
    for (const { unpacked } of [this.trackedLines, this.used, this.leaving]) {
      for (let line = unpacked.last; line !== undefined; line = line.previous) yield line;
    }
    for (const at of this.byKey.newestPacked()) yield { key: at.map.keyAt(at.place), state: new PackedLine(at).state };
  }

  clear(): void {
    this.byKey.clear();
    this.replies.clear();
    for (const state of Object.keys(this.states) as LineState[]) this.states[state] = 0;
    for (const list of [this.used, this.leaving, this.trackedLines]) list.clear();
  }

  isIdle(line: Line): boolean {
    return line.tracked === undefined && this.isAtRest(line);
  }

  isPinned(line: Line): boolean {
    return line.tracked !== undefined;
  }

  /** Whether the line has a value in a stable state, and no request or message is waiting on the line. */
  isAtRest({ state, copy, readers, changes, postponed }: Line): boolean {
    const isStable = copy !== undefined && (state === "S" || state === "E" || state === "M");
    return isStable && readers.length === 0 && changes.length === 0 && postponed === undefined;
  }

  pack(line: Line, writer: ByteWriter): number {
    this.used.unpacked.remove(line);
    return writeLine(writer, line);
  }

  unpack(key: string, at: PackedRef): Line {
    const { written, state, epoch, isKept, isUsed } = new PackedLine(at);
    const { copy, ownership } = written;
    const line = Object.assign(this.blank(key, epoch), { copy, state, isKept, ownership, isUsed });
    line.bytes = sizeOf(key, copy.value);
    this.used.unpacked.push(line);
    return line;
  }

  private listOf(line: Line): LineList {
    if (line.tracked !== undefined) return this.trackedLines;
    return line.state === "SI" ? this.leaving : this.used;
  }
}

function spareOf(bound: number): number {
  return bound > 1 ? Math.ceil(bound / SPARE_PART) : 0;
}

/** The size charged against `maxBytes`: slightly above what a full node really uses (`bench:load -- sizing`). */
export function sizeOf(key: string, { body, contentType }: Value): number {
  return Math.ceil(LINE_BYTES + VALUE_PART * (utf8Length(key) + body.length + contentType.length));
}
