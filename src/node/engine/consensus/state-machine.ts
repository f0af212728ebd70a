import type { FrozenState, KeptPages, PageFile, SnapshotPiece } from "../../../core/kernel/snapshot-pages.ts";
import type { Outcome } from "../../../core/machine/types.ts";
import type { Entry } from "../../../core/raft/types.ts";

/** Re-exported for the simulator, which may not import `core/machine`. */
export type { Outcome };

/** The messages that a state machine holds, in memory or in pages on disk. */
export interface Backlog {
  readonly messages: number;
  readonly bytes: number;
}

/**
 * A deterministic state machine: the same entries give the same state and the same outcomes on every
 * replica. It sees no clock but the entry's lease time (rules T2, R7).
 */
export interface StateMachine<Result> {
  /** Applies the next entry and emits outcomes in order of effect. Never throws for a decodable entry (rule R7). */
  apply(entry: Entry, emit: (outcome: Outcome<Result>) => void): void;
  /** The earliest lease time at which something expires, in ms, or undefined if nothing is pending. */
  nextDeadlineMs(): number | undefined;
  /**
   * Whether the state depends on elapsed time even without a deadline, as ages and rate windows do. The leader then
   * appends entries that advance lease time regularly (rule T1).
   */
  readonly countsTime?: boolean;
  /** A digest of the whole state, for comparing replicas. */
  digest(): string;
  /**
   * A cheap running hash of everything applied, for comparing live replicas. Once two replicas differ, their hashes
   * stay different (rule R8). An integer in 0…2⁵³−1.
   */
  stateHash(): number;
  /** Increases whenever the definition of {@link stateHash} changes. Only hashes of one formula are comparable. */
  readonly stateHashFormula: number;
  /** The feature level in force, which is part of the replicated state. `feature` entries raise it (rule R7). */
  readonly featureLevel: number;
  /** Whether an entry of an earlier release could not be decoded. The group then stops (rule R7). */
  readonly hasUnreadableEntry?: boolean;
  /**
   * A cheap estimate of the records that {@link snapshot} encodes. It is equal on replicas at the same entry. If it is
   * absent, the snapshots are always built on the worker thread, and never encoded on the event loop.
   */
  readonly records?: number | undefined;
  /** How many of the {@link records} can be encoded in later turns after {@link freeze}, while entries are applied. */
  readonly frozenRecords?: number | undefined;
  /** How many of the {@link records} that are not frozen are only references to a page, and so are cheap to encode. */
  readonly pageRecords?: number | undefined;
  readonly backlog?: Backlog | undefined;
  /** A counter of state changes, used to estimate how long a replay takes. Only differences are meaningful. */
  readonly changes?: number | undefined;
  /** The bytes of clients' data that the state keeps in memory beside its records. */
  readonly bodyBytes?: number | undefined;
  /** The file that holds the state's pages, which are the parts that it does not keep in memory. */
  readonly pageFile?: PageFile | undefined;
  /**
   * The whole state as of the last applied entry, as pages and pieces of at most `limits.maxSnapshotChunkBytes`. No
   * entry may be applied during iteration. Replicas at the same entry produce the same bytes (`snapshotBytes`), whether
   * they got there by replay or from a snapshot.
   */
  snapshot(): Iterable<SnapshotPiece>;
  /** Like {@link snapshot}, for a state that has pages or can be encoded in several turns. */
  freeze?(): FrozenState;
  /**
   * Starts to restore a snapshot. The current state stays in force until {@link StateRestoration.finish}.
   *
   * @param kept the pages for {@link StateRestoration.refer}, held while the state needs them; omit for plain bytes
   */
  restore(kept?: KeptPages): StateRestoration;
  /**
   * Answers a read-only query from a node that is not a voter of the group. Omitted if every node has a replica.
   *
   * @param nowMs lease time
   * @throws {DecodeError}
   */
  answer?(query: Uint8Array, nowMs: number): Uint8Array;
  /** Returns to the empty state. Needed only if a node can leave the group and stay in the cluster. */
  reset?(): void;
  /** Releases any resources other than memory. */
  close?(): void;
}

/** A restore in progress. After an error it is unusable, and the machine is unchanged. */
export interface StateRestoration {
  /**
   * Consumes the next bytes, which may be split anywhere. Takes at most a few ms per 256 KiB.
   *
   * @throws {DecodeError} if the content is malformed
   */
  take(bytes: Uint8Array): void;
  /**
   * Consumes a reference to a page instead of its bytes.
   *
   * @throws {DecodeError} if no page is allowed at this position
   */
  refer(page: number): void;
  /**
   * Replaces the machine's state with the restored one, and notifies observers.
   *
   * @throws {DecodeError} if the content is incomplete
   */
  finish(): void;
}
