import { expect } from "bun:test";
import type { Delivery } from "../../../../src/core/queue/types.ts";
import { message, numbered, SOON_MS, textOf } from "../messages.ts";
import { inBackground, type TestQueue } from "../test-queue.ts";
import type { Topic } from "../topic.ts";

const CONSUMERS = 8;
const WAIT_MS = 200;

/** Runs consumers until `total` messages are finished. @param work returns whether the message is finished */
async function consume(
  queue: TestQueue,
  total: number,
  visibilityMs: number,
  work: (delivery: Delivery) => Promise<boolean>,
): Promise<void> {
  const deadlineMs = performance.now() + 2 * queue.deadlineMs;
  let done = 0;
  let failed = false;
  const consumer = async (_: unknown, index: number) => {
    while (done < total && !failed) {
      if (performance.now() > deadlineMs) throw new Error(`${total - done} of ${total} messages never came`);
      for (const delivery of await queue.receive({ max: 1 + (index % 5), waitMs: WAIT_MS, visibilityMs })) {
        if (await work(delivery)) done += 1;
      }
    }
  };
  await Promise.all(Array.from({ length: CONSUMERS }, consumer)).finally(() => {
    failed = true;
  });
}

/** Publishes concurrently, in batches of five. */
async function publishAll(queue: TestQueue, texts: readonly string[]): Promise<void> {
  const requests = Array.from({ length: Math.ceil(texts.length / 5) }, (_, i) => texts.slice(5 * i, 5 * i + 5));
  const publisher = async () => {
    for (let request = requests.shift(); request !== undefined; request = requests.shift()) {
      await queue.publish(...request);
    }
  };
  await Promise.all([publisher(), publisher(), publisher(), publisher()]);
}

/** Detects an item that two consumers hold at once. */
class Holds {
  private readonly held = new Set<string>();
  private readonly attempts = new Map<string, number>();

  take({ id, attempt }: Delivery): void {
    expect(this.held.has(id)).toBe(false);
    expect(attempt).toBeGreaterThan(this.attempts.get(id) ?? 0);
    this.held.add(id);
    this.attempts.set(id, attempt);
  }

  leave({ id }: Delivery): void {
    this.held.delete(id);
  }
}

export const concurrency: Topic = {
  name: "concurrent consumers",
  promises: {
    "lose no message and get none twice": async (queue) => {
      const texts = numbered(300);
      const received: string[] = [];
      const consuming = consume(queue, texts.length, 600_000, async (delivery) => {
        received.push(textOf(delivery));
        expect(delivery.attempt).toBe(1);
        expect(await queue.ack(delivery)).toEqual(["done"]);
        return true;
      });
      await Promise.all([publishAll(queue, texts), consuming]);
      expect(received.toSorted()).toEqual(texts.toSorted());
      expect(await queue.statistics()).toMatchObject({
        published: 300,
        delivered: 300,
        acked: 300,
        ready: 0,
        inFlight: 0,
      });
    },

    "never hold the same message, despite nacks and returns": async (queue) => {
      await queue.configure({ maxDeliveries: 0 });
      const texts = numbered(100);
      const holds = new Holds();
      const acked: string[] = [];
      const consuming = consume(queue, texts.length, 600_000, async (delivery) => {
        holds.take(delivery);
        await Bun.sleep(0);
        holds.leave(delivery);
        const turn = (Number(textOf(delivery)) + delivery.attempt) % 3;
        if (turn === 0) {
          expect(await queue.nack(delivery, 0)).toBe("done");
          return false;
        }
        if (turn === 1) {
          await queue.giveBack(delivery);
          return false;
        }
        expect(await queue.ack(delivery)).toEqual(["done"]);
        acked.push(textOf(delivery));
        return true;
      });
      await Promise.all([publishAll(queue, texts), consuming]);
      expect(acked.toSorted()).toEqual(texts.toSorted());
    },

    "ack each message once, despite timeouts": async (queue) => {
      await queue.configure({ maxDeliveries: 0 });
      const texts = numbered(40);
      const acked: string[] = [];
      const consuming = consume(queue, texts.length, 3 * SOON_MS, async (delivery) => {
        // The first consumer never acks, and the second may be late.
        if (delivery.attempt === 1) return false;
        const [end] = await queue.ack(delivery);
        if (end === "done") acked.push(textOf(delivery));
        else expect(end).toBe("stale_attempt");
        return end === "done";
      });
      await Promise.all([publishAll(queue, texts), consuming]);
      expect(acked.toSorted()).toEqual(texts.toSorted());
    },

    "get a group's messages in order, one at a time": async (queue) => {
      await queue.configure({ maxDeliveries: 0 });
      const groups = ["a", "b", "c", "d"];
      for (const number of numbered(12)) {
        await queue.publish(...groups.map((groupKey) => message(`${groupKey} ${number}`, { groupKey })));
      }
      const holders = new Set<string | undefined>();
      const acked: string[] = [];
      await consume(queue, groups.length * 12, 600_000, async (delivery) => {
        expect(holders.has(delivery.groupKey)).toBe(false);
        holders.add(delivery.groupKey);
        await Bun.sleep(0);
        holders.delete(delivery.groupKey);
        if (delivery.attempt === 1) {
          expect(await queue.nack(delivery, 0)).toBe("done");
          return false;
        }
        acked.push(textOf(delivery));
        expect(await queue.ack(delivery)).toEqual(["done"]);
        return true;
      });
      for (const group of groups) {
        expect(acked.filter((text) => text.startsWith(group))).toEqual(numbered(12, `${group} `));
      }
    },

    "see a batch whole or not at all": async (queue) => {
      let isOver = false;
      const publisher = async () => {
        for (let i = 0; i < 10; i++) await queue.publish(...numbered(10));
      };
      const publishing = inBackground(
        Promise.all([publisher(), publisher()]).finally(() => {
          isOver = true;
        }),
      );
      while (!isOver) expect((await queue.statistics()).ready % 10).toBe(0);
      await publishing;
    },

    "settle one delivery once": async (queue) => {
      await queue.publish("x");
      const delivery = await queue.take();
      const ends = await Promise.all(Array.from({ length: 20 }, () => queue.ack(delivery)));
      expect(ends.flat().filter((end) => end === "done").length).toBe(1);
      expect(ends.flat().filter((end) => end === "stale_attempt").length).toBe(19);
    },
  },
};
