import { printMark } from "../client/namespace/entries.ts";
import type { NamespaceMark, PresentMark } from "../client/namespace/stamps.ts";
import { libraryLimits } from "../limits.ts";

interface Change {
  readonly mark: NamespaceMark;
  /** When this process first read the mark. */
  readonly learnedAtMs: number;
  /** The earliest time at which the mark is known to have been the namespace's current clock value. */
  fromMs: number;
}

/** A node's clock may run faster than this process's, so only this fraction of a reported age is trusted. */
const TRUSTED_FRACTION = 0.99;
/** Redis counts whole milliseconds, which can make an age this much too high. */
const ROUNDING_MS = 1;

/**
 * Finds the mark (a reading of the namespace's clock) that was current when a load began. Next.js passes nothing from
 * `get` to `set`, but a handler can learn or estimate that time. All times are from one process's clock.
 *
 * A server learns of another server's invalidation only at its next miss, when that request has already begun. So a
 * mark is *backdated* to when the namespace's clock last advanced. Otherwise the server could not store what that
 * request loads.
 */
export class MarkHistory {
  private readonly changes: Change[] = [];
  /**
   * When this process first saw the namespace's current generation. No mark is backdated to before that, because
   * `clear()` starts a generation without advancing the clock.
   */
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
   * Finds the latest mark (clock reading) under which a load's result may be stored. For the cached values in the
   * result, the mark's estimated start (`fromMs`) is enough. But this process must really have read the mark before the
   * load began, so that a wrong timer cannot make the load's own queries look newer.
   *
   * @param oldestPartMs the time from which the oldest part of the result is dated
   * @returns undefined if no mark is known from before both times
   */
  before(loadMs: number, oldestPartMs: number = loadMs): string | undefined {
    const found = this.changes.findLast(({ learnedAtMs, fromMs }) => learnedAtMs <= loadMs && fromMs <= oldestPartMs);
    return found && printMark(found.mark);
  }
}
