import { expect } from "bun:test";
import { CLOCK_SLACK_MS, HOUR_MS, message, SOON_MS, textsOf } from "../messages.ts";
import { inBackground, inTime, type TestQueue } from "../test-queue.ts";
import type { Topic } from "../topic.ts";

export const delays: Topic = {
  name: "a delayed message",
  promises: {
    "becomes available after its delay, and not before": async (queue) => {
      const startMs = performance.now();
      await queue.publish(message("late", { delayMs: 2 * SOON_MS }));
      expect(textsOf([await queue.take()])).toEqual(["late"]);
      expect(performance.now() - startMs).toBeGreaterThan(2 * SOON_MS - CLOCK_SLACK_MS);
    },

    "blocks no other message, and shows its remaining delay": async (queue) => {
      await queue.publish(message("late", { delayMs: HOUR_MS }), "now");
      expect(textsOf(await queue.receive())).toEqual(["now"]);
      expect(await queue.statistics()).toMatchObject({ delayed: 1, ready: 0, inFlight: 1 });
      const [late] = await queue.browse("delayed");
      expect(late).toMatchObject({ state: "delayed", attempt: 0 });
      expect(late!.dueInMs).toBeGreaterThan(HOUR_MS - 60_000);
      expect(late!.dueInMs).toBeLessThanOrEqual(HOUR_MS);
    },
  },
};

/** Receives the messages, then waits until their TTLs have passed. @returns the deliveries, still in flight */
async function takeAllBeforeTheyExpire(queue: TestQueue, ...texts: string[]) {
  const prepared = await inTime(queue, async (own, expiresMs) => {
    await own.publish(...texts.map((text) => message(text, { expiresMs })));
    return own.receive();
  });
  const [, , expiresMs] = prepared;
  await queue.publish(message("witness", { expiresMs }));
  await queue.shows({ dead: 1 });
  return prepared;
}

export const livesOfQueues: Topic = {
  name: "a queue's default TTL",
  promises: {
    "starts after the message's delay": async (queue) => {
      await queue.configure({ expiresMs: SOON_MS });
      await queue.publish(message("late", { delayMs: HOUR_MS }));
      const witness = queue.another();
      await witness.publish(message("witness", { expiresMs: 2 * SOON_MS }));
      await witness.shows({ dead: 1 });
      expect(await queue.statistics()).toMatchObject({ delayed: 1, dead: 0 });
    },

    "also expires delayed messages": async (queue) => {
      await queue.configure({ expiresMs: SOON_MS });
      await queue.publish(message("late", { delayMs: SOON_MS }));
      await queue.shows({ dead: 1, delayed: 0 });
      expect(await queue.browse("dead")).toMatchObject([{ deadReason: "expired", attempt: 0 }]);
    },
  },
};

export const expiry: Topic = {
  name: "a message with a TTL",
  promises: {
    "is dead-lettered if it is not received in time, delayed or not": async (queue) => {
      // Only a nack can set a delay longer than the TTL.
      const [own] = await inTime(queue, async (other, expiresMs) => {
        await other.publish(message("delayed", { expiresMs }));
        await other.nack(await other.take({ waitMs: 0 }), HOUR_MS);
      });
      await own.publish(message("ready", { expiresMs: SOON_MS }), "stays");
      await own.shows({ dead: 2, ready: 1, delayed: 0, deadLettered: 2 });
      const dead = await own.browse("dead");
      expect(textsOf(dead).toSorted()).toEqual(["delayed", "ready"]);
      for (const letter of dead) {
        const deliveries = textsOf([letter])[0] === "delayed" ? 1 : 0;
        expect(letter).toMatchObject({ deadReason: "expired", attempt: deliveries, failures: deliveries });
      }
      expect(textsOf(await own.receive())).toEqual(["stays"]);
    },

    "is dead-lettered if it expires during a nack's delay": async (queue) => {
      const [own] = await inTime(queue, async (each, expiresMs) => {
        await each.publish(message("delayed", { expiresMs }));
        await each.nack(await each.take({ waitMs: 0 }), HOUR_MS);
      });
      await own.shows({ dead: 1, delayed: 0 });
      expect(await own.browse("dead")).toMatchObject([{ deadReason: "expired", attempt: 1, failures: 1 }]);
    },

    "overrides the queue's default TTL": async (queue) => {
      await queue.configure({ expiresMs: SOON_MS });
      await queue.publish("as the queue is set", message("longer", { expiresMs: HOUR_MS }));
      await queue.shows({ dead: 1, ready: 1 });
      expect(await queue.texts("dead")).toEqual(["as the queue is set"]);
    },

    "stays in flight after expiry, and is dead-lettered only when requeued": async (queue) => {
      const [own, [done, back]] = await takeAllBeforeTheyExpire(queue, "done", "back");
      expect(await own.statistics()).toMatchObject({ inFlight: 2, dead: 0 });
      expect(await own.ack(done!)).toEqual(["done"]);
      expect(await own.nack(back!, 0)).toBe("dead");
      expect(await own.browse("dead")).toMatchObject([{ deadReason: "expired", failures: 1 }]);
    },

    "is not redelivered after expiry, even to a waiting receiver": async (queue) => {
      const [own, [failed, returned, late]] = await takeAllBeforeTheyExpire(queue, "failed", "given back", "late");
      const next = inBackground(own.take());
      await own.shows({ receivers: 1 });
      await own.nack(failed!, 0);
      await own.giveBack(returned!);
      await own.settle({ type: "extend", visibilityMs: SOON_MS }, late!);
      await own.shows({ dead: 3, inFlight: 0, receivers: 1 });
      await own.publish("alive");
      expect(textsOf([await next])).toEqual(["alive"]);
    },
  },
};
