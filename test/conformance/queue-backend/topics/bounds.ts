import { expect } from "bun:test";
import { HOUR_MS, message, textsOf } from "../messages.ts";
import type { Topic } from "../topic.ts";

const full = (limit: string) => ({ code: "limit", details: { limit } });
const refusalOf = (call: Promise<unknown>) =>
  call.then(
    () => undefined,
    (error: unknown) => error,
  );

// Rule U9.
export const bounds: Topic = {
  name: "a bounded queue",
  promises: {
    "refuses a whole publish that does not fit, keeps what it has, and leaves other queues alone": async (queue) => {
      expect(await queue.configure({ maxMessages: 3 })).toMatchObject({ maxMessages: 3, maxBytes: 0 });
      await queue.publish("a", "b");
      expect(await refusalOf(queue.publish("c", "d"))).toMatchObject(full("queueMaxMessages"));
      await queue.publish("c");
      expect(await refusalOf(queue.publish("d"))).toMatchObject(full("queueMaxMessages"));
      await queue.another().publish("a", "b", "c", "d");
      expect(await queue.statistics()).toMatchObject({ published: 3, bounds: { maxMessages: 3, maxBytes: 0 } });
      const received = await queue.receive();
      expect(textsOf(received)).toEqual(["a", "b", "c"]);
      await queue.ack(received[0]!);
      await queue.publish("d");
    },

    "counts delayed messages, those in flight and dead letters": async (queue) => {
      await queue.configure({ maxMessages: 3, maxDeliveries: 1 });
      await queue.publish("dead", "in flight", message("delayed", { delayMs: HOUR_MS }));
      const [dead] = await queue.receive();
      expect(await queue.nack(dead!)).toBe("dead");
      expect(await refusalOf(queue.publish("more"))).toMatchObject(full("queueMaxMessages"));
      expect(await queue.backend.purge(queue.name, "dead")).toBe(1);
      await queue.publish("more");
    },

    "counts the bytes of bodies": async (queue) => {
      await queue.configure({ maxBytes: 10 });
      expect(await refusalOf(queue.publish("123456789"))).toMatchObject(full("queueMaxBytes"));
      await queue.publish(message("1234", { groupKey: "a long group" }), "12");
      expect(await refusalOf(queue.publish(""))).toMatchObject(full("queueMaxBytes"));
      expect(await queue.statistics()).toMatchObject({ bytes: 10 });
    },

    "answers a duplicate although it is full": async (queue) => {
      await queue.configure({ maxMessages: 1 });
      const [first] = await queue.publish(message("a", { dedupeId: "a" }), message("again", { dedupeId: "a" }));
      expect(await queue.publish(message("retry", { dedupeId: "a" }))).toEqual([{ id: first!.id, duplicate: true }]);
      expect(await refusalOf(queue.publish(message("b", { dedupeId: "b" })))).toMatchObject(full("queueMaxMessages"));
      await queue.configure({ maxMessages: 2 });
      expect(await queue.publish(message("b", { dedupeId: "b" }))).toMatchObject([{ duplicate: false }]);
    },

    "drops nothing when its bound is lowered, and takes publishes again without one": async (queue) => {
      await queue.publish("a", "b", "c");
      await queue.configure({ maxMessages: 1 });
      expect(await queue.texts("ready")).toEqual(["a", "b", "c"]);
      expect(await refusalOf(queue.publish("d"))).toMatchObject(full("queueMaxMessages"));
      await queue.configure({ maxMessages: 0 });
      await queue.publish("d");
      expect((await queue.statistics()).bounds).toBeUndefined();
    },
  },
};
