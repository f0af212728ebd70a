import type { Caller } from "../caller.ts";
import type { MufakatError } from "../errors.ts";

/** The default `timeoutMs` with `failOpen`, and the time for one attempt of a probe. */
export const FAIL_OPEN_MS = 1_000;
/**
 * The numbers of slow keys that count as an outage. `SLOW_KEYS_ALONE` applies while no other key gets an answer, and
 * `SLOW_KEYS` otherwise.
 */
const SLOW_KEYS_ALONE = 3;
const SLOW_KEYS = 32;

/**
 * Decides which calls with `failOpen` skip the cache. A key whose call has failed is *slow*, and only its own calls
 * skip the cache. If the cluster does not answer, or several keys are slow, there is an *outage*, and all keys skip the
 * cache. A read in the background decides when each state ends.
 */
export class Outages {
  private outage: MufakatError | undefined;
  private readonly slow = new Map<string, MufakatError>();
  private isProbing = false;
  private isAskingCluster = false;
  /** When the cache last answered for any key, and when the cluster last showed that it has a leader. */
  private answeredAtMs = Number.NEGATIVE_INFINITY;
  private aliveAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly caller: Caller) {}

  /**
   * Returns the reason why a call for the key must skip the cache, if there is one. `Caller.outage` alone is not
   * enough, because it detects unresponsive nodes much later than this class.
   */
  causeFor(key: string): MufakatError | undefined {
    const cause = this.outage ?? this.slow.get(key) ?? this.caller.outage;
    if (this.outage !== undefined) void this.probe(key);
    return cause;
  }

  answered(nowMs: number): void {
    this.answeredAtMs = nowMs;
  }

  /**
   * Asks for the cluster's status after `delayMs`, so that {@link failed} can tell a slow key from an outage.
   *
   * @returns a function that cancels the timer
   */
  watch(delayMs: number): () => void {
    return this.caller.clock.after(delayMs, () => void this.askCluster());
  }

  /** @param sinceMs when the call began to wait */
  failed(key: string, error: MufakatError, sinceMs: number): void {
    if (this.slow.has(key)) return;
    const hasAnswered = this.answeredAtMs >= sinceMs;
    const isAlive =
      hasAnswered || this.aliveAtMs >= sinceMs || /^(home_unreachable|store_unavailable)$/.test(error.code);
    if (isAlive && this.slow.size + 1 < (hasAnswered ? SLOW_KEYS : SLOW_KEYS_ALONE)) {
      this.slow.set(key, error);
      void this.read(key).then(() => this.slow.delete(key));
    } else {
      this.outage = error;
      void this.probe(key);
    }
  }

  private async askCluster(): Promise<void> {
    if (this.isAskingCluster) return;
    const { caller } = this;
    this.isAskingCluster = true;
    await caller.call("cluster.status", {}, { timeoutMs: FAIL_OPEN_MS, retryMs: 0 }).then(
      () => (this.aliveAtMs = caller.clock.monotonicMs()),
      () => {},
    );
    this.isAskingCluster = false;
  }

  private async probe(key: string): Promise<void> {
    if (this.isProbing) return;
    this.isProbing = true;
    this.outage = await this.read(key);
    this.isProbing = false;
  }

  /**
   * Tests whether the cache answers. A permanent refusal counts as an answer, so that the next call reports it.
   *
   * @returns the error, if it is retryable
   */
  private read(key: string): Promise<MufakatError | undefined> {
    return this.caller.call("cache.read", { key }, { attemptMs: FAIL_OPEN_MS }).then(
      () => undefined,
      (error: MufakatError) => (error.retryable ? error : undefined),
    );
  }
}
