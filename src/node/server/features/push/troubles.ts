import { limits } from "../../../../core/kernel/limits.ts";
import { isRetry } from "../../../../core/queue/retries.ts";
import { nodeLimits } from "../../../limits.ts";
import type { Pace } from "./pace.ts";
import { isMiss, type Trouble, type TroubleFacts } from "./retry-decision.ts";

/** An open request. */
export interface Try {
  readonly message: number;
  /** The request's number from {@link Pace}. */
  readonly request: number;
  /** The message's miss count (see `retry-decision.ts`) before this request. */
  readonly misses: number;
  /** The push was paused when the request began. */
  readonly isProbe: boolean;
}

interface Troubled {
  /**
   * How many requests had begun when this message's failed request was recorded. An answer to a request with a higher
   * number shows that the endpoint has worked since.
   */
  readonly since: number;
  readonly type: Trouble["type"];
  /**
   * Whether the message has used a permit (see `Troubles.permits`), so that its further failed requests delay only this
   * message and do not pause the push.
   */
  readonly hasPermit: boolean;
}

/**
 * Once a message has this many misses (see `retry-decision.ts`), every further miss counts against it, even during a
 * suspected outage. A single outage cannot raise a count this high, so the message is probably at fault. Otherwise a
 * bad message that is the last one left would look like an outage, and be resent indefinitely to test the endpoint.
 */
const ALWAYS_COUNTED_FROM = 5;
const MAX_PERMITS = 100;
/**
 * The probability that a message keeps its place among the messages that take turns to test a paused endpoint, instead
 * of moving to the back after its request has failed. In a strict rotation, a good message could always be sent just
 * after a bad one has crashed the endpoint.
 */
const KEPT_TURNS = 0.5;

/**
 * Remembers the messages of one push whose requests ended without an ack, a nack or a dead letter, and tells its
 * {@link Pace} how each request ended (rule U8). From that history it judges whether such an end (a *trouble*) is the
 * message's fault or an outage. This state is not replicated, so a new leader starts empty. `retry-decision.ts` defines
 * the terms.
 */
export class Troubles {
  /**
   * The messages whose open requests are likely to hang: those with repeated misses (see `retry-decision.ts`), and
   * those that are testing a paused endpoint and have timed out before.
   */
  readonly hanging: Set<number> = new Set();
  /**
   * The messages whose latest request ended in a `Trouble`, by message number, in the order in which they take turns to
   * test a paused endpoint.
   */
  private readonly troubled = new Map<number, Troubled>();
  /**
   * Each ack, nack or dead letter from the endpoint earns a permit, which lets one more failing message be delayed on
   * its own instead of pausing the push. Without this limit, a whole backlog could keep hitting a rate-limited endpoint
   * without ever causing a pause.
   */
  private permits = 0;

  constructor(private readonly pace: Pace) {}

  get isBlank(): boolean {
    return this.troubled.size === 0;
  }

  /** The messages that have already had a `Trouble`, which the next test of a paused endpoint should pass over. */
  get tried(): number[] {
    return [...this.troubled.keys()].slice(-limits.maxPushConcurrency);
  }

  /**
   * The messages whose next request would be in {@link hanging}, except those that the shard can identify by their
   * stored miss count.
   */
  get likelyToHang(): number[] {
    const found = [...this.troubled].filter(([, known]) => this.mayHang(0, known));
    return found.slice(-limits.maxPushConcurrency).map(([message]) => message);
  }

  /** Records the start of a request. @param misses the miss count that the shard has stored for the message */
  begin(message: number, misses: number, nowMs: number): Try {
    const { pace } = this;
    const known = this.troubled.get(message);
    const isProbe = pace.state !== "working";
    if (this.mayHang(misses, known)) this.hanging.add(message);
    const request = pace.begin(isProbe && !isRetry({ misses }) && !this.tried.includes(message), nowMs);
    return { message, request, misses, isProbe };
  }

  endWithVerdict({ message, request }: Try): void {
    this.hanging.delete(message);
    this.forget(message);
    this.permits = Math.min(this.permits + 1, MAX_PERMITS);
    this.pace.answer(request);
  }

  endWithTrouble(begun: Try, trouble: Trouble, nowMs: number, random: () => number): TroubleFacts {
    const { pace, troubled } = this;
    const { message, request, misses, isProbe } = begun;
    const { type } = trouble;
    const known = troubled.get(message);
    this.hanging.delete(message);
    // Whether the endpoint has answered any request since this message's last failed request. Assume so if none is
    // recorded: unless this request was a test during a pause, the endpoint was last known to work.
    const wasAnswered = known === undefined || pace.answered > known.since;
    // A new leader has no history of the message, so treat a stored miss count as such a history. Otherwise each
    // message with earlier misses would pause the push once after a failover.
    const hasPermit = known === undefined ? misses > 0 : known.hasPermit;
    const isAsBefore = known === undefined ? misses > 0 && isMiss(trouble) : known.type === type;
    const waitsAlone = wasAnswered && isAsBefore && pace.state === "working" && (hasPermit || this.permits > 0);
    if (!waitsAlone) pace.trouble(request, trouble, nowMs, random);
    else if (!hasPermit) this.permits--;
    const mayBeOutage = misses < ALWAYS_COUNTED_FROM && (isProbe || (misses > 0 && !wasAnswered));
    const isCounted = isMiss(trouble) && !mayBeOutage;
    const facts = { misses, isCounted, waitsAlone, isRepeated: known !== undefined && !isProbe, crowd: troubled.size };
    if (type === "unsent") return facts;

    // Leave `since` unchanged if this miss did not raise the message's count. An answer that the endpoint gave during
    // this request then still shows that it works, so that the message's next miss counts.
    const isRenewed = known === undefined || isCounted || (wasAnswered && type === "throttled");
    if (random() >= KEPT_TURNS) troubled.delete(message);
    troubled.set(message, {
      since: isRenewed ? pace.begun : known.since,
      type,
      hasPermit: waitsAlone || hasPermit,
    });
    if (troubled.size > nodeLimits.maxPushTroubled) this.forget(troubled.keys().next().value ?? 0);
    return facts;
  }

  /** Discards the history of a message that will not be delivered again. */
  forget(message: number): void {
    this.troubled.delete(message);
  }

  private mayHang(misses: number, known: Troubled | undefined): boolean {
    return isRetry({ misses }) || (this.pace.state !== "working" && known?.type === "late");
  }
}
