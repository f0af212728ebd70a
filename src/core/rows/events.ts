import { ByteWriter } from "../kernel/bytes.ts";
import type { BlockReader, Frozen } from "../kernel/snapshot-blocks.ts";
import type { SnapshotPiece } from "../kernel/snapshot-pages.ts";
import type { Steps } from "../kernel/steps.ts";
import type { Field } from "../machine/fields.ts";
import { readCounter } from "../machine/snapshot.ts";
import type { StoreDependencies } from "./dependencies.ts";
import { type Range, Rows } from "./rows.ts";
import { rulesAt } from "../migrate/replay-rules.ts";

/** The most events that one append drops. An event log whose limit was lowered shrinks over several appends. */
const MAX_DROPS = 128;
/** An event log may exceed its maximum count by this fraction, so that events are dropped in batches. */
const SLACK = 1 / 128;
const scratch = new ByteWriter();

/** The number of events in a non-empty event log, and the numbers of its oldest and newest event. */
interface Extent {
  count: number;
  readonly first: number;
  last: number;
}

export interface Numbered<Event> {
  readonly number: number;
  readonly event: Event;
}

/**
 * A bounded log of events, or *ring*, for each scope. An event's number is the previous event's number plus its own
 * size, so the difference of two numbers is the bytes between them. The first event of an empty ring is numbered above
 * every number that any ring has used.
 */
export class Events<Event> {
  /** No event has a higher number. */
  private total = 0;
  private readonly rows: Rows<Event, "ring">;
  /** Caches each event log's count and first and last number, so that most appends need not search the rows. */
  private readonly extents = new Map<number, Extent>();

  constructor(
    private readonly deps: StoreDependencies,
    private readonly field: Field<Event>,
  ) {
    this.rows = new Rows(deps, field, ["ring"]);
  }

  get size(): number {
    return this.rows.size;
  }

  get bytes(): number {
    return this.rows.bytes;
  }

  get pageCount(): number {
    return this.rows.pageCount;
  }

  /**
   * Drops the oldest events beyond about `maxCount`, but never the new one. While all rings together exceed
   * `maxShardEventBytes`, it also drops those beyond `maxJobEventBytes`.
   *
   * @returns the event's number
   */
  append(scope: number, event: Event, maxCount: number): number {
    const { rows } = this;
    scratch.reset();
    this.field.write(scratch, event);
    const extent = this.extentOf(scope);
    const number = (extent?.last ?? this.total) + scratch.length + 1;
    this.total += scratch.length + 1;
    rows.add(scope, String(number), "ring", number, scratch);
    if (extent === undefined) return number;
    extent.count += 1;
    extent.last = number;
    if (extent.count > maxCount * (1 + SLACK)) this.trim(scope, Math.max(1, maxCount), MAX_DROPS);
    const { limits, featureLevel } = this.deps;
    const maxScore = number - limits.maxJobEventBytes;
    if (
      extent.first <= maxScore &&
      (!rulesAt(featureLevel).runsMaintenance || rows.bytes > limits.maxShardEventBytes)
    ) {
      this.drop({ scope, list: "ring", maxScore }, MAX_DROPS);
    }
    return number;
  }

  /**
   * Returns a new number that is at least `least` and above every earlier one. An empty event log numbers its next
   * event above the result.
   */
  nextNumber(least = 0): number {
    return (this.total = Math.max(this.total + 1, least));
  }

  /** @param maxBytes limits the size of the events after the first, which is returned whatever its size */
  after(scope: number, number: number, limit: number, maxBytes = Infinity): Numbered<Event>[] {
    const minScore = this.rows.firstScore({ scope, list: "ring", minScore: number + 1 });
    if (minScore === undefined) return [];
    const rows = this.rows.range({ scope, list: "ring", minScore, maxScore: minScore + maxBytes - 1 }, { limit });
    return rows.map(({ score, head }) => ({ number: score, event: head }));
  }

  /** The newest event's number, or 0 if the scope has no events. */
  last(scope: number): number {
    return this.extentOf(scope)?.last ?? 0;
  }

  count(scope: number): number {
    return this.extentOf(scope)?.count ?? 0;
  }

  countAfter(scope: number, number: number): number {
    return this.rows.count({ scope, list: "ring", minScore: number + 1 });
  }

  /** The size of a scope's events in bytes, not counting the oldest event. */
  bytesOf(scope: number): number {
    const extent = this.extentOf(scope);
    return extent === undefined ? 0 : extent.last - extent.first;
  }

  /** Drops up to `limit` of the oldest events, and leaves at least `keep`. @returns how many it dropped */
  trim(scope: number, keep: number, limit: number): number {
    const excess = this.count(scope) - keep;
    return excess > 0 ? this.drop({ scope }, Math.min(excess, limit)) : 0;
  }

  freeze(): Frozen<SnapshotPiece> {
    const { total } = this;
    const writeRows = this.rows.freeze();
    return function* (out) {
      out.bytes.varint(total);
      yield* writeRows(out);
    };
  }

  *read(input: BlockReader, maxScope: number, pageIds: Set<number>): Steps {
    if (input.isEmpty) yield;
    this.total = readCounter(input.bytes);
    yield* this.rows.read(input, maxScope, pageIds);
  }

  private drop(range: Range<"ring">, limit: number): number {
    this.extents.delete(range.scope);
    return this.rows.deleteFirst(range, limit);
  }

  private extentOf(scope: number): Extent | undefined {
    const { rows, extents } = this;
    const known = extents.get(scope);
    if (known !== undefined) return known;
    const first = rows.firstScore({ scope });
    if (first === undefined) return undefined;
    const extent = { count: rows.count({ scope }), first, last: rows.lastScore({ scope }) ?? first };
    extents.set(scope, extent);
    return extent;
  }
}
