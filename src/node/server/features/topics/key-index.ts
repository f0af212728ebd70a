/*
 * Lets an event wake only the waiting reads whose key filters match it.
 *
 * The index reads each new event once, on behalf of all the reads that wait on its topic. A read that is not woken
 * keeps its old position, and the topic may meanwhile drop the events behind it. Reading on from there would report a
 * false gap (rule E2). So a read that leaves the index gets the position up to which the index has ruled out a match.
 */
import { readMatching } from "../../../../core/topics/read.ts";
import type { TopicTable } from "../../../../core/topics/table.ts";

export interface KeyedRead {
  /** Each filter is a key, or a prefix followed by `*`. */
  readonly keys: readonly string[];
  /** The read has missed nothing up to this position. The index raises it when the read leaves. */
  after: number;
  readonly wake: () => void;
}

/** The reads that wait on one topic. `maxObservers` limits their number. */
export class KeyIndex {
  private readonly reads = new Set<KeyedRead>();
  private readonly byFilter = new Map<string, Set<KeyedRead>>();
  /** The number of prefix filters of each length. A key is looked up once for each length. */
  private readonly prefixLengths = new Map<number, number>();

  /** @param examined no read of the index has a matching event or a gap between its own position and this one */
  constructor(
    private readonly topic: string,
    private examined: number,
  ) {}

  get isEmpty(): boolean {
    return this.reads.size === 0;
  }

  /** @returns false if the index has passed the read's position, and so cannot tell what the read has missed */
  add(read: KeyedRead): boolean {
    if (read.after < this.examined) return false;
    this.reads.add(read);
    for (const filter of read.keys) {
      if (!this.byFilter.has(filter)) this.countPrefix(filter, 1);
      this.byFilter.getOrInsertComputed(filter, () => new Set()).add(read);
    }
    return true;
  }

  /** @param clearThrough the position up to which the read has no matching event */
  remove(read: KeyedRead, clearThrough: number = this.examined): void {
    if (!this.reads.delete(read)) return;
    read.after = Math.max(read.after, clearThrough);
    for (const filter of read.keys) {
      const sharing = this.byFilter.get(filter);
      if (sharing?.delete(read) !== true || sharing.size > 0) continue;
      this.byFilter.delete(filter);
      this.countPrefix(filter, -1);
    }
  }

  /** Removes and wakes the reads that the topic's new events match. Call it after each entry that changes the topic. */
  examine(table: TopicTable): void {
    if (this.isEmpty) return;
    const { topic, examined } = this;
    const isAwaited = (key: string): boolean => this.filtersOf(key).length > 0;
    const request = { topic, from: "position", after: examined, limit: Infinity } as const;
    const page = table.isInterrupted ? undefined : readMatching(table, request, isAwaited);
    if (page?.hasGap === false) {
      for (const { key, position } of page.events) {
        for (const filter of this.filtersOf(key)) this.wake(this.byFilter.get(filter) ?? [], position - 1);
      }
      this.examined = page.next;
      if (page.isLast) return;
    }
    // The matches fill a page, or the replica has jumped ahead, as after a snapshot. Each read goes on by itself.
    this.wake(this.reads, this.examined);
  }

  private wake(reads: Iterable<KeyedRead>, clearThrough: number): void {
    for (const read of reads) {
      this.remove(read, clearThrough);
      read.wake();
    }
  }

  /** The filters of waiting reads that match a key. */
  private filtersOf(key: string): string[] {
    const filters = this.byFilter.has(key) ? [key] : [];
    for (const length of this.prefixLengths.keys()) {
      const filter = length <= key.length ? `${key.slice(0, length)}*` : undefined;
      if (filter !== undefined && this.byFilter.has(filter)) filters.push(filter);
    }
    return filters;
  }

  private countPrefix(filter: string, change: 1 | -1): void {
    if (!filter.endsWith("*")) return;
    const length = filter.length - 1;
    const count = (this.prefixLengths.get(length) ?? 0) + change;
    if (count === 0) this.prefixLengths.delete(length);
    else this.prefixLengths.set(length, count);
  }
}
