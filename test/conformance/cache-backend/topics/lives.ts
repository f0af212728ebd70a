import { expect } from "bun:test";
import { eventually } from "../../../support/eventually.ts";
import type { Topic } from "../topic.ts";

const SHORT_MS = 300;

export const lives: Topic = {
  name: "a TTL",
  promises: {
    "expires the value on every node": async (key) => {
      const keys = key.nodes.map((_, writer) => key.another(`written on ${writer}`));
      for (const [writer, one] of keys.entries()) await one.write(writer, "a", { ttlMs: SHORT_MS });
      const texts = async (): Promise<string[]> => (await Promise.all(keys.map((one) => one.texts()))).flat();
      await texts();
      await eventually(async () => (await texts()).every((text) => text === "(absent)"), {
        deadlineMs: key.deadlineMs,
        what: "the values have expired",
      });
    },

    "is reported and never exceeds the value set": async (key) => {
      await key.write(0, "a", { ttlMs: 60_000 });
      for (const node of key.nodes.keys()) {
        const { expiresInMs } = await key.hit(node);
        expect(expiresInMs).toBeGreaterThan(0);
        expect(expiresInMs).toBeLessThanOrEqual(60_000);
      }
      await key.write(1, "b");
      expect((await key.hit(0)).expiresInMs).toBeUndefined();
    },

    "is replaced by each write": async (key) => {
      await key.write(0, "a", { ttlMs: SHORT_MS });
      await key.write(1, "b");
      const other = key.another("other");
      await other.write(0, "a", { ttlMs: SHORT_MS });
      await eventually(async () => (await other.text(1)) === "(absent)", {
        deadlineMs: key.deadlineMs,
        what: "the first TTL has passed",
      });
      await key.isEverywhere("b");
    },
  },
};
