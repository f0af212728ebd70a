import { expect } from "bun:test";
import { HOUR_MS, message, textsOf } from "../messages.ts";
import type { TestQueue } from "../test-queue.ts";
import type { Topic } from "../topic.ts";

/** Creates one message in each state, keyed by state. */
async function inEachState(queue: TestQueue) {
  await queue.configure({ maxDeliveries: 1 });
  const published = await queue.publish("dead", "in_flight", "ready", message("delayed", { delayMs: HOUR_MS }));
  const [dead, inFlight, ready, delayed] = published.map(({ id }) => id);
  const [first, out] = await queue.receive({ max: 2 });
  await queue.nack(first!);
  return { dead: dead!, inFlight: inFlight!, ready: ready!, delayed: delayed!, out: out! };
}

export const singleMessages: Topic = {
  name: "a single message",
  promises: {
    "can be looked up by id in any state until it is acked": async (queue) => {
      const ids = await inEachState(queue);
      const shown = await Promise.all(
        [ids.dead, ids.inFlight, ids.ready, ids.delayed].map((id) => queue.backend.message(queue.name, id)),
      );
      expect(shown.map((view) => view?.state)).toEqual(["dead", "in_flight", "ready", "delayed"]);
      expect(textsOf(shown.map((view) => view!))).toEqual(["dead", "in_flight", "ready", "delayed"]);
      expect(shown[0]).toMatchObject({ id: ids.dead, attempt: 1, failures: 1, deadReason: "deliveries" });
      expect(shown[3]!.dueInMs).toBeWithin(HOUR_MS - 60_000, HOUR_MS + 1);
      await queue.ack(ids.out);
      expect(await queue.backend.message(queue.name, ids.inFlight)).toBeUndefined();
    },

    "is not found in another queue or under an unknown id": async (queue) => {
      const { dead, ready } = await inEachState(queue);
      const other = queue.another();
      await other.publish("x");
      for (const id of [dead, ready]) {
        expect(await other.backend.message(other.name, id)).toBeUndefined();
        expect(await other.backend.dropMessage(other.name, id)).toBe("not_found");
        expect(await other.backend.redriveMessage(other.name, id)).toBe("not_found");
      }
      for (const id of ["nothing", `${ready}0000`, "1-0", "1-"]) {
        expect(await queue.backend.message(queue.name, id)).toBeUndefined();
        expect(await queue.backend.dropMessage(queue.name, id)).toBe("not_found");
        expect(await queue.backend.redriveMessage(queue.name, id)).toBe("not_found");
      }
      expect(await queue.statistics()).toMatchObject({ dead: 1, ready: 1, delayed: 1, inFlight: 1 });
    },

    "can be dropped when ready, delayed or dead, without affecting others": async (queue) => {
      const ids = await inEachState(queue);
      await queue.publish("stays");
      for (const id of [ids.dead, ids.ready, ids.delayed]) {
        expect(await queue.backend.dropMessage(queue.name, id)).toBe("done");
        expect(await queue.backend.dropMessage(queue.name, id)).toBe("not_found");
      }
      expect(await queue.statistics()).toMatchObject({ dead: 0, ready: 1, delayed: 0, inFlight: 1, purged: 3 });
      expect(textsOf(await queue.receive())).toEqual(["stays"]);
    },

    "cannot be dropped while in flight": async (queue) => {
      const ids = await inEachState(queue);
      expect(await queue.backend.dropMessage(queue.name, ids.inFlight)).toBe("in_flight");
      expect(await queue.ack(ids.out)).toEqual(["done"]);
    },

    "unblocks its group when it is dropped": async (queue) => {
      const published = await queue.publish(...["a", "b", "c"].map((text) => message(text, { groupKey: "g" })));
      expect(await queue.backend.dropMessage(queue.name, published[1]!.id)).toBe("done");
      // The first message's delay blocks the group.
      await queue.nack(await queue.take(), HOUR_MS);
      await queue.wakes("c", () => queue.backend.dropMessage(queue.name, published[0]!.id));
    },

    "can be redriven without affecting other dead letters": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      const published = await queue.publish("a", "b", "c");
      for (const delivery of await queue.receive()) await queue.nack(delivery);
      const { id } = published[1]!;
      expect(await queue.backend.redriveMessage(queue.name, id)).toBe("done");
      expect(await queue.backend.redriveMessage(queue.name, id)).toBe("not_dead");
      expect(await queue.texts("dead")).toEqual(["a", "c"]);
      expect(await queue.backend.message(queue.name, id)).toMatchObject({
        state: "ready",
        attempt: 1,
        failures: 0,
        deadReason: undefined,
      });
      expect(await queue.take()).toMatchObject({ id, attempt: 2 });
      expect(await queue.statistics()).toMatchObject({ redriven: 1, dead: 2 });
    },
  },
};

export const reasons: Topic = {
  name: "the reason of a nack",
  promises: {
    "survives later failures without a reason, and appears on the dead letter": async (queue) => {
      await queue.configure({ maxDeliveries: 3 });
      const [published] = await queue.publish("x");
      const nack = async (reason?: string) => queue.settle({ type: "nack", delayMs: 0, reason }, await queue.take());
      expect(await nack("first")).toEqual(["done"]);
      expect(await queue.browse("ready")).toMatchObject([{ reason: "first" }]);
      expect(await nack("no room for “ä”\n\u001b[31m at line 3")).toEqual(["done"]);
      expect(await nack()).toEqual(["dead"]);
      const kept = { deadReason: "deliveries", reason: "no room for “ä”\n\u001b[31m at line 3" };
      expect(await queue.browse("dead")).toMatchObject([kept]);
      expect(await queue.backend.message(queue.name, published!.id)).toMatchObject(kept);
    },

    "is forgotten when the message is redriven": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      await queue.publish("x");
      await queue.settle({ type: "nack", delayMs: 0, reason: "why" }, await queue.take());
      await queue.backend.redrive(queue.name, 1);
      expect(await queue.browse("ready")).toMatchObject([{ failures: 0, reason: undefined }]);
    },
  },
};
