/**
 * Decides whether and when a pushed message is tried again (rule U8). `outcomeOf` reads the reply. If the endpoint has
 * judged the message, that settles it, and a nack follows the queue's retry settings. Otherwise `decideRetry` decides.
 */
import { pushHeaders } from "../../../library/client/push/headers.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { utf8Prefix } from "../../../core/kernel/utf8.ts";
import type { Settlement } from "../../../core/queue/types.ts";
import type { PushReply } from "./endpoints.ts";

/** A request that ended without the endpoint's verdict on its message. */
export interface Trouble {
  /** `refused`: a 503 without `Retry-After`. `throttled`: any other 429 or 503. `late` and `cut` include a proxy's answers. */
  readonly type: "unsent" | "throttled" | "refused" | "late" | "cut";
  readonly reason: string;
  /** The time of `Retry-After`. */
  readonly waitMs?: number | undefined;
}

export type Outcome = Exclude<Settlement, { type: "extend" }> | Trouble;

/** `return` gives the message back without a failure, after a delay that holds up no other message. */
export type RetryDecision = Settlement | { readonly type: "return"; readonly delayMs: number };

/** What `Blame` knows about a message and its endpoint, once it has recorded a trouble. */
export interface RetryView {
  /** The message's strikes, including this one. */
  readonly strikes: number;
  readonly isStrike: boolean;
  /** The request timed out, although the endpoint answered a newer one. */
  readonly isOvertaken: boolean;
  /** Another suspect, which may have crashed the endpoint, is open or has returned since the last answer. */
  readonly hasCompany: boolean;
  /** The endpoint has lately accepted a message that it had refused. */
  readonly hasRelented: boolean;
  /** The message had returned before, and this request was no probe. */
  readonly isRegularRetry: boolean;
  /** The message waits by itself, instead of pausing the push. */
  readonly waitsAlone: boolean;
  readonly isPaused: boolean;
  /** The number of messages that have lately returned and have no answer yet. */
  readonly crowd: number;
}

/** A message with this many strikes is a suspect. One outage can give two, if a request is still open at the recovery. */
export const FREE_STRIKES = 2;
/** Strikes that may have another cause are free for longer. Without a bound, many suspects would excuse each other indefinitely. */
const FREE_DOUBTFUL_STRIKES = 20;
/** A larger crowd suggests that the endpoint is shedding load. */
const SHEDDING_CROWD = 10;
/** Delayed messages come back at random times. Each message of the crowd widens the span by a step, up to `crowdMs`. */
const SPREAD = { stepMs: 1_000, crowdMs: 60_000 };
const NUMBER = /^\d+(\.\d+)?$/;
/** A `Retry-After` that cannot be read still asks for a pause. */
const UNREADABLE_WAIT_MS = 1_000;
/** A proxy gives these when the application behind it does not answer. Those from 520 on are Cloudflare's. */
const PROXY_TIMEOUTS = [504, 522, 524];
const PROXY_ERRORS = [502, 520, 521, 523, 525, 526, 527, 530];

/** @param quote returns the start of a body without secrets */
export function outcomeOf(reply: PushReply, quote: (body: string) => string, wallMs: number): Outcome {
  if ("why" in reply) {
    const { status, why: reason } = reply;
    return status === "invalid" ? { type: "nack", delayMs: undefined, reason } : { type: status, reason };
  }
  const { status } = reply;
  if (status >= 200 && status < 300) return { type: "ack" };
  const quoted = status >= 300 && status < 400 ? "redirects are not followed" : quote(reply.body);
  const reason = utf8Prefix(`The endpoint answered ${status}${quoted && `: ${quoted}`}`, limits.maxReasonBytes);
  if (reply.header(pushHeaders.deadLetter)?.toLowerCase() === "true") return { type: "deadLetter", reason };
  const delay = reply.header(pushHeaders.retryInMs) ?? "";
  if (NUMBER.test(delay)) return { type: "nack", delayMs: Math.min(Math.ceil(+delay), limits.maxDelayMs), reason };
  if (PROXY_TIMEOUTS.includes(status)) return { type: "late", reason };
  if (PROXY_ERRORS.includes(status)) return { type: "cut", reason };
  if (status !== 429 && status !== 503) return { type: "nack", delayMs: undefined, reason };
  const retryAfter = reply.header("retry-after");
  if (retryAfter === undefined) return { type: status === 503 ? "refused" : "throttled", reason };
  const waitMs = retryAfterMs(retryAfter, Date.parse(reply.header("date") ?? "") || wallMs);
  return { type: "throttled", reason, waitMs };
}

/** `Retry-After` is seconds or a date. A date counts from the reply's own, because the two clocks may differ. */
function retryAfterMs(value: string, dateMs: number): number {
  const waitMs = NUMBER.test(value) ? Math.ceil(Number(value) * 1000) : Date.parse(value) - dateMs;
  return Number.isNaN(waitMs) ? UNREADABLE_WAIT_MS : Math.min(Math.max(0, Math.ceil(waitMs)), limits.maxPushPauseMs);
}

/** Decides whether a trouble is a failure of the message, and otherwise how long the message waits. */
export function decideRetry(trouble: Trouble, view: RetryView, random: () => number): RetryDecision {
  const { type, reason, waitMs = 0 } = trouble;
  const isSuspect = type !== "throttled" && view.strikes >= FREE_STRIKES;
  // Answers to slow requests end each pause at once, so a message that always breaks off would be sent in a loop.
  const loopGuardMs = type === "cut" && view.isRegularRetry ? SPREAD.stepMs : 0;
  if (!view.waitsAlone && !isSuspect) return { type: "return", delayMs: loopGuardMs };
  const isBlamed = view.isStrike && view.strikes > FREE_STRIKES && (view.isRegularRetry || view.isOvertaken);
  if (isBlamed && (!isDoubtful(trouble, view) || view.strikes > FREE_DOUBTFUL_STRIKES))
    return { type: "nack", delayMs: undefined, reason };
  // An excused message must part from the others, even if it has just caused a pause.
  if (isBlamed || !view.isPaused) return { type: "return", delayMs: spreadDelayMs(view, waitMs, random()) };
  // The message may be needed for the next probe. A fixed delay could keep it in step with periodic traffic or crashes.
  return { type: "return", delayMs: Math.ceil(limits.maxPushBackOffMs * (1 - random())) };
}

/** Whether the strike may have another cause: a crash by another suspect, or an overload. */
function isDoubtful({ type }: Trouble, { isOvertaken, hasCompany, hasRelented, crowd }: RetryView): boolean {
  return (hasCompany && !isOvertaken) || (type === "refused" && (hasRelented || crowd > SHEDDING_CROWD));
}

/** The span grows with the strikes, so that suspects which have met come to part. @param waitMs from `Retry-After` */
function spreadDelayMs({ strikes, crowd }: RetryView, waitMs: number, random: number): number {
  const leastMs = Math.max(waitMs, limits.maxPushBackOffMs);
  const spanMs = Math.min(crowd * SPREAD.stepMs, SPREAD.crowdMs) + SPREAD.stepMs * 2 ** strikes;
  return leastMs + Math.floor(random * Math.min(spanMs, limits.maxPushPauseMs - leastMs));
}
