import type { LedgerRecord } from "./records.ts";
import type { DecidedBatch, ExecutedCertificate, Message, ReplicaId } from "./types.ts";

export interface Outgoing {
  /** `all` includes this replica, which counts its own vote only once it is durable. */
  readonly to: ReplicaId | "all";
  readonly message: Message;
}

/** An executed batch covered by a stable checkpoint. It leaves the replica's memory, and the node stores it. */
export interface SettledBatch extends DecidedBatch {
  readonly batch: number;
  /** The stable checkpoint of a validator set's last batch. Lagging replicas need it to leave that set. */
  readonly final?: ExecutedCertificate | undefined;
}

/**
 * Work for the host, which must keep this order (rule D3):
 *
 * 1. Store the `settled` batches, which are executed and covered by a stable checkpoint.
 * 2. Write `records` in one flush.
 * 3. Once that flush and all earlier ones are durable, send `messages` and call `persisted` with these effects.
 * 4. Report `executed` and `certified` to clients.
 */
export interface Effects {
  readonly records: readonly LedgerRecord[];
  readonly messages: readonly Outgoing[];
  /** Batch numbers, in order. */
  readonly executed: readonly number[];
  /** Outcomes signed by f+1 replicas, so clients need not trust this replica. */
  readonly certified: readonly ExecutedCertificate[];
  readonly settled: readonly SettledBatch[];
}

const NONE: readonly never[] = [];
/** The only empty instance, so callers can compare by identity. */
export const NO_EFFECTS: Effects = { records: NONE, messages: NONE, executed: NONE, certified: NONE, settled: NONE };

export class Outbox {
  private records: LedgerRecord[] = [];
  private messages: Outgoing[] = [];
  private executed: number[] = [];
  private certified: ExecutedCertificate[] = [];
  private settled: SettledBatch[] = [];

  keep(record: LedgerRecord): void {
    this.records.push(record);
  }

  /**
   * Puts a renewal (a rewrite of all live records) before the unflushed records. Recovery ignores everything before a
   * renewal, so appending the renewal would lose unflushed records that the state does not reflect yet.
   */
  keepFirst(records: readonly LedgerRecord[]): void {
    this.records = [...records, ...this.records];
  }

  send(to: ReplicaId | "all", message: Message): void {
    this.messages.push({ to, message });
  }

  hasExecuted(batch: number): void {
    this.executed.push(batch);
  }

  certify(certificate: ExecutedCertificate): void {
    this.certified.push(certificate);
  }

  settle(batch: SettledBatch): void {
    this.settled.push(batch);
  }

  take(): Effects {
    const { records, messages, executed, certified, settled } = this;
    const isEmpty = [records, messages, executed, certified, settled].every(({ length }) => length === 0);
    if (isEmpty) return NO_EFFECTS;
    this.records = [];
    this.messages = [];
    this.executed = [];
    this.certified = [];
    this.settled = [];
    return { records, messages, executed, certified, settled };
  }
}
