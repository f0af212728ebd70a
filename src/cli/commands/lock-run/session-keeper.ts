import type { Caller } from "../../../library/client/caller.ts";
import { MufakatError } from "../../../library/client/errors.ts";
import type { Output } from "../../../library/client/operations.ts";
import { processName } from "../../../library/client/process-name.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { once } from "../../support/cluster/cluster-client.ts";
import { pause } from "../../support/pause.ts";

export interface KeeperOptions {
  readonly client: Caller;
  readonly ttlMs: number;
  /** The session counts as lost this long before its local deadline, which leaves time to stop the command. */
  readonly graceMs: number;
  /** Deadline for opening the session, by `performance.now()`. */
  readonly untilMs: number;
  readonly signal: AbortSignal;
}

type Grant = Pick<Output<"locks.acquire">, "lock_name">;

const PAUSE_AFTER_FAILURE_MS = 50;
const CLOSE_TIMEOUT_MS = 5_000;
/** The number of attempts to close the session. It bounds how long unresponsive nodes can delay the exit. */
const CLOSE_ATTEMPTS = 3;

/**
 * Renews a session every third of its TTL, and reports it lost before the cluster can expire it.
 *
 * The cluster counts the TTL from when it applies a renewal. This class counts on the local monotonic clock from just
 * before it *sent* the last confirmed renewal, so the local deadline always comes first.
 */
export class SessionKeeper {
  /** Why {@link close} could not end a session that was still alive. */
  closeFailure: MufakatError | undefined;
  private readonly closed = new AbortController();
  private readonly loss = Promise.withResolvers<string>();
  private lossReason: string | undefined;
  private grant: Grant | undefined;
  private readonly stopListening: () => void;

  private constructor(
    private readonly options: KeeperOptions,
    readonly id: string,
    private renewedAtMs: number,
  ) {
    this.stopListening = options.client.on("replaced", () => this.lose(REPLACED));
    void this.renewUntilClosed();
    void this.watchDeadline();
  }

  /**
   * Opens a session and keeps it until it is closed.
   *
   * @throws {MufakatError}
   */
  static async open(options: KeeperOptions): Promise<SessionKeeper> {
    const { client, ttlMs, untilMs, signal } = options;
    // Count from the first attempt, which may have opened the session even if a later one got the reply.
    const startedAtMs = performance.now();
    const retries = { attemptMs: attemptMsOf(ttlMs), retryMs: untilMs - startedAtMs, signal, ...once() };
    const name = processName()
      ?.replaceAll(/[^\w.:-]/g, "_")
      .slice(-limits.maxClientNameBytes);
    const { session: id } = await client.call("sessions.open", { ttl: ttlMs / 1000, name }, retries);
    return new SessionKeeper(options, id, startedAtMs);
  }

  /** Resolves to the reason once the session has expired or may expire within the grace period, unless closed first. */
  get lost(): Promise<string> {
    return this.loss.promise;
  }

  /** Why the session was lost, if it was. Checks the clock directly, because the timer may fire late. */
  get lostBecause(): string | undefined {
    if (performance.now() >= this.givenUpAtMs) this.lose(LATE);
    return this.lossReason;
  }

  /**
   * Makes the loss of this hold count as a loss of the session. An operator can release a hold while its session lives.
   */
  watch(grant: Grant): void {
    this.grant = grant;
  }

  /** Closes the session and releases its locks. @returns false if it had already expired, or lost its watched hold */
  async close(): Promise<boolean> {
    this.closed.abort();
    this.stopListening();
    if (this.lossReason === REPLACED) return false;
    // Closing a lost session is best effort: it only lets waiters proceed sooner.
    const retryMs = this.lossReason === undefined ? Math.min(CLOSE_TIMEOUT_MS, this.options.ttlMs) : 0;
    const attemptMs = attemptMsOf(this.options.ttlMs);
    // Send an idempotency key. Without one, a retry after a lost reply would report the session as expired.
    const retries = { attemptMs, retryMs, timeoutMs: retryMs + CLOSE_ATTEMPTS * attemptMs, ...once() };
    try {
      const { released } = await this.options.client.call("sessions.close", { session: this.id }, retries);
      return this.grant === undefined || released.includes(this.grant.lock_name);
    } catch (error) {
      if (!(error instanceof MufakatError)) throw error;
      if (error.code === "session_expired") return false;
      // After any other failure, the session will expire on its own.
      if (this.lossReason === undefined) this.closeFailure = error;
      return true;
    }
  }

  private get givenUpAtMs(): number {
    return this.renewedAtMs + this.options.ttlMs - this.options.graceMs;
  }

  private async renewUntilClosed(): Promise<void> {
    const { ttlMs } = this.options;
    const { signal } = this.closed;
    while (!signal.aborted) {
      await pause(this.renewedAtMs + ttlMs / 3 - performance.now(), signal);
      if (signal.aborted) return;
      try {
        await this.renew();
      } catch (error) {
        if (!(error instanceof MufakatError)) throw error;
        if (error.code === "session_expired") this.lose("its session has ended");
      }
      await pause(PAUSE_AFTER_FAILURE_MS, signal);
    }
  }

  private async renew(): Promise<void> {
    const { ttlMs, client } = this.options;
    let sentAtMs = this.renewedAtMs;
    const onSend = (): void => void (sentAtMs = performance.now());
    // The retries have no limit of their own. They are aborted when the session is lost or closed.
    const retries = { attemptMs: attemptMsOf(ttlMs), repeatable: true, signal: this.closed.signal, onSend };
    const input = { session: this.id, locks: this.grant && [this.grant.lock_name] };
    const { locks } = await client.call("sessions.renew", input, retries);
    this.renewedAtMs = sentAtMs;
    if (locks?.[0]?.fencing_token === null) this.lose(RELEASED);
  }

  private async watchDeadline(): Promise<void> {
    const { signal } = this.closed;
    while (!signal.aborted && this.lostBecause === undefined) {
      await pause(this.givenUpAtMs - performance.now(), signal);
    }
  }

  private lose(reason: string): void {
    if (this.closed.signal.aborted || this.lossReason !== undefined) return;
    this.lossReason = reason;
    this.loss.resolve(reason);
    // Stop renewing a session that has been given up.
    this.closed.abort();
  }
}

const REPLACED = "the cluster was replaced";
const RELEASED = "it was released";
const LATE = "its session could not be renewed in time";

/** Keeps attempts short enough to try several nodes within one TTL. */
function attemptMsOf(ttlMs: number): number {
  return Math.min(5_000, Math.max(200, ttlMs / 6));
}
