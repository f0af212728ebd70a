// Counts how many more node failures each subsystem survives. Each has its own replicas and quorum.
import { callNode, type NodeTarget } from "../../../server/outgoing/node-client.ts";
import type { ClusterStatus } from "../../support/cluster/cluster-client.ts";

const TIMEOUT_MS = 2_000;

/** A negative count is the number of nodes that a quorum lacks. A count is null if it is unknown or does not apply. */
export type SpareNodes = Readonly<Record<"locks" | "cache" | "queues" | "ledger", number | null>>;

export async function countSpareNodes(
  statuses: readonly ClusterStatus[],
  nodes: readonly NodeTarget[],
): Promise<SpareNodes> {
  const [control = null, ...shards] = (statuses[0]?.groups ?? []).map(({ group }) => countSpareVoters(statuses, group));
  const queues = shards.length > 0 && shards.every((count) => count !== null) ? Math.min(...shards) : null;
  return { locks: control, cache: control, queues, ledger: await countSpareValidators(nodes) };
}

export function spareNodesText({ locks, queues, ledger }: SpareNodes): string {
  const lines = [
    ["locks and cache", locks],
    [queues !== null && queues < 0 ? "some or all queues" : "queues", queues],
    ["ledger", ledger],
  ] as const;
  return lines.map(([name, count]) => (count === null ? "" : `${name}: ${describeSpare(count)}\n`)).join("");
}

function describeSpare(count: number): string {
  if (count < 0) return `no quorum until ${-count} more ${count === -1 ? "node is" : "nodes are"} back`;
  return count === 0 ? "no further node may fail" : `${count} further ${count === 1 ? "node" : "nodes"} may fail`;
}

/** Uses the nodes' own view of their peers, because this command may not reach every node that is up. */
function countSpareVoters(statuses: readonly ClusterStatus[], id: number): number | null {
  const views = statuses.flatMap(({ groups }) => groups.filter(({ group }) => group === id));
  // A stopped replica votes but serves nothing, so a count would mislead.
  if (views.some(({ stopped }) => stopped !== undefined)) return null;
  const [newest] = views.toSorted((a, b) => b.term - a.term || b.commit_index - a.commit_index);
  if (newest?.voters === undefined || newest.voters.length === 0) return null;
  const { voters, in_sync: usable = voters } = newest;
  const reached = statuses.map(
    ({ members }) => members.filter((member) => member.connected && usable.includes(member.node_id)).length,
  );
  return Math.max(...reached) - (Math.floor(voters.length / 2) + 1);
}

async function countSpareValidators(nodes: readonly NodeTarget[]): Promise<number | null> {
  const results = await Promise.allSettled(
    nodes.map((node) => callNode(node, "ledger.status", {}, { timeoutMs: TIMEOUT_MS })),
  );
  const counts = results.flatMap((result) =>
    result.status === "fulfilled" && result.value.signs ? [result.value.reachable - result.value.quorum_size] : [],
  );
  return counts.length === 0 ? null : Math.max(...counts);
}
