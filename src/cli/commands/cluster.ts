/** The `cluster` commands. */
import { buildCommand, buildRouteMap } from "@stricli/core";
import type { clusterStatus } from "../../api/cluster.ts";
import { addNode } from "../../api/members.ts";
import type { OperationOutput } from "../../api/operation.ts";
import { StartError } from "../../kernel/start-error.ts";
import { chooseNode, firstNode } from "../support/choose-node.ts";
import { CliError } from "../support/cli-error.ts";
import { askNode } from "../support/cluster-client.ts";
import type { CliContext } from "../context.ts";
import { exitCode } from "../support/exit-code.ts";
import { type ClientFlags, clusterFlags, fieldParser, jsonFlag, switchFlag } from "../support/flags.ts";
import { help } from "../support/help.ts";
import { jsonText, plain } from "../support/output.ts";
import { clusterTarget } from "../support/target.ts";
import { validatorWarning } from "../support/validator-warning.ts";

const LEDGER_COST =
  "A validator of the ledger never signs again, so the command warns and says what the ledger still tolerates.";

const clusterAddCommand = buildCommand<ClientFlags, [node: string, address: string], CliContext>({
  docs: help({
    brief: "Add a node to the cluster",
    details: [
      "The first node to join with this name becomes a learner, and votes once it has caught up. A node started " +
        "with --join adds itself.",
    ],
    json: "{status, node_id, replica, next_replica, members}",
  }),
  parameters: {
    positional: {
      kind: "tuple",
      parameters: [
        { brief: "Name of the new node", placeholder: "NODE", parse: fieldParser("NODE", addNode.input.shape.node_id) },
        {
          brief: "Its peer address",
          placeholder: "HOST:PEERPORT",
          parse: fieldParser("HOST:PEERPORT", addNode.input.shape.peer_address),
        },
      ],
    },
    flags: { ...clusterFlags, json: jsonFlag },
  },
  async func(flags, node, address) {
    const target = await chooseNode(clusterTarget(flags, this.environment));
    const added = await askNode(target, "cluster.add", { node_id: node, peer_address: address });
    const { status, node_id: id, replica } = added;
    const text =
      status === "unchanged"
        ? plain`${id} was already added as replica ${replica}`
        : plain`${id} was added as replica ${replica}: start it with --join ${target.url} and an empty --data`;
    this.process.stdout.write(flags.json ? jsonText(added) : `${text}\n`);
  },
});

const clusterRemoveCommand = buildCommand<ClientFlags, [node: string], CliContext>({
  docs: help({
    brief: "Remove a node from the cluster",
    details: [
      "A leader transfers leadership first. The removed node exits with 78, and its data directory cannot be " +
        "reused. The request is refused for the last node, or if too few others are connected.",
      LEDGER_COST,
    ],
    json: "{status, node_id, replica}",
  }),
  parameters: {
    positional: { kind: "tuple", parameters: [{ brief: "Node to remove", placeholder: "NODE", parse: String }] },
    flags: { ...clusterFlags, json: jsonFlag },
  },
  async func(flags, node) {
    const target = await chooseNode(clusterTarget(flags, this.environment), node);
    const warning = await validatorWarning(target, node);
    const removed = await askNode(target, "cluster.remove", { node_id: node });
    this.process.stderr.write(warning);
    this.process.stdout.write(flags.json ? jsonText(removed) : plain`${removed.node_id} was removed\n`);
  },
});

interface ReplaceFlags extends ClientFlags {
  readonly at?: string;
}

const clusterReplaceCommand = buildCommand<ReplaceFlags, [node: string], CliContext>({
  docs: help({
    brief: "Let a node that lost its data rejoin",
    details: [
      "Removes the node's replica and adds a new one. Send this to another node, then start NODE with --join " +
        "and an empty --data. The remaining majority has every acknowledged write.",
      LEDGER_COST,
    ],
    json: "{status, node_id, replica, next_replica, members}",
  }),
  parameters: {
    positional: { kind: "tuple", parameters: [{ brief: "Node to replace", placeholder: "NODE", parse: String }] },
    flags: {
      ...clusterFlags,
      at: {
        kind: "parsed",
        parse: fieldParser("--at", addNode.input.shape.peer_address),
        optional: true,
        brief: "New peer address of the node (default: unchanged)",
        placeholder: "HOST:PEERPORT",
      },
      json: jsonFlag,
    },
  },
  async func(flags, node) {
    const target = await chooseNode(clusterTarget(flags, this.environment), node);
    const warning = await validatorWarning(target, node);
    const replaced = await askNode(target, "cluster.add", { node_id: node, replace: true, peer_address: flags.at });
    this.process.stderr.write(warning);
    const { node_id: id, replica } = replaced;
    const text = plain`${id} can rejoin as replica ${replica}: start it with --join ${target.url} and an empty --data`;
    this.process.stdout.write(flags.json ? jsonText(replaced) : `${text}\n`);
  },
});

const clusterTransferCommand = buildCommand<ClientFlags, [node?: string], CliContext>({
  docs: help({
    brief: "Transfer leadership to another node",
    details: [
      "Without NODE, picks the node that can take over soonest. Requests wait a few milliseconds during the " +
        "transfer, but do not fail.",
    ],
    json: "{status, leader, term}",
  }),
  parameters: {
    positional: {
      kind: "tuple",
      parameters: [{ brief: "The new leader", placeholder: "NODE", parse: String, optional: true }],
    },
    flags: {
      ...clusterFlags,
      json: jsonFlag,
    },
  },
  async func(flags, node) {
    const target = await chooseNode(clusterTarget(flags, this.environment));
    const transferred = await askNode(target, "cluster.transfer", { to: node });
    const { status, leader, term } = transferred;
    const text =
      status === "unchanged"
        ? plain`${leader} is already the leader`
        : plain`${leader} is now the leader, in term ${term}`;
    this.process.stdout.write(flags.json ? jsonText(transferred) : `${text}\n`);
  },
});

interface RecoverFlags extends ClientFlags {
  readonly acceptLoss: boolean;
}

type Group = OperationOutput<typeof clusterStatus>["groups"][number];

const clusterRecoverCommand = buildCommand<RecoverFlags, [shard: number], CliContext>({
  docs: help({
    brief: "Recover a queue shard that has lost its majority",
    details: [
      'Use it when "mufakat status" reports a lost majority, after removing or replacing the lost nodes. ' +
        "Without --accept-loss it only lists the surviving replicas. With it, the shard resumes from the most " +
        "up-to-date one: messages stored only on lost nodes are gone, and some acked messages may be redelivered.",
    ],
    json: "{status, shard, node_id}, or {shard, leader, lost} without --accept-loss",
    exitCodes: "0 recovered, 1 not recovered, 69 node unavailable",
  }),
  parameters: {
    positional: {
      kind: "tuple",
      parameters: [{ brief: "Shard number", placeholder: "SHARD", parse: parseShard }],
    },
    flags: {
      ...clusterFlags,
      acceptLoss: switchFlag("Recover even though acknowledged messages may be lost"),
      json: jsonFlag,
    },
  },
  async func({ acceptLoss, json, ...flags }, shard) {
    const target = clusterTarget(flags, this.environment);
    const { stdout } = this.process;
    if (acceptLoss) {
      const recovered = await askNode(await chooseNode(target), "cluster.recoverShard", { shard, accept_loss: true });
      const text = plain`shard ${shard} was recovered from ${recovered.node_id} and is being copied to other nodes\n`;
      stdout.write(json ? jsonText(recovered) : text);
      return;
    }
    const { status } = await firstNode(target);
    const group = status.groups.find((each) => each.group === shard && each.group > 0);
    if (group === undefined)
      throw new CliError("usage", `there is no shard ${shard}: \`mufakat ring show\` lists them.`);
    stdout.write(json ? jsonText({ shard, leader: group.leader, lost: group.lost ?? null }) : surveyText(group));
    this.process.exitCode = exitCode.failure;
  },
});

function parseShard(text: string): number {
  if (/^\d{1,4}$/.test(text)) return Number(text);
  throw new StartError(`"${text}" is not a shard number.`);
}

function surveyText({ group, leader, lost, voters = [] }: Group): string {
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
    transfer: clusterTransferCommand,
  },
  docs: { brief: "Add, remove and replace nodes; transfer leadership" },
});
