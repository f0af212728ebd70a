import { DurationHistogram } from "./duration-histogram.ts";

const FLUSH_BOUNDS_MS = [0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10, 20, 50, 100, 250, 1000];
const REPLICATION_BOUNDS_MS = [0.25, 0.5, 1, 2.5, 5, 10, 25, 50, 100, 250, 500, 1000, 2500, 5000];

/** Plain counters, incremented where the work is done and read by status and metrics. */
export class EngineStatistics {
  elections = 0;
  leaderChanges = 0;
  /** Leadership transfers that this node started, and those after which it was still the leader. */
  transfers = 0;
  transfersFailed = 0;
  /** Configurations that took effect, including those later rolled back. */
  configurationChanges = 0;
  flushes = 0;
  flushedEntries = 0;
  appliedEntries = 0;
  proposals = 0;
  forwarded = 0;
  readRounds = 0;
  /** The total length of the write pauses that this node has requested because its snapshots were behind. */
  writePauseMs = 0;
  /** Local snapshot builds that succeeded and failed. */
  snapshotsTaken = 0;
  snapshotsFailed = 0;
  /** Snapshots from a leader that were installed, and rejections of a snapshot or a chunk. */
  snapshotsInstalled = 0;
  snapshotsRefused = 0;
  /** Bytes of snapshots that this node sent as a leader. */
  snapshotBytesSent = 0;
  /** Entries written while repairing a damaged log. */
  refilledEntries = 0;
  /** The time from the start of a flush until it is durable. */
  readonly flushMs = new DurationHistogram(FLUSH_BOUNDS_MS);
  /** The time from submitting a command on this node until it is committed and applied. */
  readonly replicationMs = new DurationHistogram(REPLICATION_BOUNDS_MS);
}
