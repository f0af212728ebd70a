import type { Configuration, EntryKind, GroupId, ReplicaId } from "./types.ts";

/** Tracks the space left in the host's log (rule D9). */
export interface EntryRoom {
  /**
   * Reserves space for an entry being appended. Always succeeds for a `noop`, because a leader cannot serve reads
   * without its term's first entry.
   */
  take(kind: EntryKind, payloadBytes: number): boolean;
}

/** Limits for compaction and snapshot transfer. See `limits`; tests use smaller values. */
export interface SnapshotLimits {
  readonly maxSnapshotChunkBytes: number;
  readonly maxSnapshotWindowBytes: number;
  readonly maxTrailingEntries: number;
  readonly maxHeldEntries: number;
}

export interface RaftOptions {
  readonly group: GroupId;
  readonly self: ReplicaId;
  /**
   * The initial configuration, identical on all its voters. Configurations in the log supersede it. It is empty on a
   * replica that joins later, which learns the membership from the leader's log or snapshot.
   */
  readonly configuration: Configuration;
  /**
   * Election timeouts lie between this value and twice this value. Votes are refused for this long after hearing the
   * leader (rule R1).
   */
  readonly electionTimeoutMs: number;
  readonly heartbeatIntervalMs: number;
  /** The most that one heartbeat round adds to the lease clock. Defaults to two intervals (rule T1). */
  readonly maxLeaseStepMs?: number | undefined;
  /** Returns a uniformly distributed random number in [0, 1). */
  readonly random: () => number;
  readonly maxUncommittedBytes: number;
  readonly maxAppendBytes: number;
  readonly maxInflightAppends: number;
  readonly room: EntryRoom;
  /** Defaults to `limits`. */
  readonly snapshotLimits?: SnapshotLimits;
}
