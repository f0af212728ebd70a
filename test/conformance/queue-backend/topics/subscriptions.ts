import { expect } from "bun:test";
import { eventually } from "../../../support/eventually.ts";
import { message, numbered, receiptsOf, SOON_MS, textsOf } from "../messages.ts";
import { inBackground } from "../test-queue.ts";
import type { Topic } from "../topic.ts";

export const subscribes: Topic = {
  name: "a subscribe (rule U4)",
  promises: {
    "delivers no more than its credit": async (queue) => {
      await queue.publish("a", "b", "c");
      expect(await queue.subscribe({ max: 0 })).toEqual({ ends: [], deliveries: [] });
      expect(textsOf((await queue.subscribe({ max: 2 })).deliveries)).toEqual(["a", "b"]);
      await queue.shows({ ready: 1, inFlight: 2 });
    },
    "acks first, and so gets the next message of the group": async (queue) => {
      await queue.publish(message("a", { groupKey: "g" }), message("b", { groupKey: "g" }));
      const { ends, deliveries } = await queue.subscribe({ acks: receiptsOf(await queue.subscribe()) });
      expect([ends, textsOf(deliveries)]).toEqual([["done"], ["b"]]);
      await queue.shows({ acked: 1, inFlight: 1 });
    },
    "reports each ack, and delivers although some failed": async (queue) => {
      const other = queue.another();
      await Promise.all([queue.publish("a", "b"), other.publish("x")]);
      const own = receiptsOf(await queue.subscribe({ max: 1 }));
      const { ends, deliveries } = await queue.subscribe({ acks: [(await other.take()).receipt, ...own, ...own] });
      expect([ends, textsOf(deliveries)]).toEqual([["unknown_receipt", "done", "stale_attempt"], ["b"]]);
      await other.shows({ inFlight: 1 });
    },
    "leaves no credit after its wait": async (queue) => {
      expect((await queue.subscribe({ waitMs: SOON_MS })).deliveries).toEqual([]);
      await queue.publish("a");
      await queue.shows({ receivers: 0, ready: 1, delivered: 0 });
    },
    "stops waiting when its client disconnects": async (queue) => {
      const gone = new AbortController();
      const waiting = queue
        .subscribe({ waitMs: 2 * queue.deadlineMs }, { signal: gone.signal })
        .catch((error: unknown) => error);
      await queue.shows({ receivers: 1 });
      gone.abort();
      expect(await waiting).toMatchObject({ code: "aborted" });
      await queue.shows({ receivers: 0 });
      await queue.publish("a");
      expect((await queue.take()).attempt).toBe(1);
    },
  },
};

export const waitingAcks: Topic = {
  name: "a subscribe with acks and a wait",
  needs: "waiting_notices",
  promises: {
    "confirms the acks before the next message arrives": async (queue) => {
      await queue.publish("a");
      const acks = receiptsOf(await queue.subscribe());
      let notices = 0;
      const waiting = inBackground(queue.subscribe({ acks, waitMs: queue.deadlineMs }, { onWaiting: () => notices++ }));
      await eventually(() => notices > 0, { deadlineMs: queue.deadlineMs, what: "the request waits" });
      expect(await queue.statistics()).toMatchObject({ acked: 1, receivers: 1 });
      await queue.publish("b");
      const { ends, deliveries } = await waiting;
      expect([notices, ends, textsOf(deliveries)]).toEqual([1, ["done"], ["b"]]);
    },
    "does not wait after a failed ack": async (queue) => {
      await queue.publish("a");
      const { receipt } = await queue.take();
      let notices = 0;
      const ask = (...acks: (typeof receipt)[]) =>
        queue.subscribe({ acks, waitMs: queue.deadlineMs }, { onWaiting: () => notices++ });
      expect((await ask(receipt, receipt)).ends).toEqual(["done", "stale_attempt"]);
      expect((await ask({ ...receipt, queue: "other" })).ends).toEqual(["unknown_receipt"]);
      expect([notices, (await queue.statistics()).receivers]).toEqual([0, 0]);
    },
  },
};

export const resumes: Topic = {
  name: "a resume (rule U4)",
  promises: {
    "returns the unlisted deliveries of its subscription, without a failure": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      await queue.publish("done", "held", "lost", "other", "plain");
      const own = receiptsOf(await queue.subscribe({ max: 3 }));
      await queue.subscribe({ subscription: Number.MAX_SAFE_INTEGER - 1, max: 1 });
      await queue.take();
      const { deliveries } = await queue.subscribe({ epoch: 2, acks: own.slice(0, 1), held: own.slice(1, 2) });
      expect(textsOf(deliveries)).toEqual(["lost"]);
      expect(await queue.statistics()).toMatchObject({ acked: 1, returned: 1, inFlight: 4, dead: 0 });
    },
    "that arrives late returns no started message": async (queue) => {
      await queue.publish("a", "b");
      const held = receiptsOf(await queue.subscribe({ epoch: 2, held: [], max: 1 }));
      await queue.subscribe({ epoch: 2, held: [], max: 0 });
      await queue.subscribe({ epoch: 3, held });
      await queue.subscribe({ epoch: 2, held: [] });
      expect(await queue.statistics()).toMatchObject({ returned: 0, inFlight: 2, delivered: 2 });
    },
    "tells the attempts of a message apart": async (queue) => {
      await queue.publish("again", "moved");
      const first = await queue.subscribe();
      await queue.settle({ type: "nack", delayMs: 0 }, ...first.deliveries);
      await queue.subscribe({ max: 1 });
      await queue.take();
      await queue.subscribe({ epoch: 2, held: receiptsOf(first), max: 0 });
      expect(await queue.texts("ready")).toEqual(["again"]);
    },
    "covers the deliveries to requests that waited": async (queue) => {
      const waits = [1, 1, 2].map((subscription) =>
        inBackground(queue.subscribe({ subscription, max: 1, waitMs: queue.deadlineMs })),
      );
      await queue.shows({ receivers: 3 });
      await queue.publish("a", "b", "c");
      const kept = (await Promise.all(waits))[2]!;
      await queue.subscribe({ subscription: 1, epoch: 2, held: [], max: 0 });
      expect(await queue.texts("in_flight")).toEqual(textsOf(kept.deliveries));
      await queue.shows({ ready: 2 });
    },
    "ends only the waits of lower epochs": async (queue) => {
      const [old, current] = [1, 2].map((epoch) =>
        inBackground(queue.subscribe({ epoch, waitMs: 2 * queue.deadlineMs })),
      );
      await queue.shows({ receivers: 2 });
      await queue.subscribe({ epoch: 2, held: [], max: 0 });
      await queue.shows({ receivers: 1 });
      expect(await old).toEqual({ ends: [], deliveries: [] });
      await queue.publish("a");
      expect(textsOf((await current!).deliveries)).toEqual(["a"]);
    },
    "lets a late request of a lower epoch ack, but not receive": async (queue) => {
      await queue.publish("a", "b");
      const held = receiptsOf(await queue.subscribe({ max: 1 }));
      await queue.subscribe({ epoch: 2, held, max: 0 });
      expect(await queue.subscribe({ acks: held })).toEqual({ ends: ["done"], deliveries: [] });
    },
    "takes the longest lists": async (queue) => {
      await Promise.all([queue.publish(...numbered(1_000)), queue.publish(...numbered(1_000)), queue.publish("a")]);
      const acks = receiptsOf(await queue.subscribe({ max: 1_000 }));
      const held = receiptsOf(await queue.subscribe({ max: 1_000 }));
      await queue.subscribe();
      await queue.subscribe({ epoch: 2, acks, held, max: 0 });
      expect(await queue.statistics()).toMatchObject({ acked: 1_000, inFlight: 1_000, returned: 1 });
    },
  },
};
