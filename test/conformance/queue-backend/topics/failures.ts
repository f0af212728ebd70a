import { expect } from "bun:test";
import { DEFAULT_SETTINGS } from "../../../../src/core/queue/settings.ts";
import { HOUR_MS, message, numbered, SOON_MS, textsOf } from "../messages.ts";
import { inTime, type TestQueue } from "../test-queue.ts";
import type { Topic } from "../topic.ts";

/** The delayed message's remaining backoff, in hours. */
async function backOffHours(queue: TestQueue): Promise<number> {
  const [message] = await queue.browse("delayed");
  return (message?.dueInMs ?? 0) / HOUR_MS;
}

/** Publishes the messages and dead-letters them in this order. */
async function deadLetter(queue: TestQueue, ...texts: string[]): Promise<void> {
  await queue.configure({ maxDeliveries: 1 });
  await queue.publish(...texts);
  for (const delivery of await queue.receive()) expect(await queue.nack(delivery)).toBe("dead");
}

export const failures: Topic = {
  name: "a message that fails",
  promises: {
    "is redelivered after the requested delay": async (queue) => {
      await queue.publish("x");
      expect(await queue.nack(await queue.take(), HOUR_MS)).toBe("done");
      expect(await queue.statistics()).toMatchObject({ delayed: 1, inFlight: 0, nacked: 1 });
      expect(await queue.browse("delayed")).toMatchObject([{ attempt: 1, failures: 1 }]);
      expect(await backOffHours(queue)).toBeWithin(0.98, 1.0001);
    },

    "otherwise waits for a capped exponential backoff with ±25 % jitter": async (queue) => {
      await queue.configure({ backoffMs: HOUR_MS, maxBackoffMs: 3 * HOUR_MS });
      for (const [failed, hours] of [
        [0, 1],
        [1, 2],
        [2, 3],
      ] as const) {
        const own = queue.another();
        await own.configure({ backoffMs: HOUR_MS, maxBackoffMs: 3 * HOUR_MS });
        await own.publish("x");
        for (let i = 0; i < failed; i++) await own.nack(await own.take(), 0);
        expect(await own.nack(await own.take())).toBe("done");
        expect(await backOffHours(own)).toBeWithin(hours * 0.75 - 0.02, hours * 1.25 + 0.0001);
      }
    },

    "is redelivered immediately if the queue has no backoff": async (queue) => {
      await queue.configure({ backoffMs: 0 });
      await queue.publish("x");
      await queue.nack(await queue.take());
      expect(textsOf(await queue.receive())).toEqual(["x"]);
    },

    "is dead-lettered after five failures by default, and never dropped": async (queue) => {
      const [published] = await queue.publish("x");
      const ends: unknown[] = [];
      for (let i = 0; i < DEFAULT_SETTINGS.maxDeliveries; i++) ends.push(await queue.nack(await queue.take(), 0));
      expect(ends).toEqual(["done", "done", "done", "done", "dead"]);
      expect(await queue.browse("dead")).toMatchObject([
        { id: published!.id, state: "dead", attempt: 5, failures: 5, deadReason: "deliveries" },
      ]);
      expect(await queue.receive()).toEqual([]);
      expect(await queue.statistics()).toMatchObject({ dead: 1, ready: 0, inFlight: 0, deadLettered: 1, nacked: 5 });
    },

    "also counts a visibility timeout as a failure": async (queue) => {
      await queue.configure({ maxDeliveries: 2 });
      await queue.publish("x");
      await queue.take({ visibilityMs: SOON_MS });
      await queue.take({ visibilityMs: SOON_MS });
      await queue.shows({ dead: 1, timedOut: 2, inFlight: 0 });
      expect(await queue.browse("dead")).toMatchObject([{ attempt: 2, failures: 2, deadReason: "deliveries" }]);
    },

    "is dead-lettered at once on request, and frees its group": async (queue) => {
      await queue.configure({ maxDeliveries: 0 });
      await queue.publish(message("x", { groupKey: "g" }), message("y", { groupKey: "g" }));
      const taken = await queue.take();
      const settlement = { type: "deadLetter", reason: "no such address" } as const;
      expect(await queue.settle(settlement, taken, taken)).toEqual(["dead", "stale_attempt"]);
      expect(await queue.browse("dead")).toMatchObject([
        { failures: 1, deadReason: "deliveries", reason: "no such address" },
      ]);
      expect(await queue.statistics()).toMatchObject({ dead: 1, deadLettered: 1, nacked: 1, inFlight: 0 });
      expect(textsOf(await queue.receive())).toEqual(["y"]);
    },

    "tells its failures and its last attempt, which returned deliveries do not bring closer": async (queue) => {
      await queue.configure({ maxDeliveries: 2 });
      await queue.publish("x");
      for (let i = 0; i < 3; i++) expect(await queue.giveBack(await queue.take())).toEqual([]);
      const first = await queue.take();
      expect(first).toMatchObject({ attempt: 4, history: { failures: 0, isLastAttempt: false } });
      await queue.nack(first, 0);
      const [last] = (await queue.subscribe()).deliveries;
      expect(last).toMatchObject({ attempt: 5, history: { failures: 1, isLastAttempt: true } });
      expect(await queue.nack(last!)).toBe("dead");
    },

    "is reported as a dead letter if it had expired when it was returned": async (queue) => {
      const [own, held, expiresMs] = await inTime(queue, async (fresh, limitMs) => {
        await fresh.publish("lasting", message("expiring", { expiresMs: limitMs }));
        return fresh.receive();
      });
      await own.publish(message("witness", { expiresMs }));
      await own.shows({ dead: 1 });
      expect(await own.giveBack(...held)).toEqual([held[1]!.receipt]);
    },

    "is retried indefinitely if the queue has no delivery limit": async (queue) => {
      await queue.configure({ maxDeliveries: 0 });
      await queue.publish("x");
      for (let i = 0; i < 12; i++) expect(await queue.nack(await queue.take(), 0)).toBe("done");
      expect(await queue.take()).toMatchObject({ attempt: 13 });
    },
  },
};

export const deadLetters: Topic = {
  name: "dead letters",
  promises: {
    "are listed in pages, in dead-letter order": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      await queue.publish("a", "b", "c");
      const [a, b, c] = await queue.receive();
      for (const delivery of [c!, a!, b!]) await queue.nack(delivery);
      const [first, ...rest] = await queue.browse("dead");
      expect(textsOf([first!, ...rest])).toEqual(["c", "a", "b"]);
      expect(textsOf(await queue.browse("dead", { after: first!.id, limit: 1 }))).toEqual(["a"]);
    },

    "are redriven oldest first, with failures reset and attempts continued": async (queue) => {
      await deadLetter(queue, ...numbered(3));
      await queue.publish("later");
      expect(await queue.backend.redrive(queue.name, 2)).toBe(2);
      expect(await queue.texts("dead")).toEqual(["3"]);
      expect(await queue.browse("ready", { limit: 1 })).toMatchObject([
        { failures: 0, attempt: 1, deadReason: undefined },
      ]);
      const received = await queue.receive();
      expect(textsOf(received)).toEqual(["1", "2", "later"]);
      expect(received.map(({ attempt }) => attempt)).toEqual([2, 2, 1]);
      expect(await queue.statistics()).toMatchObject({ redriven: 2, dead: 1 });
      expect(await queue.backend.redrive(queue.name, 10)).toBe(1);
      expect(await queue.backend.redrive(queue.name, 10)).toBe(0);
    },

    "do not expire again after a redrive": async (queue) => {
      await queue.publish(message("x", { expiresMs: SOON_MS }));
      await queue.shows({ dead: 1 });
      await queue.backend.redrive(queue.name, 1);
      const witness = queue.another();
      await witness.publish(message("witness", { expiresMs: SOON_MS }));
      await witness.shows({ dead: 1 });
      expect(textsOf(await queue.receive())).toEqual(["x"]);
    },

    "can be purged without affecting other messages": async (queue) => {
      await deadLetter(queue, "a", "b");
      await queue.publish("stays");
      expect(await queue.backend.purge(queue.name, "dead")).toBe(2);
      expect(await queue.statistics()).toMatchObject({ dead: 0, ready: 1, purged: 2 });
    },
  },
};
