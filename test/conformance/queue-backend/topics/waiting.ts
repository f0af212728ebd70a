import { expect } from "bun:test";
import { QueueError } from "../../../../src/node/server/plumbing/shards/errors.ts";
import { CLOCK_SLACK_MS, HOUR_MS, message, SOON_MS, textsOf } from "../messages.ts";
import { inBackground, type TestQueue } from "../test-queue.ts";
import type { Topic } from "../topic.ts";

async function aborted(request: Promise<unknown>): Promise<void> {
  const error = await request.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  expect(error).toBeInstanceOf(QueueError);
  expect(error).toMatchObject({ code: "aborted" });
}

/** Sets up a queue that allows one message in flight. */
async function second(queue: TestQueue, ...texts: string[]) {
  await queue.configure({ maxInFlight: 1 });
  await queue.publish(...texts);
  return queue.take();
}

const ROUNDS = 20;

/** In each round, a consumer aborts just before or after a publish. The eventual receiver acks the message. */
async function comeAndGo(queue: TestQueue, visibilityMs: number): Promise<void> {
  for (let round = 0; round < ROUNDS; round++) {
    const gone = new AbortController();
    const request = queue.receive({ waitMs: queue.deadlineMs, visibilityMs }, { signal: gone.signal }).catch(() => []);
    if (round % 3 === 0) gone.abort();
    const publishing = inBackground(queue.publish(`${round}`));
    await Bun.sleep(round % 5);
    gone.abort();
    const [taken] = await request;
    await publishing;
    let delivery = taken ?? (await queue.take());
    expect(textsOf([delivery])).toEqual([`${round}`]);
    // The visibility timeout may have expired by now.
    while ((await queue.ack(delivery))[0] !== "done") delivery = await queue.take();
  }
}

export const waiting: Topic = {
  name: "a waiting receiver",
  promises: {
    "gets an empty result on timeout": async (queue) => {
      const startMs = performance.now();
      expect(await queue.receive({ waitMs: 2 * SOON_MS })).toEqual([]);
      expect(performance.now() - startMs).toBeGreaterThan(2 * SOON_MS - CLOCK_SLACK_MS);
      await queue.shows({ receivers: 0 });
    },

    "gets a message as soon as it is published, without waiting for more": async (queue) => {
      await queue.wakes("x", () => queue.publish("x"));
    },

    "is served in arrival order": async (queue) => {
      const first = inBackground(queue.take());
      await queue.shows({ receivers: 1 });
      const next = inBackground(queue.take());
      await queue.shows({ receivers: 2 });
      await queue.publish("a");
      expect(textsOf([await first])).toEqual(["a"]);
      await queue.publish("b");
      expect(textsOf([await next])).toEqual(["b"]);
    },

    "is woken when a delay ends": async (queue) => {
      await queue.publish(message("x", { delayMs: 2 * SOON_MS }));
      await queue.take();
    },

    "is woken by another consumer's nack, return or timeout": async (queue) => {
      await queue.publish("x");
      const failed = await queue.take();
      const returned = await queue.wakes("x", () => queue.nack(failed, 0));
      const late = await queue.wakes("x", () => queue.giveBack(returned));
      expect(
        (await queue.wakes("x", () => queue.settle({ type: "extend", visibilityMs: SOON_MS }, late))).attempt,
      ).toBe(4);
    },

    "is woken when the head of a group is acked": async (queue) => {
      await queue.publish(...["a", "b"].map((text) => message(text, { groupKey: "g" })));
      const head = await queue.take();
      await queue.wakes("b", () => queue.ack(head));
    },

    "is woken when the in-flight limit allows a delivery": async (queue) => {
      const out = await second(queue, "a", "b", "c");
      await queue.wakes("b", () => queue.ack(out));
      await queue.wakes("c", () => queue.configure({ maxInFlight: 2 }));
    },

    "is woken when the queue is resumed": async (queue) => {
      await queue.backend.pause(queue.name, true);
      await queue.publish("x");
      await queue.wakes("x", () => queue.backend.pause(queue.name, false));
    },

    "is woken by a redrive": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      await queue.publish("x");
      expect(await queue.nack(await queue.take())).toBe("dead");
      await queue.wakes("x", () => queue.backend.redrive(queue.name, 10));
    },

    "that aborts is unregistered, and the next one gets the message": async (queue) => {
      const gone = new AbortController();
      const request = inBackground(queue.receive({ waitMs: queue.deadlineMs }, { signal: gone.signal }));
      await queue.shows({ receivers: 1 });
      gone.abort();
      await aborted(request);
      await queue.shows({ receivers: 0 });
      await queue.publish("x");
      await queue.take();
      expect(await queue.browse("in_flight")).toMatchObject([{ failures: 0 }]);
    },

    "that is already aborted receives nothing": async (queue) => {
      await queue.publish("x");
      await aborted(queue.receive({ visibilityMs: HOUR_MS }, { signal: AbortSignal.abort() }));
      await queue.shows({ ready: 1, inFlight: 0 });
    },

    "can abort at any moment without losing a message": async (queue) => {
      await queue.configure({ maxDeliveries: 0 });
      await comeAndGo(queue, 3 * SOON_MS);
      expect(await queue.statistics()).toMatchObject({ acked: ROUNDS, ready: 0, inFlight: 0 });
    },
  },
};

export const goingAway: Topic = {
  name: "a receiver that aborts during a delivery",
  needs: "certain_hand_over",
  promises: {
    "returns the message immediately, without a failure": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      await comeAndGo(queue, HOUR_MS);
      expect(await queue.statistics()).toMatchObject({ acked: ROUNDS, timedOut: 0, dead: 0 });
    },
  },
};
