import type { Caller } from "../caller.ts";
import type { MufakatError } from "../errors.ts";

/** A key, or the keys of a batch. A batch counts as one key, because its failure does not say which key was slow. */
export type Keys = string | readonly string[];

/** The default `timeoutMs` with `failOpen`, and the time for one attempt of a probe. */
export const FAIL_OPEN_MS = 1_000;
/**
 * How many slow keys count as an outage: `SLOW_KEYS_ALONE` while no other key gets an answer, otherwise `SLOW_KEYS`.
 */
const SLOW_KEYS_ALONE = 3;
const SLOW_KEYS = 32;

/**
 * A circuit breaker, which decides which calls with `failOpen` skip the cache. A key whose call has failed is *slow*,
 * and only its own calls skip the cache. If the cluster does not answer, or several keys are slow, there is an
 * *outage*, and all keys skip the cache. A read in the background decides when each state ends.
 *
 * `ConnectionWatch` cannot decide this, because the cache can be down while the cluster answers.
 */
export class CacheBreaker {
  private outage: MufakatError | undefined;
  private readonly slow = new Map<string, MufakatError>();
  private isProbing = false;
  private isQueryingCluster = false;
  /** When the cache last answered for any key, and when the cluster last showed that it has a leader. */
  private answeredAtMs = Number.NEGATIVE_INFINITY;
  private aliveAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly caller: Caller) {}

  /**
   * Returns the reason why a call for the key must skip the cache, if there is one. `Caller.outage` alone is not
   * enough, because it detects unresponsive nodes much later than this class.
   */
  causeFor(keys: Keys): MufakatError | undefined {
    const cause = this.outage ?? this.slow.get(idOf(keys)) ?? this.caller.outage;
    if (this.outage !== undefined) void this.probe(keys);
    return cause;
  }

  /** Sends a request of a call with `failOpen`. If the key must skip the cache, it fails at once with the cause. */
  async guard<Reply>(keys: Keys, timeoutMs: number, request: () => Promise<Reply>): Promise<Reply> {
    const { clock, isClosing } = this.caller;
    const cause = isClosing ? undefined : this.causeFor(keys);
    if (cause !== undefined) throw cause;
    const sinceMs = clock.monotonicMs();
    const stopWatching = this.watch(timeoutMs / 2);
    try {
      const reply = await request();
      this.answered(clock.monotonicMs());
      return reply;
    } catch (error) {
      if ((error as MufakatError).retryable) this.failed(keys, error as MufakatError, sinceMs);
      else this.answered(clock.monotonicMs());
      throw error;
    } finally {
      stopWatching();
    }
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
    return this.caller.clock.after(delayMs, () => void this.queryCluster());
  }

  /** @param sinceMs when the call began to wait */
  failed(keys: Keys, error: MufakatError, sinceMs: number): void {
    const id = idOf(keys);
    if (this.slow.has(id)) return;
    const hasAnswered = this.answeredAtMs >= sinceMs;
    const isAlive =
      hasAnswered || this.aliveAtMs >= sinceMs || /^(home_unreachable|store_unavailable)$/.test(error.code);
    if (isAlive && this.slow.size + 1 < (hasAnswered ? SLOW_KEYS : SLOW_KEYS_ALONE)) {
      this.slow.set(id, error);
      void this.read(keys).then(() => this.slow.delete(id));
    } else {
      this.outage = error;
      void this.probe(keys);
    }
  }

  private async queryCluster(): Promise<void> {
    if (this.isQueryingCluster) return;
    const { caller } = this;
    this.isQueryingCluster = true;
    await caller.call("cluster.status", {}, { timeoutMs: FAIL_OPEN_MS, retryMs: 0 }).then(
      () => (this.aliveAtMs = caller.clock.monotonicMs()),
      () => {},
    );
    this.isQueryingCluster = false;
  }

  private async probe(keys: Keys): Promise<void> {
    if (this.isProbing) return;
    this.isProbing = true;
    this.outage = await this.read(keys);
    this.isProbing = false;
  }

  /**
   * Tests whether the cache answers. A permanent refusal counts as an answer, so that the next call reports the
   * refusal.
   *
   * @returns the error, if it is retryable
   */
  private read(keys: Keys): Promise<MufakatError | undefined> {
    const { caller } = this;
    const options = { attemptMs: FAIL_OPEN_MS, repeatable: true };
    const reading: Promise<unknown> =
      typeof keys === "string"
        ? caller.call("cache.read", { key: keys }, options)
        : caller.call("cache.batch", { operations: keys.map((key) => ({ op: "get", key })) }, options);
    return reading.then(
      () => undefined,
      (error: MufakatError) => (error.retryable ? error : undefined),
    );
  }
}

function idOf(keys: Keys): string {
  return typeof keys === "string" ? keys : keys.join("\n");
}
