import type { Sha256 } from "../kernel/digest.ts";
import type { Realm } from "./statement.ts";
import type { Batch, DecidedBatch, Outcome, ReplicaId } from "./types.ts";

/** The replicated state machine. It must be deterministic. */
export interface Application {
  /** Number of batches executed so far. */
  readonly executed: number;
  /** The last executed batch changed the validators, so this set executes no later one (rule P6). */
  readonly isEnded: boolean;
  /** Must not throw for any committed batch. */
  execute(body: Batch): Omit<Outcome, "digest">;
  /** The number of the node's last executed bundle, or 0. Execution skips any bundle that is not the next in number. */
  lastBundle(node: ReplicaId): number;
}

/** The node's store of executed batches that a stable checkpoint covers. Lagging replicas catch up from it. */
export interface History {
  read(batch: number): DecidedBatch | undefined;
}

/** Window and batch sizes, which must be equal on all replicas. Production uses `limits`; tests use smaller ones. */
export interface Bounds {
  readonly checkpointEvery: number;
  readonly maxBatchesAhead: number;
  readonly maxBatchesInFlight: number;
  readonly maxBatchBytes: number;
  readonly maxPendingBundles: number;
}

export interface Timing {
  /** How long the primary may leave a node's next bundle unordered before a view change. */
  readonly requestTimeoutMs: number;
  /** A primary with a mean latency below this is never too slow, even if earlier primaries were faster. */
  readonly toleratedWaitMs: number;
  /** After this long without progress, a replica broadcasts its status to trigger retransmission. */
  readonly statusIntervalMs: number;
}

/** Must be deterministic and return 64 bytes. */
export type Sign = (bytes: Uint8Array) => Uint8Array;

export interface ReplicaOptions {
  /** This replica's id. A node that is not a validator, and only follows the set, has an id ≥ `replicas`. */
  readonly self: ReplicaId;
  /** Number of replicas (n). */
  readonly replicas: number;
  readonly realm: Realm;
  readonly sha256: Sha256;
  /** Signs with this replica's key. Undefined while the node lacks that key. */
  readonly sign: Sign | undefined;
  /** The last batch of the previous validator set, if there is one. */
  readonly start?: number;
  /**
   * Whether all validators support changes of the validator set. A set can then end at any batch, so a checkpoint is
   * valid at any batch.
   */
  readonly mayEnd?: () => boolean;
  /** Whether a restore or recovery has ended the ledger, so that no validator signs again. */
  readonly isClosed?: (() => boolean) | undefined;
  readonly application: Application;
  readonly history: History;
  readonly bounds: Bounds;
  readonly timing: Timing;
  /**
   * Set if log records were lost. The replica could contradict its earlier votes, so it never signs again (rule P5).
   */
  readonly observes: boolean;
}
