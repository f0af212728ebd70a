/** Five nodes go from three replicas to five, with a backlog and a steady load. */
import { eventually } from "../../../../test/support/eventually.ts";
import { jsonBodyOfSize } from "../../clients/body.ts";
import { summarizeLatencies } from "../../clients/closed-loop.ts";
import { HttpClients } from "../../clients/http-clients.ts";
import { type Load, ours, type Workload } from "../../rounds/workload.ts";
import { type Cluster, fetchStatus } from "../../servers/cluster.ts";
import { startMufakat } from "../../servers/mufakat.ts";

const NODES = 5;
/** Enough queues to reach every shard. */
const QUEUES = 32;
const MESSAGES = 100_000;
const MESSAGE_BYTES = 10_000;
const BATCH = 50;
const PACE_MS = 20;

interface Status {
  readonly groups: readonly { voters: string[]; in_sync?: string[]; ring_order?: string[] }[];
}

/** Waits until every shard is on exactly its nodes, and in sync. */
export async function untilReplicas({ ports }: Cluster, count: number): Promise<void> {
  const isSettled = async (): Promise<boolean> => {
    const { groups } = await fetchStatus<Status>(ports[0] ?? 0, "/cluster");
    return groups.slice(1).every(({ voters, in_sync: inSync = [], ring_order: wanted = [] }) => {
      return voters.length === count && inSync.length === count && wanted.every((node) => voters.includes(node));
    });
  };
  await eventually(isSettled, { deadlineMs: 1_800_000, intervalMs: 250, what: `${count} replicas of every shard` });
}

/** The value is the time of the change. A failed publish fails the turn. */
const changing: Load = async (outer) => {
  await using stage = outer.fresh();
  const cluster = await startMufakat(stage, NODES);
  await untilReplicas(cluster, 3);
  using clients = await HttpClients.open(cluster.ports, NODES);
  const batch = JSON.stringify({
    messages: Array.from({ length: BATCH }, () => ({ data: "x".repeat(MESSAGE_BYTES) })),
  });
  await clients.share(Math.ceil(stage.sized(MESSAGES) / BATCH), (connection, at) =>
    connection.call("POST", `/queue/orders-${at % QUEUES}/batch`, batch),
  );
  await untilReplicas(cluster, 3);

  const waits: number[] = [];
  const startMs = performance.now();
  await clients.at(0).call("PUT", "/cluster/replicas", '{"queue_replicas":5}');
  let value: number | undefined;
  const change = untilReplicas(cluster, NODES).then(() => (value = performance.now() - startMs));
  const load = clients.connections.map(async (connection, first) => {
    for (let at = first; value === undefined; at++) {
      const sentMs = performance.now();
      await connection.call("POST", `/queue/orders-${at % QUEUES}`, jsonBodyOfSize(100));
      waits.push(performance.now() - sentMs);
      await Bun.sleep(PACE_MS);
    }
  });
  const [ms] = await Promise.all([change, ...load]);
  return { ...summarizeLatencies(waits, ms / 1000), value: ms, longestMs: Math.max(...waits) };
};

export const replicaChangeWorkload: Workload = {
  name: "replica-change",
  title: "from 3 replicas to 5, with a backlog of 1 GB",
  unit: "ms",
  startsCold: true,
  details: ["longestMs"],
  contenders: [ours("HTTP", changing)],
};
