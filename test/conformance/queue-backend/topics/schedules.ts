import { expect } from "bun:test";
import { intervalText } from "../../../../src/core/queue/intervals.ts";
import type { Schedule } from "../../../../src/core/queue/types.ts";
import { eventually } from "../../../support/eventually.ts";
import { HOUR_MS, message, textsOf } from "../messages.ts";
import type { TestQueue } from "../test-queue.ts";
import type { Topic } from "../topic.ts";

const EVERY_SECOND = "* * * * * *";
/** A test could run on 1 January, so this schedule's message is delayed. */
const YEARLY = "0 0 1 1 *";

function schedule(id: string, cron: string, text: string, options: Parameters<typeof message>[1] = {}): Schedule {
  const { dedupeId: _none, ...own } = message(text, options);
  return { id, cron, zone: "Asia/Jakarta", missed: "once", message: own };
}

const INTERVAL_MS = 500;
const interval: Schedule = { ...schedule("s", intervalText(INTERVAL_MS), "tick"), zone: "UTC" };

/** Runs `test` while the queue has the schedule. */
async function withSchedule(queue: TestQueue, set: Schedule, test: () => Promise<void>): Promise<void> {
  await queue.backend.setSchedule(queue.name, set);
  try {
    await test();
  } finally {
    await queue.backend.removeSchedule(queue.name, set.id);
  }
}

/** Waits until the queue's schedule has skipped another instant. */
async function skipsAnother({ backend, name, deadlineMs }: TestQueue): Promise<void> {
  const count = async (): Promise<number> => (await backend.schedules(name))[0]?.skipped ?? 0;
  const before = await count();
  await eventually(async () => (await count()) > before, { deadlineMs, what: "an instant is skipped" });
}

export const schedules: Topic = {
  name: "a schedule",
  promises: {
    "has one spare place in a queue that its producers keep full (rule U9)": async (queue) => {
      await queue.configure({ maxMessages: 1 });
      await queue.publish("a");
      await withSchedule(queue, interval, async () => {
        await eventually(async () => (await queue.statistics()).ready === 2, { what: "the schedule's message" });
        const witness = queue.another();
        await withSchedule(witness, interval, async () => {
          await eventually(async () => (await witness.statistics()).ready >= 2, { what: "two further instants" });
        });
        expect(await queue.texts("ready")).toEqual(["a", "tick"]);
      });
    },

    "can be set, read, replaced and removed": async (queue) => {
      const { backend, name } = queue;
      const options = { priority: 4, groupKey: "g", delayMs: HOUR_MS, expiresMs: 2 * HOUR_MS };
      const b = schedule("b", YEARLY, "b", options);
      const a = { ...schedule("a", YEARLY, "a", options), missed: "skip" as const };
      await backend.setSchedule(name, b);
      await backend.setSchedule(name, schedule("a", "0 0 2 1 *", "old", options));
      await backend.setSchedule(name, a);
      expect(await backend.schedules(name)).toEqual([
        { ...a, firedAtMs: undefined },
        { ...b, firedAtMs: undefined },
      ]);
      expect(await backend.removeSchedule(name, "a")).toBe(true);
      expect(await backend.removeSchedule(name, "a")).toBe(false);
      expect((await backend.schedules(name)).map(({ id }) => id)).toEqual(["b"]);
    },

    "with an interval publishes once at each multiple of it, however often it is set": async (queue) => {
      const { backend, name } = queue;
      const startMs = Date.now();
      await withSchedule(queue, interval, async () => {
        for (let tick = 0; tick < 3; tick++) {
          await queue.take();
          await backend.setSchedule(name, interval);
        }
        const [{ firedAtMs = 1 } = {}] = await backend.schedules(name);
        expect(firedAtMs % INTERVAL_MS).toBe(0);
      });
      const { published } = await queue.statistics();
      expect(published).toBeLessThanOrEqual(Math.floor(Date.now() / INTERVAL_MS) - Math.floor(startMs / INTERVAL_MS));
    },

    "publishes once per instant until it is removed": async (queue) => {
      const { backend, name } = queue;
      const witness = queue.another();
      const startMs = Date.now();
      await backend.setSchedule(name, schedule("s", EVERY_SECOND, "tick", { priority: 2 }));
      const ticks = [await queue.take(), await queue.take()];
      expect(textsOf(ticks)).toEqual(["tick", "tick"]);
      expect(ticks).toMatchObject([{ priority: 2 }, { priority: 2 }]);
      const [{ firedAtMs = 0 } = {}] = await backend.schedules(name);
      expect(firedAtMs % 1_000).toBe(0);
      expect(firedAtMs).toBeGreaterThan(startMs - 1_000);
      expect(await backend.removeSchedule(name, "s")).toBe(true);
      const { published } = await queue.statistics();
      // At most one per elapsed second.
      expect(published).toBeLessThanOrEqual(Math.floor(Date.now() / 1_000) - Math.floor(startMs / 1_000));
      // Use another schedule to wait for two more instants.
      await witness.backend.setSchedule(witness.name, schedule("s", EVERY_SECOND, "witness"));
      await witness.take();
      await witness.take();
      await witness.backend.removeSchedule(witness.name, "s");
      expect((await queue.statistics()).published).toBe(published);
    },
  },
};

export const overlaps: Topic = {
  name: "a schedule that skips overlaps",
  promises: {
    "publishes nothing while its last message is ready, in flight or in back-off, even if it is set again": (queue) =>
      withSchedule(queue, { ...interval, overlap: "skip" }, async () => {
        await skipsAnother(queue);
        const delivery = await queue.take();
        await queue.backend.setSchedule(queue.name, { ...interval, overlap: "skip" });
        await skipsAnother(queue);
        await queue.nack(delivery, HOUR_MS);
        await skipsAnother(queue);
        expect(await queue.statistics()).toMatchObject({ published: 1, delayed: 1 });
        expect(await queue.backend.schedules(queue.name)).toMatchObject([{ ...interval, overlap: "skip" }]);
      }),

    "publishes again once its last message is acked, dead or purged, whatever else the queue holds": async (queue) => {
      await queue.configure({ maxDeliveries: 1 });
      await queue.publish(message("other", { delayMs: HOUR_MS }));
      await withSchedule(queue, { ...interval, overlap: "skip" }, async () => {
        await queue.ack(await queue.take());
        expect(await queue.nack(await queue.take())).toBe("dead");
        await queue.shows({ published: 4, ready: 1, dead: 1 });
        await queue.backend.purge(queue.name, "live");
        await queue.shows({ published: 5, ready: 1 });
      });
    },

    "publishes again once its last message has expired, in a queue that no client uses": (queue) =>
      withSchedule(
        queue,
        { ...interval, overlap: "skip", message: { ...interval.message, expiresMs: 1 } },
        async () => {
          const instants = new Set<number>();
          // Unlike the statistics, the list does not make a store look for expired messages.
          const hasPublishedTwice = async (): Promise<boolean> => {
            const [{ firedAtMs, skipped } = {}] = await queue.backend.schedules(queue.name);
            if (firedAtMs !== undefined && skipped === 0) instants.add(firedAtMs);
            return instants.size > 1;
          };
          await eventually(hasPublishedTwice, { deadlineMs: queue.deadlineMs, what: "a second message" });
        },
      ),

    "stops skipping when it is replaced by one that allows overlaps": (queue) =>
      withSchedule(queue, { ...interval, overlap: "skip" }, async () => {
        await skipsAnother(queue);
        await queue.backend.setSchedule(queue.name, interval);
        expect(textsOf([await queue.take(), await queue.take()])).toEqual(["tick", "tick"]);
        expect((await queue.backend.schedules(queue.name))[0]).not.toHaveProperty("skipped");
      }),
  },
};

export const repeatedSchedules: Topic = {
  name: "a schedule that is set again unchanged",
  promises: {
    "loses no run that is due": async (queue) => {
      const { backend, name } = queue;
      const same = schedule("s", EVERY_SECOND, "tick");
      let fired = false;
      const setting = (async () => {
        while (!fired) {
          await backend.setSchedule(name, same);
          // Yield to timers, because an in-process backend replies without leaving the task.
          await Bun.sleep(1);
        }
      })();
      try {
        expect(textsOf([await queue.take()])).toEqual(["tick"]);
      } finally {
        fired = true;
        await setting;
        await backend.removeSchedule(name, "s");
      }
    },
  },
};
