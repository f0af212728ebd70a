import { expect } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { DEFAULT_SETTINGS } from "../../../../src/core/queue/settings.ts";
import { message, numbered, rawMessage, textsOf } from "../messages.ts";
import type { Topic } from "../topic.ts";

const utf8 = new TextEncoder();

export const publishing: Topic = {
  name: "publishing",
  promises: {
    "needs no queue creation: an unknown queue is empty and has default settings": async (queue) => {
      expect(await queue.receive()).toEqual([]);
      expect(await queue.statistics()).toMatchObject({ queue: queue.name, paused: false, ready: 0, published: 0 });
      expect(await queue.backend.settings(queue.name)).toEqual(DEFAULT_SETTINGS);
      expect(await queue.browse("ready")).toEqual([]);
    },

    "returns a unique id per message, in request order": async (queue) => {
      const published = [...(await queue.publish("a", "b")), ...(await queue.publish("c"))];
      expect(published.map(({ duplicate }) => duplicate)).toEqual([false, false, false]);
      const ids = published.map(({ id }) => id);
      expect(new Set(ids).size).toBe(3);
      const taken = await queue.receive();
      expect(taken.map(({ id }) => id)).toEqual(ids);
      expect(textsOf(taken)).toEqual(["a", "b", "c"]);
    },

    "preserves the body byte for byte": async (queue) => {
      const text = '{ "b" : 1.0, "a":1e400,\t"b": "\\u00e9é😀" , "big": 12345678901234567890 }';
      await queue.publish(rawMessage(utf8.encode(text)));
      const [shown] = await queue.browse("ready");
      expect(new TextDecoder().decode(shown?.body)).toBe(text);
      expect(new TextDecoder().decode((await queue.take()).body)).toBe(text);
    },

    "accepts a full batch and large messages": async (queue) => {
      const texts = numbered(limits.maxPublishMessages);
      await queue.publish(...texts);
      const received = await queue.receive({ max: limits.maxReceiveMessages });
      expect(textsOf(received)).toEqual(texts);
      const large = "x".repeat(limits.maxBodyBytes - 10_000);
      await queue.publish(large);
      expect(textsOf([await queue.take()])[0] === large).toBe(true);
    },

    "separates queues with similar names, and accepts any text as a name, group or id": async (queue) => {
      const { name, backend } = queue;
      const names = [
        name,
        `${name}:dead`,
        `{${name}}`,
        `${name}}`,
        ` ${name}`,
        `${name}\n`,
        `${name}/é`,
        `${name}/e\u0301`,
      ];
      for (const [i, each] of names.entries()) await backend.publish(each, [message(`${i}`)]);
      for (const [i, each] of names.entries()) {
        const [delivery, ...none] = await backend.receive(each, { max: 10, waitMs: 0, visibilityMs: undefined });
        expect([...textsOf([delivery!]), none]).toEqual([`${i}`, []]);
        expect(await backend.settle(each, [delivery!.receipt], { type: "ack" })).toEqual(["done"]);
      }
      const odd = ["__proto__", "constructor", "a b", "{}:é\n", "0"];
      await queue.publish(...odd.map((text) => message(text, { groupKey: text, dedupeId: text })));
      const received = await queue.receive();
      expect(received.map(({ groupKey }) => groupKey)).toEqual(odd);
      expect(await queue.publish(message("again", { dedupeId: "__proto__" }))).toMatchObject([{ duplicate: true }]);
    },

    "passes the message's attributes and publish time to the consumer": async (queue) => {
      const beforeMs = Date.now();
      await queue.publish(message("x", { priority: 3, groupKey: "g" }), "plain");
      const [full, plain] = await queue.receive({ visibilityMs: 45_000 });
      expect(full).toMatchObject({ attempt: 1, priority: 3, groupKey: "g", visibilityMs: 45_000 });
      expect(plain).toMatchObject({ attempt: 1, priority: 0, groupKey: undefined });
      expect(Math.abs((full?.publishedAtMs ?? 0) - beforeMs)).toBeLessThan(60_000);
      expect((await queue.another().receive()).length).toBe(0);
    },
  },
};

export const anyBytes: Topic = {
  name: "a body",
  needs: "any_bytes",
  promises: {
    "may be arbitrary bytes or empty": async (queue) => {
      const every = Uint8Array.from({ length: 512 }, (_, i) => i % 256);
      await queue.publish(rawMessage(every), rawMessage(new Uint8Array(0)));
      const received = await queue.receive();
      expect(received.map(({ body }) => Buffer.from(body).toString("hex"))).toEqual([
        Buffer.from(every).toString("hex"),
        "",
      ]);
    },
  },
};
