/** Messages that end at a webhook. It runs in the same process as the publishers and BullMQ's worker. */
import { once } from "node:events";
import { createServer, request } from "node:http";
import type { AddressInfo } from "node:net";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { loop, tallyOf } from "../clients/closed-loop.ts";
import { Credits } from "../clients/credits.ts";
import { HOST, loopbackUrl } from "../servers/loopback.ts";
import { workedQueue } from "./bullmq.ts";
import { connectTo } from "./mufakat.ts";
import type { MessageSetup, Run } from "./setups.ts";

const SECRET = `whsec_${btoa("the secret of the benchmark")}`;
/** Long enough for the previous message's ack to end, so that the queue is idle. */
const GAP_MS = 20;

/** Gives a credit for each request, and returns its URL. It does not verify them, because BullMQ's are not signed. */
async function webhook(arrived: Credits): Promise<string> {
  // Without a timeout, no connection closes just as the next turn begins to use it.
  const server = createServer({ keepAliveTimeout: 0 }, (incoming, response) => {
    void json(incoming).then(() => {
      arrived.give();
      return response.writeHead(204).end();
    });
  });
  await once(server.listen(0, HOST), "listening");
  return loopbackUrl((server.address() as AddressInfo).port);
}

/** Several callers measure the rate. A single one pauses between its messages, and measures the time until each arrives. */
function deliveries(callers: number, publish: () => Promise<unknown>, arrived: Credits): Run {
  if (callers > 1) return (seconds) => loop(callers, seconds, () => publish().then(() => arrived.take(1)));
  return async (seconds) => {
    const latencies: number[] = [];
    await loop(1, seconds, async () => {
      const startMs = performance.now();
      await Promise.all([publish(), arrived.take(1).then(() => latencies.push(performance.now() - startMs))]);
      await sleep(GAP_MS);
    });
    return tallyOf(latencies, seconds);
  };
}

export async function pushed({ ports, queue: name, callers, data }: MessageSetup): Promise<Run> {
  const queue = connectTo(ports).queue(name);
  const arrived = new Credits();
  await queue.push({ url: await webhook(arrived), secret: SECRET, concurrency: callers });
  return deliveries(callers, () => queue.publish(data), arrived);
}

export function worked({ ports, queue: name, callers, data }: MessageSetup): Run {
  const queue = connectTo(ports).queue(name);
  const arrived = new Credits();
  queue.work(() => arrived.give(), { concurrency: callers });
  return deliveries(callers, () => queue.publish(data), arrived);
}

/** The worker uses `node:http`, which is cheaper than Node's `fetch`. */
export async function postedByBullmq(setup: MessageSetup): Promise<Run> {
  const arrived = new Credits();
  const url = await webhook(arrived);
  const { add } = await workedQueue(setup, ({ data }) =>
    once(request(url, { method: "POST" }, (response) => response.resume()).end(JSON.stringify(data)), "response").then(
      () => {},
    ),
  );
  return deliveries(setup.callers, () => add(0), arrived);
}
