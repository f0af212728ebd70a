import type { limits } from "../kernel/limits.ts";
import type { SnapshotPage } from "../kernel/snapshot-pages.ts";
import type { Deadlines, Timed } from "./deadlines.ts";
import { type IngressRecord, IngressTable, type KeyRecord, type KeyTable } from "./deduplication.ts";
import { TransitionHash } from "./transition-hash.ts";
import type { AdmittedOperation, CommonResult, OperationId, Outcome } from "./types.ts";

/** The types that a subsystem plugs into the machine. They are bundled so that one type parameter carries them all. */
export interface MachineTypes {
  /** The subsystem's own commands, without `registerIngress` and `cancel`. */
  command: { readonly type: string };
  result: { readonly type: string };
  /** The record that a waiting operation belongs to. */
  wait: object;
  /** What an operation obtained and a cancel can revoke. */
  grant: object;
  /** Everything that has a deadline. */
  timed: Timed;
  /** A stored idempotency key. */
  key: KeyRecord;
  /** An idempotency key while its first operation executes. */
  claim: object;
  /** The codes by which the subsystem's state changes enter the state hash. */
  change: number;
  /** The type of the pages in the subsystem's snapshots, or `never` if a snapshot is only bytes. */
  page: SnapshotPage;
}

export type ResultOf<T extends MachineTypes> = T["result"] | CommonResult;
export type IngressOf<T extends MachineTypes> = IngressRecord<ResultOf<T>, T["wait"], T["grant"]>;
export type Emit<T extends MachineTypes> = (outcome: Outcome<ResultOf<T>>) => void;

/** The limits of every machine, plus those named `Own`. They must be equal on all replicas. */
export type MachineLimits<Own extends keyof typeof limits = never> = Readonly<
  Record<
    | Own
    | "maxOperationWindow"
    | "maxIngressNodes"
    | "maxRetiredIngresses"
    | "maxIdempotencyKeys"
    | "idempotencyKeyKeepMs"
    | "maxKeptReplyBytes"
    | "maxExpiriesPerEntry",
    number
  >
>;

/**
 * The state that every machine has. A subsystem extends it with its own tables and writes its commands as functions
 * over it. Those functions answer operations through {@link finish} and {@link suspend}.
 */
export abstract class MachineState<T extends MachineTypes> {
  appliedIndex = 0;
  /** Lease time: the largest value in any applied entry. */
  nowMs = 0;
  /** The number of entries that could not be decoded. */
  undecodable = 0;
  serialCounter = 0;

  /** Code that changes the state must also note the change here (rule R8). */
  readonly transitions = new TransitionHash<T["change"]>();
  readonly ingresses = new IngressTable<IngressOf<T>>();
  abstract readonly keys: KeyTable<T["key"]>;
  abstract readonly deadlines: Deadlines<T["timed"]>;
  abstract readonly limits: MachineLimits;
  /** The feature level, which selects the version of the behaviour that entries have (rule R7). Never decreases. */
  abstract featureLevel: number;

  /** Receives the outcomes of the current entry. */
  emit: Emit<T> = discard;

  nextSerial(): number {
    this.serialCounter += 1;
    return this.serialCounter;
  }

  /** Answers an operation. The result is stored for deduplication, by sequence number and under any idempotency key. */
  finish({ ingress, sequence, key }: AdmittedOperation<T["claim"]>, result: ResultOf<T>): void {
    this.noteOutcome(ingress, sequence, result);
    this.ingresses.find(ingress)?.window.record(sequence, result);
    if (key !== undefined) this.finishKey(key, result);
    this.emit({ ingress, sequence, result });
  }

  /**
   * Marks an operation as waiting, such as for a lock or a message. A later entry must answer it with {@link
   * finishWaiting} (rule L7).
   */
  suspend({ ingress, sequence }: OperationId, wait: T["wait"]): void {
    this.ingresses.find(ingress)?.waiting.set(sequence, wait);
    this.emit({ ingress, sequence });
  }

  finishWaiting(operation: AdmittedOperation<T["claim"]>, result: ResultOf<T>): void {
    this.ingresses.find(operation.ingress)?.waiting.delete(operation.sequence);
    this.finish(operation, result);
  }

  /**
   * Answers a proposal that is not executed. Nothing is stored: either the operation is already known, or every copy of
   * the proposal gets the same refusal.
   *
   * @param result undefined if the operation is still waiting
   */
  reply({ ingress, sequence }: OperationId, result: ResultOf<T> | undefined): void {
    this.noteOutcome(ingress, sequence, result);
    this.emit(result === undefined ? { ingress, sequence } : { ingress, sequence, result });
  }

  /** Keeps an idempotency key for its full retention time, counted from now. */
  retainKey(record: T["key"] & T["timed"]): void {
    this.deadlines.schedule(record, this.nowMs + this.limits.idempotencyKeyKeepMs);
  }

  /** Adds an outcome to {@link transitions}. */
  protected abstract noteOutcome(ingress: number, sequence: number, result: ResultOf<T> | undefined): void;

  /** Stores the result for retries, or frees the key if a retry should execute again. */
  protected abstract finishKey(claim: T["claim"], result: ResultOf<T>): void;
}

export function discard(): void {}
