import { limits } from "../kernel/limits.ts";

/** A read or a load whose result Next.js may have handed to other requests. */
interface SharedWork {
  /**
   * The first is its own start. The second is the earliest start of the work that it may have joined, and the third that of
   * the work which such work may have joined.
   */
  readonly startsMs: readonly number[];
  readonly toMs: number;
  readonly tags: readonly string[];
}

/**
 * How many levels of nested functions are followed. Functions that only have the same tags look nested too. Without a
 * bound, a steady stream of them would keep its old mark, and none would be stored again.
 */
const LEVELS = 3;

/**
 * Finds the mark for a load from the time at which it began. Next.js tells a handler that time, or lets it be guessed,
 * but passes nothing from `get` to `set`. The class is pure, and all times are from one process's clock.
 *
 * A load may have joined shared work that began earlier, and it has then inherited the tags of that work. In that case
 * it counts as beginning with that work. Otherwise a page could be stored as new although it shows an old fragment.
 */
export class Marks {
  /** Each change of the mark, with the time at which this process learned of it. */
  private readonly changes: { readonly atMs: number; readonly mark: string }[] = [];
  private readonly shared: SharedWork[] = [];
  /** Shared work that ended before this time has been forgotten. */
  private floorMs = Number.NEGATIVE_INFINITY;

  add(mark: string, atMs: number): void {
    if (this.changes.at(-1)?.mark === mark) return;
    if (this.changes.push({ atMs, mark }) > limits.maxRememberedMarks) this.changes.shift();
  }

  /** Next.js lets the requests that have joined a load go on only once its `set` has returned, so this is called in time. */
  addShared(fromMs: number, toMs: number, tags: readonly string[]): void {
    if (tags.length === 0) return;
    const startsMs = this.startsOf(fromMs, tags).slice(0, LEVELS);
    // If the mark has not changed since then, the record would make no difference.
    if ((this.changes.at(-1)?.atMs ?? 0) < Math.min(...startsMs)) return;
    const count = this.shared.push({ startsMs, toMs, tags });
    if (count > limits.maxRememberedMarks) this.floorMs = this.shared.shift()?.toMs ?? this.floorMs;
  }

  /** @returns undefined if no mark is known from before the load */
  before(beganMs: number, tags: readonly string[]): string | undefined {
    if (beganMs <= this.floorMs) return undefined;
    const earliestMs = Math.min(...this.startsOf(beganMs, tags));
    return this.changes.findLast(({ atMs }) => atMs <= earliestMs)?.mark;
  }

  private startsOf(beganMs: number, tags: readonly string[]): number[] {
    const own = new Set(tags);
    // The work is recorded as it ends, so this skips all that had ended before the load began.
    const overlapping = this.shared.slice(this.shared.findLastIndex(({ toMs }) => toMs < beganMs) + 1);
    const joined = overlapping.filter((work) => work.tags.every((tag) => own.has(tag)));
    const earliest = (level: number): number =>
      joined.reduce((least, { startsMs }) => Math.min(least, startsMs[level] ?? least), beganMs);
    return [beganMs, ...Array.from({ length: LEVELS }, (_, level) => earliest(level))];
  }
}
