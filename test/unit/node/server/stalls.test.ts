/** Tests how a node treats writes that a pause or a wait for memory has delayed (rule Q5), with a manual clock. */
import { describe, expect, test } from "bun:test";
import { OldFrameDetector } from "../../../../routes/connection/old-frame-detector.ts";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { Stalls, TICK_MS } from "../../../../src/node/server/plumbing/dispatch/stalls.ts";

function node() {
  const time = { nowMs: 0, sleptMs: 0, hasLeader: true };
  let timers: { readonly atMs: number; readonly run: () => void }[] = [];
  const after = (delayMs: number, run: () => void) => {
    timers.push({ atMs: time.nowMs + delayMs, run });
    return () => {};
  };
  const stalls = new Stalls({
    monotonicMs: () => time.nowMs,
    wallMs: () => time.nowMs + time.sleptMs,
    after,
    defer: (run) => void after(0, run),
  });
  stalls.tick(true);
  /** Lets the node run, with one poll for I/O in each millisecond. */
  const run = async (ms: number): Promise<void> => {
    for (let left = ms; left > 0; left--) {
      if (++time.nowMs % TICK_MS === 0) stalls.tick(time.hasLeader);
      const due = timers.filter(({ atMs }) => atMs <= time.nowMs);
      timers = timers.filter((timer) => !due.includes(timer));
      for (const timer of due) timer.run();
      for (let hop = 0; hop < 8; hop++) await Promise.resolve();
    }
  };
  const arrive = () => {
    const request = { startMs: time.nowMs, isAbandoned: false };
    return { request, sender: stalls.senderOf(request) };
  };
  const pings: string[] = [];
  const doubt = new OldFrameDetector(stalls, {
    send: () => 1,
    close() {},
    ping: (payload) => void pings.push(payload),
  });
  const isFrameOld = (): boolean => {
    doubt.frameReceived();
    doubt.frameStarted();
    return doubt.isOld;
  };
  return { stalls, time, run, arrive, doubt, pings, isFrameOld };
}

describe("a node that runs", () => {
  test("holds nothing, and refuses no write whose client waits", async () => {
    const { stalls, run, arrive, doubt, pings } = node();
    const { sender } = arrive();
    await run(2_000);
    expect([sender.isLate, stalls.settling, doubt.hold(true), pings]).toEqual([false, undefined, undefined, []]);
  });

  test("runs the write of a client that leaves at once, unless it has to wait", async () => {
    const { run, arrive } = node();
    const { request, sender } = arrive();
    request.isAbandoned = true;
    expect(sender.isLate).toBe(false);
    await run(50);
    expect(sender.isLate).toBe(true);
  });
});

test("a write from before a step back of the monotonic clock stays late, and later ones run", async () => {
  const { time, run, arrive } = node();
  await run(1_000);
  const earlier = arrive();
  time.nowMs -= 500;
  expect(earlier.sender.isLate).toBe(true);
  expect(arrive().sender.isLate).toBe(false);
  await run(510);
  expect(earlier.sender.isLate).toBe(true);
});

test("a write whose body arrives after a step back of the monotonic clock is late", async () => {
  const { stalls, time, run } = node();
  await run(1_000);
  const request = { startMs: time.nowMs, isAbandoned: false };
  time.nowMs -= 500;
  await run(100);
  expect(stalls.senderOf(request).isLate).toBe(true);
});

test("after a short pause, a connection's write is held, and the calls behind it keep their order", async () => {
  const { time, run, arrive, doubt } = node();
  time.nowMs += 300;
  expect(arrive().sender.isLate).toBe(false);
  expect(doubt.hold(false)).toBeUndefined();
  const order: number[] = [];
  for (const [n, overwrites] of [true, false, true].entries()) void doubt.hold(overwrites)!.then(() => order.push(n));
  await run(24);
  expect(order).toEqual([]);
  await run(6);
  expect([order, doubt.hold(true)]).toEqual([[0, 1, 2], undefined]);
});

describe("after a long pause", () => {
  test("writes from before it and those that are read just after it stay late, and later ones run", async () => {
    const { time, run, arrive } = node();
    const earlier = arrive();
    time.nowMs += 800;
    const unread = arrive();
    expect([earlier.sender.isLate, unread.sender.isLate]).toEqual([true, true]);
    await run(90);
    expect(arrive().sender.isLate).toBe(true);
    await run(30);
    expect([earlier, unread, arrive()].map(({ sender }) => sender.isLate)).toEqual([true, true, false]);
  });

  test("of the whole machine, the wall clock shows it", async () => {
    const { time, run, arrive } = node();
    const { sender } = arrive();
    time.sleptMs += 60_000;
    await run(TICK_MS);
    expect(sender.isLate).toBe(true);
  });

  test("a connection's frames are old until the pong for the last ping, also if they start after it", async () => {
    const { stalls, time, run, doubt, pings, isFrameOld } = node();
    for (const _ of [1, 2]) {
      time.nowMs += 800;
      stalls.look();
    }
    await run(500);
    for (const payload of ["", pings[0]!]) doubt.pong(payload);
    expect(isFrameOld()).toBe(true);
    doubt.frameReceived();
    doubt.pong(pings[1]!);
    doubt.frameStarted();
    expect([doubt.isOld, isFrameOld()]).toEqual([true, false]);
  });
});

describe("a write that has waited for memory", () => {
  function probing() {
    const made = node();
    const state = { isHeld: true };
    made.doubt.wasUnread(200);
    void made.doubt.hold(true)!.then(() => (state.isHeld = false));
    /** @returns whether the write is still held */
    const pongAfter = async (ms: number): Promise<boolean> => {
      await made.run(ms);
      made.doubt.pong(made.pings.at(-1)!);
      await made.run(1);
      return state.isHeld;
    };
    return { pongAfter, [Symbol.dispose]: () => made.doubt.close() };
  }

  test("waits for a prompt pong, because a cancel may have been sent while a slow one was on its way", async () => {
    using probe = probing();
    expect([await probe.pongAfter(400), await probe.pongAfter(5)]).toEqual([true, false]);
  });

  test("runs over a slow link too", async () => {
    using distant = probing();
    expect([await distant.pongAfter(80), await distant.pongAfter(80), await distant.pongAfter(80)]).toEqual([
      true,
      true,
      false,
    ]);
    using narrow = probing();
    expect(await narrow.pongAfter(1_200)).toBe(false);
  });
});

test("an election raises no doubt, but a node that was cut off doubts each socket once, for as long again", async () => {
  const { stalls, time, run, pings } = node();
  const cutOff = async (ms: number): Promise<void> => {
    time.hasLeader = false;
    await run(ms);
    time.hasLeader = true;
    await run(TICK_MS);
  };
  await cutOff(600);
  expect([pings.length, stalls.doubtsSocketsAt(time.nowMs)]).toEqual([0, false]);
  await cutOff(3_500);
  expect(pings.length).toBe(4);
  expect([3_500, 5_000].map((ms) => stalls.doubtsSocketsAt(time.nowMs + ms))).toEqual([true, false]);
  expect(["a", "a", "b"].map((socket) => stalls.isFirstOn(socket))).toEqual([true, false, true]);
  for (let n = 0; n < nodeLimits.maxConnections; n++) stalls.isFirstOn(String(n));
  expect(["c", "c"].map((socket) => stalls.isFirstOn(socket))).toEqual([true, true]);
});

test("an exclusion makes all waiting writes late, and the readmission those that waited long for it", async () => {
  const { stalls, run, arrive } = node();
  const before = arrive();
  await run(1);
  stalls.missed("excluded");
  const long = arrive();
  expect([before.sender.isLate, long.sender.isLate]).toEqual([true, false]);
  await run(700);
  const brief = arrive();
  await run(300);
  stalls.missed("readmitted");
  expect([long.sender.isLate, brief.sender.isLate]).toEqual([true, false]);
});
