import { expect, test } from "bun:test";
import { arrive } from "../../../bench/load/clients/open-loop.ts";

test("an open loop starts steps while earlier ones are unfinished, each in its own slot", async () => {
  const slots = new Set<number>();
  const allStarted = Promise.withResolvers<void>();
  const run = await arrive(1_000, 0.05, (slot) => {
    if (slots.add(slot).size === 50) allStarted.resolve();
    return allStarted.promise;
  });
  expect(slots.size).toBe(50);
  expect(run.p50Ms).toBeGreaterThan(24);
});

test("a stall of the generator counts in the latency of every step that it delays", async () => {
  let steps = 0;
  const run = await arrive(1_000, 0.02, async () => {
    if (steps++ === 0) Bun.sleepSync(50);
  });
  expect(steps).toBe(20);
  expect(run.p50Ms).toBeGreaterThan(30);
});

test("a failed step ends an open loop", async () => {
  await expect(arrive(10, 600, () => Promise.reject(new Error("refused")))).rejects.toThrow("refused");
});
