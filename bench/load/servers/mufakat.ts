import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { eventually } from "../../../test/support/eventually.ts";
import type { Stage } from "../rounds/stage.ts";
import { Cluster, fetchStatus, type Member, type System } from "./cluster.ts";
import { HOST, loopbackUrl } from "./loopback.ts";

export const CLUSTER_NAME = "bench";
const READY_MS = 120_000;

interface Group {
  readonly group: number;
  readonly leader: string | null;
  readonly preferred_leader?: string;
  readonly in_sync?: readonly string[];
}

/** Returns a node's further flags for `serve`. */
type Flags = (member: Member, all: readonly Member[]) => readonly string[];
/** Returns the HOST:PORT at which the others dial a node. */
type PeerAddress = (member: Member, all: readonly Member[]) => string;

/** mufakat with its defaults. */
export function mufakatSystem(
  stage: Stage,
  flags: Flags = () => [],
  peerAddress: PeerAddress = ({ peerPort }) => `${HOST}:${peerPort}`,
): System {
  return {
    start(member, all) {
      const peers = all.map((each) => `${each.name}=${peerAddress(each, all)}`);
      return stage.serve([
        `--id=${member.name}`,
        `--cluster=${CLUSTER_NAME}`,
        `--data=${member.directory}`,
        `--listen=${HOST}:${member.clientPort}`,
        `--peer-listen=${HOST}:${member.peerPort}`,
        `--peers=${peers.join(",")}`,
        ...flags(member, all),
      ]);
    },
    async view({ clientPort }) {
      const root = await fetchStatus<{ node_id: string; leader: string | null }>(clientPort, "/");
      return { id: root.node_id, leader: root.leader ?? undefined };
    },
  };
}

/** Starts mufakat, and waits until it has all its features. */
export async function startMufakat(
  stage: Stage,
  size: number,
  flags?: Flags,
  peerAddress?: PeerAddress,
): Promise<Cluster> {
  const cluster = await Cluster.start(stage, mufakatSystem(stage, flags, peerAddress), size);
  // A new cluster raises its first feature level in one step.
  const isRaised = async (): Promise<boolean> =>
    !/^mufakat_feature_level\{.*\} [01]$/m.test(await scrapeMetrics(cluster));
  await eventually(isRaised, { intervalMs: 200, what: "every group to raise its feature level" });
  return cluster;
}

/** Returns the cluster of three nodes that the stage's workloads share. */
export function threeNodes(stage: Stage): Promise<Cluster> {
  return stage.once("mufakat", () => startMufakat(stage, 3));
}

/** The client ports of {@link threeNodes}. When the stage ends, it prints the requests that they have refused. */
export function ourPorts(stage: Stage): Promise<number[]> {
  return stage.once("mufakat's ports", async () => {
    const cluster = await threeNodes(stage);
    stage.clients.defer(() => reportRefusals(cluster));
    return cluster.ports;
  });
}

/**
 * Waits until a shard has its preferred leader, which then stays, and every replica is in sync.
 *
 * @param name a queue, or a prefix of job queues
 */
export function shardLeader({ members, ports }: Cluster, name: string): Promise<Member> {
  const settled = async (): Promise<Member | undefined> => {
    const { groups } = await fetchStatus<{ groups: Group[] }>(ports[0] ?? 0, "/cluster");
    // Group 0 is not a shard.
    const shard = groups.find(({ group }) => group === 1 + shardOf(name, groups.length - 1));
    if (shard?.in_sync?.length !== members.length || shard.leader !== shard.preferred_leader) return undefined;
    return members.find((member) => member.name === shard.leader);
  };
  return eventually(settled, { deadlineMs: READY_MS, intervalMs: 100, what: `a lasting leader of ${name}` });
}

/** A name for a queue or a store that is not in the shard of the given one. */
export async function nameInOtherShard({ ports }: Cluster, name: string): Promise<string> {
  const { groups } = await fetchStatus<{ groups: Group[] }>(ports[0] ?? 0, "/cluster");
  const shards = groups.length - 1;
  let number = 0;
  while (shardOf(`${name}-${number}`, shards) === shardOf(name, shards)) number++;
  return `${name}-${number}`;
}

/** The pages of `/metrics` of all nodes, joined. */
export async function scrapeMetrics({ ports }: Cluster): Promise<string> {
  const pages = await Promise.all(ports.map(async (port) => (await fetch(`${loopbackUrl(port)}/metrics`)).text()));
  return pages.join("");
}

/** The client retries refusals, so only the nodes' counters show them. 499 is a poll that a stopping worker ended, and 404 and 412 are answers of the cache. */
async function reportRefusals(cluster: Cluster): Promise<void> {
  const refusals = /^mufakat_requests_total\{.*transport="connection".*status="(?!200|404|412|499).*$/gm;
  for (const [line] of (await scrapeMetrics(cluster)).matchAll(refusals)) console.log(`REFUSED AND RETRIED: ${line}`);
}
