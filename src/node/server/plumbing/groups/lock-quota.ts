import { nodeLimits } from "../../../limits.ts";

/**
 * Lets locks and sessions go on while a backlog has used up memory or disk space, but grow only by so much (rule D12). The
 * growth counts from the start of the shortage, because the reserves already allow for the state of that moment.
 */
export class LockQuota {
  private recordsAtStart: number | undefined;

  /** Call regularly, so that a shortage does not inherit the start of an earlier one. */
  follow(isShort: boolean, records: number): void {
    this.recordsAtStart = isShort ? (this.recordsAtStart ?? records) : undefined;
  }

  /** Call only during a shortage. @param records the size of the control group's state */
  hasRoom(records: number): boolean {
    this.recordsAtStart ??= records;
    return records - this.recordsAtStart < nodeLimits.reservedLockRecords;
  }
}
