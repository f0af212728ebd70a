import { printMark } from "../client/namespace/entries.ts";
import type { NamespaceMark, PresentMark } from "../client/namespace/stamps.ts";
import { libraryLimits } from "../limits.ts";

interface Change {
  readonly mark: NamespaceMark;
  /** When this process first read the mark. */
  readonly learnedAtMs: number;
  /** The earliest time at which the mark is known to have been the present one. */
  fromMs: number;
}

/** A node's timer may run faster than this process's, so only this fraction of an age counts. */
const TRUSTED_FRACTION = 0.99;
/** Redis counts whole milliseconds, which can make an age this much too high. */
const ROUNDING_MS = 1;

/**
 * Finds the mark for a load from the time at which it began. Next.js passes nothing from `get` to `set`, but a
 * handler can learn or estimate that time. All times are from one process's clock.
 *
 * A server learns of another's invalidation only at its next miss, when that request has already begun. So a mark is
 * *backdated* by the age of the namespace's clock. Otherwise the server could not store what that request loads.
 */
export class MarkHistory {
  private readonly changes: Change[] = [];
  /** When this process learned of the generation. `clear()` does not advance the clock, so no mark is dated earlier. */
  private generationFromMs = 0;

  add(mark: PresentMark, atMs: number): void {
    const last = this.knowsGenerationOf(mark) ? this.changes.at(-1) : undefined;
    if (last === undefined) this.generationFromMs = atMs;
    const ageMs = Math.max(0, (mark.ageMs ?? 0) * TRUSTED_FRACTION - ROUNDING_MS);
    const fromMs = Math.max(this.generationFromMs, atMs - ageMs);
    if (last?.mark.since === mark.since) last.fromMs = Math.min(last.fromMs, fromMs);
    // Replies can overtake each other.
    if (last !== undefined && last.mark.since >= mark.since) return;
    if (this.changes.push({ mark, learnedAtMs: atMs, fromMs }) > libraryLimits.maxRememberedMarks) this.changes.shift();
  }

  knowsGenerationOf({ generation }: NamespaceMark): boolean {
    return this.changes.at(-1)?.mark.generation === generation;
  }

  /**
   * The mark must have been read before the load itself began, so that a wrong timer cannot make its queries look new.
   *
   * @param oldestPartMs the time from which the oldest part of the result counts
   * @returns undefined if no mark is known from before both times
   */
  before(loadMs: number, oldestPartMs: number = loadMs): string | undefined {
    const found = this.changes.findLast(({ learnedAtMs, fromMs }) => learnedAtMs <= loadMs && fromMs <= oldestPartMs);
    return found && printMark(found.mark);
  }
}
