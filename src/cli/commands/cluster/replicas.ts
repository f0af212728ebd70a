/** `mufakat cluster replicas` shows and changes the queues' replication factor. */
import { StartError } from "../../../core/kernel/start-error.ts";
import {
  type ReplicaCount,
  replicaChoices,
  replicaCountOf,
  replicasAmong,
} from "../../../core/kernel/replica-count.ts";
import { gainedShards } from "../../../core/ring/placement.ts";
import { nodeLimits } from "../../../node/limits.ts";
import { CliError } from "../../support/cli-error.ts";
import { chooseNode, firstNode } from "../../support/cluster/choose-node.ts";
import { type ClusterStatus, submitChange } from "../../support/cluster/cluster-client.ts";
import { countOf, hasQueuesInRedis, weakQueuesOf } from "../../support/cluster/queue-replicas.ts";
import { surveyCluster } from "../../support/cluster/survey.ts";
import type { ClusterTarget } from "../../support/cluster/target.ts";
import { clientCommand } from "../../support/definition/client-command.ts";
import { switchFlag } from "../../support/definition/flags.ts";
import { pause } from "../../support/pause.ts";
import { plain } from "../../support/streams/output.ts";

const POLL_MS = 500;
const MIB = 2 ** 20;
/**
 * How many copies of a shard's data a new replica has on disk: the snapshot that it was sent, its working copy and the
 * first snapshot that it takes itself.
 */
const COPIES = 3;

interface Progress {
  readonly queue_replicas: ReplicaCount;
  readonly nodes: number;
  readonly shards: number;
  /** The shards whose replicas are all on the intended nodes, and in sync. */
  readonly settled_shards: number;
}

export const clusterReplicasCommand = clientCommand({
  brief: "Show or change the replication factor of queues",
  details: [
    'With "all", queues, jobs and stores survive the same failures as locks, also after the cluster grows. The cluster ' +
      "serves while it copies the queues, and goes on copying after a crash. A change is refused while a node is " +
      "down or lacks space. With queues in Redis, the count applies only to stores.",
  ],
  json: "{queue_replicas, nodes, shards, settled_shards}, and status with COUNT",
  exitCodes: "0 done, 1 refused or --wait timed out, 69 node unavailable",
  args: [{ brief: "3, 5 or all", placeholder: "COUNT", parse: parseCount, optional: true }],
  flags: { wait: switchFlag("Wait until every replica is in sync, for up to an hour") },
  async run(context, count) {
    const target = context.target();
    const changed = count === undefined ? undefined : await change(target, count);
    let { status } = await firstNode(target);
    if (context.flags.wait) {
      status = await untilSettled(target, changed?.queue_replicas, (line) => {
        context.process.stderr.write(plain`mufakat: ${line}\n`);
      });
    }
    const isInRedis = hasQueuesInRedis(status);
    if (isInRedis) context.warn("the queues are kept in Redis, so this count applies only to stores.");
    const progress = progressOf(status, context.flags.wait ? undefined : changed?.queue_replicas);
    const { queue_replicas: now, nodes, shards, settled_shards: settled } = progress;
    const follow = settled < shards ? '; "mufakat cluster replicas --wait" follows the others' : "";
    context.print(
      { ...changed, ...progress },
      `replicas: ${now}, so each ${isInRedis ? "store" : "queue"} is kept on ${replicasAmong(nodes, now)} of ${nodes} nodes\n` +
        `${progressText(progress)}${follow}\n${weakQueuesOf(status, now)}`,
    );
  },
});

function parseCount(text: string): ReplicaCount {
  const choice = replicaChoices.find((each) => each === text.toLowerCase());
  if (choice === undefined) throw new StartError(`COUNT must be 3, 5 or all, not "${text}".`);
  return replicaCountOf(choice);
}

async function change(target: ClusterTarget, count: ReplicaCount) {
  const { firstStatus, answering } = await surveyCluster(target);
  const statuses = answering.map(({ status }) => status);
  if (countOf(firstStatus) !== count) refuseSmallDisks(firstStatus, statuses, count);
  const choice = count as 3 | 5 | "all";
  return submitChange(await chooseNode(target), "cluster.setReplicas", { queue_replicas: choice });
}

/**
 * Refuses the change if the new replicas would fill a node's disk. The cluster itself checks only whether a disk is
 * already full.
 */
function refuseSmallDisks(firstStatus: ClusterStatus, statuses: readonly ClusterStatus[], count: ReplicaCount): void {
  const nodes = firstStatus.members.map(({ node_id: id }) => id);
  const holders = firstStatus.groups.slice(1).map(({ voters = [] }) => voters);
  const gained = gainedShards(nodes, holders, replicasAmong(nodes.length, count));
  const bytesOf = (shard: number): number =>
    Math.max(...statuses.map(({ space }) => space?.shard_bytes[shard - 1] ?? 0));
  const small = statuses.flatMap(({ node_id: id, space, disk_missing_bytes: belowReserve = 0 }) => {
    const shards = gained.get(id);
    if (shards === undefined || space?.spare_bytes === undefined) return [];
    const missingBytes =
      COPIES * shards.reduce((sum, shard) => sum + bytesOf(shard), 0) + belowReserve - space.spare_bytes;
    return missingBytes > 0 ? [{ id, missingMib: Math.ceil(missingBytes / MIB) }] : [];
  });
  if (small.length === 0) return;
  const needs = small.map(({ id, missingMib }) => plain`${missingMib} MiB on ${id}`).join(", ");
  throw new CliError("replicas_refused", `The new replicas need more disk space: ${needs}. Free it, or drain queues.`, {
    details: { reason: "disk", nodes: small.map(({ id }) => id) },
  });
}

/** @param changedTo the count that was just set, which the node may not have applied yet */
function progressOf(status: ClusterStatus, changedTo: ReplicaCount | undefined): Progress {
  const count = changedTo ?? countOf(status);
  const nodes = status.members.length;
  const shards = status.groups.slice(1);
  const settled = shards.filter(({ voters = [], learners = [], in_sync: inSync = [], ring_order: wanted = [] }) => {
    const isPlaced = voters.length === replicasAmong(nodes, count) && learners.length === 0;
    return isPlaced && wanted.every((node) => voters.includes(node)) && voters.every((node) => inSync.includes(node));
  });
  return { queue_replicas: count, nodes, shards: shards.length, settled_shards: settled.length };
}

function progressText({ shards, settled_shards: settled }: Progress): string {
  return `${settled} of ${shards} shards have all their replicas in sync`;
}

/**
 * Waits until every shard's replicas are on the intended nodes and in sync, and reports progress. Tolerates restarts of
 * nodes.
 *
 * @throws {CliError} at the deadline
 */
async function untilSettled(
  target: ClusterTarget,
  changedTo: ReplicaCount | undefined,
  report: (line: string) => void,
): Promise<ClusterStatus> {
  const deadlineMs = performance.now() + nodeLimits.maxRemovalWaitMs;
  let awaited = changedTo;
  for (let reported = ""; ; await pause(POLL_MS)) {
    let line: string;
    try {
      const { status } = await firstNode(target);
      // Once the node has applied our change, use the count that it reports, so that the wait follows later changes.
      if (countOf(status) === awaited) awaited = undefined;
      const progress = progressOf(status, awaited);
      if (progress.settled_shards === progress.shards) return status;
      const down = status.members.filter(({ connected }) => !connected).map(({ node_id: id }) => id);
      line = progressText(progress) + (down.length === 0 ? "" : `; waiting for ${down.join(", ")} to be up`);
    } catch (error) {
      if (!(error instanceof CliError) || error.code !== "unreachable") throw error;
      line = error.message;
    }
    if (performance.now() >= deadlineMs) throw new CliError("not_ready", `The cluster is still copying: ${line}`);
    if (line !== reported) report(line);
    reported = line;
  }
}
