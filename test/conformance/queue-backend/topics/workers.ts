import { expect } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import type { Delivery, WorkerReport, WorkerView } from "../../../../src/core/queue/types.ts";
import type { SubscribeRequest } from "../../../../src/node/server/features/queues/backend.ts";
import { eventually } from "../../../support/eventually.ts";
import { numbered, receiptsOf, textOf, textsOf } from "../messages.ts";
import { inBackground, type TestQueue } from "../test-queue.ts";
import type { Topic } from "../topic.ts";

function report(name: string, capacity = 10, isStopping = false): WorkerReport {
  return { name, capacity, isStopping };
}

/** A request of a worker with ten slots. */
async function ask(
  queue: TestQueue,
  subscription: number,
  request: Partial<SubscribeRequest> = {},
): Promise<readonly Delivery[]> {
  return (await queue.subscribe({ subscription, report: report("worker"), ...request })).deliveries;
}

/** Lets the deliveries time out, as if their worker had died. They must be all that is in flight. */
async function crash(queue: TestQueue, deliveries: readonly Delivery[]): Promise<void> {
  await queue.settle({ type: "extend", visibilityMs: limits.minVisibilityMs }, ...deliveries);
  await queue.shows({ inFlight: 0 });
}

/**
 * Publishes the messages and crashes the worker that gets them, so that each is suspected of having caused the crash.
 */
async function suspect(queue: TestQueue, ...texts: string[]): Promise<void> {
  await queue.configure({ maxDeliveries: 2 });
  await queue.publish(...texts);
  await crash(queue, await ask(queue, 99));
}

/** Runs a worker that dies whenever it holds "poison", until no message is left. @returns how often it died */
async function workOff(queue: TestQueue): Promise<number> {
  for (let deaths = 0; deaths < 20;) {
    const held = await ask(queue, 1 + deaths);
    if (held.length === 0) return deaths;
    if (!textsOf(held).includes("poison")) await queue.ack(...held);
    else {
      await crash(queue, held);
      deaths += 1;
    }
  }
  throw new Error("the poison is delivered indefinitely");
}

/** Polls as a worker does, until it gets a message. */
function poll(queue: TestQueue, subscription: number): Promise<Delivery> {
  const request = { waitMs: limits.maxWaitMs, report: undefined };
  const next = async (): Promise<Delivery> => (await ask(queue, subscription, request))[0] ?? next();
  return inBackground(next());
}

export const suspects: Topic = {
  name: "a message that kills its worker (rule U5)",
  promises: {
    "becomes a dead letter without its nine neighbours": async (queue) => {
      await Promise.all(
        [2, 3, 5].map(async (maxDeliveries) => {
          const own = queue.another();
          await own.configure({ maxDeliveries });
          await own.publish(...numbered(4), "poison", ...numbered(5));
          expect(await workOff(own)).toBe(maxDeliveries);
          const dead = await own.browse("dead");
          expect(dead.map((each) => [textOf(each), each.failures, each.deadReason])).toEqual([
            ["poison", maxDeliveries, "deliveries"],
          ]);
          expect(await own.statistics()).toMatchObject({ acked: 9, deadLettered: 1, ready: 0, nacked: 0 });
        }),
      );
    },

    "is not delivered again if maxDeliveries is 1, and neither are its neighbours": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      await queue.publish("poison", "neighbour");
      await crash(queue, await ask(queue, 1));
      expect(await ask(queue, 2)).toEqual([]);
      expect((await queue.browse("dead")).map(({ attempt, failures }) => [attempt, failures])).toEqual([
        [1, 1],
        [1, 1],
      ]);
    },

    "gets no further delivery if nacks have used up the others": async (queue) => {
      await queue.configure({ maxDeliveries: 2 });
      await queue.publish("a");
      await queue.nack((await ask(queue, 1))[0]!, 0);
      await queue.publish("b");
      await crash(queue, await ask(queue, 1));
      expect([textsOf(await ask(queue, 2)), (await queue.browse("dead")).map(textOf)]).toEqual([["b"], ["a"]]);
    },

    "is not suspected after one crash, which costs a failure": async (queue) => {
      await queue.publish("a", "b");
      await crash(queue, await ask(queue, 1));
      expect((await ask(queue, 2)).map(({ history }) => history?.failures)).toEqual([1, 1]);
    },

    "dies at once on a worker that has one slot or sends no report": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      await queue.publish("a", "b", "c");
      const single = await ask(queue, 1, { max: 1, report: report("single", 1) });
      await crash(queue, [...single, ...(await ask(queue, 2, { report: undefined }))]);
      expect(await queue.statistics()).toMatchObject({ dead: 3, timedOut: 3 });
    },

    "goes only to an idle worker, which then gets nothing else": async (queue) => {
      await suspect(queue, "a", "b");
      await queue.publish("c", "d");
      const first = await ask(queue, 1);
      const second = await ask(queue, 2);
      expect([textsOf(first), textsOf(second), await ask(queue, 1)]).toEqual([["a"], ["b"], []]);
      expect(textsOf(await ask(queue, 1, { acks: receiptsOf({ deliveries: first }) }))).toEqual(["c", "d"]);
    },

    "holds back a busy worker, but not the receivers that wait behind it": async (queue) => {
      await suspect(queue, "a");
      const [alone] = await ask(queue, 1);
      const heldBack = poll(queue, 1);
      const behind = inBackground(queue.take());
      await queue.publish("b");
      expect(textOf(await behind)).toBe("b");
      await queue.publish("c");
      await queue.nack(alone!);
      expect(textOf(await heldBack)).toBe("c");
    },

    "is not given to a request that has waited, whose worker may be dead": async (queue) => {
      await queue.configure({ maxDeliveries: 2 });
      await queue.publish("a", "b");
      const held = await ask(queue, 1);
      const waiting = inBackground(ask(queue, 1, { waitMs: limits.maxWaitMs }));
      await queue.shows({ receivers: 1 });
      await crash(queue, held);
      expect(await waiting).toEqual([]);
      expect(textsOf(await ask(queue, 2))).toEqual(["a"]);
    },

    "stays a suspect when it is returned or the queue is purged, and is cleared by a nack": async (queue) => {
      await suspect(queue, "a");
      await queue.configure({ maxDeliveries: 0 });
      const held = await ask(queue, 1);
      await queue.publish("purged");
      await queue.backend.purge(queue.name, "live");
      await queue.publish("b");
      await queue.giveBack(...held);
      const again = await ask(queue, 1);
      expect(textsOf(again)).toEqual(["a"]);
      await queue.nack(again[0]!, 0);
      expect(textsOf(await ask(queue, 1))).toEqual(["a", "b"]);
    },
  },
};

async function listed(queue: TestQueue): Promise<WorkerView[]> {
  return (await queue.backend.workers(queue.name)).toSorted((a, b) => a.subscription - b.subscription);
}

export const workers: Topic = {
  name: "the list of workers",
  promises: {
    "shows each worker that has reported, and the messages that it holds": async (queue) => {
      await queue.publish("a", "b", "c", "d");
      const [first] = await ask(queue, 1, { max: 3, report: report("wëb-1:7", 4) });
      await ask(queue, 2, { max: 0, report: report("web-2:8", 1) });
      await ask(queue, 3, { report: undefined });
      await queue.nack(first!);
      await ask(queue, 1, { max: 0, report: undefined });
      expect(await listed(queue)).toMatchObject([
        { subscription: 1, name: "wëb-1:7", capacity: 4, inFlight: 2, isStopping: false },
        { subscription: 2, name: "web-2:8", capacity: 1, inFlight: 0, isStopping: false },
      ]);
      expect(await listed(queue.another())).toEqual([]);
    },

    "tells the time since the latest report": async (queue) => {
      await ask(queue, 1);
      await ask(queue, 2);
      await eventually(async () => (await listed(queue)).every(({ lastSeenMs }) => lastSeenMs > 50), {
        deadlineMs: queue.deadlineMs,
        what: "both reports have aged",
      });
      await ask(queue, 2);
      const [silent, recent] = await listed(queue);
      expect(recent!.lastSeenMs).toBeLessThan(silent!.lastSeenMs);
    },

    "keeps a stopping worker only while it holds messages": async (queue) => {
      await queue.publish("a", "b");
      const running = receiptsOf({ deliveries: await ask(queue, 1) }).slice(0, 1);
      await ask(queue, 1, { epoch: 2, max: 0, held: running, report: report("worker", 10, true) });
      // A late report of the earlier epoch changes nothing.
      await ask(queue, 1, { max: 0 });
      expect(await listed(queue)).toMatchObject([{ isStopping: true, inFlight: 1 }]);
      await ask(queue, 1, { epoch: 2, max: 0, acks: running, report: undefined });
      expect(await listed(queue)).toEqual([]);
    },
  },
};
