import { MufakatError } from "./errors.ts";

/** What a second attempt does if the first one took effect. */
export type Repetition = "read" | "deduplicated" | "harmless" | "unsafe";

const FIRST_PAUSE_MS = 20;
const MAX_PAUSE_MS = 500;
/** Another node may not have these errors, but waiting a few seconds will not cure them. */
const LASTING = /^(internal|disk_full|store_full|no_ledger|cannot_sign|quorum_at_risk)$/;
/** A node that has returned one of these errors will probably return it again, and take just as long to do so. */
const STEADY = /^(no_leader|feature_level)$/;
/**
 * These errors come from a state machine, which answers a deduplicated retry with the first attempt's result. So they
 * are definite even after an attempt with an unknown outcome.
 */
const DECIDED = /^(not_held|not_owner|lock_held|stale_token|stale_attempt|deadlock|session_expired)$/;

/**
 * The retry rules, applied to the failed attempts of one call. Times count from the start of the call.
 *
 * A temporary failure is retried until the deadline, unless an attempt may have taken effect and repeating it is
 * unsafe. Once an attempt's outcome is unknown, a later refusal does not make the call's outcome definite (rule Q2).
 */
export class Retries {
  private count = 0;
  private readonly tried = new Set<object | undefined>();
  private unknown: MufakatError | undefined;
  private refusal: MufakatError | undefined;
  private lastDurationMs = 0;

  constructor(
    private last: MufakatError,
    private readonly repetition: Repetition,
    private readonly deadlineMs: number,
    private readonly retryMs: number,
  ) {}

  /** @param node undefined if no node could be reached */
  record(error: MufakatError, node: object | undefined, durationMs: number): void {
    this.count++;
    this.tried.add(node);
    this.last = error;
    this.lastDurationMs = durationMs;
    if (error.outcome === "unknown" && this.repetition !== "read") this.unknown = error;
    // A node without a ledger says nothing about the request, so a validator's refusal is the one to report.
    if (error.status !== undefined && !(error.code === "no_ledger" && this.refusal)) this.refusal = error;
  }

  /** @returns the pause before the next attempt, or undefined if the call has failed */
  pauseMs(elapsedMs: number, jitter: number): number | undefined {
    if (!this.last.retryable || (this.unknown !== undefined && this.repetition === "unsafe")) return undefined;
    if (!this.mayTry(undefined, elapsedMs)) return undefined;
    const pauseMs = Math.min(MAX_PAUSE_MS, FIRST_PAUSE_MS * 2 ** (this.count - 1)) * (0.5 + jitter / 2);
    return elapsedMs + pauseMs + FIRST_PAUSE_MS < this.deadlineMs ? pauseMs : undefined;
  }

  /** Each node may be tried once until the deadline. It is tried again only if that has a chance to succeed. */
  mayTry(node: object | undefined, elapsedMs: number): boolean {
    if (!this.tried.has(node)) return elapsedMs < this.deadlineMs;
    const { code } = this.last;
    // Retry only if there is time for another equally slow refusal. A timeout would turn a definite failure into an
    // unknown outcome.
    const neededMs = STEADY.test(code) ? this.lastDurationMs : 0;
    return elapsedMs < this.retryMs && elapsedMs + neededMs < this.deadlineMs && !LASTING.test(code);
  }

  /**
   * The error to throw for the call. An earlier unknown outcome takes precedence, or a later node's `no_leader` would
   * hide that the earlier attempt may still take effect.
   */
  failure(): MufakatError {
    const { last, unknown } = this;
    if (last.retryable && unknown !== undefined) {
      const message = `${unknown.message} The request may have taken effect, or still may.`;
      return unknown.status === undefined ? new MufakatError("outcome_unknown", message, unknown) : unknown;
    }
    const error = last.retryable ? (this.refusal ?? last) : last;
    const isDecided = this.repetition === "deduplicated" && DECIDED.test(error.code);
    const outcome = unknown === undefined || isDecided ? "definite" : "unknown";
    // The attempts of a broken link share one error, so it must not be changed.
    return error.outcome === outcome
      ? error
      : Object.assign(new MufakatError(error.code, error.message, error), { outcome });
  }
}

/**
 * Whether the error ends a worker or a listener, as a revoked token does. Some errors are not marked retryable, but can
 * be temporary: a full shard, or a proxy's reply.
 */
export function isPermanent({ retryable, code }: MufakatError): boolean {
  return !retryable && !/^(limit|bad_reply|wrong_cluster)$/.test(code);
}
