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
  readonly settlement: Settlement | undefined;
  readonly reason: string | undefined;
}

/** What was known when a request began. */
export interface Sent {
  readonly message: number;
  /** Numbers the requests in the order in which they began. */
  readonly number: number;
  readonly backOffs: number;
}

const ACKED: Verdict = { result: "acked", settlement: { type: "ack" }, reason: undefined };
const FIRST_BACK_OFF_MS = 250;

/** A proxy gives these when the application behind it does not answer. Those from 520 on are Cloudflare's. */
function isFromProxy(status: number): boolean {
  return status === 502 || status === 504 || (status >= 520 && status <= 527) || status === 530;
}

/**
 * Decides what each reply of one endpoint means for its message and for the following requests (rule U8). It has no clock:
 * `nowMs` is monotonic time.
 */
export class EndpointJudge {
  /** No request starts before this time. */
  resumeAtMs = 0;
  private lastBegun = 0;
  /** The highest number of a request that has ended with the endpoint's own verdict on its message. */
  private lastDecided = 0;
  private backOffs = 0;
  private backOffMs = 0;
  /** The messages that came back without a verdict, least recently tried first, with `lastBegun` if they went unanswered. */
  private readonly returned = new Map<number, number | undefined>();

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

  begin(message: number): Sent {
    return { message, number: ++this.lastBegun, backOffs: this.backOffs };
  }

  /** @param quote returns the start of a body without secrets */
  end(sent: Sent, reply: PushReply, quote: (body: string) => string, nowMs: number): Verdict {
    if ("why" in reply) {
      if (reply.status === "unanswered") return this.unanswered(sent, reply.why, nowMs);
      this.backOff(sent, "down", nowMs);
      return { result: "unsent", settlement: undefined, reason: reply.why };
    }
    const { status } = reply;
    if (status >= 200 && status < 300) return this.decided(sent, ACKED);
    const quoted = status >= 300 && status < 400 ? "redirects are not followed" : quote(reply.body);
    const reason = utf8Prefix(`The endpoint answered ${status}${quoted && `: ${quoted}`}`, limits.maxReasonBytes);
    const fail = (settlement: Settlement): Verdict => this.decided(sent, { result: "failed", settlement, reason });
    if (reply.header(pushHeaders.deadLetter) === "true") return fail({ type: "deadLetter", reason });
    const delay = reply.header(pushHeaders.retryInMs) ?? "";
    if (/^\d+$/.test(delay)) return fail({ type: "nack", delayMs: Math.min(Number(delay), limits.maxDelayMs), reason });
    if (isFromProxy(status)) return this.unanswered(sent, reason, nowMs);
    if (status !== 429 && status !== 503) return fail({ type: "nack", delayMs: undefined, reason });
    this.remember(sent.message, this.returned.get(sent.message));
    this.backOff(sent, "throttled", nowMs);
    this.resumeAtMs = Math.max(
      this.resumeAtMs,
      nowMs + retryAfterMs(reply.header("retry-after"), reply.header("date")),
    );
    return { result: "throttled", settlement: undefined, reason };
  }

  private decided({ message, number, backOffs }: Sent, verdict: Verdict): Verdict {
    this.lastDecided = Math.max(this.lastDecided, number);
    this.returned.delete(message);
    // A slow request from before the outage says nothing about the present.
    if (backOffs === this.backOffs) {
      this.state = "working";
      this.backOffMs = 0;
    }
    return verdict;
  }

  /**
   * The first time is never a failure, because the endpoint may have died just after it answered another request. The
   * message is to blame if it goes unanswered again although a request that began in between was answered.
   */
  private unanswered(sent: Sent, reason: string, nowMs: number): Verdict {
    const last = this.returned.get(sent.message);
    this.remember(sent.message, this.lastBegun);
    if (this.lastDecided <= (last ?? sent.number)) this.backOff(sent, "down", nowMs);
    else if (last !== undefined) {
      return { result: "failed", settlement: { type: "nack", delayMs: undefined, reason }, reason };
    }
    return { result: "unanswered", settlement: undefined, reason };
  }

  private remember(message: number, lastBegun: number | undefined): void {
    const { returned } = this;
    returned.delete(message);
    returned.set(message, lastBegun);
    for (const oldest of returned.keys()) {
      if (returned.size <= limits.maxPushConcurrency) return;
      returned.delete(oldest);
    }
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
  const waitMs = /^\d+(\.\d+)?$/.test(value)
    ? Number(value) * 1000
    : Date.parse(value) - (Date.parse(date) || Date.now());
  return waitMs > 0 ? Math.min(waitMs, limits.maxPushPauseMs) : 0;
}
