import { limits } from "../../core/kernel/limits.ts";

/**
 * Finds the mark for a load from the time at which it began. Next.js tells a handler that time, or lets it be guessed,
 * but passes nothing from `get` to `set`. The class is pure, and all times are from one process's clock.
 */
export class Marks {
  /** Each change of the mark, with the time at which this process learned of it. */
  private readonly changes: { readonly atMs: number; readonly mark: string }[] = [];

  add(mark: string, atMs: number): void {
    if (this.changes.at(-1)?.mark === mark) return;
    if (this.changes.push({ atMs, mark }) > limits.maxRememberedMarks) this.changes.shift();
  }

  /** @returns undefined if no mark is known from before the load */
  before(beganMs: number): string | undefined {
    return this.changes.findLast(({ atMs }) => atMs <= beganMs)?.mark;
  }
}
