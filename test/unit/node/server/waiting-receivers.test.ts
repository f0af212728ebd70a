import { afterEach, expect, jest, test } from "bun:test";
import type { Delivery } from "../../../../src/core/queue/types.ts";
import type { ReceiveTerms, Taken } from "../../../../src/node/server/features/queues/redis/reception.ts";
import { WaitingReceivers } from "../../../../src/node/server/features/queues/redis/waiting-receivers.ts";

const NONE: Taken = { deliveries: [], nextInMs: undefined };
const delivery = (id: string) => ({ id }) as Delivery;

const turn = () => new Promise((resolve) => void setImmediate(resolve));

afterEach(() => jest.useRealTimers());

/** A store whose replies the test controls. */
function scripted() {
  const asked: { what: ReceiveTerms; answer: (taken: Taken) => void }[] = [];
  const returned: Delivery[] = [];
  const left: string[] = [];
  const store = {
    isUsable: () => true,
    take(_queue: string, what: ReceiveTerms) {
      const { promise, resolve } = Promise.withResolvers<Taken>();
      asked.push({ what, answer: resolve });
      return promise;
    },
    giveBack: (deliveries: readonly Delivery[]) => void returned.push(...deliveries),
    leave: (_queue: string, name: string) => void left.push(name),
  };
  const next = async () => {
    while (asked.length === 0) await turn();
    return asked.shift()!;
  };
  return { receivers: new WaitingReceivers("q", store), next, returned, left };
}

const waits = (waitMs: number, max = 1) => ({ max, waitMs, visibilityMs: undefined });

test("a receiver that times out during a store request still gets its messages, and none is requeued", async () => {
  jest.useFakeTimers();
  const { receivers, next, returned } = scripted();
  const waiting = receivers.receive("a", waits(20), undefined);
  (await next()).answer(NONE);
  await turn();
  receivers.poll();
  const question = await next();
  const stillWaits = Symbol("waits");
  jest.advanceTimersByTime(40);
  expect(await Promise.race([waiting, turn().then(() => stillWaits)])).toBe(stillWaits);
  question.answer({ deliveries: [delivery("x")], nextInMs: undefined });
  expect(await waiting).toEqual([delivery("x")]);
  expect(returned).toEqual([]);
});

test("a receiver that times out during an empty store request gets no messages", async () => {
  jest.useFakeTimers();
  const { receivers, next, left } = scripted();
  const waiting = receivers.receive("a", waits(20), undefined);
  (await next()).answer(NONE);
  await turn();
  receivers.poll();
  const question = await next();
  jest.advanceTimersByTime(40);
  question.answer(NONE);
  expect(await waiting).toEqual([]);
  expect(left).toEqual(["a"]);
});

test("one store request serves all receivers in order, and requeues the messages of a disconnected one", async () => {
  const { receivers, next, returned } = scripted();
  const gone = new AbortController();
  const all = [
    receivers.receive("a", waits(5_000, 2), undefined),
    receivers.receive("b", waits(5_000), gone.signal),
    receivers.receive("c", waits(5_000), undefined),
  ];
  for (const _ of all) (await next()).answer(NONE);
  await turn();
  receivers.poll();
  const { what, answer } = await next();
  expect(what).toMatchObject({
    max: 4,
    receivers: { type: "serve", waiters: [{ name: "a" }, { name: "b" }, { name: "c" }] },
  });
  gone.abort();
  await expect(all[1]).rejects.toMatchObject({ code: "aborted" });
  answer({ deliveries: ["1", "2", "3", "4"].map(delivery), nextInMs: undefined });
  expect(await all[0]).toEqual([delivery("1"), delivery("2")]);
  expect(await all[2]).toEqual([delivery("4")]);
  expect(returned).toEqual([delivery("3")]);
});
