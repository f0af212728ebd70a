import { expect } from "bun:test";
import { HOUR_MS, SOON_MS } from "../messages.ts";
import { inTime } from "../test-queue.ts";
import type { Topic } from "../topic.ts";

export const receipts: Topic = {
  name: "a receipt",
  promises: {
    "acks its message, once": async (queue) => {
      await queue.publish("x");
      const delivery = await queue.take();
      expect(await queue.ack(delivery)).toEqual(["done"]);
      expect(await queue.ack(delivery)).toEqual(["stale_attempt"]);
      expect(await queue.nack(delivery, 0)).toBe("stale_attempt");
      expect(await queue.statistics()).toMatchObject({ acked: 1, nacked: 0, ready: 0, inFlight: 0, dead: 0, bytes: 0 });
    },

    "of a superseded attempt is refused and does not affect the current consumer": async (queue) => {
      await queue.publish("x");
      const late = await queue.take({ visibilityMs: SOON_MS });
      const newer = await queue.take();
      expect(await queue.ack(late)).toEqual(["stale_attempt"]);
      expect(await queue.settle({ type: "extend", visibilityMs: SOON_MS }, late)).toEqual(["stale_attempt"]);
      expect(await queue.nack(late, 0)).toBe("stale_attempt");
      expect(await queue.browse("in_flight")).toMatchObject([{ attempt: 2, failures: 1 }]);
      expect(await queue.ack(newer)).toEqual(["done"]);
    },

    "is stale after its visibility timeout": async (queue) => {
      await queue.publish("x");
      const late = await queue.take({ visibilityMs: SOON_MS });
      await queue.shows({ inFlight: 0, ready: 1, timedOut: 1 });
      expect(await queue.ack(late)).toEqual(["stale_attempt"]);
      expect((await queue.take()).attempt).toBe(2);
    },

    "from before a store rollback is refused even if its numbers match": async (queue) => {
      await queue.publish("x");
      const delivery = await queue.take();
      const { receipt } = delivery;
      const forged = { receipt: { ...receipt, nonce: (receipt.nonce + 1) % 2 ** 48 } };
      expect(await queue.ack(forged)).toEqual(["stale_attempt"]);
      expect(await queue.ack(delivery)).toEqual(["done"]);
    },

    "of another queue is refused, and does nothing to its message": async (queue) => {
      const other = queue.another();
      await queue.publish("x");
      await other.publish("y");
      const delivery = await queue.take();
      await other.take();
      // A store that tracks only its highest message number may report the receipt as stale.
      expect(await other.ack(delivery)).toEqual([expect.stringMatching(/^(unknown_receipt|stale_attempt)$/)]);
      expect(await other.nack(delivery, 0)).toMatch(/^(unknown_receipt|stale_attempt)$/);
      expect(await other.statistics()).toMatchObject({ inFlight: 1, acked: 0 });
      expect(await queue.ack(delivery)).toEqual(["done"]);
    },

    "of a nonexistent delivery is unknown": async (queue) => {
      await queue.publish("x");
      const delivery = await queue.take();
      const { receipt } = delivery;
      const never = [
        { receipt: { ...receipt, message: receipt.message + 1_000_000_000 } },
        { receipt: { ...receipt, attempt: 2 } },
      ];
      expect(await queue.ack(...never)).toEqual(["unknown_receipt", "unknown_receipt"]);
      expect(await queue.ack(delivery)).toEqual(["done"]);
    },

    "in a batch is settled independently, in request order": async (queue) => {
      await queue.publish("a", "b", "c");
      const [a, b, c] = await queue.receive();
      await queue.ack(b!);
      expect(await queue.ack(a!, b!, c!, a!)).toEqual(["done", "stale_attempt", "done", "stale_attempt"]);
    },

    "can have its timeout extended or shortened, counted from now": async (queue) => {
      await queue.publish("x");
      const delivery = await queue.take({ visibilityMs: 60_000 });
      expect(await queue.settle({ type: "extend", visibilityMs: HOUR_MS }, delivery)).toEqual(["done"]);
      const [shown] = await queue.browse("in_flight");
      expect(shown!.dueInMs).toBeGreaterThan(HOUR_MS - 60_000);
      expect(shown!.dueInMs).toBeLessThanOrEqual(HOUR_MS);
      expect(await queue.settle({ type: "extend", visibilityMs: SOON_MS }, delivery)).toEqual(["done"]);
      expect((await queue.take()).attempt).toBe(2);
      expect(await queue.settle({ type: "extend", visibilityMs: HOUR_MS }, delivery)).toEqual(["stale_attempt"]);
    },

    "that was extended outlives its original timeout": async (queue) => {
      const [own, delivery, visibilityMs] = await inTime(queue, async (prepared, limitMs) => {
        await prepared.publish("x");
        const taken = await prepared.take({ visibilityMs: limitMs });
        expect(await prepared.settle({ type: "extend", visibilityMs: HOUR_MS }, taken)).toEqual(["done"]);
        return taken;
      });
      await queue.publish("witness");
      await queue.take({ visibilityMs });
      await queue.shows({ timedOut: 1 });
      expect(await own.ack(delivery)).toEqual(["done"]);
    },
  },
};
