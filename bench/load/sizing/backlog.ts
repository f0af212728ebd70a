import { jsonBodyOfSize } from "../clients/body.ts";
import { HttpClients } from "../clients/http-clients.ts";
import { figure } from "../report/markdown.ts";
import { loopbackUrl } from "../servers/loopback.ts";
import { threeNodes } from "../servers/mufakat.ts";
import { consumeBatch, queueRoutes } from "../workloads/messages/http-pass.ts";
import { QUEUE } from "../workloads/messages/pass.ts";
import { restartAll, type Sizer, measureSize } from "./sizer.ts";

const MESSAGES = 1_000_000;
const MESSAGE_BYTES = 200;
const BATCH = 500;
const CLIENTS = 8;
/** The benchmark consumes this share of the backlog to measure the rate. */
const DRAINED = 0.2;

export const sizeBacklog: Sizer = async (stage) => {
  const cluster = await threeNodes(stage);
  const messages = stage.sized(MESSAGES);
  const routes = queueRoutes(BATCH, jsonBodyOfSize(MESSAGE_BYTES));
  using publishers = await HttpClients.open(cluster.ports, CLIENTS);
  await publishers.share(messages / BATCH, (connection) => routes.publish(connection));
  const size = measureSize(`${figure(messages)} messages of ${MESSAGE_BYTES} B`, cluster);

  const restartSeconds = await restartAll(cluster, (port) =>
    fetch(`${loopbackUrl(port)}/queue/${QUEUE}/browse?limit=1`),
  );

  using consumers = await HttpClients.open(cluster.ports, CLIENTS);
  const startMs = performance.now();
  await consumers.share((DRAINED * messages) / BATCH, (connection) => consumeBatch(connection, routes));
  const perSecond = (1000 * DRAINED * messages) / (performance.now() - startMs);
  return [{ ...size, restartSeconds, note: `batches of ${BATCH} drain ${figure(perSecond)}/s` }];
};
