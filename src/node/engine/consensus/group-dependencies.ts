import type { Raft } from "../../../core/raft/raft.ts";
import type { GroupId, NodeFacts, ReplicaId } from "../../../core/raft/types.ts";
import type { WriteAheadLog } from "../../../core/wal/records.ts";
import type { DiskWatch } from "../disk-watch.ts";
import type { HealthWatch } from "../health/health-watch.ts";
import type { PeerMessage } from "../peer-messages.ts";
import type { ShardLeader } from "../shards/shard-reports.ts";
import type { SnapshotEvent, SnapshotDependencies } from "../snapshots/group-snapshots.ts";
import type { EngineStatistics } from "../statistics.ts";
import type { FeatureLevels } from "./feature-levels.ts";
import type { GroupStop } from "./group-stop.ts";
import type { Acceptance } from "./membership-change.ts";

/** Decisions about one group that depend on the others (rule R6). `Shards` implements and documents them. */
export interface ShardPolicy {
  leaderOutside(shard: { readonly group: GroupId; readonly raft: Raft }): ShardLeader | undefined;
  announcesLeaving(group: GroupId): boolean;
  mayLeave(group: GroupId, replica: ReplicaId, isLost: boolean): boolean;
  promotesLearners(group: GroupId): boolean;
  acceptLoss(group: GroupId): Acceptance | undefined;
}

/** The engine services that a group uses. */
export interface GroupDependencies {
  readonly self: ReplicaId;
  readonly statistics: EngineStatistics;
  readonly disk: DiskWatch;
  readonly health: HealthWatch;
  readonly features: FeatureLevels;
  readonly log: WriteAheadLog;
  readonly snapshots: SnapshotDependencies;
  nowMs(): number;
  /** Requests a turn. */
  wake(): void;
  /** Reports that a group has a new configuration. */
  clusterChanged(): void;
  /** Adds the message to this turn's frame for the peer. */
  send(peer: ReplicaId, message: PeerMessage): void;
  /** Nodes that frames can be sent to. */
  peers(): Iterable<ReplicaId>;
  isConnected(peer: ReplicaId): boolean;
  /** When the peer's last message was read, or 0. */
  heardAtMs(peer: ReplicaId): number;
  /** Discards the messages that the peer has not received yet, and connects again. */
  resetConnection(peer: ReplicaId): void;
  readonly shards: ShardPolicy;
  /** The node id, incarnation and addresses that this node or a connected peer announces in its handshake. */
  announced(replica: ReplicaId): NodeFacts | undefined;
  /** Reports a new leader (0 if unknown) or term. `wasHandedOver`: a leadership transfer caused it. */
  leaderChanged(group: GroupId, term: number, leader: ReplicaId, wasHandedOver: boolean): void;
  /** Reports that this leader has started a transfer. */
  handingOver(group: GroupId, term: number, to: ReplicaId): void;
  /** Reports, once, that this replica has stopped applying and serving. */
  groupStopped(group: GroupId, stop: GroupStop): void;
  snapshotEvent(group: GroupId, news: SnapshotEvent): void;
  /** Replaces the group's host with one that has no log or state. */
  renew(group: GroupId): void;
  /** Stops the node after a disk failure (rule D9). */
  fail(error: Error): void;
}
