import Table from "cli-table3";
import { firstTermOf, generationOf } from "../../core/raft/group-generation.ts";
import { limits } from "../../core/kernel/limits.ts";
import { nodeLimits } from "../../node/limits.ts";
import { callNode, type NodeTarget } from "../../node/server/plumbing/outgoing/node-client.ts";
import { clusterTroubles, connectivityOf, noticesAbout, type PeerNotice } from "../../troubles/nodes.ts";
import { byUrgency, type Trouble } from "../../troubles/trouble.ts";
import { CliError } from "../support/cli-error.ts";
import { type ClusterStatus, START_ADVICE } from "../support/cluster/cluster-client.ts";
import { queryLedgers } from "../support/cluster/find-ledger.ts";
import { countOf, weakQueuesOf } from "../support/cluster/queue-replicas.ts";
import { type MemberAnswer, type Survey, surveyCluster, witnessesOf } from "../support/cluster/survey.ts";
import { integerBetween, optionalFlag, secondsBetween } from "../support/definition/flags.ts";
import { usesColour } from "../context.ts";
import { exitCode } from "../support/exit-code.ts";
import { jsonText, plain, printable } from "../support/streams/output.ts";
import { featureLevelOf, modesText, type NodeModes } from "./status/modes.ts";
import { redisText } from "./status/redis.ts";
import { type LargestQueues, largestText, largestTopicsText, queryLargest } from "./status/space.ts";
import { countSpareNodes, type SpareNodes, spareNodesText } from "./status/spare-nodes.ts";
import { largestStoresText, queryLargestStores, type Stores } from "./status/stores.ts";
import { type OutsideReport, type TlsReport, tlsText } from "./status/tls.ts";
import { waitForCluster } from "./status/wait.ts";
import { checkWork, type Work, workText } from "./status/work.ts";
import { clientCommand } from "../support/definition/client-command.ts";

const HOUR_MS = 3_600_000;
const VALIDATORS_TIMEOUT_MS = 2_000;

/** A row of the status table. Fields are null if they are unknown. */
interface NodeRow extends NodeModes {
  readonly address: string;
  readonly peer_address: string;
  /** A learner receives the log but does not vote yet. `leaving` means that the node's removal is not yet committed. */
  readonly membership: "voter" | "learner" | "leaving";
  /** The node answered, or another node has a connection to it. */
  readonly up: boolean;
  /** The node answered this command directly. */
  readonly reachable: boolean;
  /** The peer that relayed this node's answer, or else the peers that are connected to it. Empty if `reachable`. */
  readonly seen_through: readonly string[];
  /** Why the node did not answer. */
  readonly error: Pick<CliError, "code" | "message"> | null;
  readonly role: string | null;
  readonly term: number | null;
  readonly commit_index: number | null;
  readonly applied_index: number | null;
  /** `ok`, `full` or `exhausted`. A node with a full disk writes no new locks. */
  readonly disk: string | null;
  /** Present while the node's disk has no space for new data. */
  readonly disk_missing_bytes: number | undefined;
  /** Present while the node is near its memory budget. */
  readonly memory_short: boolean | undefined;
  readonly descriptors_short: ClusterStatus["descriptors_short"];
  readonly unfit_to_lead: ClusterStatus["unfit_to_lead"];
  /** Present while the node's `/readyz` fails. */
  readonly not_ready: ClusterStatus["not_ready"];
  readonly clock_skew_ms: number | undefined;
  /** Present if a peer has found that this node's data was rolled back or cloned. */
  readonly notices: readonly Omit<PeerNotice, "node_id">[] | undefined;
  readonly waiting_to_stop: boolean | undefined;
  readonly version: string | null;
  /** The node is fetching entries that its damaged log lost. */
  readonly repairing: boolean;
  readonly damaged_snapshots: number;
  /** Why the node has stopped serving, if it has. */
  readonly stopped: string | null;
  /** The members to which this node has no connection. */
  readonly unreached: readonly string[];
  /** Absent if the node uses no certificate. */
  readonly tls?: TlsReport;
  readonly client_certificate?: OutsideReport;
  /** Absent unless a store is in Redis. */
  readonly redis: ClusterStatus["redis"];
}

const DEFAULT_WAIT_MS = 600_000;

export const statusCommand = clientCommand({
  brief: "Show the state of every node and shard, and what needs attention",
  details: [
    "Asks the nodes at --url, and the other members at their advertised addresses. A member that does not answer " +
      "is asked through the first node, and counts as up if another node has a connection to it, so one port forward is enough. " +
      "If a member's client address is not known yet, tries " +
      "its peer port minus 1000. A learner does not vote yet; a leaving node's removal is not yet committed; a " +
      "stopped node serves nothing. Below the table it shows why a node has stopped, is unready or is unreachable, cut links, wrong clocks, reverted disks, clones, the " +
      "feature level, the ledger's validators, the modes of TLS and tokens, the certificates, Redis, and the last backup.",
    "It names the same stuck work as the dashboard's first page, with its cause: full, paused or unattended queues, blocked groups, hung locks and so on. " +
      "It prints five of each kind, and `--json` has all. Stuck work does not change the exit code.",
    "It also says how many further nodes may fail for locks, queues and the ledger, so that a quorum of the others still reach each other. The least redundant shard sets the count for " +
      "the queues, which include jobs, SQS and stores. With queues in Redis, only the stores have that count. In JSON, a negative count is the number of nodes that a quorum lacks.",
    "With --wait-for, it first waits until the cluster has exactly N members that all vote and are connected, and " +
      "every shard has a leader and is in sync on the nodes where it belongs. That must hold for 7 s. It retries " +
      "while no node answers, and names what is missing when the time is up. It does not wait for the ledger or Redis.",
  ],
  flags: {
    waitFor: optionalFlag(
      "Wait until the cluster has settled with exactly N members",
      "N",
      integerBetween("--wait-for", 1, limits.maxNodes),
    ),
    timeout: optionalFlag(
      `Time limit of --wait-for (default ${DEFAULT_WAIT_MS / 1000})`,
      "SECONDS",
      secondsBetween("--timeout", 0, nodeLimits.maxStatusWaitMs / 1000),
    ),
  },
  json:
    "{cluster_name, cluster_id, leader, feature_level, last_backup_at_ms, queue_replicas, spare_nodes: {locks, cache, queues, stores, ledger}, largest_queues, full_job_queues, largest_stores, blocked_stores, troubles: [{kind, subsystem, name, detail}], unchecked: [{subsystem, reason}], shards, nodes: [{node_id, address, peer_address, membership, " +
    "up, reachable, seen_through, error: {code, message}, role, term, commit_index, applied_index, disk, disk_missing_bytes, memory_short, descriptors_short: {limit}, unfit_to_lead: {reason, message}, not_ready, clock_skew_ms, notices: [{reason, message}], waiting_to_stop, " +
    "version, repairing, damaged_snapshots, stopped, unreached, security: {peer_tls, client_tls, tokens}, feature_level: {current, supported, hold}, " +
    "tls, client_certificate, redis}]}, with null for unknown values",
  exitCodes: "0 there is a leader and a serving node, 1 there is not or --wait-for timed out, 69 node unavailable",
  async run(context) {
    const { waitFor, timeout } = context.flags;
    if (waitFor === undefined && timeout !== undefined) throw new CliError("usage", "--timeout needs --wait-for.");
    const onProgress = (missing: string): void => {
      if (!context.json) context.process.stderr.write(plain`waiting: ${missing}\n`);
    };
    const survey = await (waitFor === undefined
      ? surveyCluster(context.target())
      : waitForCluster(context.target(), waitFor, timeout ?? DEFAULT_WAIT_MS, onProgress));
    const { firstStatus } = survey;
    const leader = firstStatus.groups[0]?.leader ?? null;
    const nodes = survey.members.map((member) => row(member, survey));
    const statuses = survey.answering.map(({ status }) => status);
    const reporting = nodes.filter(({ version }) => version !== null);
    const shards = shardsOf(statuses);
    const ledgerNodes = await queryLedgers(survey);
    const ledgers = ledgerNodes.map(({ ledger }) => ledger);
    const spare = countSpareNodes(statuses, ledgers, connectivityOf(statuses));
    const down = new Map(
      nodes
        .filter(({ up }) => !up)
        .map(({ node_id: id, error }) => [id, `${error?.message} No node that answers has a connection to it.`]),
    );
    const faults = clusterTroubles({ statuses, down, ledgers });
    const isShort = nodes.some((node) => node.memory_short === true || node.disk_missing_bytes !== undefined);
    const short = isShort ? survey.answering[0] : undefined;
    const [work, largest, largestStores] = await Promise.all([
      checkWork(survey.answering),
      short && queryLargest(short.node),
      short && queryLargestStores(short),
    ]);
    const colour = usesColour(context.process.stdout, context.environment);
    context.process.stdout.write(
      context.json
        ? statusJson(firstStatus, leader, nodes, shards, spare, { faults, work, largest, largestStores })
        : statusText(firstStatus, leader, nodes, colour) +
            faults.map(({ detail }) => plain`${detail}\n`).join("") +
            largestText(largest) +
            (short === undefined ? "" : await largestTopicsText(short)) +
            largestStoresText(largestStores) +
            workText(work) +
            spareNodesText(spare, ledgers) +
            weakQueuesOf(firstStatus) +
            modesText(reporting) +
            (await validatorsText(ledgerNodes.map(({ node }) => node))) +
            tlsText(reporting, Date.now()) +
            redisText(nodes) +
            backupText(firstStatus.last_backup_at_ms, Date.now()) +
            shards.map((shard) => shardText(shard, statuses)).join(""),
    );
    const isServed = leader !== null && reporting.some((node) => node.stopped === null);
    context.process.exitCode = isServed ? exitCode.ok : exitCode.failure;
  },
});

/** Unlike `URL.host`, includes a default port. */
function hostPortOf(url: string): string {
  const { protocol, hostname, port } = new URL(url);
  return `${hostname}:${port || (protocol === "https:" ? 443 : 80)}`;
}

function row({ member, node, answer, relayed }: MemberAnswer, survey: Survey): NodeRow {
  const { node_id: nodeId, peer_address, role: membership } = member;
  const reachable = !(answer instanceof CliError);
  const status = answer instanceof CliError ? relayed?.status : answer;
  const group = status?.groups[0];
  const witnesses = reachable ? [] : relayed === undefined ? witnessesOf(survey, nodeId) : [survey.firstStatus.node_id];
  const isSeen = witnesses.length > 0;
  const seenRole = member.is_leader ? "leader" : membership === "learner" ? "learner" : "follower";
  const notices = noticesAbout(
    nodeId,
    survey.answering.map((each) => each.status),
  );
  return {
    node_id: nodeId,
    address: node === undefined ? "unknown" : hostPortOf(node.url),
    peer_address,
    membership,
    up: reachable || isSeen,
    reachable,
    seen_through: witnesses,
    error:
      answer instanceof CliError
        ? { code: answer.code, message: isSeen ? answer.message.replace(START_ADVICE, "") : answer.message }
        : null,
    role: group?.role ?? (isSeen ? seenRole : null),
    term: group?.term ?? null,
    commit_index: group?.commit_index ?? null,
    applied_index: group?.applied_index ?? null,
    disk: status?.members.find((each) => each.node_id === nodeId)?.disk ?? (isSeen ? member.disk : null),
    disk_missing_bytes: status?.disk_missing_bytes,
    memory_short: status?.memory_short,
    descriptors_short: status?.descriptors_short,
    unfit_to_lead: status?.unfit_to_lead,
    not_ready: status?.not_ready,
    clock_skew_ms: status?.clock_skew_ms,
    notices: notices.length === 0 ? undefined : notices.map(({ reason, message }) => ({ reason, message })),
    waiting_to_stop: status?.waiting_to_stop,
    version: status?.version ?? null,
    repairing: status?.groups.some((each) => each.repair !== undefined) ?? false,
    damaged_snapshots: status?.groups.reduce((sum, each) => sum + (each.damaged_snapshots ?? 0), 0) ?? 0,
    stopped: group?.stopped?.message ?? null,
    unreached: (status?.members ?? []).filter((other) => !other.connected).map((other) => other.node_id),
    security: status?.security ?? null,
    feature_level: status?.feature_level ?? null,
    tls: status?.tls,
    client_certificate: status?.client_certificate,
    redis: status?.redis,
  };
}

interface Findings {
  readonly faults: readonly Trouble[];
  readonly work: Work;
  readonly largest: LargestQueues | null | undefined;
  readonly largestStores: Stores | null | undefined;
}

function statusJson(
  firstStatus: ClusterStatus,
  leader: string | null,
  nodes: readonly NodeRow[],
  shards: readonly ShardRow[],
  spare: SpareNodes,
  { faults, work, largest, largestStores }: Findings,
): string {
  const { cluster_name, cluster_id, last_backup_at_ms = null } = firstStatus;
  return jsonText({
    cluster_name,
    cluster_id,
    leader,
    feature_level: featureLevelOf(nodes),
    last_backup_at_ms,
    queue_replicas: countOf(firstStatus),
    spare_nodes: spare,
    largest_queues: largest,
    ...(work.fullJobQueues?.length !== 0 && { full_job_queues: work.fullJobQueues }),
    ...(work.blockedStores?.length !== 0 && { blocked_stores: work.blockedStores }),
    largest_stores: largestStores,
    troubles: [...faults, ...work.troubles]
      .sort(byUrgency)
      .map(({ kind, subsystem, name, detail }) => ({ kind, subsystem, name, detail })),
    unchecked: work.unchecked,
    nodes,
    ...(shards.length > 0 && { shards }),
  });
}

function statusText(
  firstStatus: ClusterStatus,
  leader: string | null,
  nodes: readonly NodeRow[],
  colour: boolean,
): string {
  const table = new Table({
    head: ["node", "clients", "peers", "role", "term", "commit", "applied", "disk", "version"],
    style: colour ? { head: ["cyan"], compact: true } : { head: [], border: [], compact: true },
  });
  for (const node of nodes) {
    const cells = node.up
      ? [state(node), node.term, node.commit_index, node.applied_index, diskText(node)]
      : ["unreachable", "", "", "", ""];
    const row = [node.node_id, node.address, node.peer_address, ...cells, node.version];
    table.push(row.map((cell) => printable(String(cell ?? ""))));
  }
  const up = nodes.filter((node) => node.up).length;
  const stopped = nodes.filter((node) => node.stopped !== null);
  const cause = stopped.length > 0 ? "nodes have stopped" : "an election is under way, or too few nodes are up";
  const led = leader === null ? `no leader: ${cause}` : plain`leader ${leader}`;
  const learners = nodes.filter((node) => node.membership === "learner").map((node) => node.node_id);
  const behind = learners.length === 0 ? "" : plain`catching up, not voting yet: ${learners.join(", ")}\n`;
  const stopping = nodes
    .filter((node) => node.waiting_to_stop === true)
    .map(({ node_id: id }) => plain`${id} was told to stop, and does so as soon as no majority needs it\n`)
    .join("");
  const verb = nodes.some((node) => node.up && !node.reachable) ? "are up" : "answer";
  const answering = plain`cluster ${firstStatus.cluster_name}: ${up} of ${nodes.length} nodes ${verb}, ${led}\n`;
  return `${table.toString()}\n${answering}${nodes.map(seenThroughText).join("")}${behind}${stopping}`;
}

/** The disk column. The field `disk` says only whether the log can be written, so this adds the other problems. */
function diskText({ disk, disk_missing_bytes: missingBytes, unfit_to_lead: unhealthy }: NodeRow): string | null {
  if (disk !== "ok") return disk;
  if (missingBytes !== undefined) return "full";
  return unhealthy?.reason === "slow_disk" ? "slow" : disk;
}

/** A member that is down has its line among the troubles. */
function seenThroughText({ node_id: id, up, seen_through: witnesses, error }: NodeRow): string {
  return error === null || !up
    ? ""
    : plain`${id} is up, but seen only through ${witnesses.join(", ")}: ${error.message}\n`;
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
  /** The in-sync replicas according to the leader. Absent without a leader. */
  readonly in_sync?: readonly string[] | undefined;
  readonly replicas_wanted?: number | undefined;
  /** The surviving replicas of a shard that has permanently lost its majority. */
  readonly lost?: ClusterStatus["groups"][number]["lost"];
  /** The nodes on which the shard has stopped, with reasons. */
  readonly stopped: readonly { readonly node_id: string; readonly message: string }[];
}

function shardsOf(statuses: readonly ClusterStatus[]): ShardRow[] {
  const shards = new Map<number, ShardRow>();
  for (const { node_id: nodeId, groups } of statuses) {
    for (const group of groups.slice(1)) {
      const known = shards.get(group.group);
      shards.set(group.group, known === undefined ? rowOf(nodeId, group) : joined(known, rowOf(nodeId, group)));
    }
  }
  return [...shards.values()].sort((one, other) => one.group - other.group);
}

function shardText(shard: ShardRow, statuses: readonly ClusterStatus[]): string {
  const { group, leader, term, commit_index: commit } = shard;
  const led = leader === null ? "no leader" : plain`leader ${leader}`;
  // Only a replica knows the commit index.
  const isKnown = statuses.some(({ groups }) => groups.some((each) => each.group === group && each.role !== "none"));
  return `group ${group}: ${led}, ${termText(term)}${isKnown ? `, commit ${commit}` : ""}${replicationText(shard)}\n`;
}

/** Shows the Raft term relative to the first term of its generation. Each recovery starts a new generation. */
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

/** The line of `mufakat status` about the validators. It is empty if no node reports a validator set. */
async function validatorsText(nodes: readonly NodeTarget[]): Promise<string> {
  const queries = nodes.map((node) => callNode(node, "ledger.validators", {}, { timeoutMs: VALIDATORS_TIMEOUT_MS }));
  const replies = (await Promise.allSettled(queries)).flatMap((result) =>
    result.status === "fulfilled" ? [result.value] : [],
  );
  const [newest] = replies
    .filter(({ validators }) => Array.isArray(validators))
    .toSorted((a, b) => b.validator_set - a.validator_set);
  if (newest === undefined) return "";
  return plain`ledger validators: ${newest.validators.map(({ node }) => node).join(", ")} (set ${newest.validator_set})\n`;
}

/** The line of `mufakat status` about backups. */
function backupText(atMs: number | null | undefined, nowMs: number): string {
  if (atMs === undefined) return "";
  if (atMs === null) return "last backup: none recorded\n";
  const hours = Math.max(0, Math.floor((nowMs - atMs) / HOUR_MS));
  const age = hours < 48 ? `${hours} h` : `${Math.floor(hours / 24)} days`;
  return `last backup: ${new Date(atMs).toISOString()}, ${age} ago\n`;
}
