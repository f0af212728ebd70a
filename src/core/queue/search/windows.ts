import { limits } from "../../kernel/limits.ts";
import { lowestNumbers } from "../lowest-numbers.ts";
import type { Message } from "../records.ts";

/** Messages that can be looked up by number, but are not sorted by it. */
export interface UnorderedMessages {
  /** A cache key that is unique to this set of messages and to this search. */
  readonly key: string;
  readonly size: number;
  values(): Iterable<Message>;
  get(number: number): Message | undefined;
}

interface Window {
  readonly after: number;
  /** The next numbers above `after`, ascending. */
  readonly numbers: Float64Array;
  readonly isLast: boolean;
}

/** A search scans the whole set about this many times, whatever the set's size. */
const PASSES = 32;

/**
 * Lists unsorted messages in order of number. A number is a cursor that stays valid across any change, and bodies are
 * paged out in about that order. Finding the next numbers takes a scan of the whole set, so each scan collects a
 * *window* of them, which is cached for the following steps. The windows are not replicated state, and losing one only
 * costs another scan.
 */
export class NumberWindows {
  /** Least recently used first. */
  private readonly windows = new Map<string, Window>();
  /** Counts the full scans, so that tests can check how the work grows. */
  passes = 0;

  /**
   * Yields the messages whose positions are above `after`. A message that joins the set after its range was scanned is
   * omitted.
   *
   * @param rankOf converts a number to a position, and is its own inverse
   */
  *after(messages: UnorderedMessages, after: number, rankOf = (number: number): number => number): Generator<Message> {
    for (let position = after; messages.size > 0;) {
      const { numbers, isLast } = this.windowAt(messages, position, rankOf);
      for (let at = firstAbove(numbers, position); at < numbers.length; at++) {
        position = numbers[at] as number;
        const message = messages.get(rankOf(position));
        if (message !== undefined) yield message;
      }
      if (isLast) break;
    }
    this.windows.delete(messages.key);
  }

  private windowAt(messages: UnorderedMessages, position: number, rankOf: (number: number) => number): Window {
    const { windows } = this;
    let window = windows.get(messages.key);
    windows.delete(messages.key);
    if (window === undefined || position < window.after || position >= (window.numbers.at(-1) ?? 0)) {
      const count = Math.max(limits.maxSearchStepItems, Math.ceil(messages.size / PASSES));
      const numbers = lowestNumbers(messages.values(), position, count, rankOf);
      window = { after: position, numbers, isLast: numbers.length < count };
      this.passes += 1;
    }
    for (const oldest of windows.keys()) if (windows.size >= limits.maxSearchWindows) windows.delete(oldest);
    windows.set(messages.key, window);
    return window;
  }
}

function firstAbove(numbers: Float64Array, position: number): number {
  let low = 0;
  for (let high = numbers.length; low < high;) {
    const middle = (low + high) >> 1;
    if ((numbers[middle] as number) > position) high = middle;
    else low = middle + 1;
  }
  return low;
}
