/**
 * `full`: the log's next segment could not be allocated, and the rest of the current one is reserved for keepalive,
 * release, cancel and time entries (rule R9). `exhausted`: that reserve is used up too, and only terms, votes and a new
 * leader's no-op are written (rule D9).
 */
export type DiskState = (typeof diskStates)[number];

/** Codes on the wire: append only, never renumber. */
export const diskStates = ["ok", "full", "exhausted"] as const;

/**
 * The state of the free space that a node reserves so that its queues can still be drained (rule D12).
 *
 * - `kept`: more than the reserve is free.
 * - `reached`: only the reserve is free.
 * - `refusing`: only the reserve is free, and all nodes therefore refuse new data, except locks.
 * - `spent`: so little of the reserve is left that they refuse new locks too.
 */
export type ReserveState = (typeof reserveStates)[number];

/** Codes on the wire: append only, never renumber. */
export const reserveStates = ["kept", "reached", "refusing", "spent"] as const;

/** A node's report to its peers about its disk. */
export interface DiskReport {
  readonly state: DiskState;
  /** The median duration of recent fdatasyncs in µs, or 0 if there are too few samples. */
  readonly medianSyncUs: number;
  /** Absent for `kept`. */
  readonly reserve?: ReserveState | undefined;
}
