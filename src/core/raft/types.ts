import type { ReplicaCount } from "../kernel/replica-count.ts";

/**
 * The types of Raft (Ongaro & Ousterhout, "In Search of an Understandable Consensus Algorithm", 2014;
 * Ongaro, "Consensus: Bridging Theory and Practice", 2014, cited as "thesis").
 */

/** Identifies a consensus group. */
export type GroupId = number;

/** Every node replicates the control group. The shards' group ids come after it. */
export const CONTROL_GROUP: GroupId = 0;

/** Identifies a replica. A small positive integer; 0 means "none". */
export type ReplicaId = number;

export type EntryKind = "noop" | "command" | "time" | "configuration" | "feature" | "roster" | "point";

export interface Entry {
  readonly index: number;
  readonly term: number;
  readonly kind: EntryKind;
  /** The leader's lease time when it appended the entry (rule T1), in ms. Never decreases along the log. */
  readonly leaseTimeMs: number;
  /** Opaque to Raft, except for `configuration`. Empty in `noop` and `time`. */
  readonly payload: Uint8Array;
}

/** The state that must survive a crash, written as one record (rule D1). */
export interface HardState {
  readonly term: number;
  /** The candidate that got this replica's vote in `term`, or 0. */
  readonly vote: ReplicaId;
  /** Present while this replica is being repaired after losing entries that it had acknowledged. */
  readonly floor?: Floor;
}

/**
 * The last index and term of a lost log (rule D7). Until its log reaches this point again, the replica votes as if it
 * still had the lost log and does not count towards commits.
 */
export interface Floor {
  /** {@link UNKNOWN_INDEX} if the index was lost too. `term` is then an upper bound. */
  readonly index: number;
  readonly term: number;
}

/** Greater than any entry's index. */
export const UNKNOWN_INDEX: number = Number.MAX_SAFE_INTEGER;

/** A group's membership. Voters elect and commit; learners receive the log but count towards no quorum (rule R5). */
export interface Configuration {
  /** Empty only on a replica that has not learned the membership yet. */
  readonly voters: readonly ReplicaId[];
  /** Invariant: none of them is a voter. */
  readonly learners: readonly ReplicaId[];
  /** Data that the host needs to reach the members. Opaque to the protocol. */
  readonly facts?: ConfigurationFacts;
  /**
   * For a shard: the control group's log index whose cluster membership this configuration is based on (rule R6).
   * Absent if the configuration does not depend on that membership. Never decreases along a log.
   */
  readonly asOf?: number;
}

export interface ConfigurationFacts {
  /** The next unused replica id. Never decreases, so ids are never reused (rule M1). */
  readonly nextReplica: ReplicaId;
  /** The node of each voter and learner. */
  readonly nodes: ReadonlyMap<ReplicaId, NodeFacts>;
  /** Members about to be removed, if any. Shards no longer add them as replicas (rule R6). */
  readonly leaving?: readonly ReplicaId[];
  /** For each shard that has permanently lost its majority, the latest restart from a surviving replica. */
  readonly revived?: readonly Revival[];
  /** Replaces the replica count that the cluster was created with. */
  readonly replicaCount?: ReplicaCount;
}

/** An operator has accepted the loss of a shard's majority. */
export interface Revival {
  readonly group: GroupId;
  /** At least 1, and higher than in the previous revival. */
  readonly generation: number;
  /** The replica that continues with its own data. */
  readonly replica: ReplicaId;
}

/** The node that holds a replica. */
export interface NodeFacts {
  readonly nodeId: string;
  /** Identifies this incarnation of the node's data directory (rule M1), or 0 if the log has not recorded one yet. */
  readonly incarnation: number;
  readonly peerAddress: NodeAddress;
  /** Undefined until known. */
  readonly clientAddress: NodeAddress | undefined;
}

/** A host without brackets, and a port in 0…65535. */
export interface NodeAddress {
  readonly host: string;
  readonly port: number;
}

/** A position in a log. All fields are 0 before the first entry. */
export interface LogPoint {
  readonly index: number;
  readonly term: number;
  /** The lease time of the entry at `index`. */
  readonly leaseTimeMs: number;
}

/**
 * The metadata of a snapshot: a group's whole state as of one committed entry (Raft §7). The host stores the bytes.
 * Equal metadata implies equal bytes, regardless of which replica wrote them.
 */
export interface Snapshot extends LogPoint {
  /** At least 1. */
  readonly totalBytes: number;
  /** A checksum of the content, in 0…2⁵³−1. */
  readonly digest: number;
  /** The configuration in effect at `index`. */
  readonly configuration: Configuration;
}

export interface Envelope {
  readonly group: GroupId;
  readonly from: ReplicaId;
  readonly to: ReplicaId;
  /** The sender's term, except in {@link PreVoteRequest} and {@link PreVoteReply}. */
  readonly term: number;
}

/**
 * Asks whether an election could be won; `term` is the term of that election: the sender's term plus one (thesis §9.6).
 */
export interface PreVoteRequest extends Envelope {
  readonly type: "preVoteRequest";
  readonly lastIndex: number;
  readonly lastTerm: number;
}

/** If the pre-vote is granted, `term` is the request's term. If it is refused, `term` is the replier's own term. */
export interface PreVoteReply extends Envelope {
  readonly type: "preVoteReply";
  readonly granted: boolean;
}

export interface VoteRequest extends Envelope {
  readonly type: "voteRequest";
  readonly lastIndex: number;
  readonly lastTerm: number;
  /** Set for a leadership transfer. Voters consider the request even if they still hear the leader (rule R1). */
  readonly transfer?: true;
}

export interface VoteReply extends Envelope {
  readonly type: "voteReply";
  readonly granted: boolean;
}

export interface AppendRequest extends Envelope {
  readonly type: "append";
  readonly prevIndex: number;
  readonly prevTerm: number;
  readonly commitIndex: number;
  readonly leaseTimeMs: number;
  readonly entries: readonly Entry[];
}

export interface AppendReply extends Envelope {
  readonly type: "appendReply";
  readonly success: boolean;
  /** Success: the highest index known to equal the leader's log. Failure: the refused `prevIndex`. */
  readonly index: number;
  /** On failure, the follower's term at `hintIndex`. */
  readonly hintTerm: number;
  /** On failure, the largest index at which the logs may agree (Raft §5.3, end). */
  readonly hintIndex: number;
  /** The follower has lost entries, possibly acknowledged ones, and does not count towards commits until repaired. */
  readonly repairing?: true;
}

/** Resets election timers, confirms leadership for reads and carries lease time (rules R3, R4, T1). */
export interface Heartbeat extends Envelope {
  readonly type: "heartbeat";
  /** The round that the reply confirms. Round 0 only updates the commit index and gets no reply. */
  readonly round: number;
  /** Never above the follower's match index. */
  readonly commitIndex: number;
  readonly leaseTimeMs: number;
}

export interface HeartbeatReply extends Envelope {
  readonly type: "heartbeatReply";
  readonly round: number;
}

/** Tells an up-to-date follower to campaign immediately (thesis §3.10). */
export interface TimeoutNow extends Envelope {
  readonly type: "timeoutNow";
}

/**
 * A chunk of a snapshot, for a follower that needs compacted entries (Raft §7). An empty chunk asks how much of the
 * snapshot the follower has.
 */
export interface SnapshotChunk extends Envelope {
  readonly type: "snapshotChunk";
  readonly snapshot: Snapshot;
  /** Where `bytes` begin. Invariant: offset + bytes.length ≤ snapshot.totalBytes. */
  readonly offset: number;
  readonly bytes: Uint8Array;
}

export interface SnapshotReply extends Envelope {
  readonly type: "snapshotReply";
  /** Identifies the snapshot. Within a term there is only one snapshot per index. */
  readonly index: number;
  /** The length of the prefix that is durable on the follower. */
  readonly offset: number;
  /** As in {@link AppendReply}. */
  readonly repairing?: true;
  /**
   * "installed": the follower durably has everything up to `index`, from this snapshot or from its log.
   * "refused": its disk is full or the snapshot failed verification; the leader probes again later.
   */
  readonly state: SnapshotState;
}

export type SnapshotState = "receiving" | "refused" | "installed";

export type Message =
  | PreVoteRequest
  | PreVoteReply
  | VoteRequest
  | VoteReply
  | AppendRequest
  | AppendReply
  | Heartbeat
  | HeartbeatReply
  | TimeoutNow
  | SnapshotChunk
  | SnapshotReply;

export type Role = "follower" | "candidate" | "leader";
