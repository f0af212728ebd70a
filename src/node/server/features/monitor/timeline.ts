import type { nodeTimeline } from "../../../../api/monitor.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { GroupStatus, MemberStatus } from "../../plumbing/groups/control-group.ts";

type TimelineEvent = OperationOutput<typeof nodeTimeline>["events"][number];
type Change = Omit<TimelineEvent, "id" | "at_ms">;

export interface Observation {
  readonly nodeId: string;
  readonly members: readonly Pick<MemberStatus, "nodeId" | "connected" | "disk">[];
  readonly groups: readonly Pick<GroupStatus, "group" | "leader" | "term" | "stopped" | "repair">[];
  readonly ledger?:
    | { readonly view: number; readonly primary: string; readonly byzantine_nodes: readonly string[] }
    | undefined;
}

/** The latest elections and faults, found by comparing each observation of the node with the previous one. */
export class Timeline {
  readonly events: TimelineEvent[] = [];
  lastId = 0;
  private previous: Observation | undefined;

  observe(now: Observation, atMs: number): void {
    const before = this.previous ?? { ...now, members: [], groups: [] };
    const start: Change[] = this.previous === undefined ? [{ kind: "started", node: now.nodeId }] : [];
    this.previous = now;
    for (const change of [
      ...start,
      ...memberChanges(before, now),
      ...groupChanges(before, now),
      ...ledgerChanges(before, now),
    ]) {
      this.events.push({ id: ++this.lastId, at_ms: atMs, ...change });
      if (this.events.length > limits.maxTimelineEvents) this.events.shift();
    }
  }
}

function* memberChanges(before: Observation, now: Observation): Iterable<Change> {
  for (const { nodeId: node, connected, disk } of now.members) {
    const old = before.members.find(({ nodeId }) => nodeId === node);
    if (node !== now.nodeId && connected !== (old?.connected ?? false))
      yield { kind: connected ? "connected" : "disconnected", node };
    if (disk !== undefined && (disk === "ok") !== ((old?.disk ?? "ok") === "ok"))
      yield { kind: disk === "ok" ? "disk_ok" : "disk_full", node };
  }
  for (const { nodeId: node } of before.members) {
    if (!now.members.some(({ nodeId }) => nodeId === node)) yield { kind: "removed", node };
  }
}

function* groupChanges(before: Observation, { groups, nodeId: node }: Observation): Iterable<Change> {
  for (const [at, { group, leader, term, stopped, repair }] of groups.entries()) {
    const old = before.groups[at];
    if (leader === undefined && old?.leader !== undefined) yield { kind: "leaderless", group };
    if (leader !== undefined && (leader !== old?.leader || term !== old.term))
      yield { kind: "elected", node: leader, group, term };
    if (stopped !== undefined && old?.stopped === undefined) yield { kind: "stopped", node, group };
    if ((repair === undefined) !== (old?.repair === undefined))
      yield { kind: repair === undefined ? "repaired" : "repairing", node, group };
  }
}

function* ledgerChanges({ ledger: before }: Observation, { ledger: now }: Observation): Iterable<Change> {
  if (before === undefined || now === undefined) return;
  if (now.view !== before.view) yield { kind: "primary", node: now.primary, term: now.view };
  for (const node of now.byzantine_nodes) if (!before.byzantine_nodes.includes(node)) yield { kind: "convicted", node };
}
