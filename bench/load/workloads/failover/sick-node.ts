/** What one sick node costs the other clients. Each contender has a cluster of its own. */
import { ProxyNetwork } from "../../../../test/support/cluster/cluster-network.ts";
import { summarizeLatencies } from "../../clients/closed-loop.ts";
import { HttpClients } from "../../clients/http-clients.ts";
import type { Stage } from "../../rounds/stage.ts";
import { type Load, ours, type Sample, type Workload } from "../../rounds/workload.ts";
import { eventually } from "../../../../test/support/eventually.ts";
import { fetchStatus, type Member } from "../../servers/cluster.ts";
import { startMufakat } from "../../servers/mufakat.ts";
import { slowDisk } from "../../servers/slow-disk.ts";

/** Enough queues to reach every shard. */
const QUEUES = 32;
const SLOW_SYNC_MS = 40;
/** A cluster serves for this long with its fault before it is measured. */
const SETTLE_SECONDS = 30;
/** Each queue needs enough requests for a median. */
const LONGER = 5;

/** Starts a cluster, and returns the ports that the clients use. */
type Start = (stage: Stage) => Promise<readonly number[]>;

/**
 * Publishes to each queue and takes a lock, through each port in turn, with one request outstanding. A fault may reach
 * only some shards, so the value is the median latency of the slowest queue or lock.
 *
 * @throws if a request fails
 */
async function serve(ports: readonly number[], seconds: number): Promise<Sample> {
  using clients = await HttpClients.open(ports, ports.length);
  const latencies = Array.from({ length: QUEUES + 1 }, (): number[] => []);
  const endMs = performance.now() + 1000 * seconds;
  do {
    for (const [at, own] of latencies.entries()) {
      for (const connection of clients.connections) {
        const startMs = performance.now();
        if (at < QUEUES) await connection.call("POST", `/queue/orders-${at}`, '{"order":1}');
        else await connection.call("POST", `/lock/${crypto.randomUUID()}?ttl=1`);
        own.push(performance.now() - startMs);
      }
    }
  } while (performance.now() < endMs);
  const value = Math.max(...latencies.map((own) => summarizeLatencies(own, seconds).p50Ms));
  return { ...summarizeLatencies(latencies.flat(), seconds), value };
}

function servedBy(start: Start): Load {
  return async (stage, seconds) => {
    const ports = await stage.once(start, async () => {
      const started = await start(stage);
      await serve(started, stage.sized(SETTLE_SECONDS));
      return started;
    });
    return serve(ports, LONGER * seconds);
  };
}

/** The clients use the two other nodes. */
function withDisk(syncMs: number): Start {
  return async (stage) => {
    const cluster = await startMufakat(stage, 3);
    const sick = cluster.members[0] as Member;
    await cluster.kill(sick);
    stage.withDisk(slowDisk(syncMs), () => cluster.startNode(sick));
    await eventually(() => fetchStatus(sick.clientPort, "/readyz"), { deadlineMs: 60_000, what: "the restart" });
    return cluster.ports.slice(1);
  };
}

/** The nodes talk through proxies, also those of the healthy cluster. The clients use all nodes. */
function withLink(isTruncated: boolean): Start {
  return async (stage) => {
    let network: ProxyNetwork | undefined;
    stage.clients.defer(() => network?.close());
    const peerAddress = ({ name, peerPort }: Member, all: readonly Member[]): string => {
      network ??= new ProxyNetwork(all.map((member) => ({ id: member.name, peerPort: member.peerPort })));
      return network.peerAddress(name, peerPort);
    };
    const cluster = await startMufakat(stage, 3, () => [], peerAddress);
    await serve(cluster.ports, stage.sized(SETTLE_SECONDS / 3));
    const leader = await cluster.leader();
    const other = cluster.members.find((member) => member !== leader) as Member;
    if (isTruncated) {
      network?.block(leader.name, other.name);
      network?.block(other.name, leader.name);
    }
    return cluster.ports;
  };
}

const SICK = { against: "mufakat, healthy" };

export const sickNodeWorkloads: readonly Workload[] = [
  {
    name: "slow-node",
    title: "the slowest queue or lock, through the other nodes",
    unit: "ms",
    contenders: [
      ours("healthy", servedBy(withDisk(0))),
      ours(`${SLOW_SYNC_MS} ms syncs on one node`, servedBy(withDisk(SLOW_SYNC_MS)), { ...SICK, needs: ["cc"] }),
    ],
  },
  {
    name: "cut-link",
    title: "the slowest queue or lock, through all nodes",
    unit: "ms",
    contenders: [ours("healthy", servedBy(withLink(false))), ours("one link cut", servedBy(withLink(true)), SICK)],
  },
];
