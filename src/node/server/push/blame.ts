import { limits } from "../../../core/kernel/limits.ts";
import type { Settlement } from "../../../core/queue/types.ts";
import { Defer } from "./defer.ts";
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

/** A message with this many strikes is a suspect. One outage can give two, if a request is still open at the recovery. */
const FREE_STRIKES = 2;
/** Strikes that may have another cause are free for longer. Without a bound, many suspects would excuse each other indefinitely. */
const FREE_DOUBTFUL_STRIKES = 20;
/** An endpoint may be shedding load if it has just accepted a message that it had refused, or if many messages are troubled. */
const SHEDDING = { forMs: 30_000, troubled: 10 };
/** The share of messages that go first again. With strict turns, a good message could always meet the restart after a bad one. */
const KEPT_TURNS = 0.5;

/** Decides whether a trouble is the endpoint's or the message's, and what becomes of the message (rule U8). */
export class Blame {
  /** By message, in the order of their turns as probes. */
  private readonly troubled = new Map<number, Troubled>();
  /** The open requests of suspects, each of which may crash or freeze the endpoint. */
  private readonly suspects = new Set<Try>();
  /** The latest strikes of two suspects, newest first. Until a request after `since` is answered, the endpoint may be restarting. */
  private crashes: readonly { readonly message: number; readonly since: number }[] = [];
  private readonly defer = new Defer();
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

  end(tried: Try, outcome: Outcome, nowMs: number, random: () => number): Decision {
    const { pace, defer } = this;
    const known = this.troubled.get(tried.message);
    this.suspects.delete(tried);
    if (outcome.type === "ack" || outcome.type === "nack" || outcome.type === "deadLetter") {
      if (known?.type === "refused") this.sheddingUntilMs = nowMs + SHEDDING.forMs;
      this.forget(tried.message);
      defer.addPermit();
      pace.answer(tried.request);
      return outcome;
    }
    const { type, reason, waitMs = 0 } = outcome;
    const isRepeat = type !== "unsent" && known !== undefined && pace.answered > known.since;
    const waitsAlone =
      isRepeat && known.type === type && pace.state === "working" && (known.hasPermit || defer.takePermit());
    if (!waitsAlone) pace.trouble(tried.request, outcome, nowMs, random);
    if (type === "unsent") return { type: "return", delayMs: 0 };

    const next = this.remember(tried, type, { isRepeat, waitsAlone, keepsTurn: random() < KEPT_TURNS }, nowMs);
    const isSuspect = type !== "throttled" && next.strikes >= FREE_STRIKES;
    const isBlamed = tried.isProven && isSuspect && next.strikes > FREE_STRIKES;
    if (isBlamed && !this.isExcused(tried, next, nowMs)) return { type: "nack", delayMs: undefined, reason };
    if (!waitsAlone && !isSuspect) return { type: "return", delayMs: 0 };
    // An excused message must part from the others, even if it has just caused a pause.
    const isSpread = isBlamed || pace.state === "working";
    const delayMs = isSpread ? defer.spreadDelayMs(next.strikes, waitMs, random()) : defer.shortDelayMs(random());
    return { type: "return", delayMs };
  }

  /** Call it for a message that will not come back. */
  forget(message: number): void {
    this.troubled.delete(message);
    this.defer.crowd.delete(message);
  }

  /** Counts the strike, if the trouble is one. */
  private remember(
    { message, request }: Try,
    type: Trouble["type"],
    { isRepeat, waitsAlone, keepsTurn }: Record<"isRepeat" | "waitsAlone" | "keepsTurn", boolean>,
    nowMs: number,
  ): Troubled {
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
    if (troubled.size > limits.maxPushTroubled) this.forget(oldest);
    this.defer.join(message, nowMs);
    return next;
  }

  /** Whether the strike may have another cause: a crash by another suspect, or an overload. */
  private isExcused(tried: Try, troubled: Troubled, nowMs: number): boolean {
    const isShedding = nowMs < this.sheddingUntilMs || this.defer.crowd.size > SHEDDING.troubled;
    const isDoubtful = !tried.isAlone || (troubled.type === "refused" && isShedding);
    return isDoubtful && troubled.strikes <= FREE_DOUBTFUL_STRIKES;
  }
}
