import { nodeLimits } from "../../../limits.ts";

/**
 * Allows a limited number of new locks and sessions while a backlog has used up memory or disk space (rule D12). Only
 * those added since the shortage began count, because the reserved memory and disk space already cover the earlier
 * ones.
 */
export class LockQuota {
  private recordsAtStart: number | undefined;

  /** Call regularly. It notes the number of records when a shortage begins, and forgets that number when it ends. */
  follow(isShort: boolean, records: number): void {
    this.recordsAtStart = isShort ? (this.recordsAtStart ?? records) : undefined;
  }

  /** Call only during a shortage. @param records the size of the control group's state */
  hasRoom(records: number): boolean {
    this.recordsAtStart ??= records;
    return records - this.recordsAtStart < nodeLimits.reservedLockRecords;
  }
}
