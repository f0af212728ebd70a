import { afterEach, expect, jest, test } from "bun:test";
import { SessionKeeper } from "../../../src/cli/commands/lock-run/session-keeper.ts";
import type { Caller } from "../../../src/library/client/caller.ts";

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
  const client = { call, on: () => () => {} } as unknown as Caller;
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

test("a session has the name of its process, and is lost but not closed when the cluster is replaced", async () => {
  const sent: unknown[] = [];
  const listeners = new Map<string, () => void>();
  const call = async (operation: string, { name }: { name?: string }) => {
    sent.push([operation, name]);
    return { session: "1" };
  };
  const on = (event: string, listener: () => void) => (listeners.set(event, listener), () => listeners.delete(event));
  const client = { call, on } as unknown as Caller;
  const { signal } = new AbortController();
  const keeper = await SessionKeeper.open({ client, ttlMs: 60_000, graceMs: 100, untilMs: Infinity, signal });
  listeners.get("replaced")?.();
  expect([keeper.lostBecause, await keeper.close()]).toEqual(["the cluster was replaced", false]);
  expect(sent).toEqual([["sessions.open", expect.stringContaining(`:${process.pid}`)]]);
});

/** Opens a session that holds `job`, on a node whose replies `answer` gives. @returns also the requests that follow */
async function holding(answer: (operation: string, input: { locks?: string[] }) => object) {
  jest.useFakeTimers();
  const sent: string[] = [];
  const call = async (operation: string, input: object, { onSend }: { onSend?: () => void }) => {
    if (operation === "sessions.open") return { session: "1" };
    sent.push(operation);
    onSend?.();
    return answer(operation, input);
  };
  const client = { call, on: () => () => {} } as unknown as Caller;
  const { signal } = new AbortController();
  const keeper = await SessionKeeper.open({ client, ttlMs: 900, graceMs: 100, untilMs: Infinity, signal });
  keeper.watch({ lock_name: "job" });
  return { keeper, sent };
}

test("the renewal itself reveals an operator's release", async () => {
  const { keeper, sent } = await holding(() => ({ locks: [{ lock_name: "job", fencing_token: null }] }));
  await pass(310);
  expect(keeper.lostBecause).toBe("it was released");
  expect(sent).toEqual(["sessions.renew"]);
});
