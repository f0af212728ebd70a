import { expect } from "bun:test";
import { HOUR_MS, numbered, SOON_MS, textsOf } from "../messages.ts";
import type { Topic } from "../topic.ts";

export const rateLimits: Topic = {
  name: "a rate limit",
  promises: {
    "holds in every sliding window": async (queue) => {
      const [limit, intervalMs] = [5, 2 * SOON_MS];
      await queue.configure({ rateLimit: limit, rateIntervalMs: intervalMs });
      await queue.publish(...numbered(4 * limit));
      // Each delivery happened between its two times.
      const taken: { readonly fromMs: number; readonly toMs: number }[] = [];
      while (taken.length < 4 * limit) {
        const fromMs = performance.now();
        const { length } = await queue.receive({ max: 2, waitMs: queue.deadlineMs });
        const toMs = performance.now();
        for (let i = 0; i < length; i++) taken.push({ fromMs, toMs });
      }
      for (const [i, { toMs }] of taken.entries()) {
        const before = taken[i - limit];
        if (before !== undefined) expect(toMs - before.fromMs).toBeGreaterThanOrEqual(intervalMs - 1);
      }
    },

    "is not reset by setting the same value again": async (queue) => {
      const set = () => queue.configure({ rateLimit: 3, rateIntervalMs: HOUR_MS });
      await set();
      await queue.publish(...numbered(6));
      expect(textsOf(await queue.receive())).toEqual(["1", "2", "3"]);
      await set();
      await queue.configure({ visibilityMs: 60_000 });
      expect(await queue.receive()).toEqual([]);
    },

    "counts deliveries made before it was changed": async (queue) => {
      await queue.configure({ rateLimit: 4, rateIntervalMs: HOUR_MS });
      await queue.publish(...numbered(9));
      expect((await queue.receive()).length).toBe(4);
      await queue.configure({ rateLimit: 6 });
      expect(textsOf(await queue.receive())).toEqual(["5", "6"]);
      await queue.configure({ rateLimit: 2 });
      expect(await queue.receive()).toEqual([]);
    },
  },
};
