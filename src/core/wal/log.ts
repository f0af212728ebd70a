import { assert } from "../kernel/assert.ts";
import { ByteWriter } from "../kernel/bytes.ts";
import type { GroupLog } from "../raft/storage.ts";
import type { Entry, Floor, GroupId, HardState } from "../raft/types.ts";
import type { EntryLog } from "./entry-log.ts";
import type { PinnedExcerpt } from "./excerpt.ts";
import { alignUnit, encodeMark, type FlushId, MARK_BYTES, sealUnit, UNIT_HEAD_BYTES } from "./frame.ts";
import { tryWrite, UnwrittenError } from "./errors.ts";
import type { HardStateCopy } from "./hard-state-copy.ts";
import { carriedForward, oldestNeeded, writeLogHead } from "./log-head.ts";
import { writeRecord } from "./record-codec.ts";
import type { LogRecord, LogRoom, WriteAheadLog } from "./records.ts";
import { type Segment, SEGMENT_HEAD_BYTES } from "./segment.ts";
import { SegmentCleaner } from "./segment-cleaner.ts";
import type { SegmentPool } from "./segment-pool.ts";
import type { Volume } from "./volume.ts";

/** The outcome of repairing a damaged log. */
export interface RepairReport {
  /** Describes the damage, with file and offset and without a full stop. */
  readonly damage: string;
  /** The position that each group's log must reach again. */
  readonly floors: ReadonlyMap<GroupId, Floor>;
}

/** If a large flush has grown the write buffer beyond this size, the buffer is released. */
const KEPT_BUFFER_BYTES = 4 * 1024 * 1024;
/** What a flush takes on disk besides its entries: a fixed header, and a few records of state for each group. */
const UNIT_OVERHEAD_BYTES = 256;
const GROUP_OVERHEAD_BYTES = 192;
const NONE: readonly never[] = [];

/** Segment numbers that bound the start of the log. */
export interface Oldest {
  /** The oldest segment on disk. */
  readonly kept: number;
  /** The oldest segment that starts with every group's state (rule D6). Earlier segments have log format 1. */
  readonly headed: number;
  /** The oldest segment with live data. */
  readonly needed: number;
}

export interface SegmentedLogDependencies {
  readonly volume: Volume;
  readonly entries: EntryLog;
  readonly pool: SegmentPool;
  readonly recovered: ReadonlyMap<GroupId, GroupLog>;
  /** `segment` and `end` are where the next flush will be written. `flush` identifies the last flush so far. */
  readonly segment: Segment;
  readonly end: number;
  readonly flush: FlushId;
  readonly oldest: Oldest;
  /** The second copy of the terms and votes. Without it, hard states exist only in the log. */
  readonly copy: HardStateCopy | undefined;
  /** Present if the log was damaged and has been reset. */
  readonly repair?: RepairReport | undefined;
}

/** The content of one flush. */
interface Flush {
  readonly records: readonly LogRecord[];
  /** Other groups' entries that are copied from old segments so that those can be deleted. They precede `records`. */
  readonly carried: readonly LogRecord[];
  /** Present if the flush repeats every group's state, so earlier segments are needed only for their entries. */
  readonly head: { readonly patchAt: number; readonly oldestNeeded: number } | undefined;
  readonly onDurable: (error?: Error) => void;
}

/**
 * The node's write-ahead log, shared by all groups. It is a sequence of preallocated segment files. Each flush writes
 * its records as one checksummed unit (see `frame.ts`) and is durable before the next one starts. Only the last flush
 * can therefore be torn, which lets recovery distinguish a crash from corruption (rule D4).
 *
 * The log is *idle*, *flushing* or *failed*. A flush writes its unit, syncs it, updates the {@link HardStateCopy} if a
 * term or vote changed, and calls back. If the disk is full, the flush waits for {@link retry}. Any other disk error
 * fails the log permanently (rule D9).
 *
 * {@link SegmentPool} prepares blank segments, {@link EntryLog} indexes the entries, and {@link SegmentCleaner} deletes
 * segments after compaction. `openLog` recovers the log at startup.
 */
export class SegmentedLog implements WriteAheadLog, LogRoom {
  recovered: ReadonlyMap<GroupId, GroupLog>;
  readonly repair: RepairReport | undefined;
  /** Totals since the log was opened. */
  flushes = 0;
  flushedBytes = 0;

  private readonly volume: Volume;
  private readonly entries: EntryLog;
  private readonly pool: SegmentPool;
  private readonly cleaner: SegmentCleaner;
  private readonly copy: HardStateCopy | undefined;
  private readonly oldestKept: number;
  private headedFrom: number;
  private segment: Segment;
  /**
   * Where the next flush starts in the segment: aligned, and ≤ segment.bytes. All earlier bytes are durable unless
   * `flushing`.
   */
  private end: number;
  /**
   * The last durable flush. The next flush begins with a mark which proves that this flush was durable (see frame.ts).
   */
  private durable: FlushId;
  private unit = new ByteWriter(64 * 1024);
  private flushing = false;
  private failed = false;
  /** Whether the mark that proves the last flush durable has been written. */
  private isSettled = true;
  /** A write that failed for lack of space and awaits {@link retry}. Nothing else is written until it succeeds. */
  private unwritten: { readonly error: Error; readonly again: () => void } | undefined;

  /** Use `openLog`. */
  constructor(deps: SegmentedLogDependencies) {
    const { volume, oldest } = deps;
    this.volume = volume;
    this.entries = deps.entries;
    this.pool = deps.pool;
    this.copy = deps.copy;
    this.repair = deps.repair;
    this.recovered = deps.recovered;
    this.segment = deps.segment;
    this.end = deps.end;
    this.durable = deps.flush;
    this.oldestKept = oldest.kept;
    this.headedFrom = oldest.headed;
    this.cleaner = new SegmentCleaner({ volume, lowest: oldest.kept, removed: (number) => this.removed(number) });
    this.cleaner.release(oldest.needed);
    this.pool.prepare();
  }

  get room(): LogRoom {
    return this;
  }

  /** See {@link LogRoom.entryBytes}. The space of a flush in progress counts as already used. */
  get entryBytes(): number {
    if (!this.pool.hasReserve || this.unwritten !== undefined) return 0;
    const rest = this.segment.bytes - this.end - (this.flushing ? this.unit.length : 0);
    const overhead = UNIT_OVERHEAD_BYTES + GROUP_OVERHEAD_BYTES * this.entries.groups.size;
    return Math.max(0, Math.max(rest, this.pool.spareBytes) - overhead);
  }

  get refusal(): Error | undefined {
    return this.unwritten?.error ?? this.pool.refusal ?? this.volume.shortage;
  }

  retry(): void {
    this.pool.retry();
    const { unwritten } = this;
    this.unwritten = undefined;
    unwritten?.again();
  }

  read(group: GroupId, from: number, to: number, maxBytes: number): Entry[] {
    return this.entries.read(group, from, to, maxBytes);
  }

  pin(group: GroupId, from: number, to: number): PinnedExcerpt {
    const excerpt = this.entries.excerpt(group, from, to);
    return { excerpt, release: this.cleaner.pin(excerpt.segments[0]?.number ?? 0) };
  }

  heldSegments(group: GroupId): number {
    const { entries, segment } = this;
    return (
      segment.number - (entries.segmentAfter(group, entries.groups.get(group)?.start.index ?? 0) ?? segment.number)
    );
  }

  flush(records: readonly LogRecord[], onDurable: (error?: Error) => void): void {
    assert(!this.failed, "cannot flush after a disk error");
    assert(!this.flushing, "cannot flush before the previous flush is durable");
    for (const record of records) this.entries.accept(record);
    this.flushing = true;
    this.isSettled = false;
    if (this.pool.failure !== undefined) {
      this.fail(this.pool.failure, onDurable);
      return;
    }
    // A flush that compacts a log also repeats every group's state, so it frees old segments at once, even without
    // space for a new segment.
    const compacts = records.some(({ type }) => type === "logStart");
    const flush = this.encode(records, NONE, compacts, onDurable);
    const essential = records.every(isEssential);
    const fits = this.end + this.unit.length <= this.segment.bytes;
    if (fits && (essential || this.pool.hasReserve)) this.write(flush);
    else this.roll(records, essential, onDurable);
  }

  /** Discards a group's whole log, as if it had never been recovered. Call before anything else uses the log. */
  forget(group: GroupId, onDurable: (error?: Error) => void): void {
    this.recovered = new Map([...this.recovered].filter(([other]) => other !== group));
    this.flush(
      [{ type: "logStart", group, point: { index: 0, term: 0, leaseTimeMs: 0 }, keepsRest: false }],
      onDurable,
    );
  }

  /** Starts a new segment. Its first frame repeats every group's state (rule D6). */
  private roll(records: readonly LogRecord[], essential: boolean, onDurable: (error?: Error) => void): void {
    const carried = carriedForward(this.entries, records, this.segment.number + 1);
    let flush = this.encode(records, carried, true, onDurable);
    // Do not copy entries forward if the flush would then outgrow the next blank segment. The flush would have to wait
    // for disk space, although `entryBytes` had promised that its records fit.
    if (carried.length > 0 && this.unit.length > this.pool.spareBytes) {
      flush = this.encode(records, NONE, true, onDurable);
    }
    this.pool.take(this.unit.length, essential, (error, segment) => {
      if (segment === undefined) {
        this.fail(error ?? new Error("no segment"), onDurable);
        return;
      }
      this.entries.addSegment(segment);
      this.segment = segment;
      this.end = SEGMENT_HEAD_BYTES;
      this.headedFrom = Math.min(this.headedFrom, segment.number);
      this.write(flush);
    });
  }

  private encode(
    records: readonly LogRecord[],
    carried: readonly LogRecord[],
    withHead: boolean,
    onDurable: (error?: Error) => void,
  ): Flush {
    const { unit, entries } = this;
    unit.reset();
    unit.skip(UNIT_HEAD_BYTES);
    const head = withHead
      ? { patchAt: writeLogHead(unit, entries), oldestNeeded: oldestNeeded(entries, records, carried) }
      : undefined;
    for (const record of carried) writeRecord(unit, record);
    for (const record of records) writeRecord(unit, record);
    unit.skip(alignUnit(unit.length) - unit.length);
    return { records, carried, head, onDurable };
  }

  private write(flush: Flush): void {
    const { segment, end } = this;
    const oldest = this.oldestFor(flush);
    if (flush.head !== undefined) this.unit.patchU32(flush.head.patchAt, oldest);
    const bytes = this.unit.written();
    const id = sealUnit(bytes, segment, end, this.durable.sequence + 1, this.durable);
    const failure = tryWrite(this.volume, segment.name, end, bytes);
    if (failure !== undefined) {
      this.writeFailed(failure, flush.onDurable, () => this.write(flush));
      return;
    }
    this.volume.sync(segment.name, (error) => {
      if (error !== undefined) this.fail(error, flush.onDurable);
      else this.copyHardStates(flush, id, () => this.finish(flush, id, bytes.length, oldest));
    });
  }

  private writeFailed(error: Error, onDurable: Flush["onDurable"], again: () => void): void {
    if (error instanceof UnwrittenError) this.unwritten = { error, again };
    else this.fail(error, onDurable);
  }

  /**
   * Updates the second copy of the terms and votes (rule D7). Terms and votes rarely change, so most flushes skip this.
   */
  private copyHardStates(flush: Flush, id: FlushId, then: () => void): void {
    const { records, onDurable } = flush;
    if (this.copy === undefined || !records.some(({ type }) => type === "hardState")) {
      then();
      return;
    }
    const states = new Map<GroupId, HardState>();
    for (const [group, { hardState }] of this.entries.groups) states.set(group, hardState);
    for (const record of records) if (record.type === "hardState") states.set(record.group, record.hardState);
    this.copy.write(states, id.sequence, (error) => {
      if (error !== undefined) this.writeFailed(error, onDurable, () => this.copyHardStates(flush, id, then));
      else then();
    });
  }

  /** The oldest segment needed once the flush is durable, or 0 if the flush does not record that segment. */
  private oldestFor({ head }: Flush): number {
    if (head === undefined) return 0;
    const oldest = Math.min(head.oldestNeeded, this.segment.number);
    return oldest < this.headedFrom ? this.oldestKept : oldest;
  }

  private finish({ records, carried, onDurable }: Flush, id: FlushId, bytes: number, oldest: number): void {
    const { segment, end, entries } = this;
    for (const record of carried) entries.absorb(record, segment.number, end);
    for (const record of records) entries.absorb(record, segment.number, end);
    this.durable = id;
    this.end += bytes;
    this.flushes++;
    this.flushedBytes += bytes;
    if (bytes > KEPT_BUFFER_BYTES) this.unit = new ByteWriter(64 * 1024);
    this.flushing = false;
    this.cleaner.release(oldest);
    this.pool.prepare();
    onDurable();
  }

  /**
   * When the log is idle, writes the mark that proves the last flush durable, without syncing. Without the mark, later
   * damage to that flush would look like a torn write, and recovery would discard acknowledged entries.
   */
  settle(): void {
    const { segment, end, durable } = this;
    if (this.flushing || this.failed || this.isSettled || durable.sequence === 0) return;
    if (end + MARK_BYTES > segment.bytes) this.isSettled = true;
    else {
      const failure = tryWrite(this.volume, segment.name, end, encodeMark(segment, durable));
      // If the disk is full, retry on the next tick.
      if (failure !== undefined && !(failure instanceof UnwrittenError)) throw failure;
      this.isSettled = failure === undefined;
    }
  }

  private removed(segment: number): void {
    this.entries.dropSegment(segment);
    if (this.refusal !== undefined && !this.failed) this.retry();
  }

  private fail(error: Error, onDurable: (error?: Error) => void): void {
    this.failed = true;
    onDurable(error);
  }
}

/**
 * Whether a record may use the reserve segment: terms, votes, truncations, compactions, and the no-op that a leader
 * needs to serve reads. These records are small and not much more frequent than elections.
 */
function isEssential(record: LogRecord): boolean {
  return record.type !== "entries" || record.entries.every(({ kind }) => kind === "noop");
}
