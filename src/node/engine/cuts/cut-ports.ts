import type { GroupId, ReplicaId } from "../../../core/raft/types.ts";
import type { AnyGroup } from "../consensus/group-host.ts";
import type { CutStep } from "./cut-messages.ts";

/** What both sides of a cut need from their node. */
export interface CutPorts {
  readonly self: ReplicaId;
  group(group: GroupId): AnyGroup | undefined;
  /** Whether the node is this one, or is connected and knows the messages of a cut. */
  reaches(node: ReplicaId): boolean;
  /** `to` may be this node. */
  send(to: ReplicaId, cut: number, group: GroupId, step: CutStep): void;
}
