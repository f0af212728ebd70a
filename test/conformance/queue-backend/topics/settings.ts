import { expect } from "bun:test";
import { DEFAULT_SETTINGS } from "../../../../src/core/queue/settings.ts";
import { CLOCK_SLACK_MS, HOUR_MS, numbered, SOON_MS, textsOf } from "../messages.ts";
import type { Topic } from "../topic.ts";

export const settings: Topic = {
  name: "the settings of a queue",
  promises: {
    "are updated partially, keeping omitted values": async (queue) => {
      const changed = { ...DEFAULT_SETTINGS, maxDeliveries: 9, visibilityMs: 1_000 };
      await queue.configure({ visibilityMs: 1_000 });
      expect(await queue.configure({ maxDeliveries: 9 })).toEqual(changed);
      expect(await queue.backend.settings(queue.name)).toEqual(changed);
      expect(await queue.backend.settings(queue.another().name)).toEqual(DEFAULT_SETTINGS);
    },

    "limit the messages in flight, with an empty result rather than an error": async (queue) => {
      await queue.configure({ maxInFlight: 2 });
      await queue.publish(...numbered(4));
      const [first, ...others] = await queue.receive();
      expect(textsOf([first!, ...others])).toEqual(["1", "2"]);
      expect(await queue.receive()).toEqual([]);
      await queue.ack(first!);
      expect(textsOf(await queue.receive())).toEqual(["3"]);
    },

    "limit the delivery rate": async (queue) => {
      await queue.configure({ rateLimit: 3, rateIntervalMs: HOUR_MS });
      await queue.publish(...numbered(5));
      expect(textsOf(await queue.receive({ max: 2 }))).toEqual(["1", "2"]);
      const [third, ...none] = await queue.receive();
      expect(textsOf([third!, ...none])).toEqual(["3"]);
      await queue.ack(third!);
      expect(await queue.receive()).toEqual([]);
      await queue.configure({ rateLimit: 0 });
      expect(textsOf(await queue.receive())).toEqual(["4", "5"]);
    },

    "apply immediately: an earlier slow rate does not delay a faster one": async (queue) => {
      await queue.configure({ rateLimit: 1, rateIntervalMs: HOUR_MS });
      await queue.publish("a", "b");
      await queue.take();
      expect(await queue.receive()).toEqual([]);
      await queue.wakes("b", () => queue.configure({ rateLimit: 100, rateIntervalMs: SOON_MS }));
    },

    "let a waiting receiver proceed as soon as the rate limit allows": async (queue) => {
      await queue.configure({ rateLimit: 1, rateIntervalMs: SOON_MS });
      await queue.publish(...numbered(4));
      const startMs = performance.now();
      const taken = [await queue.take(), await queue.take(), await queue.take(), await queue.take()];
      expect(textsOf(taken)).toEqual(numbered(4));
      expect(performance.now() - startMs).toBeGreaterThan(3 * SOON_MS - CLOCK_SLACK_MS);
    },
  },
};
