import { runAtOnce, type Steps } from "../kernel/steps.ts";
import { asError } from "../kernel/thrown.ts";
import type { GroupLog } from "../raft/storage.ts";
import type { GroupId, HardState } from "../raft/types.ts";
import { EntryLog } from "./entry-log.ts";
import { AmnesiaError, LogCorruptError, LogDamageError } from "./errors.ts";
import { type FlushId, MARK_BYTES, encodeMark } from "./frame.ts";
import { HARD_STATE_FILE, type HardStateCopy } from "./hard-state-copy.ts";
import { SegmentedLog } from "./log.ts";
import { Recovery } from "./recovery.ts";
import { type RepairOptions, repairLog } from "./repair.ts";
import { type Scan, scanLog } from "./scan.ts";
import { SEGMENT_HEAD_BYTES, type Segment, encodeSegmentHead, segmentName } from "./segment.ts";
import { SegmentPool } from "./segment-pool.ts";
import type { SnapshotStore } from "./snapshot-store.ts";
import type { Volume } from "./volume.ts";

const DEFAULT_SEGMENT_BYTES = 16 * 1024 * 1024;
/** The free log space that a node needs to start: enough for a few flushes of terms and votes. */
const HARD_STATE_ROOM_BYTES = 1024;
const ZEROS = new Uint8Array(64 * 1024);

export interface LogOptions {
  /** Returns an unpredictable integer in 1…2⁵³−1, used to salt segments. */
  readonly identity: () => number;
  /** The normal segment size. A larger flush gets a segment sized to fit. */
  readonly segmentBytes?: number;
  /** The path prefix for file names in messages. */
  readonly directory?: string;
  /** The second copy of the hard states, if any. */
  readonly copy?: HardStateCopy;
  /** If given, these snapshots must cover every group's compacted entries. */
  readonly snapshots?: Pick<SnapshotStore, "requireFor">;
  /** Whether this node has had a log before. An empty volume then means data loss rather than a first start. */
  readonly hadLog?: boolean;
  /** If absent, opening a damaged log fails. */
  readonly repair?: RepairOptions;
  /** Runs the recovery steps, which are slow for a long log. By default they run without pausing. */
  readonly run?: (steps: Steps<void>) => void;
}

/** @param log undefined if and only if there is an error */
export type Opened = (error: Error | undefined, log: SegmentedLog | undefined) => void;

/**
 * Opens or creates the log. Calls `done` once, possibly synchronously, with the log or with a {@link LogDamageError},
 * {@link LogFormatError} or disk error.
 *
 * The last flush is rewritten and synced first (rule D5). That flush may exist only in the page cache, if the previous
 * process died before the fdatasync or because the fdatasync failed.
 */
export function openLog(volume: Volume, options: LogOptions, done: Opened): void {
  const { run = runAtOnce } = options;
  run(new Opening(volume, options, done).steps());
}

/** The result of reading the log. */
interface Read {
  readonly scan: Scan;
  readonly blank: readonly Segment[];
  readonly recovered: ReadonlyMap<GroupId, GroupLog>;
}

class Opening {
  private readonly pathOf: (name: string) => string;
  private readonly entries: EntryLog;
  private readonly recovery: Recovery;
  private readonly segmentBytes: number;

  constructor(
    private readonly volume: Volume,
    private readonly options: LogOptions,
    private readonly done: Opened,
  ) {
    const { directory } = options;
    this.pathOf = (name) => (directory === undefined ? name : `${directory}/${name}`);
    this.entries = new EntryLog(volume, this.pathOf);
    this.recovery = new Recovery(this.entries, this.pathOf);
    this.segmentBytes = options.segmentBytes ?? DEFAULT_SEGMENT_BYTES;
  }

  *steps(): Steps<void> {
    const touched = new Set<string>();
    let scan: Scan;
    try {
      scan = yield* this.scan();
    } catch (error) {
      this.refuse(asError(error));
      return;
    }
    const read = this.attempt(() => {
      this.checkBeginning(scan);
      this.checkEnd(scan);
      const recovered = this.recovery.finish();
      this.options.snapshots?.requireFor(recovered);
      const blank = this.rewriteHeads(scan, touched);
      this.rewriteLastFlush(scan, touched);
      this.zeroRemains(scan, touched);
      return { scan, blank, recovered };
    });
    if (read !== undefined) this.syncAll([...touched], () => this.proceed(read));
  }

  /** Reports an error to `done` outside the `try`, so exceptions thrown by `done` itself propagate. */
  private attempt<Value>(work: () => Value): Value | undefined {
    let failure: Error;
    try {
      return work();
    } catch (error) {
      failure = asError(error);
    }
    this.refuse(failure);
    return undefined;
  }

  /** Repairs the log if it is damaged and repair is allowed. Otherwise reports the failure. */
  private refuse(failure: Error): void {
    const { volume, pathOf, segmentBytes } = this;
    const { identity, copy, repair } = this.options;
    if (repair === undefined || !(failure instanceof LogDamageError) || failure instanceof AmnesiaError) {
      this.done(failure, undefined);
    } else repairLog({ volume, identity, segmentBytes, pathOf, copy }, repair, failure, this.done);
  }

  private scan(): Steps<Scan> {
    const { volume, pathOf, recovery } = this;
    return scanLog({
      volume,
      pathOf,
      onFrame: (bytes, frame, segment, unitOffset) => recovery.frame(bytes, frame, segment, unitOffset),
    });
  }

  /** Checks that a surviving frame declares every missing segment obsolete (rule D6). */
  private checkBeginning({ first, lowest }: Scan): void {
    const { oldestNeeded } = this.recovery;
    if (first === undefined ? lowest > 1 : first.sequence > 1 && lowest > oldestNeeded) {
      throw new LogCorruptError(this.pathOf(segmentName(lowest - 1)), 0, "the file is missing");
    }
    if (first === undefined || first.sequence === 1 || first.segment.number <= oldestNeeded) return;
    const name = segmentName(oldestNeeded);
    const what = `durable flushes are unreadable, as ${first.segment.name} shows`;
    throw new LogCorruptError(this.pathOf(name), SEGMENT_HEAD_BYTES, what);
  }

  /**
   * Detects a lost tail of the log. The hard state copy records which flush last changed a term or vote, so the log
   * must reach that flush.
   */
  private checkEnd({ first, flush, last, end }: Scan): void {
    const { copy, hadLog, repair } = this.options;
    const shown = copy?.found?.flush ?? 0;
    if (shown > flush.sequence) {
      const name = last?.segment.name ?? segmentName(1);
      throw new LogCorruptError(this.pathOf(name), end, `flush ${shown} is missing, as ${HARD_STATE_FILE} shows`);
    }
    if (first !== undefined || copy?.found !== undefined || hadLog !== true) return;
    const where = this.options.directory ?? "the log";
    // A node that lost its log and votes must never start as if it were a new node. If all other members have left the
    // cluster, nodes that were removed earlier would refill its log.
    if (repair === undefined) throw new LogDamageError(`There is nothing in ${where}`);
    throw new AmnesiaError(`there is nothing in ${where}`);
  }

  /** Rewrites the headers of the last used segment and of all blank segments, as these headers may not be durable. */
  private rewriteHeads(scan: Scan, touched: Set<string>): Segment[] {
    const { identity } = this.options;
    const finished = scan.headless.map(({ number, name, bytes }) => ({ number, name, bytes, salt: identity() }));
    const all = [...scan.segments, ...finished].sort((a, b) => a.number - b.number);
    const lastNumber = scan.last?.segment.number ?? 0;
    for (const segment of all) {
      if (segment.number < lastNumber) continue;
      this.volume.write(segment.name, 0, encodeSegmentHead(segment));
      touched.add(segment.name);
    }
    return all.filter((segment) => segment.number > lastNumber);
  }

  private rewriteLastFlush({ last, end }: Scan, touched: Set<string>): void {
    if (last === undefined) return;
    const { segment, offset, before } = last;
    const unit = this.volume.read(segment.name, offset, end - offset);
    unit.set(encodeMark(segment, before));
    this.volume.write(segment.name, offset, unit);
    touched.add(segment.name);
  }

  /** Zeroes a torn flush, so its remains cannot be mistaken for part of a later write. */
  private zeroRemains({ remains }: Scan, touched: Set<string>): void {
    for (const { segment, offset, bytes } of remains) {
      for (let at = 0; at < bytes; at += ZEROS.length) {
        this.volume.write(segment.name, offset + at, ZEROS.subarray(0, Math.min(ZEROS.length, bytes - at)));
      }
      touched.add(segment.name);
    }
  }

  private syncAll(names: string[], then: () => void): void {
    const name = names.pop();
    if (name === undefined) {
      then();
      return;
    }
    this.volume.sync(name, (error) => {
      if (error !== undefined) this.done(error, undefined);
      else this.syncAll(names, then);
    });
  }

  private proceed(read: Read): void {
    const { volume } = this;
    const { scan, blank } = read;
    const known = [...scan.segments, ...scan.headless];
    const nextNumber = known.reduce((highest, { number }) => Math.max(highest, number), 0) + 1;
    const { segmentBytes } = this;
    const pool = new SegmentPool({ volume, segmentBytes, identity: this.options.identity, blank, nextNumber });
    const { last, end } = scan;
    // With space for a term and vote, a node can start on a full disk. It can vote and follow a leader that has space.
    if (last !== undefined && last.segment.bytes - end >= HARD_STATE_ROOM_BYTES) {
      this.finish(read, pool, last.segment, end);
      return;
    }
    pool.demand((error) => {
      if (error !== undefined) this.done(error, undefined);
      else if (last !== undefined) this.finish(read, pool, last.segment, end);
      else this.begin(read, pool);
    });
  }

  private begin(read: Read, pool: SegmentPool): void {
    pool.take(0, true, (error, first) => {
      if (first === undefined) this.done(error ?? new Error("no segment"), undefined);
      else this.finish(read, pool, first, SEGMENT_HEAD_BYTES);
    });
  }

  /**
   * Writes the mark that proves the last flush durable, where the next flush will start. This must follow the sync: if
   * written together with the flush, the mark alone could survive a power cut and make a torn flush look like
   * corruption.
   */
  private mark(segment: Segment, end: number, flush: FlushId): void {
    if (end + MARK_BYTES <= segment.bytes) this.volume.write(segment.name, end, encodeMark(segment, flush));
  }

  private finish({ scan, recovered }: Read, pool: SegmentPool, segment: Segment, end: number): void {
    const { volume, entries, recovery } = this;
    const { flush } = scan;
    const log = this.attempt(() => {
      if (flush.sequence > 0) this.mark(segment, end, flush);
      entries.addSegment(segment);
      // Delete obsolete segments only now that the frame which declares them obsolete has been synced again.
      for (const number of scan.strays) volume.remove(segmentName(number), () => {});
      const oldest = { kept: scan.lowest, headed: recovery.headedFrom, needed: recovery.oldestNeeded };
      const { copy } = this.options;
      return new SegmentedLog({ volume, entries, pool, recovered, segment, end, flush, oldest, copy });
    });
    if (log !== undefined) this.level(flush, () => this.done(undefined, log));
  }

  /** Makes both copies of the hard states durable and equal before the node acts on them (rule D7). */
  private level({ sequence }: FlushId, then: () => void): void {
    const { copy } = this.options;
    const hardStates = new Map<GroupId, HardState>();
    for (const [group, { hardState }] of this.entries.groups) hardStates.set(group, hardState);
    if (copy === undefined) {
      then();
      return;
    }
    copy.level(hardStates, sequence, (error) => {
      if (error !== undefined) this.done(error, undefined);
      else then();
    });
  }
}
