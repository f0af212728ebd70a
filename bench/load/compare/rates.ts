import { type Cluster, connect } from "../../../src/client/index.ts";
import { checkMetrics, clientLockPair, driveClientLocks, workerContender } from "../client.ts";
import { BenchCluster } from "../clusters/bench-cluster.ts";
import { drivePairs, type Routing, targetsOf } from "../clusters/pairs.ts";
import { repeat, type Run } from "../drive.ts";
import { untilQuiet } from "../machine.ts";
import { arrive } from "../open-loop.ts";
import { connectEtcdGrpc } from "../peers/etcd-grpc.ts";
import { connectRedlock } from "../peers/redlock.ts";
import { bullmqContender } from "../queue/bullmq.ts";
import { measure } from "../queue/rates.ts";
import { alternate, type Rivals, type Rounds } from "../rounds.ts";
import type { Contenders } from "./contenders.ts";
import { CONNECTION, GATEWAY, HTTP, rateRows, type Row } from "./rows.ts";

export interface RateEffort extends Rounds {
  readonly outstanding: readonly number[];
  /** Arrivals per second in the open loop. The default is half of the highest closed-loop rate. */
  readonly rate?: number;
}

interface Ours {
  readonly nodes: BenchCluster;
  readonly client: Cluster;
}

type LockLoad = (outstanding: number, seconds: number) => Promise<Run>;
type LockLoads = Record<string, LockLoad>;

/** mufakat's servers are JIT-compiled too, so they first get this multiple of the common warm-up. */
const SERVER_WARM_FACTOR = 3;
const MESSAGES = { outstanding: 64, batch: 1, bodyBytes: 100, queues: 1 };

/** Measures the chosen ones of `locks`, `open-loop` and `messages` on one mufakat cluster. */
export async function measureRates(
  contenders: Contenders,
  parts: readonly string[],
  effort: RateEffort,
): Promise<Row[]> {
  await using nodes = await BenchCluster.start(contenders.mufakat(), 3);
  await using client = connect(nodes.url(0), { transport: "connection" });
  const ours = { nodes, client };
  await driveClientLocks(client, 64, SERVER_WARM_FACTOR * effort.warmSeconds);
  const rows: Row[] = [];
  if (parts.includes("locks")) rows.push(...(await lockRows(ours, contenders, effort)));
  if (parts.includes("open-loop")) rows.push(...(await openLoopRows(ours, rows, effort)));
  if (parts.includes("messages")) rows.push(...(await messageRows(ours, contenders, effort)));
  checkMetrics(await Promise.all(nodes.places.map(async (_, at) => (await fetch(`${nodes.url(at)}/metrics`)).text())));
  return rows;
}

async function turns({ nodes }: Ours, workload: string, rivals: Rivals, effort: Rounds): Promise<Row[]> {
  console.log(workload);
  // mufakat's unfinished snapshots would slow the next peer.
  const settle = async (name: string): Promise<void> => {
    if (!name.startsWith("mufakat")) await untilQuiet(nodes.pids, effort.seconds);
  };
  return rateRows(workload, await alternate(rivals, effort, settle));
}

async function lockRows(ours: Ours, contenders: Contenders, effort: RateEffort): Promise<Row[]> {
  await using stack = new AsyncDisposableStack();
  const loads: LockLoads = {
    [CONNECTION]: (outstanding, seconds) => driveClientLocks(ours.client, outstanding, seconds),
    ...routed(HTTP, (routing, ...load) => drivePairs(ours.nodes, routing, ...load)),
    ...(await etcdLoads(contenders, stack)),
    ...(await redlockLoads(contenders, stack)),
  };
  const rows: Row[] = [];
  for (const outstanding of effort.outstanding) {
    const rivals: Rivals = {};
    for (const [name, load] of Object.entries(loads)) {
      if (outstanding > 1 || !name.endsWith("(all nodes)")) rivals[name] = (seconds) => load(outstanding, seconds);
    }
    const warmSeconds = rows.length === 0 ? effort.warmSeconds : 0;
    const seconds = outstanding === 1 ? effort.seconds / 2 : effort.seconds;
    const workload = `lock + unlock, ${outstanding} outstanding`;
    rows.push(...(await turns(ours, workload, rivals, { ...effort, warmSeconds, seconds })));
  }
  return rows;
}

function routed(system: string, drive: (routing: Routing, ...load: Parameters<LockLoad>) => Promise<Run>): LockLoads {
  return {
    [`${system} (leader)`]: (...load) => drive("leader", ...load),
    [`${system} (all nodes)`]: (...load) => drive("all nodes", ...load),
  };
}

async function etcdLoads(contenders: Contenders, stack: AsyncDisposableStack): Promise<LockLoads> {
  const etcd = contenders.etcd();
  if (etcd === undefined) return {};
  const cluster = stack.use(await BenchCluster.start(etcd, 3));
  const channels = new Map(cluster.places.map((place) => [place, connectEtcdGrpc(place, etcd.lease)]));
  for (const channel of channels.values()) stack.defer(() => channel.close());
  return {
    ...routed("etcd, gRPC", async (routing, outstanding, seconds) => {
      const clients = (await targetsOf(cluster, routing, outstanding)).map((place) => channels.get(place));
      return repeat(outstanding, seconds, async (id) => clients[id]?.pair(`bench-${id}`));
    }),
    ...routed(GATEWAY, (routing, ...load) => drivePairs(cluster, routing, ...load)),
  };
}

async function redlockLoads(contenders: Contenders, stack: AsyncDisposableStack): Promise<LockLoads> {
  const loads: LockLoads = {};
  for (const persistence of ["always", "nothing"] as const) {
    const ports: number[] = [];
    while (ports.length < 3) {
      const server = stack.use(await contenders.redis(persistence));
      if (server === undefined) return {};
      ports.push(server.port);
    }
    const client = stack.adopt(connectRedlock(ports), (opened) => opened.close());
    const name = persistence === "always" ? "Redlock, appendfsync always" : "Redlock, no persistence";
    loads[name] = (outstanding, seconds) => repeat(outstanding, seconds, (id) => client.pair(`bench-${id}`));
  }
  return loads;
}

async function openLoopRows(ours: Ours, closed: readonly Row[], effort: RateEffort): Promise<Row[]> {
  const peaks = closed.filter(({ system }) => system === CONNECTION).map(({ result }) => result.median);
  if (peaks.length === 0) peaks.push((await driveClientLocks(ours.client, 64, effort.seconds)).perSecond);
  const rate = effort.rate ?? Math.ceil(Math.max(...peaks) / 2);
  const rivals: Rivals = {
    [CONNECTION]: (seconds) => arrive(rate, seconds, (slot) => clientLockPair(ours.client, slot)),
  };
  const workload = `lock + unlock, open loop at ${rate.toLocaleString("en-US")}/s`;
  return turns(ours, workload, rivals, { ...effort, warmSeconds: effort.seconds });
}

async function messageRows(ours: Ours, contenders: Contenders, effort: Rounds): Promise<Row[]> {
  const redis = await contenders.redis("always");
  await using bullmq = redis && bullmqContender("BullMQ, always", redis);
  await using nats = await contenders.nats(false);
  await using syncingNats = await contenders.nats(true);
  const workers = workerContender(ours.client);
  const systems = {
    [CONNECTION]: workers,
    "BullMQ, appendfsync always": bullmq,
    "NATS, its defaults": nats,
    "NATS, sync_interval: always": syncingNats,
  };
  const rivals: Rivals = {};
  for (const [name, system] of Object.entries(systems)) {
    if (system !== undefined) rivals[name] = (seconds) => measure(system, MESSAGES, seconds);
  }
  await measure(workers, MESSAGES, SERVER_WARM_FACTOR * effort.warmSeconds);
  return await turns(ours, `single messages, ${MESSAGES.outstanding} outstanding`, rivals, effort);
}
