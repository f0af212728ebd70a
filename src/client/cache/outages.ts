import type { Caller } from "../caller.ts";
import type { MufakatError } from "../errors.ts";

/** The default `timeoutMs` with `failOpen`, and the time for one attempt of a probe. */
export const FAIL_OPEN_MS = 1_000;
/** This many slow keys at once are an outage. The first number applies while no other key gets an answer. */
const SLOW_KEYS_ALONE = 3;
const SLOW_KEYS = 32;

/**
 * Decides which calls with `failOpen` skip the cache. A key whose call has failed is *slow*, and only its own calls skip
 * the cache. That is an *outage* of all keys if the cluster is silent, or if several keys are slow. A background read
 * ends either.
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

  /** Why a call for the key must not wait for the cache. The caller learns of silent nodes much later than this class. */
  causeFor(key: string): MufakatError | undefined {
    const cause = this.outage ?? this.slow.get(key) ?? this.caller.outage;
    if (this.outage !== undefined) void this.probe(key);
    return cause;
  }

  answered(nowMs: number): void {
    this.answeredAtMs = nowMs;
  }

  /** Asks the cluster for a sign of life after `delayMs`, so that it is known in time. @returns a function to stop that */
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

  /** A lasting refusal counts as an answer, so that the next call reports it. @returns the failure, if it can pass */
  private read(key: string): Promise<MufakatError | undefined> {
    return this.caller.call("cache.read", { key }, { attemptMs: FAIL_OPEN_MS }).then(
      () => undefined,
      (error: MufakatError) => (error.retryable ? error : undefined),
    );
  }
}
