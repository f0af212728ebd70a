/** The `cluster` commands. */
import { buildRouteMap } from "@stricli/core";
import type { clusterStatus } from "../../api/cluster.ts";
import { addNode } from "../../api/members.ts";
import type { OperationOutput } from "../../api/operation.ts";
import { isLoopback, readHostPort } from "../../api/text/addresses.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { memberUrl } from "../../library/client/member-url.ts";
import { nodeLimits } from "../../node/limits.ts";
import type { NodeTarget } from "../../node/server/plumbing/outgoing/node-client.ts";
import { ANSWER_MS, chooseNode, firstNode } from "../support/cluster/choose-node.ts";
import { CliError } from "../support/cli-error.ts";
import { queryStatus, submitChange } from "../support/cluster/cluster-client.ts";
import { isSilent, surveyCluster } from "../support/cluster/survey.ts";
import type { ClusterTarget } from "../support/cluster/target.ts";
import { exitCode } from "../support/exit-code.ts";
import { fieldParser, optionalFlag, switchFlag } from "../support/definition/flags.ts";
import { pause } from "../support/pause.ts";
import { plain } from "../support/streams/output.ts";
import { weakQueuesOf } from "../support/cluster/queue-replicas.ts";
import { clusterReplicasCommand } from "./cluster/replicas.ts";
import { validatorWarning } from "./cluster/validator-warning.ts";
import { clientCommand } from "../support/definition/client-command.ts";

const REPEAT_MS = 500;
const LEDGER_COST =
  "If the node is a validator of the ledger, the command says how many faults the ledger still tolerates, and how to repair it. It refuses to take the ledger's quorum away.";
const acceptLossFlag = switchFlag("Go on although the ledger loses its quorum");

const clusterAddCommand = clientCommand({
  brief: "Add a node to the cluster",
  details: [
    "The first node to join with this name becomes a learner, and votes once it has caught up. A node started " +
      "with --join adds itself.",
  ],
  json: "{status, node_id, replica, next_replica, members}",
  args: [
    {
      brief: "Name of the new node",
      placeholder: "NODE",
      parse: fieldParser("NODE", () => addNode.input.shape.node_id),
    },
    {
      brief: "Its peer address",
      placeholder: "HOST:PEERPORT",
      parse: fieldParser("HOST:PEERPORT", () => addNode.input.shape.peer_address),
    },
  ],
  async run(context, node, address) {
    const target = await chooseNode(context.target());
    const added = await submitChange(target, "cluster.add", { node_id: node, peer_address: address });
    const { status, node_id: id, replica } = added;
    const text =
      status === "unchanged"
        ? plain`${id} was already added as replica ${replica}`
        : plain`${id} was added as replica ${replica}: start it with --join ${await joinUrl(target)} and an empty --data`;
    context.print(added, `${text}\n`);
    const weakness = await queryStatus(target, ANSWER_MS).then(weakQueuesOf, () => "");
    if (weakness !== "") context.warn(weakness.trimEnd());
  },
});

const clusterRemoveCommand = clientCommand({
  brief: "Remove a node from the cluster",
  details: [
    "A leader transfers leadership first. The removed node exits with 78, and its data directory cannot be " +
      "reused. The request is refused for the last node, if too few others are connected, or while the node " +
      "runs and no other has its ledger entries.",
    "Keep the data directory of a validator that is down or runs without its keys, because it may have the " +
      "only copy of some ledger entries.",
    LEDGER_COST,
  ],
  json: "{status, node_id, replica}",
  args: [{ brief: "Node to remove", placeholder: "NODE" }],
  flags: {
    wait: switchFlag("Keep trying while the node hands over its queues, for up to an hour"),
    acceptLoss: acceptLossFlag,
  },
  async run(context, node) {
    const target = await chooseNode(context.target(), node);
    const doubts: string[] = [];
    const intent = { change: "remove", acceptsLoss: context.flags.acceptLoss } as const;
    const warning = await validatorWarning(target, node, intent, (doubt) => doubts.push(doubt));
    const removed = await repeatWhileBusy(
      () => submitChange(target, "cluster.remove", { node_id: node }),
      context.flags.wait ? nodeLimits.maxRemovalWaitMs : 0,
      (reason) => context.process.stderr.write(plain`mufakat: still trying: ${reason}\n`),
    );
    context.process.stderr.write(warning);
    doubts.forEach(context.warn);
    context.print(removed, plain`${removed.node_id} was removed\n`);
  },
});

/**
 * Repeats a change while it fails with `change_under_way`. The cluster abandons a removal that is no longer requested,
 * so the command must keep requesting it.
 */
async function repeatWhileBusy<Result>(
  change: () => Promise<Result>,
  waitMs: number,
  onBusy: (reason: string) => void,
): Promise<Result> {
  const deadlineMs = performance.now() + waitMs;
  for (; ; await pause(REPEAT_MS)) {
    try {
      return await change();
    } catch (error) {
      if (!(error instanceof CliError) || error.code !== "change_under_way" || performance.now() >= deadlineMs)
        throw error;
      onBusy(error.message);
    }
  }
}

const clusterReplaceCommand = clientCommand({
  brief: "Let a node that lost its data rejoin",
  details: [
    "Removes the node's replica and adds a new one. Send this to another node, then start NODE with --join " +
      "and an empty --data. The remaining majority has every acknowledged write.",
    LEDGER_COST,
  ],
  json: '{status, node_id, replica, next_replica, members}, or {status: "unchanged", node_id, replica} with --if-down',
  args: [{ brief: "Node to replace", placeholder: "NODE" }],
  flags: {
    at: optionalFlag(
      "New peer address of the node (default: unchanged)",
      "HOST:PEERPORT",
      fieldParser("--at", () => addNode.input.shape.peer_address),
    ),
    ifDown: switchFlag("Change nothing if the node is up, as it is after an earlier run of this command"),
    acceptLoss: acceptLossFlag,
  },
  async run(context, node) {
    const target = await chooseNode(context.target(), node);
    const replicaUp = context.flags.ifDown ? await replicaIfUp(context.target(), node) : undefined;
    if (replicaUp !== undefined) {
      const text = plain`${node} is up as replica ${replicaUp}, so it was not replaced\n`;
      return context.print({ status: "unchanged", node_id: node, replica: replicaUp }, text);
    }
    const doubts: string[] = [];
    const intent = { change: "replace", acceptsLoss: context.flags.acceptLoss } as const;
    const warning = await validatorWarning(target, node, intent, (doubt) => doubts.push(doubt));
    const replaced = await submitChange(target, "cluster.add", {
      node_id: node,
      replace: true,
      peer_address: context.flags.at,
    });
    context.process.stderr.write(warning);
    doubts.forEach(context.warn);
    const { node_id: id, replica } = replaced;
    const text = plain`${id} can rejoin as replica ${replica}: start it with --join ${await joinUrl(target)} and an empty --data`;
    context.print(replaced, `${text}\n`);
  },
});

/**
 * Returns the node's replica id if the node is up.
 *
 * @throws {CliError} if the node is connected but does not answer. Its state is then unknown, because the connection to
 * a machine that has vanished stays open for seconds.
 */
async function replicaIfUp(target: ClusterTarget, node: string): Promise<number | undefined> {
  const { members } = await surveyCluster(target);
  const found = members.find(({ member }) => member.node_id === node && member.connected);
  if (found === undefined || !isSilent(found)) return found?.member.replica;
  throw new CliError("not_ready", `${node} is still connected, but does not answer: try again in a few seconds.`);
}

const clusterTransferCommand = clientCommand({
  brief: "Transfer Raft leadership to another node",
  details: [
    "Without NODE, picks the node that can take over soonest. Requests wait a few milliseconds during the " +
      "transfer, but do not fail.",
  ],
  json: "{status, leader, term}",
  args: [{ brief: "The new leader", placeholder: "NODE", optional: true }],
  async run(context, node) {
    const target = await chooseNode(context.target());
    const transferred = await submitChange(target, "cluster.transfer", { to: node });
    const { status, leader, term } = transferred;
    const text =
      status === "unchanged"
        ? plain`${leader} is already the leader`
        : plain`${leader} is now the leader, in term ${term}`;
    context.print(transferred, `${text}\n`);
  },
});

type Group = OperationOutput<typeof clusterStatus>["groups"][number];

const clusterRecoverCommand = clientCommand({
  brief: "Recover a queue shard that has lost its majority",
  details: [
    'Use it when "mufakat status" reports a lost majority, after removing or replacing the lost nodes. ' +
      "Without --accept-loss it only lists the surviving replicas. With it, the shard resumes from the most " +
      "up-to-date one: messages stored only on lost nodes are gone, and some acked messages may be redelivered.",
  ],
  json: "{status, shard, node_id}, or {shard, leader, lost} without --accept-loss",
  exitCodes: "0 recovered, 1 not recovered, 69 node unavailable",
  args: [{ brief: "Shard number", placeholder: "SHARD", parse: parseShard }],
  flags: { acceptLoss: switchFlag("Recover even though acknowledged messages may be lost") },
  async run(context, shard) {
    const { acceptLoss } = context.flags;
    const target = context.target();
    if (acceptLoss) {
      const recovered = await submitChange(await chooseNode(target), "cluster.recoverShard", {
        shard,
        accept_loss: true,
      });
      const text = plain`shard ${shard} was recovered from ${recovered.node_id} and is being copied to other nodes\n`;
      context.print(recovered, text);
      return;
    }
    const { status } = await firstNode(target);
    const group = status.groups.find((each) => each.group === shard && each.group > 0);
    if (group === undefined)
      throw new CliError("usage", `there is no shard ${shard}: \`mufakat ring show\` lists them.`);
    context.print({ shard, leader: group.leader, lost: group.lost ?? null }, formatShardSurvey(group));
    context.process.exitCode = exitCode.failure;
  },
});

function parseShard(text: string): number {
  if (/^\d{1,4}$/.test(text)) return Number(text);
  throw new StartError(`"${text}" is not a shard number.`);
}

function formatShardSurvey({ group, leader, lost, voters = [] }: Group): string {
  if (lost === undefined) {
    const state =
      leader === null ? plain`has no leader: start a majority of ${voters.join(", ")}` : plain`is led by ${leader}`;
    return `shard ${group} is not lost: it ${state}\n`;
  }
  const left = lost.map(
    ({ node, last_index: index, last_term: term, is_damaged: isDamaged }) =>
      plain`${node} has it up to entry ${index} of term ${term}${isDamaged ? ", with gaps from a damaged log" : ""}\n`,
  );
  const none = "no replica survives: the shard would start empty\n";
  return (
    `shard ${group} has lost a majority of its replicas\n${left.length === 0 ? none : left.join("")}\n` +
    "Messages stored only on the lost nodes are gone, and some acked messages may be redelivered.\n\n" +
    "Nothing was changed. Add --accept-loss to recover from the most up-to-date replica.\n"
  );
}

export const clusterRoutes = buildRouteMap({
  routes: {
    add: clusterAddCommand,
    remove: clusterRemoveCommand,
    recover: clusterRecoverCommand,
    replace: clusterReplaceCommand,
    replicas: clusterReplicasCommand,
    transfer: clusterTransferCommand,
  },
  docs: { brief: "Add, remove and replace nodes; set the replication factor; transfer leadership" },
});

/** The node's URL for `--join`. The local end of a port forward would be of no use to a node on another machine. */
async function joinUrl(node: NodeTarget): Promise<string> {
  if (!isLocal(new URL(node.url).host)) return node.url;
  const status = await queryStatus(node, ANSWER_MS).catch(() => undefined);
  const address = status?.members.find(({ node_id: id }) => id === status.node_id)?.address;
  return status && address && !isLocal(address) ? memberUrl(address, node.url.startsWith("https:"), status) : node.url;
}

function isLocal(address: string): boolean {
  return isLoopback(readHostPort(address)?.host ?? address);
}
