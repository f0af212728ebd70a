/**
 * Decides whether and when a pushed message is tried again (rule U8). `outcomeOf` classifies the reply as one of two
 * kinds:
 *
 * - A *verdict* is the endpoint's judgement of the message: ack, nack or dead letter. It settles the message, and a
 *   nack follows the queue's retry settings.
 * - A *trouble* is any other end of a request. `decideRetry` decides what follows.
 *
 * A *miss* is a trouble that may be the message's fault: a timeout, a reset, a proxy's error or a 503 without
 * `Retry-After`. The endpoint may equally be at fault, so the message is retried on a long schedule. Its first misses
 * are *free*, and only later ones count as failures.
 */
import { pushHeaders } from "../../../../library/client/push/headers.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { utf8Prefix } from "../../../../core/kernel/utf8.ts";
import { type BackOff, backOffMs } from "../../../../core/queue/back-off.ts";
import type { TakenMessage } from "../../../../core/queue/results.ts";
import { isRetry } from "../../../../core/queue/retries.ts";
import type { Settlement } from "../../../../core/queue/types.ts";
import type { PushReply } from "./endpoints.ts";

/** A request that ended without the endpoint acking, nacking or dead-lettering its message. */
export interface Trouble {
  /**
   * `unsent`: the endpoint received nothing. `refused`: a 503 without `Retry-After`. `throttled`: any other 429 or 503.
   * `late`: a timeout. `cut`: a broken connection. The last two include a proxy's error replies for those cases.
   */
  readonly type: "unsent" | "throttled" | "refused" | "late" | "cut";
  readonly reason: string;
  /** The delay that `Retry-After` asks for. */
  readonly waitMs?: number | undefined;
}

type Verdict = Exclude<Settlement, { type: "extend" }>;
export type Outcome = Verdict | Trouble;

/**
 * The decision for a *miss* (an unanswered or refused request that may be the message's fault) that raises the
 * message's miss count. `reason` is set if the miss also counts as a failure.
 */
export interface Miss {
  readonly type: "miss";
  /** The message's new miss count. */
  readonly misses: number;
  readonly delayMs: number;
  readonly reason: string | undefined;
}

/**
 * `return` puts the message back in the queue without counting a failure, after a delay that holds up no other message.
 */
export type RetryDecision = Verdict | Miss | { readonly type: "return"; readonly delayMs: number };

/** What a pusher remembers about a message whose request has ended in a {@link Trouble}. */
export interface TroubleFacts {
  /** The message's miss count (see {@link Miss}) before this request. */
  readonly misses: number;
  /** Whether this request raises the message's miss count. It does not if an outage may have caused the failure. */
  readonly isCounted: boolean;
  /** Whether the message has had a {@link Trouble} before, and this request was not a test of a paused endpoint. */
  readonly isRepeated: boolean;
  /** Whether only this message is delayed, instead of the whole push being paused. */
  readonly waitsAlone: boolean;
  /** The number of messages whose latest request ended in a {@link Trouble}. */
  readonly crowd: number;
}

export interface RetryFacts extends TroubleFacts {
  readonly taken: Pick<TakenMessage, "message" | "attempt" | "history">;
  readonly tookMs: number;
  readonly freeMisses: number | undefined;
  /** The queue's retry backoff settings. */
  readonly backOff: BackOff;
}

/**
 * The backoff for a message whose requests keep going unanswered or being refused (see {@link Miss}): the delay after
 * the second miss, and the maximum. A maximum of an hour would make good messages wait too long after an outage.
 */
const SCHEDULE: BackOff = { backoffMs: 5_000, maxBackoffMs: 600_000 };
/**
 * A miss (see {@link Miss}) that takes this long adds two to its message's miss count, because it has kept a
 * concurrency slot from other messages.
 */
const SLOW_MISS_MS = 10_000;
/**
 * How many misses (see {@link Miss}) a message may have by default before they count as failures, by type. Timeouts
 * (`late`) get fewer, because each may have run the handler for the whole time limit.
 */
const FREE_MISSES = { late: 7, cut: 20, refused: 20 };
/**
 * The delay for a message whose request breaks off repeatedly. Answers to other, slower requests end each pause of the
 * push at once, so without this delay the message would be resent in a tight loop.
 */
const LOOP_GUARD_MS = 1_000;
/**
 * Throttled messages are retried at random times within a span. Each message whose latest request ended in a
 * {@link Trouble} widens the span by `stepMs`, up to `crowdMs`.
 */
const SPREAD = { stepMs: 1_000, crowdMs: 60_000 };
const NUMBER = /^\d+(\.\d+)?$/;
/** The pause for a `Retry-After` that cannot be parsed. */
const UNREADABLE_WAIT_MS = 1_000;
/**
 * The statuses with which a proxy reports that the application behind it did not answer. Those from 520 on are
 * Cloudflare's.
 */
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

/**
 * `Retry-After` is seconds or a date. A date is compared with the reply's `Date` header, because the endpoint's clock
 * may differ from this node's.
 */
function retryAfterMs(value: string, dateMs: number): number {
  const waitMs = NUMBER.test(value) ? Math.ceil(Number(value) * 1000) : Date.parse(value) - dateMs;
  return Number.isNaN(waitMs) ? UNREADABLE_WAIT_MS : Math.min(Math.max(0, Math.ceil(waitMs)), limits.maxPushPauseMs);
}

export function isVerdict(outcome: Outcome): outcome is Verdict {
  return outcome.type === "ack" || outcome.type === "nack" || outcome.type === "deadLetter";
}

export function isMiss(trouble: Trouble): trouble is Trouble & { readonly type: keyof typeof FREE_MISSES } {
  return trouble.type in FREE_MISSES;
}

/** Decides whether a {@link Trouble} counts as a failure of the message, and how long the message waits. */
export function decideRetry(trouble: Trouble, facts: RetryFacts, random: () => number): RetryDecision {
  if (!isMiss(trouble))
    return { type: "return", delayMs: facts.waitsAlone ? throttledDelayMs(trouble, facts.crowd, random()) : 0 };
  const guardMs = trouble.type === "cut" && facts.isRepeated ? LOOP_GUARD_MS : 0;
  if (!facts.isCounted) {
    // Keep the delay short: a message with repeated misses has already waited out the backoff for its miss count, and
    // may be needed for the next test of the endpoint. The delay is random, so that the message does not keep
    // coinciding with another message that crashes the endpoint.
    const delayMs = isRetry(facts) ? Math.ceil(limits.maxPushBackOffMs * (1 - random())) : guardMs;
    return { type: "return", delayMs };
  }
  const { message, attempt, history } = facts.taken;
  const misses = facts.misses + (facts.tookMs >= SLOW_MISS_MS ? 2 : 1);
  const delayMs = misses === 1 ? guardMs : backOffMs(SCHEDULE, misses - 1, message, attempt);
  const isFree = misses <= (facts.freeMisses ?? FREE_MISSES[trouble.type]);
  if (isFree) return { type: "miss", misses, delayMs, reason: undefined };
  const failureDelayMs = backOffMs(facts.backOff, (history?.failures ?? 0) + 1, message, attempt);
  return { type: "miss", misses, delayMs: Math.max(delayMs, failureDelayMs), reason: trouble.reason };
}

function throttledDelayMs({ waitMs = 0 }: Trouble, crowd: number, random: number): number {
  const leastMs = Math.max(waitMs, limits.maxPushBackOffMs);
  const spanMs = Math.min(crowd * SPREAD.stepMs, SPREAD.crowdMs) + SPREAD.stepMs;
  return leastMs + Math.floor(random * Math.min(spanMs, limits.maxPushPauseMs - leastMs));
}
