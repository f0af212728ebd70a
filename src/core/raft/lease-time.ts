/**
 * A group's lease clock (rule T1). It advances only while heartbeat rounds confirm that a majority follows the leader.
 * Pauses, partitions and restarts stop it, so such events can lengthen a lease but never shorten one.
 */
export class LeaseTime {
  private valueMs: number;
  /** The term of the leader that `valueMs` came from. */
  private term: number;
  /** The local time up to which this leader has advanced lease time; undefined if the clock is not running here. */
  private countedToMs: number | undefined;
  /** The latest observed local time. */
  private localMs = 0;
  /** The lease time that this leader last stamped on an entry, and the local time at which it did so. */
  private stampMs: number | undefined;
  private stampedAtMs = 0;

  /**
   * @param initialMs the lease time of the last log entry; `term` is that entry's term
   * @param maxStepMs the most that one confirmed round adds: two heartbeat intervals
   */
  constructor(
    initialMs: number,
    term: number,
    private readonly maxStepMs: number,
  ) {
    this.valueMs = initialMs;
    this.term = term;
  }

  /**
   * Stops the clock while the leader has no disk space to append keepalives. Otherwise every session would expire as
   * soon as space is freed (rules R9, T1).
   */
  halted = false;
  /** Stops the clock while a backup pauses the leader, so that the pause shortens no lease (rule M3). */
  paused = false;

  /** The current lease time, rounded down because state machines use only integers. */
  get nowMs(): number {
    return Math.floor(this.valueMs);
  }

  /** The term of the leader that the current value came from. */
  get sourceTerm(): number {
    return this.term;
  }

  get running(): boolean {
    return this.countedToMs !== undefined;
  }

  /** Adopts a value received from the leader of `term`. */
  heard(leaseTimeMs: number, term: number): void {
    if (term > this.term || leaseTimeMs > this.valueMs) this.valueMs = leaseTimeMs;
    this.term = term;
  }

  /**
   * A new leader resumes from its last entry's lease time, or a later value heard from that entry's leader. It ignores
   * values from other leaders, even larger ones (rule T1). Otherwise a lease could expire early: A reaches 100 s, which
   * only B hears; C is elected, resumes at 96 s and grants a lease until 97 s; B then succeeds C and would jump to 100
   * s.
   */
  resume(term: number, last: { readonly term: number; readonly leaseTimeMs: number }): void {
    if (this.term !== last.term || this.valueMs < last.leaseTimeMs) this.valueMs = last.leaseTimeMs;
    this.term = term;
  }

  /** Records the current local time. */
  observe(localMs: number): void {
    if (localMs > this.localMs) this.localMs = localMs;
  }

  /** Starts the clock. Called when the new leader's no-op has committed. */
  start(): void {
    this.countedToMs = this.localMs;
    this.stampMs = undefined;
  }

  stop(): void {
    this.paused = false;
    this.countedToMs = undefined;
    this.stampMs = undefined;
  }

  /** A majority confirmed a round whose heartbeats left at `sentAtMs`. */
  confirmed(sentAtMs: number): void {
    if (this.countedToMs === undefined || sentAtMs <= this.countedToMs) return;
    if (!this.halted && !this.paused) {
      const nextMs = this.valueMs + Math.min(sentAtMs - this.countedToMs, this.maxStepMs);
      this.valueMs = Math.min(nextMs, this.mostAt(sentAtMs));
    }
    this.countedToMs = sentAtMs;
  }

  /**
   * The lease time for an entry appended now. Never decreases.
   *
   * Leases start at this stamp, so it must not lag behind by the unconfirmed heartbeat rounds, as {@link nowMs} does: a
   * 100 ms lease with a 60 ms old stamp would expire after 40 ms. After a stamp, lease time runs no faster than local
   * time. Committing the entry serves as the majority's confirmation.
   */
  stamp(): number {
    if (this.countedToMs === undefined) return this.nowMs;
    const sinceMs = this.halted ? 0 : this.localMs - this.countedToMs;
    const aheadMs = Math.min(Math.max(0, sinceMs), this.maxStepMs);
    const valueMs = Math.ceil(Math.min(this.valueMs + aheadMs, this.mostAt(this.localMs)));
    this.stampMs = Math.max(valueMs, this.stampMs ?? 0);
    this.stampedAtMs = this.localMs;
    return this.stampMs;
  }

  /** The upper bound on lease time at `localMs`: the newest entry's stamp plus the local time since then. */
  private mostAt(localMs: number): number {
    if (this.stampMs === undefined) return Number.POSITIVE_INFINITY;
    return this.stampMs + Math.max(0, localMs - this.stampedAtMs);
  }
}
