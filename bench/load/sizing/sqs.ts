import { HttpClients } from "../clients/http-clients.ts";
import { figure } from "../report/markdown.ts";
import type { Size } from "../report/sizes.ts";
import { startMufakat } from "../servers/mufakat.ts";
import { peakMiBOf } from "../servers/usage.ts";
import { queueRoutes } from "../workloads/messages/http-pass.ts";
import { createSqsQueue, sqsRoutes } from "../workloads/messages/sqs-pass.ts";
import { type Sizer, measureSize } from "./sizer.ts";

const MESSAGES = 2_000_000;
/** This body is not JSON, so the node stores it in an SQS envelope. */
const TEXT = "x".repeat(200);
const BATCH = 10;
const CLIENTS = 64;

/** Builds the same backlog through the native and the SQS protocol, each on a new node. */
export const sizeSqs: Sizer = async (stage) => {
  const messages = stage.sized(MESSAGES);
  const sizes: Size[] = [];
  for (const kind of ["native", "SQS"]) {
    const node = await startMufakat(stage, 1);
    using clients = await HttpClients.open(node.ports, CLIENTS);
    if (kind === "SQS") await createSqsQueue(clients.at(0));
    const routes = kind === "SQS" ? sqsRoutes(BATCH, TEXT) : queueRoutes(BATCH, JSON.stringify(TEXT));
    await clients.share(messages / BATCH, (connection) => routes.publish(connection));
    const size = measureSize(`${figure(messages)} ${kind} messages of ${TEXT.length} B, 1 node`, node);
    sizes.push({ ...size, note: `peak ${figure(peakMiBOf(node.pids))} MiB` });
    await node.killAll();
  }
  return sizes;
};
