import { expect } from "bun:test";
import type { ChangeOptions } from "../../../../src/node/server/features/queues/backend.ts";
import { message } from "../messages.ts";
import type { Topic } from "../topic.ts";

/** Ids and sequences are near 2⁵³, where a store that rounds numbers confuses them. */
const BASE = Number.MAX_SAFE_INTEGER - 10_000;
let clients = 0;

function newClient(): (sequence: number, floor?: number) => ChangeOptions {
  const client = BASE + ++clients;
  return (sequence, floor = 1) => ({ requestId: { client, sequence: BASE + sequence, floor: BASE + floor } });
}

const caught = (error: unknown): unknown => error;

export const requestIds: Topic = {
  name: "a request id (rule Q1)",
  promises: {
    "publishes once, with gaps, out of order and with a rising floor": async (queue) => {
      const [id, other] = [newClient(), newClient()];
      const publish = (options: ChangeOptions) => queue.backend.publish(queue.name, [message("a")], options);
      const [first, copy] = await Promise.all([publish(id(9)), publish(id(9))]);
      await publish(id(4));
      await publish(other(9));
      expect([copy, await publish(id(9, 9)), await publish(id(9))]).toEqual([first, first, first]);
      expect(await queue.statistics()).toMatchObject({ published: 3, duplicates: 0 });
    },
    "below the floor is never executed": async (queue) => {
      const id = newClient();
      const publish = (options: ChangeOptions) => queue.backend.publish(queue.name, [message("a")], options);
      await publish(id(1));
      await publish(id(3, 3));
      for (const late of [id(1), id(2)])
        expect(await publish(late).catch(caught)).toMatchObject({ code: "stale_request" });
      await queue.shows({ published: 2 });
    },
    "is refused for another kind of request": async ({ backend, name }) => {
      const id = newClient();
      await backend.publish(name, [message("a", { dedupeId: "a" })], id(1));
      const longer = backend.publish(name, [message("a"), message("b")], id(1));
      expect(await longer.catch(caught)).toMatchObject({ code: "bad_request" });
      expect(await backend.purge(name, "live", id(1)).catch(caught)).toMatchObject({ code: "bad_request" });
    },
    "makes the late copy of any change repeat its result and do nothing": async (queue) => {
      const { backend, name } = queue;
      const id = newClient();
      const schedule = { id: "s", cron: "0 0 29 2 *", zone: "UTC", missed: "skip", message: message("s") } as const;
      const [, b, , d] = await queue.publish("a", "b", "c", "d");
      const receipts = (await queue.receive({ max: 3 })).map(({ receipt }) => receipt);
      const changes: ((options: ChangeOptions) => Promise<unknown>)[] = [
        (options) => backend.configure(name, { maxDeliveries: 1 }, options),
        (options) => backend.settle(name, receipts, { type: "extend", visibilityMs: 60_000 }, options),
        (options) => backend.settle(name, receipts.slice(0, 1), { type: "ack" }, options),
        (options) => backend.settle(name, receipts, { type: "nack", delayMs: 0, reason: "no" }, options),
        (options) => backend.redriveMessage(name, b!.id, options),
        (options) => backend.redrive(name, 10, options),
        (options) => backend.dropMessage(name, d!.id, options),
        (options) => backend.purge(name, "live", options),
        (options) => backend.setSchedule(name, schedule, options),
        (options) => backend.removeSchedule(name, "s", options),
        (options) => backend.pause(name, true, options),
      ];
      const run = async (): Promise<unknown[]> => {
        const results: unknown[] = [];
        for (const [i, change] of changes.entries()) results.push(await change(id(i + 1)));
        return results;
      };
      const first = await run();
      await Promise.all([backend.pause(name, false), queue.configure({ maxDeliveries: 7 }), queue.publish("e")]);
      expect(await run()).toEqual(first);
      expect(await queue.statistics()).toMatchObject({ paused: false, ready: 1, redriven: 2, purged: 3 });
      expect([(await backend.settings(name)).maxDeliveries, await backend.schedules(name)]).toEqual([7, []]);
    },
  },
};
