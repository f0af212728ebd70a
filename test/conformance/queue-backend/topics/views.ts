import { expect } from "bun:test";
import { HOUR_MS, message, numbered, textsOf } from "../messages.ts";
import type { Topic } from "../topic.ts";

export const views: Topic = {
  name: "inspection",
  promises: {
    "lists messages in pages, in publish order, without receiving them": async (queue) => {
      await queue.publish(message("1"), message("2", { priority: 9 }), message("3", { groupKey: "g" }));
      await queue.publish(message("4", { groupKey: "g" }), message("5"));
      const all = await queue.browse("ready");
      expect(textsOf(all)).toEqual(numbered(5));
      expect(all[1]).toMatchObject({ state: "ready", priority: 9, attempt: 0, failures: 0, dueInMs: 0 });
      expect(all[2]!.groupKey).toBe("g");
      const page = await queue.browse("ready", { limit: 2 });
      expect(textsOf(page)).toEqual(["1", "2"]);
      expect(textsOf(await queue.browse("ready", { after: page[1]!.id, limit: 2 }))).toEqual(["3", "4"]);
      expect(textsOf(await queue.browse("ready", { after: all[4]!.id }))).toEqual([]);
      expect((await queue.receive()).length).toBe(4);
    },

    "fills a page of more than a hundred messages": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      await queue.publish(...numbered(150));
      expect((await queue.browse("ready", { limit: 120 })).length).toBe(120);
      await queue.settle({ type: "nack", delayMs: 0 }, ...(await queue.receive({ max: 150 })));
      expect((await queue.browse("dead", { limit: 200 })).length).toBe(150);
    },

    "lists each message in exactly one state": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      await queue.publish("dead", "out", "ready", message("delayed", { delayMs: HOUR_MS }));
      const [dead] = await queue.receive({ max: 2 });
      await queue.nack(dead!);
      const states = ["ready", "delayed", "in_flight", "dead"] as const;
      const shown = await Promise.all(states.map((state) => queue.texts(state)));
      expect(shown).toEqual([["ready"], ["delayed"], ["out"], ["dead"]]);
      const [out] = await queue.browse("in_flight");
      expect(out!.dueInMs).toBeGreaterThan(HOUR_MS - 60_000);
      expect(out!.dueInMs).toBeLessThanOrEqual(HOUR_MS);
    },

    "reports a queue's size and age": async (queue) => {
      const [body] = [message("xyz").body];
      await queue.publish("xyz", message("xyz", { delayMs: HOUR_MS }), "xyz");
      await queue.take();
      const statistics = await queue.statistics();
      expect(statistics).toMatchObject({ ready: 1, delayed: 1, inFlight: 1, dead: 0, bytes: 3 * body!.length });
      expect(statistics.oldestReadyMs).toBeWithin(0, 60_000);
      await queue.ack(await queue.take());
      expect(await queue.statistics()).toMatchObject({ bytes: 2 * body!.length, oldestReadyMs: undefined });
    },

    "reports the age of a message that is blocked by its group": async (queue) => {
      await queue.publish(...["a", "b"].map((text) => message(text, { groupKey: "g" })));
      await queue.take();
      const statistics = await queue.statistics();
      expect(statistics.ready).toBe(1);
      expect(statistics.oldestReadyMs).toBeWithin(0, 60_000);
    },

    "lists queues by prefix, sorted and in pages": async (queue) => {
      const names = ["B", "a", "a/1", "a/2", "b", "é"].map((name) => `${queue.name}:${name}`);
      for (const name of names.toReversed()) await queue.backend.publish(name, [message("x")]);
      const list = async (prefix: string, after: string, limit: number) => {
        const found = await queue.backend.list({ prefix: `${queue.name}:${prefix}`, after, limit });
        return found.map((statistics) => statistics.queue);
      };
      expect(await list("", "", 100)).toEqual(names);
      expect(await list("", names[1]!, 2)).toEqual([names[2]!, names[3]!]);
      expect(await list("a", "", 100)).toEqual(names.slice(1, 4));
      expect(await list("nothing", "", 100)).toEqual([]);
      const [first] = await queue.backend.list({ prefix: names[0]!, after: "", limit: 1 });
      expect(first).toMatchObject({ ready: 1, published: 1 });
    },
  },
};
