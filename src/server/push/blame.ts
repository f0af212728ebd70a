import { limits } from "../../kernel/limits.ts";
import type { Settlement } from "../../queue/types.ts";
import type { Outcome, Trouble } from "./outcome.ts";
import type { Pace } from "./pace.ts";

/** `return` gives the message back without a failure, after a delay that holds up no other message. */
export type Decision = Settlement | { readonly type: "return"; readonly delayMs: number };

export interface Try {
  readonly message: number;
  /** Its number from {@link Pace}. */
  readonly request: number;
  readonly isFirst: boolean;
  readonly isSuspect: boolean;
  /** The endpoint was known to work when it began. */
  readonly isProven: boolean;
}

interface Troubled {
  /** An answer to a request with a higher number shows that the endpoint has worked since this message's trouble. */
  readonly since: number;
  /** Its requests that were refused, late or cut. Those with no answer between them count once. */
  readonly strikes: number;
  readonly type: Trouble["type"];
}

/** One outage can give a message two strikes: the second from a request that is still open at the recovery. */
const FREE_STRIKES = 2;
/** An endpoint that has just accepted a message which it had refused may be shedding load, so its 503s mean little. */
const SHEDDING = { forMs: 30_000, freeStrikes: 20 };
/** Delayed messages come back at random, within this time for each troubled one. Together they would be refused again. */
const SPREAD = { eachMs: 1_000, maxMs: 60_000 };

/** Decides whether a trouble is the endpoint's or the message's, and what becomes of the message (rule U8). */
export class Blame {
  /** By message, least recently tried first. */
  private readonly troubled = new Map<number, Troubled>();
  private openFirstTries = 0;
  private isSuspectOpen = false;
  /** Like `Troubled.since`, for the latest trouble of any suspect. It may have crashed the endpoint. */
  private suspectSince = 0;
  private sheddingUntilMs = 0;

  constructor(private readonly pace: Pace) {}

  /** The messages that a probe should pass over. */
  get tried(): number[] {
    return this.pace.state === "working" ? [] : [...this.troubled.keys()].slice(-limits.maxPushConcurrency);
  }

  get isBlank(): boolean {
    return this.troubled.size === 0;
  }

  /**
   * Suspects go one at a time, because one may crash the endpoint for all. They also wait for an answer that is to come,
   * without which their request would prove nothing.
   *
   * @param random in [0, 1) @returns the time for which the message must wait, or its try
   */
  begin(message: number, nowMs: number, random: () => number): Try | number {
    const { pace, troubled } = this;
    const known = troubled.get(message);
    const isFirst = known === undefined;
    const isSuspect = !isFirst && this.isSuspect(known, nowMs);
    const isProven = isSuspect && pace.state === "working" && pace.answered > Math.max(known.since, this.suspectSince);
    if (isSuspect && (this.isSuspectOpen || (!isProven && this.openFirstTries > 0))) return this.spreadMs(random);
    if (isFirst) this.openFirstTries++;
    if (isSuspect) this.isSuspectOpen = true;
    return { message, request: pace.begin(isFirst, nowMs), isFirst, isSuspect, isProven };
  }

  end(tried: Try, outcome: Outcome, nowMs: number, random: () => number): Decision {
    const { pace, troubled } = this;
    const known = troubled.get(tried.message);
    if (tried.isFirst) this.openFirstTries--;
    if (tried.isSuspect) this.isSuspectOpen = false;
    if (outcome.type === "ack" || outcome.type === "nack" || outcome.type === "deadLetter") {
      if (known?.type === "refused") this.sheddingUntilMs = nowMs + SHEDDING.forMs;
      if (known !== undefined) this.forget(tried.message);
      pace.answer(tried.request);
      return outcome;
    }
    const { type, reason, waitMs = 0 } = outcome;
    const isSilent = type === "late" || type === "cut";
    const isRepeat = known !== undefined && pace.answered > known.since;
    // The trouble is the message's own if the endpoint answers others. Then the push goes on.
    const isOwn = type !== "unsent" && (isRepeat || (isSilent && pace.answered > tried.request));
    if (!isOwn || pace.state !== "working") pace.trouble(outcome, nowMs, random());
    if (type === "unsent") return { type: "return", delayMs: 0 };

    const isStrike = type !== "throttled" && (isRepeat || !known?.strikes);
    const strikes = (known?.strikes ?? 0) + Number(isStrike);
    // A message that always hangs is nearly always open, so an answer during its request must do as a proof.
    const since = type === "late" && strikes >= FREE_STRIKES ? tried.request : pace.begun;
    const next = { since: isStrike || isRepeat ? since : (known?.since ?? since), strikes, type };
    this.remember(tried.message, next);
    const isSuspect = type !== "throttled" && this.isSuspect(next, nowMs);
    if (isSuspect && tried.isSuspect) this.suspectSince = since;
    if (isSuspect && tried.isProven) return { type: "nack", delayMs: undefined, reason };
    if (!isRepeat && !isSuspect) return { type: "return", delayMs: 0 };
    // During a pause the message may be needed for the next probe.
    const delayMs = Math.max(waitMs, limits.maxPushBackOffMs) + (pace.state === "working" ? this.spreadMs(random) : 0);
    return { type: "return", delayMs: Math.min(delayMs, limits.maxPushPauseMs) };
  }

  /** Call it for a message that will not come back. */
  forget(message: number): void {
    this.troubled.delete(message);
  }

  private isSuspect({ strikes, type }: Troubled, nowMs: number): boolean {
    return strikes >= (type === "refused" && nowMs < this.sheddingUntilMs ? SHEDDING.freeStrikes : FREE_STRIKES);
  }

  private spreadMs(random: () => number): number {
    return Math.ceil((1 - random()) * Math.min(this.troubled.size * SPREAD.eachMs, SPREAD.maxMs));
  }

  private remember(message: number, next: Troubled): void {
    const { troubled } = this;
    troubled.delete(message);
    troubled.set(message, next);
    const [oldest = 0] = troubled.keys();
    if (troubled.size > limits.maxPushTroubled) troubled.delete(oldest);
  }
}
