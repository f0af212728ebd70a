import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import type { AnyGroup } from "../consensus/group-host.ts";
import type { ConsistentSnapshotStep } from "./messages.ts";

/** What the coordinator of a consistent snapshot, and the leaders that it pauses, need from their node. */
export interface ConsistentSnapshotDependencies {
  readonly self: ReplicaId;
  group(group: GroupId): AnyGroup | undefined;
  /** Whether the node is this one, or is connected and knows the messages of a consistent snapshot. */
  reaches(node: ReplicaId): boolean;
  /** `to` may be this node. */
  send(to: ReplicaId, snapshotId: number, group: GroupId, step: ConsistentSnapshotStep): void;
}
