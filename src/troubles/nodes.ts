/** The troubles of the cluster itself, as its nodes report them. */
import type { clusterStatus } from "../api/cluster.ts";
import type { OperationOutput } from "../api/operation.ts";
import { Connectivity } from "../core/kernel/connectivity.ts";
import { describeSkew } from "../api/text/clock-skew.ts";
import type { Output } from "../library/client/operations.ts";
import { plural } from "../api/text/figures.ts";
import type { Trouble } from "./trouble.ts";

export type Status = Omit<OperationOutput<typeof clusterStatus>, "redis_identity">;
export type Group = Status["groups"][number];
export type PeerNotice = NonNullable<Status["peer_notices"]>[number];
type Ledger = Pick<Output<"ledger.status">, "signs" | "reachable" | "quorum_size">;

export interface ClusterFacts {
  /** The statuses of the nodes that answer, with all details. */
  readonly statuses: readonly Status[];
  /** The members that neither answer nor have a connection to a node that does, with the error of each, if any. */
  readonly down: ReadonlyMap<string, string | undefined>;
  readonly ledgers: readonly Ledger[];
}

/** Each detail names its node, so that it makes sense alone. */
export function clusterTroubles(facts: ClusterFacts): Trouble[] {
  const { statuses, down } = facts;
  const of = (kind: Trouble["kind"], name: string) => (detail: string) =>
    ({ kind, subsystem: "cluster", name, detail, weight: 0 }) as const;
  const ofMembers = (statuses[0]?.members ?? []).flatMap(({ node_id: id, disk }) => {
    const own = statuses.find((status) => status.node_id === id);
    const details = noticesAbout(id, statuses).map(({ message }) => message);
    if (down.has(id))
      details.push(`${id} is unreachable: ${down.get(id) ?? "no node that answers has a connection to it"}`);
    else if (own?.disk_missing_bytes === undefined && (disk ?? "ok") !== "ok") details.push(`${id} has a full disk`);
    return [...details, ...(own === undefined ? [] : ownFaults(own))].map(of("node", id));
  });
  return [
    ...[leadershipFault(facts), ledgerFault(facts)].flatMap((detail) =>
      detail ? of("quorum", "cluster")(detail) : [],
    ),
    ...ofMembers,
    ...[...cutLinks(statuses), ...redisFaults(statuses)].map(of("node", "cluster")),
  ];
}

/** Each Raft group as the best-informed node sees it. A node that is down leads nothing. */
export function mergeGroups({ statuses, down }: Omit<ClusterFacts, "ledgers">): Group[] {
  return (statuses[0]?.groups ?? []).map((own, at) => {
    const group = statuses.flatMap(({ groups }) => groups[at] ?? []).reduce(betterInformed, own);
    return group.leader !== null && down.has(group.leader) ? { ...group, leader: null } : group;
  });
}

/** Prefers the higher term, then the leader's own report, then a report that names a leader. */
function betterInformed(a: Group, b: Group): Group {
  const rank = ({ term, role, leader }: Group): number =>
    3 * term + Number(role === "leader") + Number(leader !== null);
  return rank(b) > rank(a) ? b : a;
}

/** Names the groups that cannot serve, and whether that is for lack of a quorum. */
export function leadershipFault(facts: Omit<ClusterFacts, "ledgers">): string | undefined {
  const groups = mergeGroups(facts);
  const missing = ({ voters = [] }: Group): string[] => voters.filter((id) => facts.down.has(id));
  const lacking = (group: Group): number => missing(group).length - Math.ceil((group.voters?.length ?? 0) / 2) + 1;
  const names = (some: readonly Group[]): string =>
    some.map(({ group }) => (group === 0 ? "the control group" : `shard ${group}`)).join(", ");
  const lost = groups.filter((group) => missing(group).length > 0 && lacking(group) > 0);
  if (lost.length > 0) {
    const ids = [...new Set(lost.flatMap(missing))];
    const where = lost.length === groups.length ? "" : ` in ${names(lost)}`;
    const needed = plural(Math.max(...lost.map(lacking)), "more node");
    return `The cluster has lost its quorum${where}, because ${ids.join(", ")} ${ids.length === 1 ? "is" : "are"} unreachable. It needs ${needed} to serve requests.`;
  }
  const leaderless = groups.filter(({ leader }) => leader === null);
  return leaderless.length === 0 ? undefined : `No leader in ${names(leaderless)}.`;
}

function ledgerFault({ ledgers }: ClusterFacts): string | undefined {
  const [best] = ledgers.filter(({ signs }) => signs).sort((a, b) => b.reachable - a.reachable);
  if (best === undefined || best.reachable >= best.quorum_size) return undefined;
  return `The ledger reaches ${plural(best.reachable, "validator")}, and needs ${best.quorum_size}.`;
}

function* ownFaults(status: Status): Iterable<string> {
  const { node_id: id, groups, not_ready: reasons, unfit_to_lead: unhealthy, clock_skew_ms: skewMs } = status;
  const { disk_missing_bytes: missingBytes, descriptors_short: descriptors } = status;
  if (groups.some(({ repair }) => repair))
    yield `${id} is being repaired: it is fetching lost log entries from its peers`;
  if (groups.some(({ damaged_snapshots: damaged = 0 }) => damaged > 0))
    yield `${id} found a damaged snapshot and is writing new ones: see its log for the file name`;
  if (missingBytes !== undefined)
    yield `${id} has no disk space for new data: free ${Math.ceil(missingBytes / 2 ** 20)} MiB there, ${furtherRemedy(status)}`;
  if (status.memory_short) yield `${id} is short of memory, so publishes, new jobs and writes to stores are refused`;
  if (descriptors)
    yield `${id} refuses new waits, because clients hold most of its ${descriptors.limit} file descriptors: raise its \`ulimit -n\``;
  if (reasons) yield `${id} is not ready: ${reasons.join("; ")}`;
  if (unhealthy && !(reasons && unhealthy.reason === "not_ready"))
    yield `${id} is unhealthy and avoids leading: ${unhealthy.message}`;
  if (skewMs !== undefined) yield `${id}'s ${describeSkew(skewMs)}`;
  for (const { stopped } of groups) if (stopped) yield `${id} has stopped: ${stopped.message}`;
}

function furtherRemedy({ node_id: id, members }: Status): string {
  const disk = members.find((member) => member.node_id === id)?.disk;
  if (disk === "exhausted") return "and more for the writes that it has missed";
  return `or ${disk === "ok" ? "consume or purge" : "purge"} messages, remove finished jobs, or delete keys of stores`;
}

/**
 * The faults that peers report about a member. Keeps one notice per reason, since several peers may report the same
 * fault.
 */
export function noticesAbout(nodeId: string, statuses: readonly Status[]): PeerNotice[] {
  const notices = statuses.flatMap(({ peer_notices: each = [] }) => each).filter(({ node_id: id }) => id === nodeId);
  return [...new Map(notices.map((notice) => [notice.reason, notice])).values()];
}

/** Uses the nodes' own view of their peers, because the caller may not reach every node that is up. */
export function connectivityOf(statuses: readonly Status[]): Connectivity<string> {
  const relayed = statuses.flatMap(({ hears = [] }) => hears.map(({ node_id: id, peers }) => [id, peers] as const));
  const own = statuses.map(({ node_id: id, hears, members }) => {
    const connected = members.filter((member) => member.connected).map((member) => member.node_id);
    const heard = hears?.find((report) => report.node_id === id)?.peers ?? connected;
    return [id, heard.filter((peer) => connected.includes(peer))] as const;
  });
  return new Connectivity(new Map([...relayed, ...own]));
}

function cutLinks(statuses: readonly Status[]): string[] {
  // The nodes ignore each other on purpose while one is outdated, so a missing link says nothing about the network.
  if (statuses.some(({ peer_notices: notices }) => notices?.some(({ reason }) => reason === "outdated"))) return [];
  const connectivity = connectivityOf(statuses);
  const misses = (node: string, peer: string): boolean => connectivity.reports.get(node)?.includes(peer) === false;
  return connectivity
    .cutLinks((statuses[0]?.members ?? []).map(({ node_id: id }) => id))
    .map(([one, other]) => {
      if (misses(one, other) && misses(other, one)) return `${one} and ${other} cannot reach each other`;
      return misses(one, other) ? `${one} cannot reach ${other}` : `${other} cannot reach ${one}`;
    })
    .map((text) => `${text}: check their peer addresses and the network between them`);
}

function redisFaults(statuses: readonly Status[]): string[] {
  const reporting = statuses.filter(({ redis = [] }) => redis.length > 0);
  const views = reporting.flatMap(({ redis = [] }) => redis);
  const faults = [...new Set(views.flatMap(({ problems }) => problems))].map((problem) => {
    const seeing = reporting.filter(({ redis }) => redis?.some(({ problems }) => problems.includes(problem)));
    const ids = seeing.map(({ node_id: id }) => id).join(", ");
    return seeing.length === reporting.length ? problem : `${problem} (seen by ${ids})`;
  });
  // Nodes that reach different sentinels can use different primaries. No single node can detect that.
  const primaries = views.flatMap((view) => (view.topology === "sentinel" ? view.primaries : []));
  const used = [...new Set(primaries.filter(({ usable }) => usable).map(({ address }) => address))].sort();
  const remedy = "give all nodes the same sentinels, and check that they reach them";
  if (used.length > 1) faults.push(`The nodes use different primaries (${used.join(", ")}): ${remedy}.`);
  return faults.map((fault) => `Redis problem: ${fault}`);
}
