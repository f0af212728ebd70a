import { limits } from "../../../core/kernel/limits.ts";
import { nodeLimits } from "../../limits.ts";
import type { Pace } from "./pace.ts";
import { decideRetry, FREE_STRIKES, type Outcome, type RetryDecision, type Trouble } from "./retry-decision.ts";

export interface Try {
  readonly message: number;
  /** The request's number from {@link Pace}. */
  readonly request: number;
  /** The message has returned before, and the push was not paused when this request began. */
  readonly isRegularRetry: boolean;
}

interface Troubled {
  readonly atMs: number;
  /** An answer to a request with a higher number shows that the endpoint has worked since this message's trouble. */
  readonly since: number;
  /** Counts the message's requests that were refused, late or cut. Those with no answer between them count once. */
  readonly strikes: number;
  readonly type: Trouble["type"];
  /** The message has used an answer's permit, so its repeated troubles do not pause the push. */
  readonly hasPermit: boolean;
}

/** For this long after it has accepted a message that it had refused, an endpoint may be shedding load. */
const RELENTED_MS = 60_000;
/** Longer than any delay. A message that has not come back by then has probably expired or been dropped. */
const IN_CROWD_MS = 1.5 * limits.maxPushPauseMs;
const MAX_PERMITS = 100;
/** The share of messages that go first again. With strict turns, a good message could always meet the restart after a bad one. */
const KEPT_TURNS = 0.5;

/** Records the troubles of a push's messages, and gives {@link decideRetry} its facts (rule U8). */
export class Blame {
  /** The open requests that may hang, by message: those of suspects, and those that follow a timeout. */
  readonly retries: Set<number> = new Set();
  /** By message, in the order of their turns as probes. */
  private readonly troubled = new Map<number, Troubled>();
  /** Each answer permits one more message to wait alone. Otherwise a whole backlog could evade the pause of a rate limit. */
  private permits = 0;
  private relentedUntilMs = 0;

  constructor(private readonly pace: Pace) {}

  /** The messages that a take should pass over if it prefers new ones. */
  get tried(): number[] {
    return [...this.troubled.keys()].slice(-limits.maxPushConcurrency);
  }

  get isBlank(): boolean {
    return this.troubled.size === 0;
  }

  begin(message: number, nowMs: number): Try {
    const { pace } = this;
    const known = this.troubled.get(message);
    if (known && (known.type === "late" || known.strikes >= FREE_STRIKES)) this.retries.add(message);
    const request = pace.begin(pace.state !== "working" && !this.tried.includes(message), nowMs);
    return { message, request, isRegularRetry: known !== undefined && pace.state === "working" };
  }

  end({ message, request, isRegularRetry }: Try, outcome: Outcome, nowMs: number, random: () => number): RetryDecision {
    const { pace, troubled } = this;
    const known = troubled.get(message);
    this.retries.delete(message);
    if (outcome.type === "ack" || outcome.type === "nack" || outcome.type === "deadLetter") {
      if (known?.type === "refused") this.relentedUntilMs = nowMs + RELENTED_MS;
      this.forget(message);
      this.permits = Math.min(this.permits + 1, MAX_PERMITS);
      pace.answer(request);
      return outcome;
    }
    const { type } = outcome;
    const isRepeat = known !== undefined && pace.answered > known.since;
    const waitsAlone =
      isRepeat && known.type === type && pace.state === "working" && (known.hasPermit || this.permits > 0);
    if (!waitsAlone) pace.trouble(request, outcome, nowMs, random);
    else if (!known.hasPermit) this.permits--;
    if (type === "unsent") return { type: "return", delayMs: 0 };

    const isStrike = type !== "throttled" && (isRepeat || !known?.strikes);
    const strikes = (known?.strikes ?? 0) + Number(isStrike);
    // A further probe in the same outage keeps `since`, so that the answer to a slow request from before it still counts.
    const since = known === undefined || isStrike || isRepeat ? pace.begun : known.since;
    if (random() >= KEPT_TURNS) troubled.delete(message);
    troubled.set(message, { atMs: nowMs, since, strikes, type, hasPermit: waitsAlone || known?.hasPermit === true });
    if (troubled.size > nodeLimits.maxPushTroubled) this.forget(troubled.keys().next().value ?? 0);
    const crowd = known ? [...troubled].filter(([, { atMs }]) => nowMs - atMs < IN_CROWD_MS) : [];
    const hasCompany = crowd.some(([id, other]) => {
      if (this.retries.has(id)) return other.strikes >= FREE_STRIKES;
      return id !== message && other.strikes > FREE_STRIKES && other.since >= pace.answered;
    });
    const view = {
      strikes,
      isStrike,
      isOvertaken: type === "late" && pace.answered > request,
      hasCompany,
      hasRelented: nowMs < this.relentedUntilMs,
      isRegularRetry,
      waitsAlone,
      isPaused: pace.state !== "working",
      crowd: crowd.length,
    };
    return decideRetry(outcome, view, random);
  }

  /** Call it for a message that will not come back. */
  forget(message: number): void {
    this.troubled.delete(message);
  }
}
