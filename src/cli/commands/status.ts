import Table from "cli-table3";
import { firstTermOf, generationOf } from "../../raft/group-generation.ts";
import type { NodeTarget } from "../../server/outgoing/node-client.ts";
import { firstNode } from "../support/cluster/choose-node.ts";
import { CliError } from "../support/cli-error.ts";
import { queryStatus, type ClusterStatus, memberTarget } from "../support/cluster/cluster-client.ts";
import { usesColour } from "../context.ts";
import { exitCode } from "../support/exit-code.ts";
import { jsonText, plain, printable } from "../support/streams/output.ts";
import { backupText } from "./status/backup.ts";
import { validatorsText } from "./status/ledger.ts";
import { featureLevelOf, modesText, type NodeModes } from "./status/modes.ts";
import { redisText } from "./status/redis.ts";
import { countSpareNodes, queryLedgers, type SpareNodes, spareNodesText } from "./status/spare-nodes.ts";
import { type OutsideReport, type TlsReport, tlsText } from "./status/tls.ts";
import { clientCommand } from "../support/definition/client-command.ts";

/** A row of the status table. Fields are null if the node did not answer. */
interface NodeRow extends NodeModes {
  readonly address: string;
  readonly peer_address: string;
  /** A learner receives the log but does not vote yet. `leaving` means that its removal is not yet committed. */
  readonly membership: "voter" | "learner" | "leaving";
  /** Why the node did not answer. */
  readonly error: Pick<CliError, "code" | "message"> | null;
  readonly role: string | null;
  readonly term: number | null;
  readonly commit_index: number | null;
  readonly applied_index: number | null;
  /** `ok` or `full`. A node with a full disk writes no new locks. */
  readonly disk: string | null;
  /** Present while the node is near its memory budget. */
  readonly memory_short: boolean | undefined;
  readonly version: string | null;
  /** The node is fetching entries that its damaged log lost. */
  readonly repairing: boolean;
  readonly damaged_snapshots: number;
  /** Why the node has stopped serving, if it has. */
  readonly stopped: string | null;
  /** Members that it has no connection to. */
  readonly unreached: readonly string[];
  /** Absent if the node uses no certificate. */
  readonly tls?: TlsReport;
  readonly client_certificate?: OutsideReport;
  /** Absent unless a store is in Redis. */
  readonly redis: ClusterStatus["redis"];
}

const TIMEOUT_MS = 2_000;

export const statusCommand = clientCommand({
  brief: "Show the state of every node and shard",
  details: [
    "Gets the members from one node, then queries each. If a member's client address is not known yet, tries " +
      "its peer port minus 1000. A learner does not vote yet; a leaving node's removal is not yet committed; a " +
      "stopped node serves nothing. Below the table it shows why a node has stopped or is unreachable, the " +
      "feature level, the ledger's validators, the modes of TLS and tokens, the certificates, Redis, and the last backup.",
    "It also says how many further nodes may fail for locks, queues and the ledger. The weakest shard decides for " +
      "the queues, which include jobs and SQS. Queues in Redis have no count. In JSON, a negative count is the number of nodes that a quorum lacks.",
  ],
  json:
    "{cluster_name, cluster_id, leader, feature_level, last_backup_at_ms, spare_nodes: {locks, cache, queues, ledger}, shards, nodes: [{node_id, address, peer_address, membership, " +
    "reachable, error: {code, message}, role, term, commit_index, applied_index, disk, memory_short, version, repairing, " +
    "damaged_snapshots, stopped, unreached, security: {peer_tls, client_tls, tokens}, feature_level: {current, supported, hold}, " +
    "tls, client_certificate, redis}]}, with null for unknown values",
  exitCodes: "0 there is a leader and a serving node, 1 there is not, 69 node unavailable",
  async run(context) {
    const { node: first, status: asked } = await firstNode(context.target());
    const leader = asked.groups[0]?.leader ?? null;
    const answers = await Promise.all(asked.members.map((member) => queryMember(member, asked, first)));
    const nodes = answers.map(({ row: each }) => each);
    const shards = shardsOf(answers.map(({ status }) => status));
    const answering = asked.members.flatMap((member, at) =>
      answers[at]?.status === undefined ? [] : (memberTarget(first, asked, member) ?? []),
    );
    const ledgers = await queryLedgers(answering);
    const spare = countSpareNodes(
      answers.flatMap(({ status }) => status ?? []),
      ledgers,
    );
    const colour = usesColour(context.process.stdout, context.environment);
    context.process.stdout.write(
      context.json
        ? statusJson(asked, leader, nodes, shards, spare)
        : statusText(asked, leader, nodes, colour) +
            spareNodesText(spare, ledgers) +
            modesText(nodes) +
            (await validatorsText(answering)) +
            tlsText(nodes, Date.now()) +
            redisText(nodes) +
            backupText(asked.last_backup_at_ms, Date.now()) +
            shards.map(shardText).join(""),
    );
    const isServed = leader !== null && nodes.some((node) => node.reachable && node.stopped === null);
    context.process.exitCode = isServed ? exitCode.ok : exitCode.failure;
  },
});

/** Unlike `URL.host`, includes a default port. */
function hostPortOf(url: string): string {
  const { protocol, hostname, port } = new URL(url);
  return `${hostname}:${port || (protocol === "https:" ? 443 : 80)}`;
}

/** A member's table row and its own status reply. */
interface Answer {
  readonly row: NodeRow;
  readonly status: ClusterStatus | undefined;
}

async function queryMember(
  member: ClusterStatus["members"][number],
  asked: ClusterStatus,
  first: NodeTarget,
): Promise<Answer> {
  if (member.node_id === asked.node_id) return { row: row(member, hostPortOf(first.url), asked), status: asked };
  const target = memberTarget(first, asked, member);
  const address = target === undefined ? "unknown" : hostPortOf(target.url);
  const answer = await ownStatus(member.node_id, asked.cluster_id, target);
  return { row: row(member, address, answer), status: answer instanceof CliError ? undefined : answer };
}

/** @returns a member's status, or why it gave none */
async function ownStatus(
  nodeId: string,
  clusterId: string,
  target: NodeTarget | undefined,
): Promise<ClusterStatus | CliError> {
  if (target === undefined) return new CliError("unreachable", "Its client address is not known yet.");
  try {
    const status = await queryStatus(target, TIMEOUT_MS);
    // A guessed address may belong to another node.
    if (status.cluster_id !== clusterId)
      return new CliError("wrong_cluster", `${target.url} belongs to another cluster.`);
    if (status.node_id === nodeId) return status;
    return new CliError("unreachable", `${status.node_id} answers at ${target.url}: check --advertise.`);
  } catch (error) {
    if (error instanceof CliError) return error;
    throw error;
  }
}

function row(
  { node_id: nodeId, peer_address, role: membership }: ClusterStatus["members"][number],
  address: string,
  answer: ClusterStatus | CliError,
): NodeRow {
  const status = answer instanceof CliError ? undefined : answer;
  const group = status?.groups[0];
  return {
    node_id: nodeId,
    address,
    peer_address,
    membership,
    reachable: status !== undefined,
    error: answer instanceof CliError ? { code: answer.code, message: answer.message } : null,
    role: group?.role ?? null,
    term: group?.term ?? null,
    commit_index: group?.commit_index ?? null,
    applied_index: group?.applied_index ?? null,
    disk: status?.members.find((member) => member.node_id === nodeId)?.disk ?? null,
    memory_short: status?.memory_short,
    version: status?.version ?? null,
    repairing: group?.repair !== undefined,
    damaged_snapshots: group?.damaged_snapshots ?? 0,
    stopped: group?.stopped?.message ?? null,
    unreached: (status?.members ?? []).filter((other) => !other.connected).map((other) => other.node_id),
    security: status?.security ?? null,
    feature_level: status?.feature_level ?? null,
    tls: status?.tls,
    client_certificate: status?.client_certificate,
    redis: status?.redis,
  };
}

function statusJson(
  { cluster_name, cluster_id, last_backup_at_ms = null }: ClusterStatus,
  leader: string | null,
  nodes: readonly NodeRow[],
  shards: readonly ShardRow[],
  spare: SpareNodes,
): string {
  return jsonText({
    cluster_name,
    cluster_id,
    leader,
    feature_level: featureLevelOf(nodes),
    last_backup_at_ms,
    spare_nodes: spare,
    nodes,
    ...(shards.length > 0 && { shards }),
  });
}

function statusText(asked: ClusterStatus, leader: string | null, nodes: readonly NodeRow[], colour: boolean): string {
  const table = new Table({
    head: ["node", "clients", "peers", "role", "term", "commit", "applied", "disk", "version"],
    style: colour ? { head: ["cyan"], compact: true } : { head: [], border: [], compact: true },
  });
  for (const node of nodes) {
    const cells = node.reachable
      ? [state(node), node.term, node.commit_index, node.applied_index, node.disk]
      : ["unreachable", "", "", "", ""];
    const row = [node.node_id, node.address, node.peer_address, ...cells, node.version];
    table.push(row.map((cell) => printable(String(cell ?? ""))));
  }
  const up = nodes.filter((node) => node.reachable).length;
  const stopped = nodes.filter((node) => node.stopped !== null);
  const cause = stopped.length > 0 ? "nodes have stopped" : "an election is under way, or too few nodes are up";
  const repairing = nodes.filter((node) => node.repairing).map(({ node_id: id }) => id);
  const led = leader === null ? `no leader: ${cause}` : plain`leader ${leader}`;
  const learners = nodes.filter((node) => node.membership === "learner").map((node) => node.node_id);
  const behind = learners.length === 0 ? "" : plain`catching up, not voting yet: ${learners.join(", ")}\n`;
  const why = stopped.map((node) => plain`${node.node_id} has stopped: ${node.stopped ?? ""}\n`).join("");
  const repair = repairing
    .map((id) => plain`${id} is being repaired: it is fetching lost log entries from its peers\n`)
    .join("");
  const damaged = nodes
    .filter((node) => node.damaged_snapshots > 0)
    .map(
      ({ node_id: id }) =>
        plain`${id} found a damaged snapshot and is writing new ones: see its log for the file name\n`,
    )
    .join("");
  const short = nodes
    .filter((node) => node.memory_short === true)
    .map(({ node_id: id }) => plain`${id} is short of memory, so publishes and new locks are refused\n`)
    .join("");
  const silent = nodes.map(({ node_id: id, error }) => (error ? plain`${id} is unreachable: ${error.message}\n` : ""));
  const answering = plain`cluster ${asked.cluster_name}: ${up} of ${nodes.length} nodes answer, ${led}\n`;
  return `${table.toString()}\n${answering}${silent.join("")}${behind}${repair}${damaged}${short}${why}${partitionText(nodes)}`;
}

/** Lists pairs of nodes that answer the CLI but cannot reach each other. */
function partitionText(nodes: readonly NodeRow[]): string {
  const lines: string[] = [];
  for (const [i, one] of nodes.entries()) {
    for (const other of nodes.slice(i + 1)) {
      if (!one.reachable || !other.reachable) continue;
      const out = one.unreached.includes(other.node_id);
      const back = other.unreached.includes(one.node_id);
      const [from, to] = out ? [one, other] : [other, one];
      if (out && back) lines.push(plain`${one.node_id} and ${other.node_id} cannot reach each other`);
      else if (out || back) lines.push(plain`${from.node_id} cannot reach ${to.node_id}`);
    }
  }
  return lines.map((line) => `${line}: check their peer addresses and the network between them\n`).join("");
}

function state({ role, membership, stopped, repairing }: NodeRow): string | null {
  if (stopped !== null) return "stopped";
  if (repairing) return "repairing";
  return membership === "voter" ? role : membership;
}

/** A shard's status, merged from all nodes that answered. */
interface ShardRow {
  readonly group: number;
  /** The leader according to the node with the highest term, or null if there is none. */
  readonly leader: string | null;
  readonly term: number;
  readonly commit_index: number;
  /** The in-sync replicas according to the leader. Absent without a leader, or from an earlier release. */
  readonly in_sync?: readonly string[] | undefined;
  readonly replicas_wanted?: number | undefined;
  /** The surviving replicas of a shard that has permanently lost its majority. */
  readonly lost?: ClusterStatus["groups"][number]["lost"];
  /** The nodes on which the shard has stopped, with reasons. */
  readonly stopped: readonly { readonly node_id: string; readonly message: string }[];
}

/** @param statuses undefined for nodes that did not answer */
function shardsOf(statuses: readonly (ClusterStatus | undefined)[]): ShardRow[] {
  const shards = new Map<number, ShardRow>();
  for (const { node_id: nodeId, groups } of statuses.filter((status) => status !== undefined)) {
    for (const group of groups.slice(1)) {
      const known = shards.get(group.group);
      shards.set(group.group, known === undefined ? rowOf(nodeId, group) : joined(known, rowOf(nodeId, group)));
    }
  }
  return [...shards.values()].sort((one, other) => one.group - other.group);
}

/** A line for the shard, and one for each node on which it has stopped. */
function shardText(shard: ShardRow): string {
  const { group, leader, term, commit_index: commit, stopped } = shard;
  const led = leader === null ? "no leader" : plain`leader ${leader}`;
  const why = stopped.map(({ node_id: nodeId, message }) => plain`${nodeId} has stopped: ${message}\n`).join("");
  return `group ${group}: ${led}, ${termText(term)}, commit ${commit}${replicationText(shard)}\n${why}`;
}

/** Shows the term relative to its generation. Each recovery starts a new generation. */
function termText(term: number): string {
  const generation = generationOf(term);
  return generation === 0 ? `term ${term}` : `term ${term - firstTermOf(generation)} since recovery ${generation}`;
}

function replicationText({ group, leader, in_sync: whole, replicas_wanted: wanted = 0, lost }: ShardRow): string {
  if (leader === null && lost !== undefined) {
    return `, majority lost: run \`mufakat cluster recover ${group}\` to see what survives`;
  }
  if (whole === undefined || whole.length >= wanted) return "";
  return plain`, only ${whole.length} of ${wanted} replicas in sync: ${whole.join(", ")}`;
}

function rowOf(nodeId: string, status: ClusterStatus["groups"][number]): ShardRow {
  const { group, leader, term, commit_index, stopped, in_sync, replicas_wanted, lost } = status;
  const reason = stopped === undefined ? [] : [{ node_id: nodeId, message: stopped.message }];
  return { group, leader, term, commit_index, in_sync, replicas_wanted, lost, stopped: reason };
}

function joined(one: ShardRow, other: ShardRow): ShardRow {
  const isNewer = other.term > one.term || (other.term === one.term && one.leader === null);
  return {
    ...(isNewer ? other : one),
    commit_index: Math.max(one.commit_index, other.commit_index),
    stopped: [...one.stopped, ...other.stopped],
  };
}
