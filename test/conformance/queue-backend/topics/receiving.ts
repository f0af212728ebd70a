import { expect } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { numbered, SOON_MS, textsOf } from "../messages.ts";
import type { Topic } from "../topic.ts";

export const receiving: Topic = {
  name: "receiving",
  promises: {
    "returns at most the requested count, and no message that is in flight": async (queue) => {
      await queue.publish(...numbered(5));
      expect(textsOf(await queue.receive({ max: 2 }))).toEqual(["1", "2"]);
      expect(textsOf(await queue.receive({ max: 10 }))).toEqual(["3", "4", "5"]);
      expect(await queue.receive()).toEqual([]);
      expect(await queue.statistics()).toMatchObject({ ready: 0, inFlight: 5, delivered: 5 });
    },

    "stops at the reply size limit": async (queue) => {
      const text = "x".repeat(Math.floor(limits.maxReceiveBytes / 2.5));
      for (let i = 0; i < 4; i++) await queue.publish(text);
      expect((await queue.receive()).length).toBe(3);
      expect((await queue.receive()).length).toBe(1);
    },

    "redelivers after the visibility timeout, with a new attempt and receipt": async (queue) => {
      const [published] = await queue.publish("x");
      const first = await queue.take({ visibilityMs: SOON_MS });
      const second = await queue.take();
      expect(second).toMatchObject({ id: published!.id, attempt: 2, body: first.body });
      expect(second.receipt.nonce).not.toBe(first.receipt.nonce);
      expect(await queue.statistics()).toMatchObject({ timedOut: 1, delivered: 2, inFlight: 1 });
      expect(await queue.browse("in_flight")).toMatchObject([{ attempt: 2, failures: 1 }]);
    },

    "defaults to the queue's visibility timeout": async (queue) => {
      await queue.configure({ visibilityMs: SOON_MS });
      await queue.publish("x");
      expect((await queue.take({ visibilityMs: undefined })).visibilityMs).toBe(SOON_MS);
      expect((await queue.take()).attempt).toBe(2);
    },

    "can be undone, which requeues the message immediately without a failure": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      await queue.publish("x");
      const first = await queue.take();
      await queue.giveBack(first);
      const second = await queue.take();
      expect(second.attempt).toBe(2);
      // A repeated return has no effect, because that attempt is no longer in flight.
      await queue.giveBack(first);
      expect(await queue.browse("in_flight")).toMatchObject([{ attempt: 2, failures: 0 }]);
      expect(await queue.ack(first, second)).toEqual(["stale_attempt", "done"]);
      expect(await queue.statistics()).toMatchObject({ returned: 1, delivered: 2, dead: 0 });
    },
  },
};
