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
  /** The message's count of misses before this request. */
  readonly misses: number;
  /** The push was paused when the request began. */
  readonly isProbe: boolean;
}

interface Troubled {
  /**
   * The number of requests begun when the trouble was recorded. An answer to a request with a higher number shows that
   * the endpoint has worked since.
   */
  readonly since: number;
  readonly type: Trouble["type"];
  /**
   * Whether the message has used a permit (see `Troubles.permits`), so that its repeated troubles do not pause the
   * push.
   */
  readonly hasPermit: boolean;
  /** The message's count of misses while the shard's feature level is too low to store it. Otherwise 0. */
  unstoredMisses: number;
}

/**
 * From this miss count on, every miss counts, even during a suspected outage. A single outage cannot raise a count this
 * high, so the message is probably at fault. Otherwise a bad message that is the last one left would look like an
 * outage, and be sent as a probe indefinitely.
 */
const ALWAYS_COUNTED_FROM = 5;
const MAX_PERMITS = 100;
/**
 * The probability that a message keeps its place in the order of probes after a trouble, instead of moving to the back.
 * In a strict rotation, a good message could always be sent just after a bad one has crashed the endpoint.
 */
const KEPT_TURNS = 0.5;

/**
 * Remembers the messages of one push whose requests ended without a verdict, and tells its {@link Pace} how each
 * request ended (rule U8). From that history it judges whether a trouble is the message's fault or an outage. This
 * state is not replicated, so a new leader starts empty. `retry-decision.ts` defines the terms.
 */
export class Troubles {
  /** The messages whose open requests are likely to hang: retries, and probes that have timed out before. */
  readonly hanging: Set<number> = new Set();
  /** The messages that have had a trouble, by message number, in the order of their turns as probes. */
  private readonly troubled = new Map<number, Troubled>();
  /**
   * Each verdict earns a permit, which lets one more message be delayed on its own instead of pausing the push. Without
   * this limit, a whole backlog could keep hitting a rate-limited endpoint without ever causing a pause.
   */
  private permits = 0;

  constructor(private readonly pace: Pace) {}

  get isBlank(): boolean {
    return this.troubled.size === 0;
  }

  /** The messages that a probe should pass over. */
  get tried(): number[] {
    return [...this.troubled.keys()].slice(-limits.maxPushConcurrency);
  }

  /** The messages whose next request would be in {@link hanging}, except for the retries that the shard knows. */
  get likelyToHang(): number[] {
    const found = [...this.troubled].filter(([, known]) => this.mayHang(known.unstoredMisses, known));
    return found.slice(-limits.maxPushConcurrency).map(([message]) => message);
  }

  /** Records the start of a request. @param storedMisses the miss count that the shard has stored for the message */
  begin(message: number, storedMisses: number, nowMs: number): Try {
    const { pace } = this;
    const known = this.troubled.get(message);
    const misses = Math.max(storedMisses, known?.unstoredMisses ?? 0);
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
    // Whether the endpoint has answered any request since this message's last trouble. Assume so if none is recorded:
    // unless this is a probe, the endpoint was last known to work.
    const wasAnswered = known === undefined || pace.answered > known.since;
    // A new leader has no records, so a stored miss count stands in for one. Otherwise each retry would pause the push
    // once after a failover.
    const hasPermit = known === undefined ? misses > 0 : known.hasPermit;
    const isAsBefore = known === undefined ? misses > 0 && isMiss(trouble) : known.type === type;
    const waitsAlone = wasAnswered && isAsBefore && pace.state === "working" && (hasPermit || this.permits > 0);
    if (!waitsAlone) pace.trouble(request, trouble, nowMs, random);
    else if (!hasPermit) this.permits--;
    const mayBeOutage = misses < ALWAYS_COUNTED_FROM && (isProbe || (misses > 0 && !wasAnswered));
    const isCounted = isMiss(trouble) && !mayBeOutage;
    const facts = { misses, isCounted, waitsAlone, isRepeated: known !== undefined && !isProbe, crowd: troubled.size };
    if (type === "unsent") return facts;

    // An uncounted miss leaves `since` unchanged, so that an answer which arrived during the probe still lets the next
    // miss count.
    const isRenewed = known === undefined || isCounted || (wasAnswered && type === "throttled");
    if (random() >= KEPT_TURNS) troubled.delete(message);
    troubled.set(message, {
      since: isRenewed ? pace.begun : known.since,
      type,
      hasPermit: waitsAlone || hasPermit,
      unstoredMisses: known?.unstoredMisses ?? 0,
    });
    if (troubled.size > nodeLimits.maxPushTroubled) this.forget(troubled.keys().next().value ?? 0);
    return facts;
  }

  /**
   * Keeps a miss count that the shard cannot store. Call it after {@link endWithTrouble}, with 0 if the shard stores
   * it.
   */
  keepUnstored(message: number, misses: number): void {
    const known = this.troubled.get(message);
    if (known !== undefined) known.unstoredMisses = misses;
  }

  /** Call it for a message that will not come back. */
  forget(message: number): void {
    this.troubled.delete(message);
  }

  private mayHang(misses: number, known: Troubled | undefined): boolean {
    return isRetry({ misses }) || (this.pace.state !== "working" && known?.type === "late");
  }
}
