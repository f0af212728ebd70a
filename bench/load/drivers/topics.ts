/** Events through a topic, a stream of JetStream, a Redis stream and Redis's pub/sub. */
import { setTimeout as sleep } from "node:timers/promises";
import { DeliverPolicy, jetstream } from "@nats-io/jetstream";
import { connect } from "@nats-io/transport-node";
import { Redis } from "ioredis";
import { checkBody, type Order } from "../clients/body.ts";
import { forEachNumber, loop, tallyOf } from "../clients/closed-loop.ts";
import { Credits } from "../clients/credits.ts";
import { HOST } from "../servers/loopback.ts";
import { connectTo } from "./mufakat.ts";
import type { Run, Servers } from "./setups.ts";

/** The most events that a listener of NATS or Redis fetches at once. A topic's page holds fewer of this size. */
const PAGE = 500;
/** A Redis stream keeps about as many events of 1 kB as a topic does by default. */
const STREAM_LENGTH = 64_000;
/** The id of the event that ends a turn. */
const LAST = 0;
/** The pause between single events, in which the receiver sends its next request. */
const PAUSE_MS = 2;

export interface TopicSetup extends Servers {
  readonly topic: string;
  readonly callers: number;
  readonly data: Order;
}

export interface FanOutSetup extends TopicSetup {
  readonly system: keyof typeof channels;
}

export interface DelaySetup extends TopicSetup {
  readonly path: "message" | "listener" | "subscription";
}

export interface SmallTopicsSetup extends TopicSetup {
  readonly count: number;
}

interface Channel {
  publish(data: Order): Promise<unknown>;
  listen(handler: (data: Order) => void): Promise<unknown>;
}

const channels = {
  mufakat({ ports, topic: name }: TopicSetup): Channel {
    const topic = connectTo(ports).topic<Order>(name);
    return { publish: (data) => topic.publish(data), listen: (handler) => topic.listen(handler) };
  },
  /** An ordered consumer needs no acks and has no replicas, so it is the cheapest way to follow a stream. */
  async nats({ ports, topic }: TopicSetup): Promise<Channel> {
    const stream = jetstream(await connect({ servers: `${HOST}:${ports[0]}`, noAsyncTraces: true }));
    return {
      publish: (data) => stream.publish(topic, JSON.stringify(data)),
      async listen(handler) {
        const consumer = await stream.consumers.get(topic, { deliver_policy: DeliverPolicy.All });
        await consumer.consume({ max_messages: PAGE, callback: (message) => handler(message.json()) });
      },
    };
  },
  stream({ ports, topic }: TopicSetup): Channel {
    const redis = new Redis({ host: HOST, port: ports[0] ?? 0, enableAutoPipelining: true });
    const follow = async (handler: (data: Order) => void): Promise<void> => {
      for (let after = "0"; ;) {
        const reply = await redis.xread("COUNT", PAGE, "BLOCK", 0, "STREAMS", topic, after);
        for (const [id, [, text = ""]] of reply?.[0]?.[1] ?? []) {
          handler(JSON.parse(text) as Order);
          after = id;
        }
      }
    };
    return {
      publish: (data) => redis.xadd(topic, "MAXLEN", "~", STREAM_LENGTH, "*", "data", JSON.stringify(data)),
      listen: async (handler) => void follow(handler),
    };
  },
  pubsub({ ports, topic }: TopicSetup): Channel {
    const redis = new Redis({ host: HOST, port: ports[0] ?? 0, enableAutoPipelining: true });
    return {
      publish: (data) => redis.publish(topic, JSON.stringify(data)),
      listen: (handler) => redis.on("message", (_, text) => handler(JSON.parse(text) as Order)).subscribe(topic),
    };
  },
};

/** The first process publishes, and the others listen. A listener's turn lasts until it has the last event. */
export async function fanOut(setup: FanOutSetup, index: number): Promise<Run> {
  const { system, callers, data } = setup;
  const channel = await channels[system](setup);
  if (index === 0) {
    return async (seconds) => {
      const tally = await loop(callers, seconds, () => channel.publish(data));
      await channel.publish({ ...data, id: LAST });
      return tally;
    };
  }
  const ends = new Credits();
  let received = 0;
  await channel.listen((event) => {
    checkBody(event, data);
    if (event.id === LAST) ends.give();
    else received++;
  });
  return async () => {
    const startMs = performance.now();
    await ends.take(1);
    const operations = received;
    received = 0;
    return { operations, seconds: (performance.now() - startMs) / 1000, latenciesMs: [] };
  };
}

/** Sends one event or message at a time, and measures the time from the call to the start of its handler. */
export async function delay({ ports, topic, data, path }: DelaySetup): Promise<Run> {
  const [sender, receiver] = [connectTo(ports), connectTo(ports)];
  const queue = `${topic}-queue`;
  const done = new Credits();
  let arrivedMs = 0;
  const handler = (received: unknown): void => {
    arrivedMs = performance.now();
    checkBody(received, data);
    if (path === "listener") done.give();
  };
  if (path === "listener") await receiver.topic(topic).listen(handler);
  else receiver.queue(queue).work(handler, { onCompleted: () => done.give() });
  if (path === "subscription") await sender.topic(topic).subscribe(queue);
  const destination = path === "message" ? sender.queue(queue) : sender.topic(topic);
  return async (seconds) => {
    const latencies: number[] = [];
    await loop(1, seconds, async () => {
      const startMs = performance.now();
      await destination.publish(data);
      await done.take(1);
      latencies.push(arrivedMs - startMs);
      await sleep(PAUSE_MS);
    });
    return tallyOf(latencies, seconds);
  };
}

/** Each topic gets a listener and two events, and is not used again. */
export function smallTopics({ ports, topic: prefix, callers, data, count }: SmallTopicsSetup): Run {
  const cluster = connectTo(ports);
  return async () => {
    const startMs = performance.now();
    await forEachNumber(callers, count, async (number) => {
      const topic = cluster.topic(`${prefix}-${number}`);
      const received = new Credits();
      const listener = await topic.listen(() => received.give());
      await topic.publishBatch([{ data }, { data }]);
      await received.take(2);
      await listener.close();
    });
    return { operations: count, seconds: (performance.now() - startMs) / 1000, latenciesMs: [] };
  };
}
