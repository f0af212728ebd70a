import { nodeLimits } from "../../../limits.ts";

/**
 * Allows a limited number of new locks and sessions while a backlog has used up memory or disk space (rule D12). Their
 * growth is counted from the start of the shortage, because the reserves already cover the state at that moment.
 */
export class LockQuota {
  private recordsAtStart: number | undefined;

  /** Call regularly. It forgets the baseline when a shortage ends, so that the next shortage gets its own. */
  follow(isShort: boolean, records: number): void {
    this.recordsAtStart = isShort ? (this.recordsAtStart ?? records) : undefined;
  }

  /** Call only during a shortage. @param records the size of the control group's state */
  hasRoom(records: number): boolean {
    this.recordsAtStart ??= records;
    return records - this.recordsAtStart < nodeLimits.reservedLockRecords;
  }
}
