import { limits } from "../../kernel/limits.ts";
import type { Settlement } from "../../queue/types.ts";
import type { Outcome, Trouble } from "./outcome.ts";
import type { Pace } from "./pace.ts";

/** `return` gives the message back without a failure, after a delay that holds up no other message. */
export type Decision = Settlement | { readonly type: "return"; readonly delayMs: number };

export interface Try {
  readonly message: number;
  /** The request's number from {@link Pace}. */
  readonly request: number;
  /** The endpoint was known to work when the request began. */
  readonly isProven: boolean;
  /** The message is a possible crasher, and no other one can have disturbed this request. */
  isAlone: boolean;
}

interface Troubled {
  /** An answer to a request with a higher number shows that the endpoint has worked since this message's trouble. */
  readonly since: number;
  /** Counts the message's requests that were refused, late or cut. Those with no answer between them count once. */
  readonly strikes: number;
  readonly type: Trouble["type"];
  /** The message has used an answer's permit, so its repeated troubles do not pause the push. */
  readonly hasPermit: boolean;
}

/** A message with this many strikes is a suspect. One outage can give two, if a request is still open at the recovery. */
const FREE_STRIKES = 2;
/** Strikes that may have another cause are free for longer. Without a bound, many suspects would excuse each other indefinitely. */
const FREE_DOUBTFUL_STRIKES = 20;
/** An endpoint may be shedding load if it has just accepted a message that it had refused, or if many messages are troubled. */
const SHEDDING = { forMs: 30_000, troubled: 10 };
/** Delayed messages come back at random times. Each troubled message widens the span by a step, up to `crowdMs`. */
const SPREAD = { stepMs: 1_000, crowdMs: 60_000 };
const ALONE_MS = limits.maxPushBackOffMs;
const MAX_PERMITS = 100;

/** Decides whether a trouble is the endpoint's or the message's, and what becomes of the message (rule U8). */
export class Blame {
  /** By message, least recently tried first. */
  private readonly troubled = new Map<number, Troubled>();
  /** The open requests of possible crashers: suspects whose last request was not merely late. */
  private readonly crashers = new Set<Try>();
  /** Like `Troubled.since`, for the latest strike of any possible crasher. The endpoint may still be restarting. */
  private crashedSince = 0;
  /** Each answer permits one more message to wait alone. Otherwise a whole backlog could evade the pause of a rate limit. */
  private permits = 0;
  private sheddingUntilMs = 0;

  constructor(private readonly pace: Pace) {}

  /** The messages that a probe should pass over. */
  get tried(): number[] {
    return this.pace.state === "working" ? [] : [...this.troubled.keys()].slice(-limits.maxPushConcurrency);
  }

  get isBlank(): boolean {
    return this.troubled.size === 0;
  }

  begin(message: number, nowMs: number): Try {
    const { pace, crashers } = this;
    const known = this.troubled.get(message);
    const isProven = known !== undefined && pace.state === "working" && pace.answered > known.since;
    const tried = { message, request: pace.begin(known === undefined, nowMs), isProven, isAlone: false };
    if (known === undefined || !mayCrash(known)) return tried;
    for (const open of crashers.add(tried)) open.isAlone = crashers.size === 1 && pace.answered > this.crashedSince;
    return tried;
  }

  end(tried: Try, outcome: Outcome, nowMs: number, random: () => number): Decision {
    const { pace, troubled } = this;
    const known = troubled.get(tried.message);
    this.crashers.delete(tried);
    if (outcome.type === "ack" || outcome.type === "nack" || outcome.type === "deadLetter") {
      if (known?.type === "refused") this.sheddingUntilMs = nowMs + SHEDDING.forMs;
      this.permits = Math.min(this.permits + 1, MAX_PERMITS);
      this.forget(tried.message);
      pace.answer(tried.request);
      return outcome;
    }
    const { type, reason, waitMs = 0 } = outcome;
    const isRepeat = type !== "unsent" && known !== undefined && pace.answered > known.since;
    const mayWaitAlone = isRepeat && known.type === type && pace.state === "working";
    const waitsAlone = mayWaitAlone && (known.hasPermit || this.permits > 0);
    if (waitsAlone && !known.hasPermit) this.permits--;
    // A request that gets no answer says nothing about an endpoint that has answered a later one.
    const isOvertaken = (type === "late" || type === "cut") && pace.answered > tried.request;
    if (pace.state !== "working" || !(waitsAlone || isOvertaken)) pace.trouble(outcome, nowMs, random());
    if (type === "unsent") return { type: "return", delayMs: 0 };

    const isStrike = type !== "throttled" && (isRepeat || !known?.strikes);
    const strikes = (known?.strikes ?? 0) + Number(isStrike);
    const isSuspect = type !== "throttled" && strikes >= FREE_STRIKES;
    const next = { since: pace.begun, strikes, type, hasPermit: waitsAlone || known?.hasPermit === true };
    // A further probe in the same outage keeps `since`, so that the answer to a slow request from before it still counts.
    if (known !== undefined && !isStrike && !isRepeat) next.since = known.since;
    // A suspect that always hangs is nearly always open, so the requests that began beside it count as later ones.
    else if (type === "late" && isSuspect) next.since = tried.request;
    this.remember(tried.message, next);

    if (isStrike && mayCrash(next)) this.crashedSince = next.since;
    const isShedding = nowMs < this.sheddingUntilMs || troubled.size > SHEDDING.troubled;
    const isDoubtful = (mayCrash(next) && !tried.isAlone) || (type === "refused" && isShedding);
    if (isStrike && tried.isProven && strikes > (isDoubtful ? FREE_DOUBTFUL_STRIKES : FREE_STRIKES))
      return { type: "nack", delayMs: undefined, reason };
    if (!waitsAlone && !isSuspect) return { type: "return", delayMs: 0 };
    // In a pause the message may be needed for the next probe. A fixed delay could keep it in step with periodic traffic.
    if (pace.state !== "working") return { type: "return", delayMs: Math.ceil(ALONE_MS * (1 - random() / 4)) };

    const leastMs = Math.max(waitMs, ALONE_MS);
    // The span grows with the strikes, so that suspects which have met come to part.
    const spanMs = Math.min(troubled.size * SPREAD.stepMs, SPREAD.crowdMs) + SPREAD.stepMs * 2 ** strikes;
    const spreadMs = Math.floor(random() * Math.min(spanMs, limits.maxPushPauseMs - leastMs));
    return { type: "return", delayMs: leastMs + spreadMs };
  }

  /** Call it for a message that will not come back. */
  forget(message: number): void {
    this.troubled.delete(message);
  }

  private remember(message: number, next: Troubled): void {
    const { troubled } = this;
    troubled.delete(message);
    troubled.set(message, next);
    const [oldest = 0] = troubled.keys();
    if (troubled.size > limits.maxPushTroubled) troubled.delete(oldest);
  }
}

function mayCrash({ strikes, type }: Troubled): boolean {
  return strikes >= FREE_STRIKES && type !== "late";
}
