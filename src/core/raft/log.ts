import { assert } from "../kernel/assert.ts";
import { Configurations, decodeConfiguration, isSame } from "./configuration.ts";
import type { EntryReader, GroupLog, TermRun } from "./storage.ts";
import type { Entry, GroupId, LogPoint, Snapshot } from "./types.ts";

/**
 * The most entries in one slice. A limit on bytes is not enough, because even small entries take frame space and time
 * to apply.
 */
const MAX_SLICE_ENTRIES = 4096;
/** The cache size that triggers trimming, and the size that it is trimmed to. */
const MAX_CACHE_ENTRIES = 65_536;
const KEPT_CACHE_ENTRIES = 32_768;
/**
 * How many entries stay cached after they are applied and replicated, for a new leader whose followers lag slightly.
 */
const KEPT_SPENT_ENTRIES = 256;
/**
 * A cache above this size keeps no applied and replicated entries. Otherwise every idle group that once had large
 * entries would hold megabytes.
 */
const MAX_SPENT_BYTES = 1024 * 1024;
const BEGINNING: LogPoint = { index: 0, term: 0, leaseTimeMs: 0 };

/**
 * One group's log as Raft sees it. Recent entries are cached in memory and older ones are read through an
 * {@link EntryReader}. Terms are run-length encoded and always in memory. This class never writes to disk: the host
 * does that and reports back through {@link markDurable}.
 *
 *     compacted.index ≤ snapshot.index ≤ appliedIndex ≤ commitIndex ≤ lastIndex
 *
 * Entries up to `compacted` exist only in the snapshot. Entries after `commitIndex` may still be truncated.
 * `durableIndex` advances separately and may trail `commitIndex`, because a majority can commit an entry before the
 * local disk has it.
 */
export class RaftLog {
  /** Invariant: appliedIndex ≤ commitIndex ≤ lastIndex. Never decreases. */
  commitIndex: number;
  /** The last entry applied to the state machine. Never decreases. */
  appliedIndex: number;
  /** Highest index on this node's disk. Invariant: ≤ lastIndex; decreases only by truncation. */
  durableIndex: number;
  lastIndex: number;

  /** The entries from `cacheFirst` to `lastIndex`. */
  private cache: Entry[] = [];
  private cacheFirst: number;
  private cacheBytes = 0;
  private runs: TermRun[];
  /** Entries up to here are compacted. Invariant: ≤ newestSnapshot.index. Never decreases. */
  private start: LogPoint;
  private newestSnapshot: Snapshot | undefined;
  /**
   * Whether the host must discard its stored log, because that log ends before the newest snapshot, conflicts with the
   * snapshot, or was explicitly forgotten.
   */
  readonly restarted: boolean;
  readonly configurations: Configurations;
  /** The last entry's lease time. Undefined after a truncation, and then recomputed on demand. */
  private lastLeaseMs: number | undefined;

  constructor(
    private readonly group: GroupId,
    private readonly reader: EntryReader,
    recovered: GroupLog | undefined,
    private readonly maxCacheBytes: number,
    snapshot?: Snapshot,
    isForgotten = false,
  ) {
    const first = snapshot ?? { index: 0, configuration: { voters: [], learners: [] } };
    this.configurations = new Configurations(first, recovered?.configurations ?? []);
    this.start = recovered?.compacted ?? BEGINNING;
    this.lastIndex = recovered?.lastIndex ?? 0;
    assert(this.lastIndex >= this.start.index, "log ends before its start");
    assert((snapshot?.index ?? 0) >= this.start.index, "log is compacted beyond its snapshot");
    this.durableIndex = this.lastIndex;
    this.commitIndex = snapshot?.index ?? 0;
    this.appliedIndex = this.commitIndex;
    this.newestSnapshot = snapshot;
    this.runs = [...(recovered?.termRuns ?? [])];
    this.forgetRuns();
    this.cacheFirst = this.lastIndex + 1;
    this.lastLeaseMs = recovered?.leaseTimeMs ?? 0;
    // The process may have stopped after installing a snapshot but before recording that in the log.
    this.restarted = isForgotten || (snapshot !== undefined && this.term(snapshot.index) !== snapshot.term);
    if (snapshot !== undefined && this.restarted) this.restart(snapshot);
  }

  /** Entries up to here are compacted into {@link snapshot}. Index 0 if none are. */
  get compacted(): LogPoint {
    return this.start;
  }

  /** This replica's newest durable snapshot. */
  get snapshot(): Snapshot | undefined {
    return this.newestSnapshot;
  }

  /** Lease time of the last entry, or 0. */
  get lastLeaseTimeMs(): number {
    this.lastLeaseMs ??= this.point(this.lastIndex).leaseTimeMs;
    return this.lastLeaseMs;
  }

  get lastTerm(): number {
    return this.runs.at(-1)?.term ?? this.start.term;
  }

  /** The term of the entry at `index`: 0 for index 0, undefined if it is compacted or beyond the end. */
  term(index: number): number | undefined {
    if (index === this.start.index) return this.start.term;
    if (index < this.start.index || index > this.lastIndex) return undefined;
    return this.runs[this.runOf(index)]?.term;
  }

  /** Whether the given log is at least as up to date as this log: by last term, then by length (Raft §5.4.1). */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    if (lastTerm !== this.lastTerm) return lastTerm > this.lastTerm;
    return lastIndex >= this.lastIndex;
  }

  append(entry: Entry): void {
    assert(entry.index === this.lastIndex + 1, "log must have no gaps");
    assert(entry.term >= this.lastTerm, "entry term must not decrease");
    assert(entry.leaseTimeMs >= this.lastLeaseTimeMs, "entry lease time must not decrease");
    if (entry.term !== this.runs.at(-1)?.term) this.runs.push({ firstIndex: entry.index, term: entry.term });
    if (entry.kind === "configuration") this.configurations.append(entry.index, decodeConfiguration(entry.payload));
    this.cache.push(entry);
    this.cacheBytes += entry.payload.length;
    this.lastIndex = entry.index;
    this.lastLeaseMs = entry.leaseTimeMs;
  }

  /** Removes entries `from` and later. Only on conflict, never at or below the commit index (rule R2). */
  truncate(from: number): void {
    assert(from > this.commitIndex, "cannot truncate a committed entry");
    assert(from <= this.lastIndex, "cannot truncate beyond the end of the log");
    while (this.cache.length > 0 && this.lastIndex >= from) {
      this.cacheBytes -= this.cache.pop()?.payload.length ?? 0;
      this.lastIndex--;
    }
    this.lastIndex = from - 1;
    this.lastLeaseMs = undefined;
    this.cacheFirst = Math.min(this.cacheFirst, from);
    this.durableIndex = Math.min(this.durableIndex, this.lastIndex);
    while ((this.runs.at(-1)?.firstIndex ?? 0) >= from) this.runs.pop();
    this.configurations.truncate(from);
  }

  /** A non-empty prefix of entries `from`…`to` (inclusive). Only a single entry may exceed `maxBytes`. */
  slice(from: number, to: number, maxBytes: number): Entry[] {
    assert(from > this.start.index && from <= to && to <= this.lastIndex, "slice is outside the log");
    const last = Math.min(to, from + MAX_SLICE_ENTRIES - 1);
    if (from < this.cacheFirst) {
      return this.reader.read(this.group, from, Math.min(last, this.cacheFirst - 1), maxBytes);
    }
    const start = from - this.cacheFirst;
    let end = start;
    let bytes = 0;
    while (end <= last - this.cacheFirst) {
      bytes += this.cache[end]?.payload.length ?? 0;
      if (bytes > maxBytes && end > start) break;
      end++;
    }
    return this.cache.slice(start, end);
  }

  /** The payload bytes of entries `from`…`to` (inclusive), which must be cached. */
  payloadBytes(from: number, to: number): number {
    assert(from >= this.cacheFirst && to <= this.lastIndex, "uncommitted entries must be cached");
    let bytes = 0;
    for (let i = from - this.cacheFirst; i <= to - this.cacheFirst; i++) bytes += this.cache[i]?.payload.length ?? 0;
    return bytes;
  }

  /**
   * The largest index ≤ `index` whose term is ≤ `term`. A log with `term` at `index` may agree with this log up to the
   * returned index (backtracking by term, Raft §5.3, end). Any compacted entry is assumed to be a possible match.
   */
  lastIndexWithTermAtMost(term: number, index: number): number {
    let at = Math.min(index, this.lastIndex);
    while (at > this.start.index) {
      const run = this.runs[this.runOf(at)];
      if (run === undefined || run.term <= term) return at;
      at = run.firstIndex - 1;
    }
    return at === this.start.index && this.start.term > term ? at - 1 : at;
  }

  /** Records that the log is durable up to this entry, unless the entry has since been truncated (rule D2). */
  markDurable(index: number, term: number): void {
    if (this.term(index) === term && index > this.durableIndex) this.durableIndex = index;
  }

  commitTo(index: number): void {
    if (index <= this.commitIndex) return;
    assert(index <= this.lastIndex, "cannot commit beyond the end of the log");
    this.commitIndex = index;
  }

  /** Records a durable local snapshot, which allows compaction up to its index. */
  adopt(snapshot: Snapshot): void {
    assert(snapshot.index <= this.appliedIndex, "snapshot is ahead of the applied index");
    assert(snapshot.index > (this.newestSnapshot?.index ?? 0), "snapshot index must increase");
    assert(this.term(snapshot.index) === snapshot.term, "snapshot term does not match the log");
    const configuration = this.configurations.at(snapshot.index);
    assert(isSame(snapshot.configuration, configuration), "snapshot configuration does not match the log");
    this.newestSnapshot = snapshot;
  }

  /** Discards the entries up to `index`. */
  compactTo(index: number): void {
    assert(index <= (this.newestSnapshot?.index ?? 0), "cannot compact beyond the snapshot");
    assert(index > this.start.index, "log start must advance");
    this.start = this.point(index);
    this.configurations.compactTo(index);
    this.forgetRuns();
    this.evictTo(index);
  }

  /**
   * Records a snapshot from the leader that is now durable and restored. If the log has the snapshot's last entry, the
   * log is kept; otherwise it is discarded (Raft §7). Entries after a conflict with a committed entry can never commit.
   *
   * @returns whether the log was kept
   */
  install(snapshot: Snapshot): boolean {
    assert(snapshot.index > this.commitIndex, "installed snapshot must be ahead of the commit index");
    const kept = this.term(snapshot.index) === snapshot.term;
    if (!kept) this.restart(snapshot);
    this.newestSnapshot = snapshot;
    this.commitIndex = snapshot.index;
    this.appliedIndex = snapshot.index;
    this.durableIndex = Math.max(this.durableIndex, snapshot.index);
    return kept;
  }

  /**
   * Evicts committed, durable entries when the cache exceeds its limit. Unapplied entries are evicted too. Otherwise a
   * replica that receives faster than it applies would hold its whole backlog in memory.
   */
  trimCache(): void {
    if (this.cacheBytes <= this.maxCacheBytes && this.cache.length <= MAX_CACHE_ENTRIES) return;
    const droppable = Math.min(this.commitIndex, this.durableIndex) - this.cacheFirst + 1;
    // Trimming copies the remaining entries, which is not worth it for a small gain.
    if (droppable * 4 < this.cache.length) return;
    let drop = 0;
    while (
      drop < droppable &&
      (this.cacheBytes > this.maxCacheBytes / 2 || this.cache.length - drop > KEPT_CACHE_ENTRIES)
    ) {
      this.cacheBytes -= this.cache[drop]?.payload.length ?? 0;
      drop++;
    }
    this.cache = this.cache.slice(drop);
    this.cacheFirst += drop;
  }

  /**
   * Evicts *spent* entries: those that are applied and that this replica need not send. Otherwise every entry would
   * survive into the garbage collector's old generation, and only a full garbage collection would free it.
   *
   * @param replicatedIndex the highest index that no follower needs from this log
   */
  evictSpent(replicatedIndex: number): void {
    const kept = this.cacheBytes > MAX_SPENT_BYTES ? 0 : KEPT_SPENT_ENTRIES;
    const index = Math.min(this.appliedIndex, this.durableIndex, replicatedIndex) - kept;
    const count = index - this.cacheFirst + 1;
    // Evicting copies the remaining entries, so wait until at least half of the cache can go.
    if (count * 2 >= this.cache.length) this.evictTo(index);
  }

  private evictTo(index: number): void {
    let drop = 0;
    for (; this.cacheFirst + drop <= index; drop++) this.cacheBytes -= this.cache[drop]?.payload.length ?? 0;
    if (drop > 0) this.cache = this.cache.slice(drop);
    this.cacheFirst += drop;
  }

  /** Discards all entries. The log continues after the snapshot. */
  private restart({ index, term, leaseTimeMs, configuration }: Snapshot): void {
    this.configurations.restart(index, configuration);
    this.start = { index, term, leaseTimeMs };
    this.lastIndex = index;
    this.durableIndex = index;
    this.lastLeaseMs = leaseTimeMs;
    this.runs = [];
    this.cache = [];
    this.cacheFirst = index + 1;
    this.cacheBytes = 0;
  }

  /** Drops the term runs of compacted entries. */
  private forgetRuns(): void {
    const first = this.start.index + 1;
    const kept = this.lastIndex < first ? this.runs.length : this.runOf(first);
    this.runs.splice(0, kept);
    const run = this.runs[0];
    if (run !== undefined && run.firstIndex < first) this.runs[0] = { firstIndex: first, term: run.term };
  }

  /** The position of an entry that is not compacted. Reads from disk if it is not cached. */
  point(index: number): LogPoint {
    if (index === this.start.index) return this.start;
    if (index === this.newestSnapshot?.index) return pointOf(this.newestSnapshot);
    const entry = this.slice(index, index, 0)[0];
    assert(entry?.index === index, "log entry could not be read");
    return pointOf(entry);
  }

  /** Position in `runs` of the run that holds `index`. */
  private runOf(index: number): number {
    let low = 0;
    let high = this.runs.length - 1;
    while (low < high) {
      const middle = (low + high + 1) >> 1;
      if ((this.runs[middle]?.firstIndex ?? 0) <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

function pointOf({ index, term, leaseTimeMs }: LogPoint): LogPoint {
  return { index, term, leaseTimeMs };
}
