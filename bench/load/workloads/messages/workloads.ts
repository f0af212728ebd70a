import { structuredBody } from "../../clients/body.ts";
import { rateOf } from "../../clients/closed-loop.ts";
import { driven, type DriverName } from "../../clients/driven.ts";
import { HttpClients } from "../../clients/http-clients.ts";
import type { MessageSetup } from "../../drivers/setups.ts";
import { startElasticMq } from "../../peers/elasticmq.ts";
import { natsPorts } from "../../peers/nats.ts";
import { redisPorts, startRedis } from "../../peers/redis.ts";
import type { Stage } from "../../rounds/stage.ts";
import { type Contender, type Load, ours, peer, type Workload } from "../../rounds/workload.ts";
import { HOST } from "../../servers/loopback.ts";
import { ourPorts, startMufakat } from "../../servers/mufakat.ts";
import { httpPass, queueRoutes } from "./http-pass.ts";
import { inMessages, OUTSTANDING, repeatPasses } from "./pass.ts";
import { untilReplicas } from "./replica-change.ts";
import { createSqsQueue, sqsRoutes } from "./sqs-pass.ts";

type Ports = (stage: Stage) => Promise<readonly number[]>;

interface Shape {
  readonly bytes: number;
  readonly clients?: number;
  readonly batch?: number;
  readonly callers?: number;
}

/** A driver's worker stays between the turns, so each driver has a queue of its own. */
function worked(
  driver: DriverName,
  portsOf: (stage: Stage, queue: string) => ReturnType<Ports>,
  { bytes, clients = 1, batch = 1, callers = OUTSTANDING }: Shape,
): Load {
  const queue = driver.replace(".", "-");
  return driven<MessageSetup>({
    driver,
    setup: async (stage) => ({
      ports: await portsOf(stage, queue),
      queue,
      clients,
      callers,
      batch,
      data: structuredBody(bytes),
    }),
    sample: (tallies) => inMessages(rateOf(tallies), batch),
  });
}

function besideBullmq(shape: Shape): Contender[] {
  const redis: Ports = (stage) => redisPorts(stage, "always");
  return [
    ours("", worked("mufakat.messages", ourPorts, shape)),
    peer("BullMQ, appendfsync always", worked("bullmq.messages", redis, shape), { needs: ["redis-server"] }),
  ];
}

function nats(syncsAlways: boolean, shape: Shape): Contender[] {
  const name = syncsAlways ? "NATS, sync_interval: always" : "NATS, its defaults";
  const ports = (stage: Stage, queue: string): Promise<number[]> => natsPorts(stage, syncsAlways, queue);
  return [
    peer(`${name}, Go`, worked("go.natsMessages", ports, shape), { needs: ["nats-server", "go"] }),
    peer(`${name}, Node`, worked("nats.messages", ports, shape), { needs: ["nats-server"] }),
  ];
}

function singles(name: string, title: string, shape: Shape, further: readonly Contender[] = []): Workload {
  const contenders = [...besideBullmq(shape), ...nats(true, shape), ...further];
  const warmOperations = shape.bytes > 1_000 ? 50_000 : 100_000;
  return { name, title, unit: "/s", warmOperations, details: ["clientMicros", "busiestMicros"], contenders };
}

function httpMessages(batch: number, portsOf: Ports): Load {
  const routes = queueRoutes(batch);
  return async (stage, seconds) => {
    using clients = await HttpClients.open(await portsOf(stage), OUTSTANDING);
    return await repeatPasses(batch, seconds, (client) => httpPass(clients.at(client), routes));
  };
}

/** Each needs a stage of its own. */
function onFiveNodes(count: "3" | "all"): Load {
  const start = async (stage: Stage): Promise<number[]> => {
    const cluster = await startMufakat(stage, 5, () => [`--queue-replicas=${count}`]);
    await untilReplicas(cluster, count === "all" ? 5 : 3);
    return cluster.ports;
  };
  return worked("mufakat.messages", (stage) => stage.once(start, () => start(stage)), { bytes: 1_000 });
}

const BATCHES: Shape = { bytes: 1_000, batch: 100, callers: 8 };

export const messageWorkloads: readonly Workload[] = [
  {
    name: "messages-five",
    title: "messages of 1 kB on five nodes, 64 outstanding",
    unit: "/s",
    warmOperations: 100_000,
    contenders: [
      ours("3 replicas", onFiveNodes("3")),
      ours("all", onFiveNodes("all"), { against: "mufakat, 3 replicas" }),
    ],
  },
  singles("messages", "messages of 100 B, 64 outstanding", { bytes: 100 }, [
    ours("HTTP, a flat body", httpMessages(1, ourPorts)),
  ]),
  singles("messages-1k", "messages of 1 kB, 64 outstanding", { bytes: 1_000 }, nats(false, { bytes: 1_000 })),
  singles("messages-10k", "messages of 10 kB, 64 outstanding", { bytes: 10_000 }),
  singles("message-clients", "messages of 1 kB, 64 clients", { bytes: 1_000, clients: OUTSTANDING }),
  {
    name: "batches",
    title: "messages of 1 kB in batches of 100, 8 outstanding",
    unit: "/s",
    warmOperations: 200_000,
    contenders: [...besideBullmq(BATCHES), ...nats(true, BATCHES)],
  },
];

const elasticMq: Ports = async (stage) => [await stage.once("ElasticMQ", () => startElasticMq(stage))];

function sqsMessages(batch: number, portsOf: Ports): Load {
  const routes = sqsRoutes(batch);
  return async (stage, seconds) => {
    const ports = await portsOf(stage);
    using clients = await HttpClients.open(ports, OUTSTANDING);
    await stage.once(`the SQS queue at ${ports[0]}`, () => createSqsQueue(clients.at(0)));
    return await repeatPasses(batch, seconds, (client) => httpPass(clients.at(client), routes));
  };
}

function throughSqs(name: string, title: string, batch: number): Workload {
  const contenders = [
    ours("SQS", sqsMessages(batch, ourPorts)),
    peer("ElasticMQ, in memory", sqsMessages(batch, elasticMq), { needs: ["elasticmq"] }),
  ];
  // Java needs this many passes to compile its hot code.
  return { name, title, unit: "/s", warmOperations: 25_000 * batch, contenders };
}

export const sqsWorkloads: readonly Workload[] = [
  throughSqs("sqs", "single messages through SQS", 1),
  throughSqs("sqs-batches", "batches of 10 through SQS", 10),
];

const redisStore: Ports = (stage) =>
  stage.once("mufakat on Redis", async () => {
    const flags = ["--queue-store=redis", `--redis=redis://${HOST}:${await startRedis(stage, "always")}`];
    return (await startMufakat(stage, 1, () => flags)).ports;
  });

function onRedis(name: string, title: string, batch: number): Workload {
  const contenders = [ours("HTTP", httpMessages(batch, redisStore), { needs: ["redis-server"] })];
  return { name, title, unit: "/s", warmOperations: 10_000 * batch, contenders };
}

export const redisStoreWorkloads: readonly Workload[] = [
  onRedis("redis-store", "single messages on Redis", 1),
  onRedis("redis-batches", "batches of 10 on Redis", 10),
];
