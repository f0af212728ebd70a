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
  /** An answer to a request with a higher number shows that the endpoint has worked since this message's trouble. */
  readonly since: number;
  readonly type: Trouble["type"];
  /** The message has used an answer's permit, so its repeated troubles do not pause the push. */
  readonly hasPermit: boolean;
  /** The message's count of misses while the shard's feature level is too low to store it. Otherwise 0. */
  unstoredMisses: number;
}

/**
 * One outage cannot give a message this count, so its further misses need no answers between them. Otherwise a bad
 * message that outlasts the rest of its batch would look like an outage, and be sent as a probe indefinitely.
 */
const ALWAYS_COUNTED_FROM = 5;
const MAX_PERMITS = 100;
/** The share of messages that go first again. With strict turns, a good message could always meet the restart after a bad one. */
const KEPT_TURNS = 0.5;

/**
 * Remembers the messages of one push that came back without a verdict, and tells its {@link Pace} how each request ended
 * (rule U8). Only the leader has this memory, so its successor starts empty.
 */
export class Troubles {
  /** The messages whose open requests are likely to hang: retries, and probes that have timed out before. */
  readonly hanging: Set<number> = new Set();
  /** By message, in the order of their turns as probes. */
  private readonly troubled = new Map<number, Troubled>();
  /** Each answer permits one more message to wait alone. Otherwise a whole backlog could evade the pause of a rate limit. */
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

  /** @param storedMisses the shard's count */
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
    // Without a record, the pace is the only evidence: outside a probe, the endpoint was last known to work.
    const wasAnswered = known === undefined || pace.answered > known.since;
    // A stored count stands in for a lost record. Otherwise each retry would pause the push once after a failover.
    const hasPermit = known === undefined ? misses > 0 : known.hasPermit;
    const isAsBefore = known === undefined ? misses > 0 && isMiss(trouble) : known.type === type;
    const waitsAlone = wasAnswered && isAsBefore && pace.state === "working" && (hasPermit || this.permits > 0);
    if (!waitsAlone) pace.trouble(request, trouble, nowMs, random);
    else if (!hasPermit) this.permits--;
    const mayBeOutage = misses < ALWAYS_COUNTED_FROM && (isProbe || (misses > 0 && !wasAnswered));
    const isCounted = isMiss(trouble) && !mayBeOutage;
    const facts = { misses, isCounted, waitsAlone, isRepeated: known !== undefined && !isProbe, crowd: troubled.size };
    if (type === "unsent") return facts;

    // A miss that does not count keeps `since`, so that an answer during a probe lets the next miss count.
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

  /** Call it after {@link endWithTrouble}, with 0 if the shard stores the count. */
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
