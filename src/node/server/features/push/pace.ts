import { limits } from "../../../../core/kernel/limits.ts";
import type { Trouble } from "./retry-decision.ts";

const FIRST_PROBE_MS = 250;
/** A rate limit that also counts refused requests recovers only if the probes become rarer. */
const THROTTLED_PROBES_TO_DOUBLE = 32;
/** Without a gap between requests, an endpoint that allows only small bursts would get one burst for each pause. */
const GAP = {
  maxMs: 250,
  asked: { factor: 2, minMs: 20 },
  /** A bare 503 may have nothing to do with the rate. Ten answers undo its factor, so occasional ones do not add up. */
  refused: { factor: 1.1, minMs: 5 },
  answered: { factor: 0.99, stepMs: 0.2 },
};
/** Requests that began this far apart, and break off this close together, show a crash of the endpoint. */
const CRASH = { apartMs: 5_000, togetherMs: 1_000 };

/** Decides when the next request to an endpoint may begin (rule U8). It knows nothing of messages. Times are monotonic. */
export class Pace {
  /** Numbers the requests in the order in which they began. */
  begun = 0;
  /** The highest number of a request that has got the endpoint's verdict. */
  answered = 0;
  /** The end of the longest `Retry-After`. */
  heldUntilMs = 0;
  /** When the latest request or the pause began. */
  private lastAtMs = Number.NEGATIVE_INFINITY;
  private gapMs = 0;
  /** The present pause: `begun` at its start, its probes, and those of them that had an untried message. */
  private pause = { after: 0, probes: 0, untried: 0, jitter: 1, isUnreachable: false };
  private troubledAtMs = 0;
  /** The present pause rests on a single request that broke off. */
  private isUnconfirmed = false;
  /** The crashes since the last answer. */
  private crashes = 0;
  /** The first of the requests that last broke off together. */
  private lastBreak = { fromMs: 0, toMs: Number.NEGATIVE_INFINITY, isCrash: false };

  constructor(public state: "working" | "throttled" | "down") {}

  /** One 502 slows the push for a moment, but is no reason to report an outage. */
  get reportedState(): Pace["state"] {
    return this.isUnconfirmed ? "working" : this.state;
  }

  /** An untried message goes sooner, because the tried ones may be at fault. */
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
    // The probes may be causing the crashes. A message that outlasts the gap between them would then never finish.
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
    // An endpoint that shuts down finishes its old requests too, but its probes keep returning.
    const isQuiet = this.state === "down" && this.lastAtMs > this.troubledAtMs + 2 * FIRST_PROBE_MS;
    if (request > this.pause.after || this.isUnconfirmed || isQuiet) this.state = "working";
  }

  /** Takes the start and the end of a request that the endpoint or its proxy has ended without a verdict. */
  brokeOff(fromMs: number, toMs: number): void {
    const first = this.lastBreak;
    if (toMs - first.toMs > CRASH.togetherMs) this.lastBreak = { fromMs, toMs, isCrash: false };
    else if (!first.isCrash && Math.abs(fromMs - first.fromMs) >= CRASH.apartMs) {
      first.isCrash = true;
      this.crashes++;
    }
  }

  /** @param random in [0, 1); it keeps the pushes of one endpoint from probing in step */
  trouble(request: number, { type, waitMs = 0 }: Trouble, nowMs: number, random: () => number): void {
    this.troubledAtMs = nowMs;
    this.isUnconfirmed = this.state === "working" && type === "cut";
    if (this.state === "working") {
      // A request that gets no answer says nothing about an endpoint that has answered a later one.
      if ((type === "late" || type === "cut") && this.answered > request) return;
      this.pause = { after: this.begun, probes: 0, untried: 0, jitter: 1 - random() / 4, isUnreachable: false };
      this.lastAtMs = nowMs;
      const widening = waitMs > 0 ? GAP.asked : type === "refused" ? GAP.refused : undefined;
      if (widening) this.gapMs = Math.min(Math.max(widening.factor * this.gapMs, widening.minMs), GAP.maxMs);
    }
    this.state = type === "throttled" || type === "refused" ? "throttled" : "down";
    this.pause.isUnreachable = type === "unsent";
    this.heldUntilMs = Math.max(this.heldUntilMs, nowMs + waitMs);
  }
}
