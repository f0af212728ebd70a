import { structuredBody } from "../clients/body.ts";
import { latencyOf, rateOf, type Tally } from "../clients/closed-loop.ts";
import { driven, type DriverName } from "../clients/driven.ts";
import type { DelaySetup, FanOutSetup, SmallTopicsSetup } from "../drivers/topics.ts";
import { natsStreamPorts } from "../peers/nats.ts";
import { redisPorts } from "../peers/redis.ts";
import { figure } from "../report/markdown.ts";
import type { Stage } from "../rounds/stage.ts";
import { type Contender, type Load, ours, peer, type Sample, type Workload } from "../rounds/workload.ts";
import { ourPorts } from "../servers/mufakat.ts";
import { cpuSecondsOf } from "../servers/usage.ts";
import { wholeRate } from "./jobs.ts";
import { OUTSTANDING } from "./messages/pass.ts";

const LISTENERS = 3;
const common = { callers: OUTSTANDING, data: structuredBody(1_000) };

type Ports = (stage: Stage, topic: string) => Promise<readonly number[]>;

/** The rate at which the slowest listener got the events, and the latency of a publish. */
function deliveredRate([publisher, ...listeners]: readonly Tally[]): Sample {
  const published = rateOf(publisher === undefined ? [] : [publisher]);
  const { operations } = published;
  if (listeners.some((each) => each.operations !== operations)) throw new Error("A listener has missed events.");
  const seconds = Math.max(publisher?.seconds ?? 0, ...listeners.map((each) => each.seconds));
  return { ...published, value: operations / seconds };
}

function fanOut(system: FanOutSetup["system"], portsOf: Ports, driver: DriverName = "topics.fanOut"): Load {
  const topic = `${system}-${driver.replace(".", "-")}`;
  return driven<FanOutSetup>({
    driver,
    variant: system,
    processes: 1 + LISTENERS,
    setup: async (stage) => ({ ...common, system, topic, ports: await portsOf(stage, topic) }),
    sample: deliveredRate,
  });
}

function delay(path: DelaySetup["path"]): Load {
  const setup = async (stage: Stage): Promise<DelaySetup> => ({
    ...common,
    path,
    topic: path,
    ports: await ourPorts(stage),
  });
  return driven({ driver: "topics.delay", variant: path, setup, sample: latencyOf });
}

function smallTopics(count: number, against?: string): Contender {
  const setup = async (stage: Stage): Promise<SmallTopicsSetup> => {
    const ports = await ourPorts(stage);
    return { ...common, data: structuredBody(100), topic: "answer", count: stage.sized(count), ports };
  };
  const run = driven({ driver: "topics.smallTopics", setup, sample: wholeRate });
  const load: Load = async (outer) => {
    await using stage = outer.fresh();
    await ourPorts(stage);
    const cpuBefore = cpuSecondsOf(stage.nodePids);
    return { ...(await run(stage, 0)), ...stage.nodeUsage(cpuBefore) };
  };
  return ours(`${figure(count)} topics`, load, against === undefined ? {} : { against });
}

const syncedRedis: Ports = (stage) => redisPorts(stage, "always");
const plainRedis: Ports = (stage) => redisPorts(stage, "nothing");
const NATS = "JetStream, sync_interval: always";
const toMessage = { against: "mufakat, a message to its worker" };
const fewTopics = smallTopics(10_000);

export const topicWorkloads: readonly Workload[] = [
  {
    name: "events",
    title: "events of 1 kB to three listening processes, 64 outstanding",
    unit: "/s",
    warmOperations: 50_000,
    details: ["clientMicros", "busiestMicros"],
    contenders: [
      ours("", fanOut("mufakat", ourPorts)),
      peer(`${NATS}, Go`, fanOut("nats", natsStreamPorts, "go.natsEvents"), { needs: ["nats-server", "go"] }),
      peer(`${NATS}, Node`, fanOut("nats", natsStreamPorts), { needs: ["nats-server"] }),
      peer("a Redis stream, appendfsync always", fanOut("stream", syncedRedis), { needs: ["redis-server"] }),
      peer("Redis pub/sub, which stores nothing", fanOut("pubsub", plainRedis), { needs: ["redis-server"] }),
    ],
  },
  {
    name: "event-latency",
    title: "the median time from publish to handler",
    unit: "ms",
    warmOperations: 2_000,
    contenders: [
      ours("a message to its worker", delay("message")),
      ours("an event to a listener", delay("listener"), toMessage),
      ours("an event to a subscribed queue's worker", delay("subscription"), toMessage),
    ],
  },
  {
    name: "small-topics",
    title: "new topics, each with a listener and two events",
    unit: "/s",
    startsCold: true,
    details: ["nodesMicros", "residentMiB"],
    contenders: [fewTopics, smallTopics(100_000, fewTopics.name)],
  },
];
