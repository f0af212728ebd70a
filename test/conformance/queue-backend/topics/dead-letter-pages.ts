import { expect } from "bun:test";
import type { MessageView } from "../../../../src/core/queue/types.ts";
import { deadLetterCursor } from "../../../../src/node/server/features/queues/paging.ts";
import { textsOf } from "../messages.ts";
import type { TestQueue } from "../test-queue.ts";
import type { Topic } from "../topic.ts";

interface Paused {
  /** The cursor of a listing that has returned `a` and `b`. */
  readonly cursor: string;
  readonly a: MessageView;
  readonly b: MessageView;
  readonly c: MessageView;
}

/** Makes the dead letters `a` to `e`, which fail in the reverse of their publish order. */
async function pauseListing(queue: TestQueue): Promise<Paused> {
  await queue.configure({ maxDeliveries: 1 });
  await queue.publish("e", "d", "c", "b", "a");
  for (const delivery of (await queue.receive()).toReversed()) await queue.nack(delivery);
  const [a, b, c] = await queue.browse("dead");
  return { cursor: deadLetterCursor(b!, c!), a: a!, b: b!, c: c! };
}

async function rest(queue: TestQueue, after: string): Promise<string[]> {
  return textsOf(await queue.browse("dead", { after }));
}

export const deadLetterPages: Topic = {
  name: "a listing of dead letters",
  promises: {
    "continues after its cursor": async (queue) => {
      const { cursor } = await pauseListing(queue);
      expect(await rest(queue, cursor)).toEqual(["c", "d", "e"]);
    },

    "continues after the last listed message is redriven": async (queue) => {
      const { cursor, b } = await pauseListing(queue);
      await queue.backend.redriveMessage(queue.name, b.id);
      expect(await rest(queue, cursor)).toEqual(["c", "d", "e"]);
    },

    "continues after the first unlisted message is dropped": async (queue) => {
      const { cursor, c } = await pauseListing(queue);
      await queue.backend.dropMessage(queue.name, c.id);
      expect(await rest(queue, cursor)).toEqual(["d", "e"]);
    },

    "continues after a redrive of the oldest has passed its cursor": async (queue) => {
      const { cursor } = await pauseListing(queue);
      await queue.backend.redrive(queue.name, 3);
      expect(await rest(queue, cursor)).toEqual(["d", "e"]);
    },

    "skips nothing if the last listed message is redriven and fails again": async (queue) => {
      const { cursor, b } = await pauseListing(queue);
      await queue.backend.redriveMessage(queue.name, b.id);
      await queue.nack(await queue.take());
      expect(await rest(queue, cursor)).toEqual(["c", "d", "e", "b"]);
    },

    "restarts at the oldest if the messages on both sides of its cursor are gone": async (queue) => {
      const { cursor, b, c } = await pauseListing(queue);
      for (const { id } of [b, c]) await queue.backend.dropMessage(queue.name, id);
      expect(await rest(queue, cursor)).toEqual(["a", "d", "e"]);
    },

    "restarts at the oldest after the id of a message that is gone": async (queue) => {
      const { b } = await pauseListing(queue);
      await queue.backend.redriveMessage(queue.name, b.id);
      expect(await rest(queue, b.id)).toEqual(["a", "c", "d", "e"]);
    },

    "ends after the id of the newest": async (queue) => {
      await pauseListing(queue);
      const newest = (await queue.browse("dead")).at(-1);
      expect(await rest(queue, newest!.id)).toEqual([]);
    },
  },
};
