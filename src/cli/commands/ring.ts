import { buildRouteMap } from "@stricli/core";
import type { Output } from "../../library/client/operations.ts";
import { shardOf } from "../../core/ring/shard-of.ts";
import { CliError } from "../support/cli-error.ts";
import { plain, tableText } from "../support/streams/output.ts";
import { checkQueueName } from "../support/cluster/unknown-queues.ts";
import { validName } from "../support/definition/names.ts";
import { clientCommand } from "../support/definition/client-command.ts";

type Group = Output<"cluster.status">["groups"][number];

const ringShowCommand = clientCommand({
  brief: "Show where queue shards are placed, and why",
  details: [
    "Lists each shard's leader, preferred leader and replicas, as the contacted node sees them. A shard moves " +
      "one replica at a time. The preferred leader takes over once it has been present for 5 s.",
  ],
  json:
    "{queue, shards: [{shard, leader, term, voters, learners, preferred_leader, ring_order, ring_offers: " +
    "[{node, verdict}]}]}; a verdict is taken, full, or kept for a later shard",
  exitCodes: "0 shown, 1 there are no shards or the queue is in Redis, 69 cluster unavailable",
  args: [{ brief: "Show only this queue's shard", placeholder: "QUEUE", optional: true }],
  async run(context, queue) {
    if (queue !== undefined) validName("queue", queue);
    const { groups, members } = await context.call("cluster.status", { consistency: "local" });
    const elsewhere = members.find(({ queue_store: store = "embedded" }) => store !== "embedded")?.queue_store;
    if (queue !== undefined && elsewhere !== undefined) {
      throw new CliError("store_unavailable", `${queue} has no shard: this cluster keeps its queues in ${elsewhere}.`);
    }
    const all = groups.slice(1);
    if (all.length === 0) {
      throw new CliError("store_unavailable", "the cluster has no shards: create a new one to use queues.");
    }
    if (queue !== undefined) await checkQueueName(context, queue);
    const shard = queue === undefined ? undefined : 1 + shardOf(queue, all.length);
    const shown = shard === undefined ? all : all.filter(({ group }) => group === shard);
    const head =
      shard === undefined
        ? ""
        : plain`${queue ?? ""} is in shard ${shard} of ${all.length}, by the hash of its name\n\n`;
    const text = (): string =>
      head + tableText(context, ["shard", "leader", "preferred", "replicas", "why"], shown.map(rowOf));
    context.print({ ...(queue !== undefined && { queue }), shards: shown.map(shardView) }, text);
  },
});

export const ringRoutes = buildRouteMap({
  routes: { show: ringShowCommand },
  aliases: { ls: "show", list: "show" },
  docs: { brief: "Show shard placement" },
});

function shardView(shard: Group) {
  const { group, leader, term, voters = [], learners = [], preferred_leader, ring_order, ring_offers } = shard;
  return { shard: group, leader, term, voters, learners, preferred_leader, ring_order, ring_offers };
}

function rowOf(shard: Group): string[] {
  const { group, leader, preferred_leader: preferred, voters = [], learners = [], ring_order: order = [] } = shard;
  const replicas = [...voters, ...learners.map((node) => `${node} (learner)`)];
  const isMoving = order.length > 0 && (learners.length > 0 || voters.toSorted().join() !== order.toSorted().join());
  const why = [whyText(preferred, order), ...passedOver(shard), ...(isMoving ? [`moves to ${order.join(" ")}`] : [])];
  return [String(group), leader ?? "none", preferred ?? "-", replicas.join(" "), why.join("; ")];
}

function passedOver({ ring_offers: offers = [] }: Group): string[] {
  const full = offers.filter(({ verdict }) => verdict === "full").map(({ node }) => node);
  const kept = offers.filter(({ verdict }) => verdict === "kept").map(({ node }) => node);
  return [
    ...(full.length > 0 ? [`not ${full.join(" ")}: replica quota reached`] : []),
    ...(kept.length > 0 ? [`not ${kept.join(" ")}: needed by a later shard`] : []),
  ];
}

/**
 * Explains why this node is the shard's preferred leader: any nodes before it on the hash ring already lead their quota
 * of shards.
 */
function whyText(preferred: string | undefined, order: readonly string[]): string {
  if (preferred === undefined) return "this node has no placement yet";
  const before = order.slice(0, order.indexOf(preferred));
  const first = `${preferred} is first in the ring`;
  return before.length === 0 ? first : `${first} after ${before.join(", ")} (leader quota reached)`;
}
