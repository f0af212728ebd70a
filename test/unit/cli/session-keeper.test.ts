import { afterEach, expect, jest, test } from "bun:test";
import { SessionKeeper } from "../../../src/cli/commands/lock-run/session-keeper.ts";
import type { Caller } from "../../../src/client/caller.ts";

afterEach(() => jest.useRealTimers());

/** Advances the fake clock in steps of a millisecond, and lets promises settle after each. */
async function pass(ms: number): Promise<void> {
  for (let step = 0; step < ms; step++) {
    jest.advanceTimersByTime(1);
    for (let hop = 0; hop < 10; hop++) await Promise.resolve();
  }
}

test("in an outage, a session is lost a grace period before its TTL ends, counted from when the last renewal was sent", async () => {
  jest.useFakeTimers();
  const renewals: (() => void)[] = [];
  const call = async (operation: string, _input: unknown, { onSend }: { onSend?: () => void }) => {
    onSend?.();
    if (operation === "sessions.renew") await new Promise<void>((resolve) => void renewals.push(resolve));
    return { session: "1" };
  };
  const client = { call } as unknown as Caller;
  const { signal } = new AbortController();
  const keeper = await SessionKeeper.open({ client, ttlMs: 900, graceMs: 100, untilMs: Infinity, signal });
  let reason: string | undefined;
  void keeper.lost.then((given) => (reason = given));

  // The first renewal is sent at 300 ms and answered at 500 ms. The second gets no answer.
  await pass(500);
  renewals[0]!();
  await pass(595);
  expect([renewals.length, reason]).toEqual([2, undefined]);
  await pass(10);
  expect(reason).toBe("its session could not be renewed in time");
});
