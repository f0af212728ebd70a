import { connect } from "../../../src/client/index.ts";
import { eventually } from "../../../test/support/eventually.ts";
import { HttpClients } from "../clients/http-clients.ts";
import { figure } from "../report/markdown.ts";
import type { Size } from "../report/sizes.ts";
import { type Cluster, urlOf } from "../servers/cluster.ts";
import { metricsOf, threeNodes } from "../servers/mufakat.ts";
import { restartAll, type Sizer, sizeOf } from "./sizer.ts";

const HOLDS = 200_000;
const LOCKS_OF_AN_OWNER = 10;
const WAITERS = 50_000;
/** The waiters arrive in groups, each on its own connection, which stays below the limits of one. */
const WAITER_GROUPS = 20;

export const sizeLocks: Sizer = async (stage) => {
  const cluster = await threeNodes(stage);
  const holds = stage.sized(HOLDS);
  using clients = await HttpClients.open([(await cluster.leader()).clientPort], 256);
  await clients.share(holds, (connection, i) => {
    const owner = `owner-${Math.floor(i / LOCKS_OF_AN_OWNER)}`;
    return connection.call("POST", `/lock/held-${i}?owner=${owner}&ttl=3600&timeout=0`);
  });
  const held = sizeOf(`${figure(holds)} held locks`, cluster);
  const waiting = await sizeWaiters(cluster, stage.sized(WAITERS));
  await untilWaiting(cluster, 0);
  const restartSeconds = await restartAll(cluster, (port) => fetch(`${urlOf(port)}/lock/held-0`));
  return [{ ...held, restartSeconds }, waiting];
};

/** The waiters use the connection, and each waits for another of the held locks. */
async function sizeWaiters(cluster: Cluster, waiters: number): Promise<Size> {
  await using clients = new AsyncDisposableStack();
  for (let started = 0; started < waiters;) {
    const client = clients.use(connect(cluster.ports.map(urlOf), { transport: "connection" }));
    for (let i = 0; i < waiters / WAITER_GROUPS; i++) {
      // Closing the client ends the wait with an error.
      client.lock(`held-${started++}`, { waitMs: 600_000 }).catch(() => {});
    }
    await untilWaiting(cluster, started);
  }
  return sizeOf(`the same, and ${figure(waiters)} waiters`, cluster);
}

async function untilWaiting(cluster: Cluster, waiters: number): Promise<void> {
  const isReached = async (): Promise<boolean> =>
    Number(/^mufakat_lock_waiters (\d+)/m.exec(await metricsOf(cluster))?.[1]) === waiters;
  await eventually(isReached, { deadlineMs: 60_000, intervalMs: 50, what: `${waiters} waiters` });
}
