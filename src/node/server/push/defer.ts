import { limits } from "../../../core/kernel/limits.ts";

/** Delayed messages come back at random times. Each message of the crowd widens the span by a step, up to `crowdMs`. */
const SPREAD = { stepMs: 1_000, crowdMs: 60_000 };
const ALONE_MS = limits.maxPushBackOffMs;
/** Longer than any delay. A message that has not come back by then has probably expired or been dropped. */
const IN_CROWD_MS = 1.5 * limits.maxPushPauseMs;
const MAX_PERMITS = 100;

/** Decides how many returned messages may wait alone, and for how long (rule U8). */
export class Defer {
  /** The messages that have lately returned and have no answer yet, with the time of their return. Oldest first. */
  readonly crowd = new Map<number, number>();
  /** Each answer permits one more message to wait alone. Otherwise a whole backlog could evade the pause of a rate limit. */
  private permits = 0;

  addPermit(): void {
    this.permits = Math.min(this.permits + 1, MAX_PERMITS);
  }

  takePermit(): boolean {
    if (this.permits === 0) return false;
    this.permits--;
    return true;
  }

  join(message: number, nowMs: number): void {
    const { crowd } = this;
    crowd.delete(message);
    for (const [oldest, atMs] of crowd.set(message, nowMs)) {
      if (nowMs - atMs < IN_CROWD_MS) break;
      crowd.delete(oldest);
    }
  }

  /** The message may be needed for the next probe. A fixed delay could keep it in step with periodic traffic or crashes. */
  shortDelayMs(random: number): number {
    return Math.ceil(ALONE_MS * (1 - random));
  }

  /** The span grows with the strikes, so that suspects which have met come to part. @param waitMs from `Retry-After` */
  spreadDelayMs(strikes: number, waitMs: number, random: number): number {
    const leastMs = Math.max(waitMs, ALONE_MS);
    const spanMs = Math.min(this.crowd.size * SPREAD.stepMs, SPREAD.crowdMs) + SPREAD.stepMs * 2 ** strikes;
    return leastMs + Math.floor(random * Math.min(spanMs, limits.maxPushPauseMs - leastMs));
  }
}
