import { limits } from "../../../core/kernel/limits.ts";
import { nodeLimits } from "../../limits.ts";
import type { Pace } from "./pace.ts";
import { decideRetry, FREE_STRIKES, type Outcome, type RetryDecision, type Trouble } from "./retry-decision.ts";

export interface Try {
  readonly message: number;
  /** The request's number from {@link Pace}. */
  readonly request: number;
  /** The endpoint was known to work when the request began. */
  readonly isProven: boolean;
  /** The message is a suspect, and no other one can have disturbed this request. */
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

/** For this long after it has accepted a message that it had refused, an endpoint may be shedding load. */
const RELENTED_MS = 30_000;
/** Longer than any delay. A message that has not come back by then has probably expired or been dropped. */
const IN_CROWD_MS = 1.5 * limits.maxPushPauseMs;
const MAX_PERMITS = 100;
/** The share of messages that go first again. With strict turns, a good message could always meet the restart after a bad one. */
const KEPT_TURNS = 0.5;

/** Records the troubles of a push's messages, and gives {@link decideRetry} its facts (rule U8). */
export class Blame {
  /** By message, in the order of their turns as probes. */
  private readonly troubled = new Map<number, Troubled>();
  /** The open requests of suspects, each of which may crash or freeze the endpoint. */
  private readonly suspects = new Set<Try>();
  /** The latest strikes of two suspects, newest first. Until a request after `since` is answered, the endpoint may be restarting. */
  private crashes: readonly { readonly message: number; readonly since: number }[] = [];
  /** The messages that have lately returned and have no answer yet, with the time of their return. Oldest first. */
  private readonly crowd = new Map<number, number>();
  /** Each answer permits one more message to wait alone. Otherwise a whole backlog could evade the pause of a rate limit. */
  private permits = 0;
  private relentedUntilMs = 0;

  constructor(private readonly pace: Pace) {}

  /** The messages that a probe should pass over. */
  get tried(): number[] {
    return this.pace.state === "working" ? [] : [...this.troubled.keys()].slice(-limits.maxPushConcurrency);
  }

  get isBlank(): boolean {
    return this.troubled.size === 0;
  }

  begin(message: number, nowMs: number): Try {
    const { pace, suspects } = this;
    const known = this.troubled.get(message);
    const isProven = known !== undefined && pace.state === "working" && pace.answered > known.since;
    const request = pace.begin(!this.tried.includes(message), nowMs);
    const tried = { message, request, isProven, isAlone: false };
    if (known === undefined || known.strikes < FREE_STRIKES) return tried;
    const isRecovered = this.crashes.every((crash) => crash.message === message || pace.answered > crash.since);
    for (const open of suspects.add(tried)) open.isAlone = suspects.size === 1 && isRecovered;
    return tried;
  }

  end(tried: Try, outcome: Outcome, nowMs: number, random: () => number): RetryDecision {
    const { pace } = this;
    const known = this.troubled.get(tried.message);
    this.suspects.delete(tried);
    if (outcome.type === "ack" || outcome.type === "nack" || outcome.type === "deadLetter") {
      if (known?.type === "refused") this.relentedUntilMs = nowMs + RELENTED_MS;
      this.forget(tried.message);
      this.permits = Math.min(this.permits + 1, MAX_PERMITS);
      pace.answer(tried.request);
      return outcome;
    }
    const { type } = outcome;
    const isRepeat = type !== "unsent" && known !== undefined && pace.answered > known.since;
    const waitsAlone =
      isRepeat && known.type === type && pace.state === "working" && (known.hasPermit || this.permits > 0);
    if (!waitsAlone) pace.trouble(tried.request, outcome, nowMs, random);
    else if (!known.hasPermit) this.permits--;
    if (type !== "unsent")
      this.remember(tried, type, { isRepeat, waitsAlone, keepsTurn: random() < KEPT_TURNS }, nowMs);
    const view = {
      strikes: this.troubled.get(tried.message)?.strikes ?? 0,
      isProven: tried.isProven,
      isAlone: tried.isAlone,
      waitsAlone,
      isPaused: pace.state !== "working",
      hasRelented: nowMs < this.relentedUntilMs,
      crowd: this.crowd.size,
    };
    return decideRetry(outcome, view, random);
  }

  /** Call it for a message that will not come back. */
  forget(message: number): void {
    this.troubled.delete(message);
    this.crowd.delete(message);
  }

  /** Counts the strike, if the trouble is one. */
  private remember(
    { message, request }: Try,
    type: Trouble["type"],
    { isRepeat, waitsAlone, keepsTurn }: Record<"isRepeat" | "waitsAlone" | "keepsTurn", boolean>,
    nowMs: number,
  ): void {
    const { troubled } = this;
    const known = troubled.get(message);
    const isStrike = type !== "throttled" && (isRepeat || !known?.strikes);
    const strikes = (known?.strikes ?? 0) + Number(isStrike);
    const next = { since: this.pace.begun, strikes, type, hasPermit: waitsAlone || known?.hasPermit === true };
    // A further probe in the same outage keeps `since`, so that the answer to a slow request from before it still counts.
    if (known !== undefined && !isStrike && !isRepeat) next.since = known.since;
    // A suspect that always hangs is nearly always open, so the requests that began beside it count as later ones.
    else if (type === "late" && strikes >= FREE_STRIKES) next.since = request;
    if (isStrike && strikes >= FREE_STRIKES) {
      const others = this.crashes.filter((crash) => crash.message !== message);
      this.crashes = [{ message, since: this.pace.begun }, ...others.slice(0, 1)];
    }
    if (!keepsTurn) troubled.delete(message);
    const [oldest = 0] = troubled.set(message, next).keys();
    if (troubled.size > nodeLimits.maxPushTroubled) this.forget(oldest);
    this.crowd.delete(message);
    for (const [returned, atMs] of this.crowd.set(message, nowMs)) {
      if (nowMs - atMs < IN_CROWD_MS) break;
      this.crowd.delete(returned);
    }
  }
}
