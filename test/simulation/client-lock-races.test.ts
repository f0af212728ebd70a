import { expect, spyOn, test } from "bun:test";
import { sleep } from "../../src/library/client/clock.ts";
import type { Cluster, MufakatError } from "../../src/library/client/index.ts";
import type { Hold } from "../../src/library/client/locks/hold.ts";
import { Prng } from "../../src/core/kernel/prng.ts";
import { Timeline } from "./client-locks/timeline.ts";
import { World } from "./client-locks/world.ts";

/** Runs in simulated time, and checks that the closed client leaves no timer. */
function scenario(title: string, body: (cluster: Cluster, world: World, time: Timeline) => Promise<void>): void {
  test(title, async () => {
    const time = new Timeline(new Prng(1));
    const world = new World(time);
    const cluster = world.connect();
    await time.run(body(cluster, world, time).then(() => cluster.close()));
    world.jump(1e9);
    await time.run(sleep(time, 10));
    expect(time.events.size).toBe(0);
  });
}

const codeOf = (call: Promise<unknown>) =>
  call.then(
    () => "ok",
    (error: MufakatError) => error.code,
  );
const ownersOf = (world: World) => world.machine.locks.view("x").holderTimes.map(({ owner }) => owner);

function delayNext(world: World, message: string, delayMs: number): void {
  const delays = [delayMs];
  world.delayMs = (_, name) => (name === message ? (delays.pop() ?? 1) : 1);
}

scenario(
  "lock and release cost two requests, one timer beside theirs, and no controller",
  async (cluster, world, time) => {
    await cluster.checkFence("warm", 1);
    const before = time.timersStarted;
    const lock = await cluster.lock("x");
    await lock.release();
    expect(world.sent.slice(1)).toEqual(["locks.acquire", "locks.release"]);
    expect(time.timersStarted - before).toBeLessThanOrEqual(3);
    expect((lock as Hold).lease["controller"]).toBeUndefined();
  },
);

const BACKGROUND = { backgroundRelease: true, waitMs: 0 };

scenario("a background release travels with the next acquire, and close waits for it", async (cluster, world, time) => {
  await cluster.checkFence("warm", 1);
  const startMs = time.nowMs;
  await cluster.withLock("x", () => {}, BACKGROUND);
  await cluster.withLock("x", () => delayNext(world, "locks.release", 100), BACKGROUND);
  expect(time.nowMs - startMs).toBe(4);
  await cluster.close();
  expect(world.sent.slice(1)).toEqual(["locks.acquire", "locks.release", "locks.acquire", "locks.release"]);
  expect(ownersOf(world)).toEqual([]);
});

scenario("a client is not refused for its own background releases, however slow", async (cluster, world) => {
  const shared = { ...BACKGROUND, shared: true };
  await cluster.withLock("x", () => delayNext(world, "locks.release", 900), shared);
  await cluster.withLock("x", () => delayNext(world, "locks.release", 300), shared);
  expect(await codeOf(cluster.lockAll(["y", "x"], { waitMs: 0 }))).toBe("ok");
  await cluster.semaphore("s", 1).with(() => delayNext(world, "semaphores.release", 300), BACKGROUND);
  expect(await codeOf(cluster.semaphore("s", 1).acquire({ waitMs: 0 }))).toBe("ok");
});

scenario("a lost background release delays a refusal only within its time limit", async (cluster, world, time) => {
  await cluster.withLock("x", () => delayNext(world, "locks.release", Infinity), BACKGROUND);
  const startMs = time.nowMs;
  expect(await cluster.tryLock("x", { timeoutMs: 400 })).toBeUndefined();
  expect(time.nowMs - startMs).toBeLessThan(400);
});

scenario(
  "a background release warns of a loss that it reveals, and a known loss throws",
  async (cluster, world, time) => {
    using warned = spyOn(console, "warn").mockImplementation(() => {});
    await cluster.withLock("x", ({ owner }) => world.execute("locks.release", { lock_name: "x", owner }), BACKGROUND);
    expect(await codeOf(cluster.withLock("y", () => (time.wallOffsetMs += 40_000), BACKGROUND))).toBe("lock_lost");
    await cluster.close();
    expect(warned.mock.calls).toEqual([['mufakat: The lease of "x" has ended in the cluster.']]);
  },
);

scenario("a nested call waits for its release in spite of the option", async (cluster, world) => {
  const within = await cluster.lock("outer");
  await cluster.withLock("x", () => {}, { ...BACKGROUND, within });
  expect(ownersOf(world)).toEqual([]);
});

scenario("waiters keep their order for ten minutes, and a long wait ends on time", async (cluster, world, time) => {
  const holder = await cluster.lock("x");
  const order: number[] = [];
  const waits = [];
  for (const at of [0, 1, 2, 3]) {
    waits.push(cluster.withLock("x", () => order.push(at), { waitMs: at % 2 ? Infinity : 900_000 }));
    await sleep(time, 25_000);
  }
  const startMs = time.nowMs;
  expect(await codeOf(cluster.lock("x", { waitMs: 500_000 }))).toBe("lock_held");
  expect(time.nowMs - startMs).toBeWithin(500_000, 500_010);
  expect(world.machine.locks.view("x").waiterTimes[0]?.enqueuedAtMs).toBeLessThan(100);
  expect(await holder.release()).toBe(true);
  await Promise.all(waits);
  expect([order, ownersOf(world)]).toEqual([[0, 1, 2, 3], []]);
});

scenario("a waiter keeps its place when its node falls silent", async (cluster, world, time) => {
  await world.execute("locks.acquire", { lock_name: "x", owner: "first", ttl: 20 });
  const waiting = cluster.lock("x", { waitMs: 30_000, ttlMs: 2_000 });
  await sleep(time, 100);
  void world.execute("locks.acquire", { lock_name: "x", owner: "third", timeout: 60 });
  world.delayMs = (url) => (url.endsWith("1") ? Infinity : 1);
  expect([(await waiting).owner]).toEqual(ownersOf(world));
});

scenario("an endless wait outlasts an outage and a blocked loop", async (cluster, world, time) => {
  world.delayMs = () => (time.nowMs < 400_000 ? Infinity : 1);
  time.outside(100_000, () => time.pause(200_000, false));
  expect(await codeOf(cluster.lock("x", { waitMs: Infinity }))).toBe("ok");
});

scenario("an endless wait outlasts an outage that begins at its grant", async (cluster, world, time) => {
  await world.execute("locks.acquire", { lock_name: "x", owner: "first", ttl: 20 });
  world.delayMs = () => (time.nowMs > 20_000 && time.nowMs < 100_000 ? Infinity : 1);
  expect(await codeOf(cluster.lock("x", { waitMs: Infinity }))).toBe("ok");
});

scenario("a renewal with a new token loses the lock and gives it back", async (cluster, world, time) => {
  const { owner, signal } = await cluster.lock("x");
  await world.execute("locks.release", { lock_name: "x", owner });
  await sleep(time, 11_000);
  expect([signal.reason?.code, ownersOf(world)]).toEqual(["lock_lost", []]);
});

scenario("a release does not overtake a renewal", async (cluster, world, time) => {
  const lock = await cluster.lock("x");
  delayNext(world, "locks.acquire", 900);
  while (world.sent.length < 2) await sleep(time, 100);
  expect(await lock.release()).toBe(true);
  await sleep(time, 2_000);
  expect(ownersOf(world)).toEqual([]);
});

scenario("a release leaves no hold from the next request of a long wait", async (cluster, world, time) => {
  await world.execute("locks.acquire", { lock_name: "x", owner: "first", ttl: 36.1 });
  time.outside(100, () => delayNext(world, "locks.acquire", 500));
  await cluster.withLock("x", () => {}, { waitMs: Infinity });
  await sleep(time, 3_000);
  expect(ownersOf(world)).toEqual([]);
});

scenario("a grant whose reply is lost is released after an abort or a timeout", async (cluster, world, time) => {
  await cluster.checkFence("warm", 1);
  const stop = new AbortController();
  time.after(50, () => stop.abort());
  for (const [signal, code] of [
    [stop.signal, "aborted"],
    [undefined, "outcome_unknown"],
  ] as const) {
    delayNext(world, "reply", Infinity);
    expect(await codeOf(cluster.lock("x", { signal, waitMs: 0, timeoutMs: 100 }))).toBe(code);
    expect(ownersOf(world)).toHaveLength(1);
    await sleep(time, 100);
    expect(ownersOf(world)).toEqual([]);
  }
});

scenario("a late copy of a nested release does not free the next nested lock", async (cluster, world, time) => {
  const within = await cluster.lock("outer");
  const first = await cluster.lock("x", { within });
  world.delayMs = (url) => (url.endsWith("1") ? 8_000 : 1);
  await first.release();
  const second = await cluster.lock("x", { within });
  await sleep(time, 5_000);
  expect(ownersOf(world)).toEqual([second.owner]);
  await sleep(time, 20_000);
});

scenario("close leaves the lock of a stuck handler to expire", async (cluster, world) => {
  await new Promise((started) => void cluster.withLock("x", (lock) => new Promise(() => started(lock))));
  await cluster.close();
  expect(ownersOf(world)).toHaveLength(1);
});

scenario("after a clock jump, the lost lock is released only when its handler ends", async (cluster, world, time) => {
  const run = cluster.withLock("x", async (lock) => {
    time.wallOffsetMs -= 60_000;
    expect(lock.assertHeld).toThrow("was not renewed in time");
    await sleep(time, 100);
    expect(ownersOf(world)).toEqual([lock.owner]);
  });
  expect(await run.catch((error: MufakatError) => [error.code, error.cause])).toEqual(["lock_lost", undefined]);
  expect(ownersOf(world)).toEqual([]);
});

scenario(
  "a call's limit and signal cover its release, which goes on in the background",
  async (cluster, world, time) => {
    const stop = new AbortController();
    const options = { timeoutMs: 300 };
    const cutOff = (): void => void (world.delayMs = () => 2_000);
    const election = cluster.election("x");
    const calls: (() => Promise<unknown>)[] = [
      () => cluster.withLock("x", cutOff, options),
      () => cluster.semaphore("x", 1).with(cutOff, options),
      () => cluster.lockAll(["x", "y"], options).then(({ release }) => (cutOff(), release())),
      () => election.campaign("a", options).then(() => (cutOff(), election.resign())),
      () => cluster.withLock("x", () => (cutOff(), time.after(300, () => stop.abort())), { signal: stop.signal }),
    ];
    for (const call of calls) {
      const startMs = time.nowMs;
      expect(await codeOf(call())).toBe("ok");
      expect(time.nowMs - startMs).toBeLessThan(320);
      world.delayMs = () => 1;
      await sleep(time, 12_000);
      expect([ownersOf(world), world.machine.locks.semaphore("x").holders]).toEqual([[], []]);
    }
  },
);

scenario("the client's limit covers a release that waits for a renewal", async (cluster, world, time) => {
  const lock = await cluster.lock("x", { ttlMs: 120_000 });
  world.delayMs = (_, name) => (name.startsWith("locks.") ? Infinity : 1);
  while (world.sent.filter((name) => name === "locks.acquire").length < 2) await sleep(time, 500);
  const startMs = time.nowMs;
  await lock.release();
  expect(time.nowMs - startMs).toBeLessThan(15_010);
});

scenario("a late grant that must be renewed first gets only the rest of the limit", async (cluster, world, time) => {
  await cluster.checkFence("warm", 1);
  const delays = [1, 2_900];
  world.delayMs = () => delays.shift() ?? Infinity;
  const startMs = time.nowMs;
  expect(await codeOf(cluster.lock("x", { waitMs: 0, ttlMs: 5_000, timeoutMs: 3_000 }))).not.toBe("ok");
  expect(time.nowMs - startMs).toBeLessThan(3_010);
});

scenario("a replaced cluster ends every hold at once, and hears of none", async (cluster, world, time) => {
  const holds = [
    await cluster.lock("x"),
    await cluster.lockAll(["y", "z"]),
    await cluster.semaphore("s", 2).acquire(),
    await cluster.election("e").campaign("a"),
  ];
  const signals = holds.map(({ signal }) => signal);
  const run = codeOf(cluster.withLock("w", () => sleep(time, 2_000)));
  await sleep(time, 100);
  world.replace();
  world.sent.length = 0;
  await sleep(time, 1_000);
  for (const { reason } of signals) expect(reason?.message).toContain("the cluster was replaced");
  expect(await Promise.all([run, ...holds.map(({ release }) => release())])).toEqual([
    "lock_lost",
    ...holds.map(() => false),
  ]);
  await sleep(time, 30_000);
  expect(world.sent.filter((name) => name !== "node.health")).toEqual([]);
});

scenario("a release that finds another cluster reports the loss, and is not sent", async (cluster, world) => {
  expect(await codeOf(cluster.withLock("x", () => world.replace()))).toBe("lock_lost");
  expect(world.sent).toEqual(["locks.acquire"]);
});

scenario("a renewal is not repeated on another cluster, but a wait goes on there", async (cluster, world, time) => {
  const lock = await cluster.lock("x");
  const campaign = cluster.election("x").campaign("a");
  await sleep(time, 100);
  delayNext(world, "locks.acquire", Infinity);
  while (world.sent.filter((name) => name === "locks.acquire").length < 3) await sleep(time, 10);
  world.replace();
  const term = await campaign;
  expect(lock.assertHeld).toThrow("replaced");
  expect([ownersOf(world), await term.release(), ownersOf(world)]).toEqual([[term.owner], true, []]);
});

for (const isRenewing of [false, true]) {
  const title = `close releases past a silent node within 2 s${isRenewing ? ", even if a renewal waits there" : ""}`;
  scenario(title, async (cluster, world, time) => {
    await cluster.lock("x");
    world.delayMs = (url) => (url.endsWith("1") ? Infinity : 1);
    while (isRenewing && world.sent.length < 2) await sleep(time, 100);
    const startMs = time.nowMs;
    await cluster.close();
    expect(time.nowMs - startMs).toBeLessThan(2_000);
    expect(ownersOf(world)).toEqual([]);
  });
}
