import { ChurnMap } from "../../../core/kernel/churn.ts";
import type { Sender } from "../../../core/kernel/interrupt.ts";
import { checkIngress, checkProposal, LEADER_OVERLOADED, type Priority, type Refusal } from "../../admission.ts";

/** One attempt to get an operation into the log. The payload is opaque to the leader; a refusal quotes the ids. */
export interface Proposal {
  readonly ingress: number;
  readonly sequence: number;
  /** Increases with every proposal from the ingress. The leader uses it to drop duplicates and delayed copies. */
  readonly attempt: number;
  readonly reserved: boolean;
  readonly payload: Uint8Array;
  /** Set if the operation could overwrite a later write of its client. This field is not forwarded to the leader. */
  readonly sender?: Sender | undefined;
}

export interface RefusedAttempt {
  readonly sequence: number;
  readonly attempt: number;
}

/** Codes on the wire: append only, never renumber. */
export const proposalRefusals = ["notLeader", "overloaded", "diskFull"] as const;
export type ProposalRefusal = (typeof proposalRefusals)[number];

/** The commands and codecs that {@link Ingress} needs from a state machine. */
export interface OperationProtocol<Command, Result> {
  encode(envelope: {
    ingress: number;
    sequence: number;
    floor: number;
    idempotencyKey: string | undefined;
    command: Command;
  }): Uint8Array;
  /** Registers this process. The state machine executes none of its operations before that (rule Q1). */
  readonly register: Command;
  cancel(ingress: number, sequence: number): Command;
  /**
   * Whether the state machine rejected the operation because this process is not registered, or because its sequence
   * number is too old to be deduplicated.
   */
  isStale(result: Result): boolean;
  /** Encodes results for nodes that are not voters of the group. Omitted if every node has a replica. */
  readonly encodeResult?: (result: Result) => Uint8Array;
  /** @throws {DecodeError} */
  readonly decodeResult?: (bytes: Uint8Array) => Result;
}

/** Why an operation has no result. Only `outcome_unknown` leaves open whether it took effect. */
export type Failed =
  | { readonly failure: "no_leader" | "outcome_unknown" | "disk_full" }
  | { readonly failure: "limit"; readonly refusal: Refusal };
export type OperationFailure = Failed["failure"];

/** `sent`: the leader may have the proposal. `unsent`: the next `pump` retries it. Other values are refusals. */
export type AttemptResult = "sent" | "unsent" | Exclude<ProposalRefusal, "notLeader">;
type Propose = (operation: Proposal) => AttemptResult;

/** Called exactly once with the operation's result or failure, unless the operation is abandoned first. */
export type Settle<Result> = (end: { result: Result } | Failed) => void;

export interface OperationOptions {
  readonly idempotencyKey?: string | undefined;
  /** May use the tenth of every limit that is reserved for renewals and releases (rule R9). */
  readonly reserved?: boolean;
  /**
   * The operation may acquire a lock or a place among its waiters, which must be released if its client leaves
   * (rule L7).
   */
  readonly cancellable?: boolean;
  /** How long the operation may wait in the state machine, in ms of lease time. */
  readonly waitMs?: number;
  /**
   * Tells whether the client may have timed out and written again. The operation is then no longer proposed, because it
   * could overwrite the newer value (rule Q5). Do not set it for an operation that may wait in the state machine.
   */
  readonly sender?: Sender | undefined;
}

interface PendingOperation<Result> extends Proposal {
  attempt: number;
  readonly settle: Settle<Result> | undefined;
  /** Cleared once it has been called, so that it runs at most once. */
  onQueued: (() => void) | undefined;
  readonly onProposed: (() => void) | undefined;
  readonly cancellable: boolean;
  readonly sender: Sender | undefined;
  readonly createdAtMs: number;
  /** When the operation was submitted or last resumed. */
  sinceMs: number;
  readonly waitMs: number;
  /**
   * The operation was waiting in the state machine, and is being proposed again because its final outcome may have been
   * missed.
   */
  resumed: boolean;
  /** The numbers of the attempts that may have reached a log, because they were sent and not refused. */
  readonly open: number[];
  /** When to propose again if there is still no outcome. */
  retryAtMs: number;
  /** The leader's latest refusal. */
  refusal: Failed | undefined;
}

/** How long a request waits for a leader, even a request with no wait time of its own. */
export const LEADER_WAIT_MS = 5_000;
/** An operation without an outcome is proposed again, under its id, after this long. */
const REPROPOSE_MS = 1_000;
/**
 * The retry delay grows by `REPROPOSE_MS` for each this many bytes of payload. Otherwise copies of large entries would
 * swamp a log that is already slow.
 */
const REPROPOSE_BYTES = 256 * 1024;
/** The retry delay after a refusal. It also paces registrations, in case two processes compete for one node id. */
const REFUSED_RETRY_MS = 100;
/**
 * The intervals between timeout checks. Operations that wait in the state machine are many and not urgent, so they are
 * checked less often.
 */
const SWEEP_MS = 50;
const SWEEP_QUEUED_MS = 1_000;
/**
 * An operation that waits in the state machine times out locally this long after its wait should have ended. Lease time
 * pauses during elections.
 */
const WAIT_GRACE_MS = 10_000;

/**
 * The first stage of ingress → router → replica: numbers the operations that clients submit to this node, and tracks
 * each until it settles (rules L7, Q1, Q2). It knows nothing about leaders or peers; the router drains it through
 * {@link pump} and reports back.
 *
 * An operation is *outstanding* until its entry is applied. Meanwhile it is proposed again, under the same id, whenever
 * it may have been lost; the state machine deduplicates. Applying it either settles it or leaves it *queued*, like a
 * waiter for a lock, until a later entry does. A failure is definite only if no attempt can have reached a log.
 * Otherwise it is `outcome_unknown`.
 */
export class Ingress<Command, Result> {
  /** Operations not yet seen applied, in ascending order of sequence. */
  private outstanding = new ChurnMap<number, PendingOperation<Result>>();
  /** Operations that were applied and now wait in the state machine. */
  private readonly queued = new Map<number, PendingOperation<Result>>();
  /** The operations that the next {@link pump} proposes. Invariant: each is also in `outstanding`. */
  private unsent = new Set<PendingOperation<Result>>();
  /** Operations to cancel as soon as there is room. Many clients may disconnect at once. */
  private readonly cancels = new Set<number>();
  private nextSequence = 1;
  private nextAttempt = 1;
  /** Invariant: no operation with a lower sequence is outstanding. */
  private lowest = 1;
  /** The sequence number of the pending operation that registers this process with the state machine, or 0. */
  private registering = 0;
  private registered = false;
  private registerNotBeforeMs = Number.NEGATIVE_INFINITY;
  /**
   * The highest attempt known to have been applied. The connection and the log preserve order, so no earlier attempt is
   * still in flight.
   */
  private arrivedAttempt = 0;
  /**
   * Shows whether outcomes keep arriving. The three fields are the number of outcomes, that number at the last
   * {@link sweep}, and the time at which a sweep last saw it grow.
   */
  private outcomes = 0;
  private sweptOutcomes = 0;
  private lastOutcomeMs = Number.NEGATIVE_INFINITY;
  private lastSweepMs = 0;
  private lastQueuedSweepMs = 0;

  constructor(
    readonly identity: number,
    readonly protocol: OperationProtocol<Command, Result>,
  ) {}

  /** The number of operations that this node has not seen applied, including cancels that are not submitted yet. */
  get outstandingCount(): number {
    return this.outstanding.size + this.cancels.size;
  }

  isOutstanding(sequence: number): boolean {
    return this.outstanding.has(sequence);
  }

  get queuedCount(): number {
    return this.queued.size;
  }

  /** Whether {@link pump} may have something to propose. */
  get hasUnsent(): boolean {
    return !this.registered || this.unsent.size > 0 || this.cancels.size > 0;
  }

  get isWaiting(): boolean {
    return this.hasUnsent || this.outstanding.size > 0;
  }

  get isRegistered(): boolean {
    return this.registered;
  }

  /**
   * @param onQueued called at most once, when the operation has been applied and has to wait in the state machine, such
   * as for a lock
   * @param onProposed called for each attempt that may reach the leader
   * @returns the sequence to pass to {@link abandon}, or undefined if the operation exceeds a limit
   */
  submit(
    command: Command,
    nowMs: number,
    options: OperationOptions,
    settle: Settle<Result> | undefined,
    onQueued?: () => void,
    onProposed?: () => void,
  ): number | undefined {
    const reserved = options.reserved ?? false;
    const overload = this.checkLoad(reserved ? "reserved" : "ordinary");
    if (overload !== undefined) {
      settle?.({ failure: "limit", refusal: overload });
      return undefined;
    }
    const { floor, nextSequence: sequence } = this;
    const { idempotencyKey } = options;
    const payload = this.protocol.encode({ ingress: this.identity, sequence, floor, idempotencyKey, command });
    const oversize = checkProposal(payload.length);
    if (oversize !== undefined) {
      settle?.({ failure: "limit", refusal: oversize });
      return undefined;
    }
    this.nextSequence++;
    const operation: PendingOperation<Result> = {
      ingress: this.identity,
      sequence,
      attempt: 0,
      reserved,
      payload,
      settle,
      onQueued,
      onProposed,
      cancellable: options.cancellable ?? false,
      sender: options.sender,
      createdAtMs: nowMs,
      sinceMs: nowMs,
      resumed: false,
      waitMs: options.waitMs ?? 0,
      open: [],
      retryAtMs: nowMs,
      refusal: undefined,
    };
    this.outstanding.set(sequence, operation);
    this.unsent.add(operation);
    return sequence;
  }

  /** Drops an operation whose client has left, and releases anything that it may hold. */
  abandon(sequence: number, nowMs: number): void {
    const operation = this.outstanding.get(sequence) ?? this.queued.get(sequence);
    if (operation === undefined) return;
    this.forget(operation);
    this.cancel(operation, nowMs);
  }

  /** Cancels an operation whose result could not be delivered to the client. */
  undelivered(sequence: number, nowMs: number): void {
    this.cancels.add(sequence);
    this.submitCancels(nowMs);
  }

  /**
   * Calls `propose` for each operation that is due to be sent.
   *
   * @param isPaused whether writes are paused. Only operations marked `reserved`, such as renewals, are sent then
   */
  pump(nowMs: number, propose: Propose, isPaused = false): void {
    this.register(nowMs);
    this.submitCancels(nowMs);
    if (this.unsent.size === 0) return;
    if (!this.registered) {
      // The state machine refuses everything else until this process is registered.
      const registration = this.outstanding.get(this.registering);
      if (registration !== undefined && this.unsent.delete(registration)) this.offer(registration, nowMs, propose);
      return;
    }
    if (isPaused) {
      const reserved = [...this.unsent].filter((operation) => operation.reserved);
      for (const operation of reserved) if (this.unsent.delete(operation)) this.offer(operation, nowMs, propose);
      return;
    }
    const batch = this.unsent;
    this.unsent = new Set();
    for (const operation of batch) {
      if (this.outstanding.has(operation.sequence)) this.offer(operation, nowMs, propose);
    }
  }

  /** Marks every outstanding operation for resending, after a change of leader, term or connection. */
  repropose(): void {
    this.unsent = new Set(this.outstanding.values());
  }

  /**
   * Called when outcomes may have been missed, for example because a snapshot replaced their entries. Proposes every
   * operation again under its id: finished ones get their cached reply, and waiters keep their place.
   */
  outcomesSkipped(nowMs: number): void {
    this.resume([...this.queued.values()], nowMs);
    this.repropose();
  }

  /**
   * Proposes waiting operations again if their result is overdue. The leader relays an outcome only once, so it may
   * have been lost.
   */
  resendOverdue(nowMs: number): void {
    if (this.queued.size === 0 || nowMs - this.lastSweepMs < SWEEP_MS) return;
    const overdue = [...this.queued.values()].filter(({ createdAtMs, sinceMs, waitMs }) => {
      return nowMs - createdAtMs >= waitMs + REPROPOSE_MS && nowMs - sinceMs >= REPROPOSE_MS;
    });
    if (overdue.length > 0) this.resume(overdue, nowMs);
  }

  private resume(waiting: readonly PendingOperation<Result>[], nowMs: number): void {
    for (const operation of waiting) {
      operation.resumed = true;
      operation.sinceMs = nowMs;
      this.queued.delete(operation.sequence);
      this.unsent.add(operation);
    }
    const resumedEntries = waiting.map((operation) => [operation.sequence, operation] as const);
    this.outstanding = new ChurnMap(
      [...resumedEntries, ...this.outstanding.entries()].toSorted(([one], [other]) => one - other),
    );
  }

  /** Handles attempts that the presumed leader refused. Each operation either fails now or is retried after a delay. */
  refused(attempts: readonly RefusedAttempt[], reason: ProposalRefusal, nowMs: number): void {
    for (const { sequence, attempt } of attempts) {
      const operation = this.outstanding.get(sequence);
      const at = operation?.open.indexOf(attempt) ?? -1;
      if (operation === undefined || at < 0) continue;
      operation.open.splice(at, 1);
      operation.retryAtMs = nowMs + REFUSED_RETRY_MS;
      if (reason !== "notLeader") this.refuse(operation, reason);
    }
  }

  /**
   * Handles an outcome that this replica produced or the leader relayed. An undefined `result` means that the operation
   * waits in the state machine, such as for a lock.
   */
  outcome(sequence: number, result: Result | undefined): void {
    const operation = this.outstanding.get(sequence);
    if (operation !== undefined) {
      // Only outstanding operations show that proposals are getting through; those that wait in the state machine
      // reached the log long ago.
      this.outcomes++;
      // The outcome does not say which attempt was applied, so assume the earliest.
      this.arrivedAttempt = Math.max(this.arrivedAttempt, operation.open[0] ?? 0);
    }
    if (result === undefined) {
      if (operation === undefined) return;
      this.forget(operation);
      operation.resumed = false;
      this.queued.set(sequence, operation);
      operation.onQueued?.();
      operation.onQueued = undefined;
      return;
    }
    if (this.protocol.isStale(result)) {
      if (operation?.resumed === true) {
        this.lost(operation);
        return;
      }
      // A stale result for a finished operation is a late copy and is ignored. For an outstanding one, another process
      // has registered under this node id. Nothing was executed, so register again and retry.
      if (operation !== undefined) this.registerAgain();
      return;
    }
    const ended = operation ?? this.queued.get(sequence);
    if (ended === undefined) return;
    this.forget(ended);
    ended.settle?.({ result });
  }

  /** Handles timeouts and retries. The scan stops at the first recent operation, so it is usually cheap. */
  sweep(nowMs: number): void {
    if (nowMs - this.lastSweepMs < SWEEP_MS) return;
    this.lastSweepMs = nowMs;
    if (this.outcomes > this.sweptOutcomes) this.lastOutcomeMs = nowMs;
    this.sweptOutcomes = this.outcomes;
    for (const operation of this.outstanding.values()) {
      const ageMs = nowMs - operation.sinceMs;
      if (ageMs < SWEEP_MS) break;
      if (ageMs >= LEADER_WAIT_MS && operation.settle !== undefined) this.expire(operation, nowMs);
      else if (nowMs >= operation.retryAtMs && !this.isInFlight(operation, nowMs)) this.unsent.add(operation);
    }
    if (nowMs - this.lastQueuedSweepMs < SWEEP_QUEUED_MS) return;
    this.lastQueuedSweepMs = nowMs;
    for (const operation of this.queued.values()) {
      if (nowMs - operation.createdAtMs >= operation.waitMs + WAIT_GRACE_MS) this.expire(operation, nowMs);
    }
  }

  /** Fails every operation, because the local replica has stopped applying. */
  giveUp(): void {
    this.cancels.clear();
    for (const operation of [...this.outstanding.values(), ...this.queued.values()]) {
      const isDefinite = operation.open.length === 0 && !this.queued.has(operation.sequence);
      this.forget(operation);
      operation.settle?.({ failure: isDefinite ? "no_leader" : "outcome_unknown" });
    }
    this.registered = false;
  }

  /** The lowest sequence number that has not been seen applied, or the next unused number if there is none. */
  private get floor(): number {
    while (this.lowest < this.nextSequence && !this.outstanding.has(this.lowest)) this.lowest++;
    return this.lowest;
  }

  private checkLoad(priority: Priority): Refusal | undefined {
    return checkIngress(this.outstanding.size, this.nextSequence - this.floor, priority);
  }

  private register(nowMs: number): void {
    if (this.registered || this.registering !== 0 || nowMs < this.registerNotBeforeMs) return;
    this.registerNotBeforeMs = nowMs + REFUSED_RETRY_MS;
    const registering = this.submit(this.protocol.register, nowMs, { reserved: true }, (end) => {
      this.registering = 0;
      this.registered = "result" in end;
    });
    this.registering = registering ?? 0;
  }

  private registerAgain(): void {
    if (!this.registered) return;
    this.registered = false;
    this.repropose();
  }

  private offer(operation: PendingOperation<Result>, nowMs: number, propose: Propose): void {
    if (operation.sender?.isLate === true) {
      // The client may have moved on, so send no further attempt. An earlier one may have committed, in which case its
      // outcome can still arrive.
      if (operation.open.length > 0) operation.retryAtMs = Number.POSITIVE_INFINITY;
      else this.expire(operation, nowMs);
      return;
    }
    operation.attempt = this.nextAttempt++;
    operation.retryAtMs = nowMs + REPROPOSE_MS * (1 + Math.floor(operation.payload.length / REPROPOSE_BYTES));
    const tried = propose(operation);
    if (tried === "sent") {
      operation.open.push(operation.attempt);
      operation.onProposed?.();
    } else if (tried === "unsent") this.unsent.add(operation);
    else {
      operation.retryAtMs = nowMs + REFUSED_RETRY_MS;
      this.refuse(operation, tried);
    }
  }

  /**
   * Whether the last attempt is probably just delayed: outcomes keep arriving, and no later attempt has overtaken it.
   * Otherwise a log that lags by seconds under a burst would get every request again each second, and never catch up.
   */
  private isInFlight({ open }: PendingOperation<Result>, nowMs: number): boolean {
    return nowMs - this.lastOutcomeMs < REPROPOSE_MS && (open.at(-1) ?? 0) > this.arrivedAttempt;
  }

  private expire(operation: PendingOperation<Result>, nowMs: number): void {
    this.forget(operation);
    if (operation.open.length > 0) operation.settle?.({ failure: "outcome_unknown" });
    else operation.settle?.(operation.refusal ?? { failure: "no_leader" });
    this.cancel(operation, nowMs);
  }

  /**
   * Fails a waiting operation whose outcome was missed and is no longer cached, and releases anything that it may hold.
   */
  private lost(operation: PendingOperation<Result>): void {
    this.forget(operation);
    operation.settle?.({ failure: "outcome_unknown" });
    if (operation.cancellable) this.cancels.add(operation.sequence);
  }

  /** A refused attempt fails the operation only if no other attempt may have reached a log. */
  private refuse(operation: PendingOperation<Result>, reason: Exclude<ProposalRefusal, "notLeader">): void {
    const failed: Failed =
      reason === "overloaded" ? { failure: "limit", refusal: LEADER_OVERLOADED } : { failure: "disk_full" };
    operation.refusal = failed;
    if (operation.open.length > 0) return;
    // The registration cannot be written, so fail the operations that wait for it instead of letting them time out.
    if (operation.sequence === this.registering && reason === "diskFull") this.refuseUnregistered();
    if (operation.reserved) return;
    this.forget(operation);
    operation.settle?.(failed);
  }

  private refuseUnregistered(): void {
    for (const operation of this.outstanding.values()) {
      if (operation.sequence !== this.registering) this.refuse(operation, "diskFull");
    }
  }

  private cancel({ cancellable, open, sequence }: PendingOperation<Result>, nowMs: number): void {
    if (cancellable && open.length > 0) this.undelivered(sequence, nowMs);
  }

  private submitCancels(nowMs: number): void {
    for (const sequence of this.cancels) {
      if (this.checkLoad("cancel") !== undefined) return;
      this.cancels.delete(sequence);
      this.submit(this.protocol.cancel(this.identity, sequence), nowMs, { reserved: true }, undefined);
    }
  }

  private forget(operation: PendingOperation<Result>): void {
    this.outstanding.delete(operation.sequence);
    this.queued.delete(operation.sequence);
    this.unsent.delete(operation);
  }
}
