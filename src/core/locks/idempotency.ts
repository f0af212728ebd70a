import { hashText } from "../kernel/hash-table.ts";
import { KeyRecord, KeyTable } from "../machine/deduplication.ts";
import type { OperationId } from "../machine/types.ts";
import { principalId, type Wait } from "./records.ts";
import { changes } from "./transitions.ts";
import { encodedBytes, type StoredResult } from "./results.ts";
import type { Principal } from "./types.ts";

/**
 * An idempotency key. Its record exists as soon as the request is admitted, so that a retry can join a waiting request
 * (rule Q1).
 */
export class LockKey extends KeyRecord {
  /** The number of waiting operations with this key. */
  pending = 0;
  /** The queued request that the waiting operations with this key share. Invariant: defined while `pending` > 0. */
  wait: Wait | undefined = undefined;
  /** The result that retries are answered from; undefined until the request finishes. */
  result: StoredResult | undefined = undefined;
  /** Whether the operation that first got the grant was cancelled. See retries.ts. */
  isFirstGone = false;
  /** The retries that were answered with this key's grant and have not been cancelled. At most `maxToldRetries`. */
  readonly retries: OperationId[] = [];
  /**
   * Whether all attempts were cancelled, and the grant is kept only for a possible retry. The key's deadline then
   * releases the grant instead of expiring the key.
   */
  isKept = false;

  constructor(
    key: string,
    fingerprint: number,
    /** The principal of the original request, if that was an acquire. */
    readonly principal: Principal | undefined,
    serial: number,
  ) {
    super(key, fingerprint, serial);
  }
}

export class LockKeys extends KeyTable<LockKey> {
  /** Indexes {@link LockKey.retries} by ingress and sequence. */
  private readonly byRetry = new Map<string, LockKey>();

  override add(record: LockKey): void {
    super.add(record);
    const { principal } = record;
    if (principal === undefined) return;
    this.transitions.note(changes.keyOf, hashText(principalId(principal)), principal.kind.length);
  }

  override remove(record: LockKey): boolean {
    if (!super.remove(record)) return false;
    for (const { ingress, sequence } of record.retries) this.byRetry.delete(`${ingress}:${sequence}`);
    return true;
  }

  setResult(record: LockKey, result: StoredResult): void {
    record.result = result;
    this.weigh(record, encodedBytes(result));
  }

  /** If the operation was a retry that was answered with an earlier grant, returns that grant's idempotency key. */
  findRetry(ingress: number, sequence: number): LockKey | undefined {
    return this.byRetry.size === 0 ? undefined : this.byRetry.get(`${ingress}:${sequence}`);
  }

  addRetry(record: LockKey, { ingress, sequence }: OperationId): void {
    this.transitions.note(changes.answered, record.serial, ingress, sequence);
    record.retries.push({ ingress, sequence });
    this.byRetry.set(`${ingress}:${sequence}`, record);
  }

  removeRetry(record: LockKey, ingress: number, sequence: number): void {
    this.transitions.note(changes.unanswered, record.serial, ingress, sequence);
    const at = record.retries.findIndex((retry) => retry.ingress === ingress && retry.sequence === sequence);
    record.retries.splice(at, 1);
    this.byRetry.delete(`${ingress}:${sequence}`);
  }
}

/** Whether the request had no effect, so that a retry should execute it again. */
export function hadNoEffect(result: StoredResult): boolean {
  if (result.type !== "error") return false;
  return result.code === "cancelled" || result.code === "limit" || result.code === "stale_operation";
}
