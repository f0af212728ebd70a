import { connect } from "../../../src/library/client/index.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { HttpClients } from "../clients/http-clients.ts";
import { figure } from "../report/markdown.ts";
import type { Stage } from "../rounds/stage.ts";
import type { Cluster } from "../servers/cluster.ts";
import { loopbackUrl } from "../servers/loopback.ts";
import { scrapeMetrics, threeNodes } from "../servers/mufakat.ts";
import { restartAll, type Sizer, measureSize } from "./sizer.ts";

const HOLDS = 200_000;
const LOCKS_OF_AN_OWNER = 10;
const CONTENDED_LOCKS = 1_000;
/** Each client has its own connection, and waits for every contended lock. */
const WAITING_CLIENTS = 20;

async function clusterHolding(stage: Stage, locks: number): Promise<Cluster> {
  const cluster = await threeNodes(stage);
  using clients = await HttpClients.open([(await cluster.leader()).clientPort], 256);
  await clients.share(locks, (connection, i) => {
    const owner = `owner-${Math.floor(i / LOCKS_OF_AN_OWNER)}`;
    return connection.call("POST", `/lock/held-${i}?owner=${owner}&ttl=3600&timeout=0`);
  });
  return cluster;
}

export const sizeLocks: Sizer = async (stage) => {
  const holds = stage.sized(HOLDS);
  const cluster = await clusterHolding(stage, holds);
  const size = measureSize(`${figure(holds)} held locks`, cluster);
  return [{ ...size, restartSeconds: await restartAll(cluster, (port) => fetch(`${loopbackUrl(port)}/lock/held-0`)) }];
};

export const sizeWaiters: Sizer = async (stage) => {
  const locks = stage.sized(CONTENDED_LOCKS);
  const cluster = await clusterHolding(stage, locks);
  const waiting = async (): Promise<number> =>
    Number(/^mufakat_lock_waiters (\d+)/m.exec(await scrapeMetrics(cluster))?.[1]);
  for (let clients = 1; clients <= WAITING_CLIENTS; clients++) {
    const client = stage.clients.use(connect(cluster.ports.map(loopbackUrl), { transport: "connection" }));
    // Closing the client ends each wait with an error.
    for (let i = 0; i < locks; i++) client.lock(`held-${i}`, { waitMs: 600_000 }).catch(() => {});
    await eventually(async () => (await waiting()) >= clients * locks, { what: "a client's waiters" });
  }
  return [measureSize(`${figure(WAITING_CLIENTS * locks)} waiters for ${figure(locks)} locks`, cluster)];
};
