/**
 * Tells a clone of a running peer from the peer's own restart (rule M5). Both have the peer's incarnation, and a new
 * process id.
 *
 * A machine that crashes does not close its connections, so an open connection does not prove that the earlier process
 * still runs. The newcomer therefore waits until that connection has either fallen silent or shown new traffic.
 */

/**
 * For how many keepalive intervals the earlier process must stay responsive before a second one counts as a clone. A
 * connection counts as responsive for up to three intervals after its last traffic.
 */
const PROOF_INTERVALS = 5;

export type ProcessVerdict = "same" | "successor" | "undecided" | "clone";

/** Tracks the processes that claim to be the same peer. */
export class PeerProcesses {
  private admitted: number | undefined;
  private rival: { readonly id: number; intervals: number } | undefined;

  /**
   * @param isAdmittedLive whether the process that was admitted last has a responsive connection
   * @returns "successor" if the caller must close that process's connections
   */
  judge(id: number, isAdmittedLive: boolean): ProcessVerdict {
    const { admitted } = this;
    if (admitted === undefined || id === admitted) {
      this.admitted = id;
      return "same";
    }
    if (!isAdmittedLive) {
      this.admitted = id;
      this.rival = undefined;
      return "successor";
    }
    if (this.rival?.id !== id) this.rival = { id, intervals: 0 };
    return this.rival.intervals < PROOF_INTERVALS ? "undecided" : "clone";
  }

  /** Called every keepalive interval. */
  tick(): void {
    if (this.rival !== undefined) this.rival.intervals++;
  }
}
