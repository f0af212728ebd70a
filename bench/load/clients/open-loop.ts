import { setTimeout as sleep } from "node:timers/promises";
import { type Rate, summarizeLatencies } from "./closed-loop.ts";

/** Further arrivals wait in the generator, and that wait counts as latency. */
const MAX_IN_FLIGHT = 1_024;
const MAX_LAG_MS = 30_000;

/**
 * Starts steps at a fixed rate, whether or not earlier ones have finished. Latency counts from the planned start, so a
 * stall shows in every step that it delays. It includes the generator's timer, which fires about once a millisecond.
 *
 * @param step receives a slot number that no other step in flight has
 */
export async function arrive(perSecond: number, seconds: number, step: (slot: number) => Promise<void>): Promise<Rate> {
  const total = Math.ceil(perSecond * seconds);
  const free = Array.from({ length: MAX_IN_FLIGHT }, (_, slot) => slot).reverse();
  const latencies: number[] = [];
  const errors: unknown[] = [];
  const launch = async (slot: number, plannedMs: number): Promise<void> => {
    try {
      await step(slot);
      latencies.push(performance.now() - plannedMs);
      free.push(slot);
    } catch (error) {
      errors.push(error);
    }
  };
  const start = performance.now();
  for (let started = 0; latencies.length < total;) {
    if (errors.length > 0) throw errors[0];
    const now = performance.now();
    if (now > start + seconds * 1000 + MAX_LAG_MS) throw new Error(`the system cannot serve ${perSecond} arrivals/s`);
    const plannedMs = start + (started * 1000) / perSecond;
    const slot = started < total && plannedMs <= now ? free.pop() : undefined;
    if (slot === undefined) {
      await sleep(1);
      continue;
    }
    started += 1;
    void launch(slot, plannedMs);
  }
  return summarizeLatencies(latencies, Math.max(seconds, (performance.now() - start) / 1000));
}
