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
