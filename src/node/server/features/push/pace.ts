import { limits } from "../../../../core/kernel/limits.ts";
import type { Trouble } from "./retry-decision.ts";

const FIRST_PROBE_MS = 250;
/**
 * While an endpoint throttles, the interval between probes (single test requests) doubles after this many probes with
 * messages that have not had a {@link Trouble} yet. An endpoint whose rate limit also counts refused requests recovers
 * only if the probes become rarer.
 */
const THROTTLED_PROBES_TO_DOUBLE = 32;
/**
 * Tunes the minimum gap between two requests. It widens when the endpoint sends `Retry-After` (`retryAfter`) or a 503
 * without it (`refused`), and narrows with each answer. Without a gap, an endpoint that allows only small bursts would
 * accept just one burst per pause.
 */
const GAP = {
  maxMs: 250,
  retryAfter: { factor: 2, minMs: 20 },
  /**
   * A 503 without `Retry-After` may be unrelated to the rate. Ten ordinary answers undo this factor, so occasional 503s
   * do not add up.
   */
  refused: { factor: 1.1, minMs: 5 },
  answered: { factor: 0.99, stepMs: 0.2 },
};
/**
 * The endpoint is assumed to have crashed if two requests that began at least `apartMs` apart break off within
 * `togetherMs` of each other.
 */
const CRASH = { apartMs: 5_000, togetherMs: 1_000 };

/**
 * Decides when the next request to an endpoint may begin (rule U8). It knows nothing of individual messages, and all
 * its times are monotonic.
 *
 * While the state is `working`, requests go out at full concurrency, or spaced by a gap after throttling. A request
 * that ends without a verdict (a `Trouble`) starts a *pause*, in the state `throttled` or `down`. During a pause,
 * single requests called *probes* go out with exponential backoff, until an answer shows that the endpoint works again.
 * An *untried* message is one that has not had a trouble yet. It makes the best probe, because a tried message may
 * itself be the cause of the troubles.
 */
export class Pace {
  /** The number of requests begun so far. Each request is numbered with this count. */
  begun = 0;
  /** The highest number of any request that the endpoint has answered with an ack, a nack or a dead letter. */
  answered = 0;
  /** No request may begin before this time, at which the longest `Retry-After` ends. */
  heldUntilMs = 0;
  /** When the latest request began, or the current pause if that is later. */
  private lastAtMs = Number.NEGATIVE_INFINITY;
  private gapMs = 0;
  /**
   * The present pause. `after` is the value of `begun` at its start. `probes` counts its single test requests, and
   * `untried` those whose message had not had a {@link Trouble} yet.
   */
  private pause = { after: 0, probes: 0, untried: 0, jitter: 1, isUnreachable: false };
  private troubledAtMs = 0;
  /** Whether the only evidence for the present pause is a single request that broke off. */
  private isUnconfirmed = false;
  /** How often the endpoint has seemed to crash (see `CRASH`) since its last answer. */
  private crashes = 0;
  /** The start and end times of the first request in the latest group of requests that broke off together. */
  private lastBreak = { fromMs: 0, toMs: Number.NEGATIVE_INFINITY, isCrash: false };

  constructor(public state: "working" | "throttled" | "down") {}

  /**
   * The state to show to operators. A single broken request, such as one 502, pauses the push briefly but is not
   * reported as an outage.
   */
  get reportedState(): Pace["state"] {
    return this.isUnconfirmed ? "working" : this.state;
  }

  /**
   * When the next request may begin. During a pause, a test request goes sooner if its message has not had a
   * {@link Trouble} yet, because the earlier troubles may be the fault of their messages and not of the endpoint.
   */
  dueAtMs(hasUntried: boolean): number {
    if (this.state === "working") return Math.max(this.heldUntilMs, this.lastAtMs + this.gapMs);
    const { probes, untried, jitter, isUnreachable } = this.pause;
    const isQuick = hasUntried && !isUnreachable && untried < limits.maxPushConcurrency;
    const doublings = !isQuick ? probes : this.state === "throttled" ? untried / THROTTLED_PROBES_TO_DOUBLE : 0;
    const waitMs = Math.min(FIRST_PROBE_MS * 2 ** doublings, limits.maxPushBackOffMs) * (isQuick ? 1 : jitter);
    return Math.max(this.heldUntilMs, this.lastAtMs + waitMs);
  }

  /** How many requests may begin at `dueAtMs`. */
  room(concurrency: number, open: number, hasUntried: boolean): number {
    if (this.state === "working" && this.gapMs === 0) return concurrency - open;
    // After repeated crashes, the probes themselves may be the cause, so send one at a time. Otherwise a slow message
    // would never finish before the next probe crashed the endpoint again.
    if (this.state !== "working" && !hasUntried && this.crashes > 1 && open > 0) return 0;
    return Math.min(1, concurrency - open);
  }

  /** @returns the request's number */
  begin(isUntried: boolean, nowMs: number): number {
    this.lastAtMs = nowMs;
    if (this.state !== "working") {
      this.pause.probes++;
      if (isUntried && !this.pause.isUnreachable) this.pause.untried++;
    }
    return ++this.begun;
  }

  answer(request: number): void {
    this.answered = Math.max(this.answered, request);
    this.crashes = 0;
    this.gapMs = Math.max(0, this.gapMs * GAP.answered.factor - GAP.answered.stepMs);
    // An answer to a request from before the pause does not normally end the pause, because an endpoint that is
    // shutting down still finishes its old requests. But such an endpoint keeps failing the new test requests, so the
    // answer does count if those have stopped failing.
    const isQuiet = this.state === "down" && this.lastAtMs > this.troubledAtMs + 2 * FIRST_PROBE_MS;
    if (request > this.pause.after || this.isUnconfirmed || isQuiet) this.state = "working";
  }

  /**
   * Records the start and end times of a request that the endpoint or its proxy broke off or turned away, as with a
   * 503, to detect crashes.
   */
  brokeOff(fromMs: number, toMs: number): void {
    const first = this.lastBreak;
    if (toMs - first.toMs > CRASH.togetherMs) this.lastBreak = { fromMs, toMs, isCrash: false };
    else if (!first.isCrash && Math.abs(fromMs - first.fromMs) >= CRASH.apartMs) {
      first.isCrash = true;
      this.crashes++;
    }
  }

  /**
   * Starts or continues a pause after a request has ended without an ack, a nack or a dead letter.
   *
   * @param random in [0, 1); its jitter keeps several pushes to one endpoint from probing at the same time
   */
  trouble(request: number, { type, waitMs = 0 }: Trouble, nowMs: number, random: () => number): void {
    this.troubledAtMs = nowMs;
    this.isUnconfirmed = this.state === "working" && type === "cut";
    if (this.state === "working") {
      // Ignore a timeout or broken connection if the endpoint has answered a later request, and so is known to work.
      if ((type === "late" || type === "cut") && this.answered > request) return;
      this.pause = { after: this.begun, probes: 0, untried: 0, jitter: 1 - random() / 4, isUnreachable: false };
      this.lastAtMs = nowMs;
      const widening = waitMs > 0 ? GAP.retryAfter : type === "refused" ? GAP.refused : undefined;
      if (widening) this.gapMs = Math.min(Math.max(widening.factor * this.gapMs, widening.minMs), GAP.maxMs);
    }
    this.state = type === "throttled" || type === "refused" ? "throttled" : "down";
    this.pause.isUnreachable = type === "unsent";
    this.heldUntilMs = Math.max(this.heldUntilMs, nowMs + waitMs);
  }
}
