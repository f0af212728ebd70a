/** Detects that the cluster of `up` has a leader, and announces it. */
import { nodeStatus } from "../../../api/cluster.ts";
import { parseReply } from "../../../api/parse-reply.ts";
import type { OperationOutput } from "../../../api/operation.ts";
import { httpGet } from "../../../node/server/plumbing/outgoing/http-request.ts";
import { quorum } from "../../../node/settings/node-configuration.ts";
import { printable } from "../../support/streams/output.ts";
import type { ClusterPlan } from "./plan.ts";
import { platform } from "../../../node/io/platform.ts";

const STATUS_TIMEOUT_MS = 1_000;

interface KnownLeader {
  readonly id: string;
  readonly term: number;
  /** The number of nodes that recognize this leader, including itself. */
  readonly followers: number;
}

/** Queries every node once. @returns the leader, if a majority that includes the leader itself names it */
export async function findLeader(ports: readonly number[]): Promise<KnownLeader | undefined> {
  const answers = await Promise.all(ports.map(queryNode));
  const leading = answers.filter((answer) => answer?.role === "leader");
  for (const leader of leading) {
    if (leader === undefined) continue;
    const followers = answers.filter((answer) => answer?.leader === leader.node_id && answer.term === leader.term);
    if (followers.length >= quorum(ports.length)) {
      return { id: leader.node_id, term: leader.term, followers: followers.length };
    }
  }
  return undefined;
}

async function queryNode(port: number): Promise<OperationOutput<typeof nodeStatus> | undefined> {
  try {
    const { body } = await httpGet(`http://127.0.0.1:${port}/`, STATUS_TIMEOUT_MS);
    return parseReply(nodeStatus.output, body).data;
  } catch {
    return undefined;
  }
}

/** The readiness message. It must fit on one screen together with the startup logs of three nodes. */
export function greeting(plan: ClusterPlan, leader: KnownLeader, program: string): string {
  const { nodes } = plan;
  const ports = nodes.map((node) => node.port);
  const [first = 0, second = first, third = second] = ports;
  return [
    `mufakat is up: ${nodes.length} ${nodes.length === 1 ? "node" : "nodes"}, ${leader.id} leads in term ${leader.term}.`,
    ...nodes.map((node) => `  ${node.id}  http://127.0.0.1:${node.port}${node.id === leader.id ? "  leader" : ""}`),
    "",
    `Dashboard: http://127.0.0.1:${first}/ui`,
    "",
    ...firstRequests(first, second, third),
    `  ${program} status${first === 8001 ? "" : ` --url 127.0.0.1:${first}`}`,
    printable(`Ctrl-C stops all nodes. Data is kept in ${plan.dataDirectory}.`),
  ].join("\n");
}

function firstRequests(first: number, second: number, third: number): string[] {
  // In Windows PowerShell, `curl` is an alias of a command with other flags.
  if (platform.shell === "powershell") {
    return [
      "Try, in another PowerShell window in this folder:",
      `  irm -Method Post 'http://127.0.0.1:${second}/lock/orders?lock_type=exclusive&owner=a&ttl=60'`,
      `  irm http://127.0.0.1:${third}/lock/orders`,
      `  irm -Method Post http://127.0.0.1:${first}/cache/greeting -Body '{"data": "halo"}'`,
      `  irm http://127.0.0.1:${third}/cache/greeting`,
    ];
  }
  return [
    "Try, in another terminal:",
    `  curl -X POST 'localhost:${second}/lock/orders?lock_type=exclusive&owner=a&ttl=60'`,
    `  curl localhost:${third}/lock/orders`,
    `  curl -X POST localhost:${first}/cache/greeting -d '{"data": "halo"}'`,
    `  curl localhost:${third}/cache/greeting`,
  ];
}

/** The readiness message for --json. It is one line, so that a script can wait for it. */
export function readyLine(
  { nodes, dataDirectory }: ClusterPlan,
  leader: KnownLeader,
  processIdOf: (node: string) => number | undefined,
): string {
  const shown = nodes.map(({ id, port }) => ({
    node_id: id,
    url: `http://127.0.0.1:${port}`,
    process_id: processIdOf(id) ?? null,
  }));
  return `${JSON.stringify({ leader: leader.id, term: leader.term, data: dataDirectory, nodes: shown })}\n`;
}
