import { pushHeaders } from "../../client/push/headers.ts";
import { limits } from "../../kernel/limits.ts";
import { utf8Prefix } from "../../kernel/utf8.ts";
import type { PushHealth } from "../../queue/push-fields.ts";
import type { Settlement } from "../../queue/types.ts";
import type { PushReply } from "./endpoints.ts";

export interface Verdict {
  /** Its label in the metrics. */
  readonly result: "acked" | "failed" | "throttled" | "unanswered" | "unsent";
  /** Undefined returns the message without a failure. */
  readonly settlement: Settlement | Deferral | undefined;
  readonly reason: string | undefined;
}

/** Returns the message without a failure, and delays only it. */
export interface Deferral {
  readonly type: "defer";
  readonly delayMs: number;
}

/** What is known of a message that came back without a verdict. */
interface Returned {
  /** It has gone unanswered. */
  isSuspect: boolean;
  /** It has gone unanswered again together with other suspects, and must now be sent apart from them. */
  isApart: boolean;
  /** When it was last sent as a suspect. */
  retriedAtMs: number;
  /** Its last request ended as it does when the endpoint crashes, and not by a time limit. */
  wasCut: boolean;
  /** Its latest request was open together with that of another message that `wasCut`. */
  hasCompany: boolean;
  /** `lastBegun` when it was last throttled. */
  throttledAt: number | undefined;
  /** It has been allowed to wait alone when it is throttled. */
  waitsAlone: boolean;
}

/** What was known when a request began. */
export interface Sent {
  readonly message: number;
  /** Numbers the requests in the order in which they began. */
  readonly number: number;
  readonly backOffs: number;
  readonly unansweredAt: number;
  readonly known: Returned | undefined;
}

const ACKED: Verdict = { result: "acked", settlement: { type: "ack" }, reason: undefined };
const FIRST_BACK_OFF_MS = 250;
/** Suspects whose requests begin within this time count as sent together. Each widens their spread by `SPREAD_MS`. */
const TOGETHER_MS = 500;
const SPREAD_MS = 2_000;
const THROTTLES_TO_DOUBLE = 32;
const MAX_WAITING_ALONE = 100;
/** Each `Retry-After` doubles the gap between requests within these bounds. Each verdict narrows it by a share and a step. */
const PACE = { minMs: 20, maxMs: 250, share: 0.01, stepMs: 0.2 };
const NUMBER = /^\d+(\.\d+)?$/;

const PROXY_TIMEOUTS = [504, 522, 524];

/** A proxy gives these when the application behind it does not answer. Those from 520 on are Cloudflare's. */
function isFromProxy(status: number): boolean {
  return status === 502 || status === 504 || (status >= 520 && status <= 527) || status === 530;
}

/**
 * Decides what each reply of one endpoint means for its message and for the following requests (rule U8). It has no clock:
 * `nowMs` is monotonic time.
 */
export class EndpointJudge {
  /** The end of the pause. */
  resumeAtMs = 0;
  /** The end of the longest `Retry-After`. */
  private heldUntilMs = 0;
  private lastBegunAtMs = Number.NEGATIVE_INFINITY;
  private lastBegun = 0;
  /** The highest number of a request that has ended with the endpoint's own verdict on its message. */
  private lastDecided = 0;
  private isUnreachable = false;
  /** The throttled requests since the endpoint's last verdict. Those that were under way together count once. */
  private throttles = 0;
  /** Each verdict lets one more throttled message wait alone. Otherwise a whole backlog could evade a real rate limit's pause. */
  private mayWaitAlone = 0;
  /** Without this gap, an endpoint that allows only small bursts would get one burst for each `Retry-After`. */
  private paceMs = 0;
  private backOffs = 0;
  private backOffMs = 0;
  /** `lastBegun` when a request last went unanswered. */
  private unansweredAt = 0;
  /** By message, least recently tried first. */
  private readonly returned = new Map<number, Returned>();
  /** Those with an open request whose previous one `wasCut`. */
  private readonly openCut = new Set<Returned>();

  constructor(
    public state: PushHealth["state"],
    private readonly random: () => number,
  ) {}

  /** The messages that a probe should pass over. */
  get tried(): number[] {
    return this.state === "working" ? [] : [...this.returned.keys()];
  }

  /** Whether a new judge would decide the same. */
  get isBlank(): boolean {
    return this.state === "working" && this.returned.size === 0;
  }

  /**
   * When a probe with a message that has not been tried may start. It need not wait for the pause or for other probes,
   * because the tried messages may be at fault, and not the endpoint.
   *
   * @returns undefined if it must wait like any other
   */
  get untriedAtMs(): number | undefined {
    if (this.isUnreachable || this.returned.size >= limits.maxPushConcurrency) return undefined;
    // A rate limit that also counts refused requests recovers only if they become rarer.
    const gapMs = Math.min(FIRST_BACK_OFF_MS * 2 ** (this.throttles / THROTTLES_TO_DOUBLE), limits.maxPushBackOffMs);
    return Math.max(this.heldUntilMs, this.lastBegunAtMs + gapMs);
  }

  /** When the next single request may start. Undefined if any number may start at once. */
  get pacedAtMs(): number | undefined {
    return this.paceMs > 0 ? this.lastBegunAtMs + this.paceMs : undefined;
  }

  /** @returns undefined if the message may be sent now */
  deferralOf(message: number, nowMs: number): Deferral | undefined {
    const known = this.returned.get(message);
    if (known?.isApart !== true || this.state !== "working") return undefined;
    return this.retriedNear(nowMs) > 0 || (known.wasCut && this.openCut.size > 0) ? this.spread() : undefined;
  }

  begin(message: number, nowMs: number): Sent {
    const known = this.returned.get(message);
    this.lastBegunAtMs = nowMs;
    if (known?.isSuspect === true) {
      known.retriedAtMs = nowMs;
      known.hasCompany = false;
    }
    if (known?.wasCut === true) {
      this.openCut.add(known);
      for (const open of this.openCut) open.hasCompany = this.openCut.size > 1;
    }
    return { message, number: ++this.lastBegun, backOffs: this.backOffs, unansweredAt: this.unansweredAt, known };
  }

  /** Call it for a message that will not come back. */
  forget(message: number): void {
    this.returned.delete(message);
  }

  /** @param quote returns the start of a body without secrets */
  end(sent: Sent, reply: PushReply, quote: (body: string) => string, nowMs: number): Verdict {
    if (sent.known !== undefined) this.openCut.delete(sent.known);
    // A slow request from before the outage says nothing about the present.
    if (sent.backOffs === this.backOffs && reply.status !== "cut") this.isUnreachable = false;
    if ("why" in reply) {
      if (reply.status === "late" || reply.status === "cut") {
        return this.unanswered(sent, reply.why, reply.status === "cut", nowMs);
      }
      if (reply.status === "invalid") return this.failed(sent, { type: "nack", delayMs: undefined, reason: reply.why });
      this.isUnreachable = true;
      this.backOff(sent, "down", nowMs);
      return { result: "unsent", settlement: undefined, reason: reply.why };
    }
    const { status } = reply;
    if (status >= 200 && status < 300) return this.decided(sent, ACKED);
    const quoted = status >= 300 && status < 400 ? "redirects are not followed" : quote(reply.body);
    const reason = utf8Prefix(`The endpoint answered ${status}${quoted && `: ${quoted}`}`, limits.maxReasonBytes);
    if (reply.header(pushHeaders.deadLetter)?.toLowerCase() === "true") {
      return this.failed(sent, { type: "deadLetter", reason });
    }
    const delay = reply.header(pushHeaders.retryInMs) ?? "";
    if (NUMBER.test(delay)) {
      return this.failed(sent, {
        type: "nack",
        delayMs: Math.min(Math.ceil(Number(delay)), limits.maxDelayMs),
        reason,
      });
    }
    if (isFromProxy(status)) return this.unanswered(sent, reason, !PROXY_TIMEOUTS.includes(status), nowMs);
    if (status !== 429 && status !== 503) return this.failed(sent, { type: "nack", delayMs: undefined, reason });
    return this.throttled(sent, reason, retryAfterMs(reply.header("retry-after"), reply.header("date")), nowMs);
  }

  private failed(sent: Sent, settlement: Settlement & { readonly reason: string }): Verdict {
    return this.decided(sent, { result: "failed", settlement, reason: settlement.reason });
  }

  private decided({ message, number, backOffs }: Sent, verdict: Verdict): Verdict {
    this.lastDecided = Math.max(this.lastDecided, number);
    this.returned.delete(message);
    this.throttles = 0;
    this.paceMs = Math.max(0, this.paceMs * (1 - PACE.share) - PACE.stepMs);
    this.mayWaitAlone = Math.min(this.mayWaitAlone + 1, MAX_WAITING_ALONE);
    // Only a request that began after the last back-off ends the outage.
    if (backOffs === this.backOffs) {
      this.resumeAtMs = this.heldUntilMs;
      this.state = "working";
      this.backOffMs = 0;
    }
    return verdict;
  }

  /** A message that is refused again after others were answered waits alone. Otherwise it would keep pausing them. */
  private throttled(sent: Sent, reason: string, waitMs: number, nowMs: number): Verdict {
    const known = this.remember(sent.message);
    const { throttledAt = this.lastBegun } = known;
    known.throttledAt = this.lastBegun;
    if (sent.backOffs === this.backOffs) this.throttles++;
    if (this.lastDecided > throttledAt && this.state === "working" && (known.waitsAlone || this.mayWaitAlone > 0)) {
      if (!known.waitsAlone) this.mayWaitAlone--;
      known.waitsAlone = true;
      // With a shorter delay, these messages would flood an endpoint that has one limit for all.
      const delayMs = Math.max(Math.ceil(waitMs), limits.maxPushBackOffMs);
      return { result: "throttled", settlement: { type: "defer", delayMs }, reason };
    }
    if (waitMs > 0 && this.state === "working")
      this.paceMs = Math.min(Math.max(2 * this.paceMs, PACE.minMs), PACE.maxMs);
    this.backOff(sent, "throttled", nowMs);
    this.heldUntilMs = Math.max(this.heldUntilMs, nowMs + waitMs);
    this.resumeAtMs = Math.max(this.resumeAtMs, this.heldUntilMs);
    return { result: "throttled", settlement: undefined, reason };
  }

  /**
   * The first time is never a failure, because the endpoint may have died just after it answered another request. The
   * message is to blame if it goes unanswered again although the endpoint had recovered. Suspects that were sent together
   * are first spread over time, because one of them may crash the endpoint for all.
   */
  private unanswered(sent: Sent, reason: string, isCut: boolean, nowMs: number): Verdict {
    const known = this.remember(sent.message);
    const { isSuspect } = known;
    known.isSuspect = true;
    known.wasCut = isCut;
    this.unansweredAt = this.lastBegun;
    const hasAnswered = this.lastDecided > (isSuspect ? sent.unansweredAt : sent.number);
    if (!hasAnswered) this.backOff(sent, "down", nowMs);
    if (!hasAnswered || !isSuspect) return { result: "unanswered", settlement: undefined, reason };
    if (this.retriedNear(known.retriedAtMs) === 1 && !(isCut && known.hasCompany)) {
      return { result: "failed", settlement: { type: "nack", delayMs: undefined, reason }, reason };
    }
    known.isApart = true;
    return { result: "unanswered", settlement: this.spread(), reason };
  }

  /** The number of suspects that were sent at about this time. */
  private retriedNear(atMs: number): number {
    return [...this.returned.values()].filter(({ retriedAtMs }) => Math.abs(retriedAtMs - atMs) < TOGETHER_MS).length;
  }

  /** A random delay that is likely to part the suspects. */
  private spread(): Deferral {
    const spanMs = Math.min(this.returned.size * SPREAD_MS, 4 * limits.maxPushBackOffMs);
    return { type: "defer", delayMs: TOGETHER_MS + Math.floor(this.random() * spanMs) };
  }

  private remember(message: number): Returned {
    const { returned } = this;
    const known = returned.get(message) ?? {
      isSuspect: false,
      isApart: false,
      wasCut: false,
      hasCompany: false,
      retriedAtMs: -Infinity,
      throttledAt: undefined,
      waitsAlone: false,
    };
    returned.delete(message);
    returned.set(message, known);
    for (const oldest of returned.keys()) {
      if (returned.size <= limits.maxPushConcurrency) break;
      returned.delete(oldest);
    }
    return known;
  }

  /** The requests that were under way together raise the pause only once. */
  private backOff(sent: Sent, state: "throttled" | "down", nowMs: number): void {
    if (sent.backOffs !== this.backOffs) return;
    this.backOffs++;
    this.state = state;
    this.backOffMs = Math.min(limits.maxPushBackOffMs, 2 * this.backOffMs || FIRST_BACK_OFF_MS);
    this.resumeAtMs = Math.max(this.resumeAtMs, nowMs + this.backOffMs * (1 - this.random() / 4));
  }
}

/** `Retry-After` is seconds or a date. A date counts from the reply's own, because the two clocks may differ. */
function retryAfterMs(value: string = "", date: string = ""): number {
  const waitMs = NUMBER.test(value) ? Number(value) * 1000 : Date.parse(value) - (Date.parse(date) || Date.now());
  return waitMs > 0 ? Math.min(waitMs, limits.maxPushPauseMs) : 0;
}
