import { HttpClients } from "../../clients/http-clients.ts";
import { libraryMessages } from "../../clients/library.ts";
import { bullmqMessages } from "../../peers/bullmq.ts";
import { startElasticMq } from "../../peers/elasticmq.ts";
import { natsMessages } from "../../peers/nats.ts";
import { startRedis } from "../../peers/redis.ts";
import { startRoutes } from "../../peers/routes.ts";
import type { Stage } from "../../rounds/stage.ts";
import { type Contender, type Load, ours, peer, type Workload } from "../../rounds/workload.ts";
import { HOST } from "../../servers/cluster.ts";
import { sharedClient, CONNECTION_SINCE, startMufakat, threeNodes } from "../../servers/mufakat.ts";
import { httpPass, queueRoutes } from "./http-pass.ts";
import { OUTSTANDING, repeatPasses } from "./pass.ts";
import { createSqsQueue, SQS_SINCE, sqsRoutes } from "./sqs-pass.ts";

function workerMessages(batch: number): Load {
  return async (stage, seconds) => libraryMessages(await sharedClient(stage), batch, seconds);
}

function httpMessages(batch: number, portsOf: (stage: Stage) => Promise<readonly number[]>): Load {
  const routes = queueRoutes(batch);
  return async (stage, seconds) => {
    using clients = await HttpClients.open(await portsOf(stage), OUTSTANDING);
    return await repeatPasses(batch, seconds, (client) => httpPass(clients.at(client), routes));
  };
}

async function embeddedStore(stage: Stage): Promise<number[]> {
  return (await threeNodes(stage)).ports;
}

/** One node, to match BullMQ's single HTTP process. */
function redisStore(stage: Stage): Promise<number[]> {
  return stage.once("mufakat on Redis", async () => {
    const flags = ["--queue-store=redis", `--redis=redis://${HOST}:${await startRedis(stage, "always")}`];
    return (await startMufakat(stage, 1, () => flags)).ports;
  });
}

function bullmqRoutes(stage: Stage): Promise<number[]> {
  return stage.once("BullMQ's routes", async () => [
    await startRoutes(stage, "bullmq-routes.ts", await startRedis(stage, "always")),
  ]);
}

export const messageWorkloads: readonly Workload[] = [
  {
    name: "messages",
    title: "single messages, 64 outstanding",
    unit: "/s",
    contenders: [
      ours("connection", workerMessages(1), { since: CONNECTION_SINCE }),
      ours("HTTP", httpMessages(1, embeddedStore)),
      peer("BullMQ, appendfsync always", bullmqMessages(1), { needs: ["redis-server"] }),
      peer("NATS, its defaults", natsMessages(false), { needs: ["nats-server"] }),
      peer("NATS, sync_interval: always", natsMessages(true), { needs: ["nats-server"] }),
    ],
  },
  {
    name: "batches",
    title: "messages in 64 batches of 10",
    unit: "/s",
    contenders: [
      ours("connection", workerMessages(10), { since: CONNECTION_SINCE }),
      peer("BullMQ, appendfsync always", bullmqMessages(10), { needs: ["redis-server"] }),
    ],
  },
];

/** Java compiles its hot code slowly on two cores. */
const JAVA_WARM_SECONDS = 60;

async function elasticMq(stage: Stage): Promise<number[]> {
  return [await stage.once("ElasticMQ", () => startElasticMq(stage))];
}

function sqsMessages(batch: number, portsOf: (stage: Stage) => Promise<readonly number[]>): Load {
  const routes = sqsRoutes(batch);
  return async (stage, seconds) => {
    const ports = await portsOf(stage);
    using clients = await HttpClients.open(ports, OUTSTANDING);
    await stage.once(`the SQS queue at ${ports[0]}`, () => createSqsQueue(clients.at(0)));
    return await repeatPasses(batch, seconds, (client) => httpPass(clients.at(client), routes));
  };
}

function bothProtocols(batch: number): Contender[] {
  const sqs = ours("SQS", sqsMessages(batch, embeddedStore), { since: SQS_SINCE });
  const java = peer("ElasticMQ, in memory", sqsMessages(batch, elasticMq), { needs: ["elasticmq"] });
  return [
    sqs,
    ours("HTTP", httpMessages(batch, embeddedStore), { against: sqs.name }),
    { ...java, warmSeconds: JAVA_WARM_SECONDS },
  ];
}

export const sqsWorkloads: readonly Workload[] = [
  { name: "sqs", title: "single messages through SQS", unit: "/s", contenders: bothProtocols(1) },
  { name: "sqs-batches", title: "batches of 10 through SQS", unit: "/s", contenders: bothProtocols(10) },
];

function onRedis(batch: number): Contender[] {
  return [
    ours("HTTP", httpMessages(batch, redisStore), { needs: ["redis-server"] }),
    peer("BullMQ, HTTP", httpMessages(batch, bullmqRoutes), { needs: ["redis-server"] }),
  ];
}

export const redisStoreWorkloads: readonly Workload[] = [
  { name: "redis-store", title: "single messages on Redis", unit: "/s", contenders: onRedis(1) },
  { name: "redis-batches", title: "batches of 10 on Redis", unit: "/s", contenders: onRedis(10) },
];
