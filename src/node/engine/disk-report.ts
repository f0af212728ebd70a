/**
 * `full`: the next segment could not be allocated, and the rest of the current one is reserved for keepalive, release,
 * cancel and time entries (rule R9). `exhausted`: that reserve is used up too, and only terms, votes and a new leader's
 * no-op are written (rule D9).
 */
export type DiskState = (typeof diskStates)[number];

/** Codes on the wire: append only, never renumber. */
export const diskStates = ["ok", "full", "exhausted"] as const;

/**
 * `reached`: only the reserve for draining is free. `refusing`: all nodes refuse new data because of
 * that, except locks (rule D12). `spent`: so little of the reserve is left that they refuse new locks too.
 */
export type ReserveState = (typeof reserveStates)[number];

/** Codes on the wire: append only, never renumber. */
export const reserveStates = ["kept", "reached", "refusing", "spent"] as const;

/** A node's report to its peers about its disk. */
export interface DiskReport {
  readonly state: DiskState;
  /** The median duration of recent fdatasyncs in µs, or 0 if there are too few samples. */
  readonly medianSyncUs: number;
  /** Absent for `kept`. Only a cluster at `capability.diskReserve` has another state, and only one at `capability.lockQuota` has `spent`. */
  readonly reserve?: ReserveState | undefined;
}
