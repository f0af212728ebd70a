/** The interfaces between the engine and its host, which is the server or the simulator. */
import type { GroupId, NodeFacts, ReplicaId } from "../../core/raft/types.ts";
import type { WriteAheadLog } from "../../core/wal/records.ts";
import type { GroupStop } from "./consensus/group-stop.ts";
import type { DiskState } from "./disk-report.ts";
import type { Clock, PeerNetwork, TurnScheduler } from "./ports.ts";
import type { ShardOptions } from "./shards/shards.ts";
import type { SnapshotEvent, SnapshotDependencies } from "./snapshots/group-snapshots.ts";
import type { SyncTimes } from "./sync-times.ts";
import type { LongTurn } from "./turn-watch.ts";

/** The engine's dependencies, supplied by the server or the simulator. */
export interface EngineDependencies {
  readonly clock: Clock;
  readonly network: PeerNetwork;
  readonly scheduler: TurnScheduler;
  readonly heartbeatIntervalMs: number;
  readonly log: WriteAheadLog;
  readonly snapshots: SnapshotDependencies;
  /** The host records the duration of each log sync here. */
  readonly syncTimes: SyncTimes;
  /** The node id, incarnation and addresses that this node announces to its peers, if any. */
  readonly node?: () => NodeFacts;
  /** Defaults to this release's level. The simulator overrides it to mix two releases. */
  readonly featureLevel?: number;
  readonly shards: ShardOptions;
}

/** The engine's notifications to its host. */
export interface EngineEvents {
  /** Called once, at the first disk error. The node must stop (rule D9). */
  failed(error: Error): void;
  /** `leader` is 0 if unknown. `wasHandedOver`: a leadership transfer caused the change. */
  leaderChanged(group: GroupId, term: number, leader: ReplicaId, wasHandedOver: boolean): void;
  /** This node has started to transfer its leadership. */
  handingOver(group: GroupId, term: number, to: ReplicaId): void;
  /** This node's disk has filled up or has room again. `refusal` is the out-of-space error. */
  diskChanged(state: DiskState, refusal: Error | undefined): void;
  /** Called when a turn of the event loop took longer than its time budget (rule D10). */
  turnTooLong(turn: LongTurn): void;
  /** This node's damaged log again holds every entry that it had acknowledged (rule D7). */
  repaired(group: GroupId, lastIndex: number): void;
  /** The local replica has stopped applying and serving; the node stays up (rules R7, R8). Called once per group. */
  groupStopped(group: GroupId, stop: GroupStop): void;
  /** The peer holds the cluster at `level`, which is below the base level, so this node takes no part (rule R7). */
  peerHeld?(peer: ReplicaId, level: number): void;
  snapshotEvent(group: GroupId, news: SnapshotEvent): void;
}
