// A user's tests under fake timers. Jest and Vitest both run them, after a line that defines `memoryCluster` and `timers`.
/* global memoryCluster, timers, test, expect, afterEach */
const HOUR = 3_600_000;
let cluster;

afterEach(async () => {
  await cluster.close();
  timers.useRealTimers();
});

/** Starts a worker that records the messages, and the errors that it reports. */
function received(name, handler) {
  const seen = [];
  cluster.queue(name).work(
    async (data) => {
      await handler?.();
      seen.push(data);
    },
    { onError: (error) => seen.push(error) },
  );
  return seen;
}

test("every subsystem answers while no timer runs", async () => {
  timers.useFakeTimers();
  cluster = memoryCluster();
  const seen = received("mails");
  await cluster.withLock("a", () => cluster.queue("mails").publish("now"));
  await cluster.idle();
  expect(seen).toEqual(["now"]);
  expect(await cluster.cache("key").getOrLoad(() => 7)).toBe(7);
  expect((await cluster.ledger.submit({ a: 1 }, { genesis: cluster.genesis })).sequence).toBe(1);
});

test("advance passes an hour of the cluster's time, and none of the test's", async () => {
  timers.useFakeTimers();
  cluster = memoryCluster();
  const [seen, startMs] = [received("mails"), Date.now()];
  await cluster.queue("mails").publish("later", { delayMs: HOUR });
  await cluster.advance(HOUR - 1);
  expect(seen).toEqual([]);
  await cluster.advance(1);
  expect([seen, cluster.now(), Date.now()]).toEqual([["later"], startMs + HOUR, startMs]);
});

test("the fake clock drives handlers and the cluster together, even if it came second", async () => {
  cluster = memoryCluster();
  const lock = await cluster.lock("held");
  timers.useFakeTimers();
  const seen = received("mails", () => new Promise((resolve) => setTimeout(resolve, 40_000)));
  await cluster.queue("mails").publish("slow", { delayMs: 60_000 });
  await timers.advanceTimersByTimeAsync(99_000);
  expect(seen).toEqual([]);
  await timers.advanceTimersByTimeAsync(2_000);
  await cluster.idle();
  expect([seen, lock.signal.aborted]).toEqual([["slow"], false]);
});

test("a jump of the fake clock expires a value and a lock", async () => {
  timers.useFakeTimers({ now: new Date("2020-01-01") });
  cluster = memoryCluster();
  const lock = await cluster.lock("held");
  await cluster.cache("key").set(1, { ttlMs: HOUR });
  timers.advanceTimersByTime(HOUR);
  expect(await cluster.cache("key").get()).toBeUndefined();
  expect(await cluster.connect().tryLock("held")).toBeDefined();
  expect(lock.signal.aborted).toBe(true);
});
