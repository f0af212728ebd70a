import { afterEach, beforeEach, describe, expect, spyOn, test } from "bun:test";
import { EventLoopTurns } from "../../../../src/node/io/turns.ts";

let nowMs = 0;
let clock: { mockRestore(): void };
beforeEach(() => void (clock = spyOn(performance, "now").mockImplementation(() => nowMs)));
afterEach(() => clock.mockRestore());

function blockThread(ms: number): void {
  nowMs += ms;
}

describe("turns on the event loop", () => {
  // Rule D10.
  test("measure the delay before a turn, not its duration", async () => {
    const turns = new EventLoopTurns();
    let runs = 0;
    const { promise, resolve } = Promise.withResolvers<void>();
    const turn = (): number => {
      blockThread(30);
      if (++runs === 2) resolve();
      else turns.requestTurn();
      return Number.POSITIVE_INFINITY;
    };
    turns.start(turn);
    turns.requestTurn();
    turns.requestTurn();
    // Other work on the thread delays the turn.
    blockThread(25);
    await promise;
    turns.stop();
    expect(turns.waitMs.count).toBe(2);
    // The turns' own 60 ms are excluded.
    expect([turns.waitMs.sum, turns.longestWaitMs]).toEqual([25, 25]);
  });

  test("run a periodic job with a turn that comes slightly before it is due", async () => {
    const turns = new EventLoopTurns();
    const startMs = nowMs;
    const ranAtMs: number[] = [];
    turns.every(250_000, () => ranAtMs.push(nowMs - startMs));
    turns.start(() => Number.POSITIVE_INFINITY);
    for (let i = 0; i < 10; i++) {
      blockThread(48_000);
      turns.requestTurn();
      await new Promise((resolve) => setImmediate(resolve));
    }
    turns.stop();
    expect(ranAtMs).toEqual([240_000, 480_000]);
  });

  test("count a late tick even if no turn was requested", async () => {
    const turns = new EventLoopTurns();
    const { promise, resolve } = Promise.withResolvers<void>();
    const tickAtMs = nowMs + 5;
    turns.start(() => {
      if (nowMs > tickAtMs) resolve();
      else queueMicrotask(() => blockThread(40));
      return tickAtMs;
    });
    await promise;
    turns.stop();
    expect(turns.longestWaitMs).toBe(35);
  });
});
