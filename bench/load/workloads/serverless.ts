/** Push and rate limits. */
import { structuredBody } from "../clients/body.ts";
import { latencyOf, rateOf } from "../clients/closed-loop.ts";
import { driven } from "../clients/driven.ts";
import type { MessageSetup, Servers } from "../drivers/setups.ts";
import { redisPorts } from "../peers/redis.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Load, ours, peer, type Workload } from "../rounds/workload.ts";
import { ourPorts } from "../servers/mufakat.ts";
import { OUTSTANDING } from "./messages/pass.ts";

type Ports = (stage: Stage) => Promise<number[]>;

function delivered(name: "pushed" | "worked" | "postedByBullmq", callers: number, portsOf: Ports = ourPorts): Load {
  const shape = { queue: `${name}-${callers}`, clients: 1, callers, batch: 1, data: structuredBody(100) };
  const setup = async (stage: Stage): Promise<MessageSetup> => ({ ...shape, ports: await portsOf(stage) });
  return driven({ driver: `push.${name}`, variant: name, setup, sample: callers === 1 ? latencyOf : rateOf });
}

function takes(name: "onMufakat" | "onRedis", portsOf: Ports): Load {
  return driven<Servers>({
    driver: `rate-limits.${name}`,
    variant: name,
    setup: async (stage) => ({ ports: await portsOf(stage) }),
  });
}

const needs = ["redis-server"] as const;
const pushes = delivered("pushed", OUTSTANDING);
const posts = delivered("postedByBullmq", OUTSTANDING, (stage) => redisPorts(stage, "always"));
const redisTakes = takes("onRedis", (stage) => redisPorts(stage, "nothing"));

export const serverlessWorkloads: readonly Workload[] = [
  {
    name: "push",
    title: "publish and push, 64 at once",
    unit: "/s",
    warmOperations: 20_000,
    contenders: [ours("", pushes), peer("BullMQ, appendfsync always", posts, { needs })],
  },
  {
    name: "push-latency",
    title: "from publish to the handler, on an idle queue",
    unit: "ms",
    warmOperations: 20_000,
    contenders: [
      ours("push", delivered("pushed", 1), { warmLoad: pushes }),
      ours("a worker", delivered("worked", 1), { warmLoad: delivered("worked", OUTSTANDING) }),
    ],
  },
  {
    name: "rate-limit",
    title: "takes of 10,000 keys, 64 at once",
    unit: "/s",
    warmOperations: 100_000,
    contenders: [
      ours("", takes("onMufakat", ourPorts)),
      peer("rate-limiter-flexible, one Redis", redisTakes, { needs }),
    ],
  },
];
