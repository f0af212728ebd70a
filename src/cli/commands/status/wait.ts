/** `status --wait-for`. Runbooks use it before destructive steps, so a condition that is unknown counts as not met. */
import { CliError } from "../../support/cli-error.ts";
import { firstNode } from "../../support/cluster/choose-node.ts";
import { type ClusterStatus, queryStatus } from "../../support/cluster/cluster-client.ts";
import { expectedFailure, isSilent, SLOW_ANSWER_MS, type Survey, surveyCluster } from "../../support/cluster/survey.ts";
import type { ClusterTarget } from "../../support/cluster/target.ts";
import { pause } from "../../support/pause.ts";

type Group = ClusterStatus["groups"][number];

const POLL_MS = 500;
const PROGRESS_MS = 10_000;
/**
 * How long the cluster must look healthy. A node needs 6 s to notice a silent peer (see `peerTimings`), so one healthy
 * status proves little.
 */
const STEADY_MS = 7_000;

/** The start of an unbroken series of polls in which the cluster looked healthy. */
interface Steady {
  readonly replicas: string;
  /** The commit index by group. Every replica must reach it by the end of the series. */
  readonly committed: readonly number[];
  readonly sinceMs: number;
}

/**
 * Waits until the cluster is healthy with `size` members. A cluster that looks healthy at the deadline still gets
 * {@link STEADY_MS} to show that it stays so.
 *
 * @throws {CliError} that names what is missing
 */
export async function waitForCluster(
  target: ClusterTarget,
  size: number,
  timeoutMs: number,
  onProgress: (missing: string) => void,
): Promise<Survey> {
  const startMs = performance.now();
  let progressAtMs = startMs;
  let steady: Steady | undefined;
  for (; ; await pause(POLL_MS)) {
    let missing: string[];
    let failure: CliError | undefined;
    try {
      const { node, status: local } = await firstNode(target, undefined, (each) => queryStatus(each, SLOW_ANSWER_MS));
      // Confirm with a linearizable read. A local read may miss a membership change that another node has confirmed.
      const status =
        listMissing(local, size).length > 0 ? local : await queryStatus(node, SLOW_ANSWER_MS, "linearizable");
      missing = listMissing(status, size);
      if (missing.length === 0) {
        if (steady?.replicas !== replicasOf(status)) steady = undefined;
        if (steady !== undefined && performance.now() - steady.sinceMs < STEADY_MS) continue;
        const survey = await surveyCluster(target);
        const views = [survey.firstStatus, ...survey.answering.map((each) => each.status)];
        const committed: readonly number[] = steady?.committed ?? [];
        const faults = views.flatMap((view) => [...listMissing(view, size), ...listLagging(view, committed)]);
        missing = [...new Set([...listSilent(survey), ...faults])];
        if (missing.length === 0 && steady !== undefined) return survey;
        steady = {
          replicas: replicasOf(status),
          committed: highestCommits([status, ...views]),
          sinceMs: performance.now(),
        };
        if (missing.length === 0) continue;
      }
    } catch (error) {
      failure = expectedFailure(error);
      if (failure.code !== "unreachable") throw failure;
      missing = [failure.message.replace(/\.$/, "")];
    }
    steady = undefined;
    const nowMs = performance.now();
    if (nowMs - startMs >= timeoutMs) {
      const message = `the cluster has not settled within ${timeoutMs / 1000} s: ${missing.join("; ")}.`;
      throw new CliError(failure?.code ?? "not_ready", message, { details: { reasons: missing } });
    }
    if (nowMs - progressAtMs < PROGRESS_MS) continue;
    progressAtMs = nowMs;
    onProgress(missing.join("; "));
  }
}

function replicasOf({ members }: ClusterStatus): string {
  return members.map(({ replica }) => replica).join();
}

/** The highest commit index of each group. Only replicas count, because other nodes report 0 or a stale index. */
function highestCommits(views: readonly ClusterStatus[]): number[] {
  const highest: number[] = [];
  for (const { group, role, commit_index: index } of views.flatMap(({ groups }) => groups)) {
    if (role !== "none") highest[group] = Math.max(highest[group] ?? 0, index);
  }
  return highest;
}

function listSilent({ firstStatus, members }: Survey): string[] {
  return members
    .filter(isSilent)
    .map(({ member }) => `${member.node_id} answers neither directly nor through ${firstStatus.node_id}`);
}

/**
 * Lists why the cluster is not healthy yet. If members have faults, only those faults are listed, because each would
 * also appear as a fault of most shards.
 */
function listMissing(
  { node_id: own, members, groups, expected_nodes: expected }: ClusterStatus,
  size: number,
): string[] {
  const names = members.map(({ node_id: id }) => id);
  const missing = members.flatMap(({ node_id: id, role, connected }) => {
    if (role === "leaving") return `${id} is still leaving`;
    if (expected?.includes(id) === true) return `${id} has not joined yet (it needs --join and an empty --data)`;
    if (!connected) return `${own} has no connection to ${id}`;
    return role === "voter" ? [] : `${id} does not vote yet`;
  });
  if (names.length !== size)
    missing.unshift(`the number of members is ${names.length} (${names.join(", ")}), not ${size}`);
  if (missing.length > 0) return missing;
  return groups.flatMap((group) => {
    const fault = describeFault(group, group.group === 0 ? names : group.ring_order, own);
    return fault === undefined ? [] : `${groupName(group)} ${fault}`;
  });
}

/**
 * @param wanted the nodes that should hold the group's replicas. A move that has not begun shows only as a difference
 * between these nodes and the current ones.
 */
function describeFault(group: Group, wanted: readonly string[] | undefined, own: string): string | undefined {
  const { voters = [], learners = [], in_sync: inSync } = group;
  if (group.stopped !== undefined) return `has stopped on ${own}`;
  if (group.repair !== undefined) return `is being repaired on ${own}`;
  if (group.leader === null) return group.lost === undefined ? "has no leader" : "has lost its majority";
  if (group.transferring_to !== undefined) return "is changing its leader";
  if (inSync === undefined) return "has no report from its leader";
  if (wanted === undefined || wanted.length !== group.replicas_wanted) return "has no placement yet";
  if (learners.length > 0 || voters.toSorted().join() !== wanted.toSorted().join()) {
    return `is moving to ${wanted.toSorted().join(", ")}`;
  }
  const behind = voters.filter((id) => !inSync.includes(id));
  return behind.length === 0 ? undefined : `is not in sync on ${behind.join(", ")}`;
}

/**
 * Lists the replicas that have not reached the `earlier` commit indexes. `in_sync` cannot tell this, because it lists a
 * replica as soon as the replica has reached its leader's term.
 */
function listLagging({ node_id: own, members, groups }: ClusterStatus, earlier: readonly number[]): string[] {
  return groups.flatMap((group, at) => {
    const committed = earlier[group.group] ?? 0;
    const behind = members.filter(({ node_id: id, match_index: matched }) =>
      id === own
        ? group.role !== "none" && group.applied_index < committed
        : at === 0 && (matched ?? committed) < committed,
    );
    return behind.map(({ node_id: id }) => `${groupName(group)} is not in sync on ${id}`);
  });
}

function groupName({ group }: Group): string {
  return group === 0 ? "the control group" : `shard ${group}`;
}
