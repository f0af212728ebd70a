import type { Queue } from "./queue.ts";
import type { QueueState } from "./state.ts";
import type { QueueSettings } from "./queue-settings.ts";
import { adjustCells, cellAllowance, cellAllowedAtMs, countCell } from "../migrate/cell-rate.ts";

// The delivery rate limit.

/** Deliveries that the limit allows now. */
export function allowance({ rules: { usesRateLog }, nowMs }: QueueState, queue: Queue): number {
  const { settings, rate } = queue;
  if (settings.rateLimit === 0) return Number.POSITIVE_INFINITY;
  return usesRateLog ? rate.allowance(settings, nowMs) : cellAllowance(queue, nowMs);
}

/** Counts one delivery. */
export function countDelivery({ rules: { usesRateLog }, nowMs }: QueueState, queue: Queue): void {
  const { settings, rate } = queue;
  if (settings.rateLimit === 0) return;
  if (!usesRateLog) countCell(queue, nowMs);
  else rate.count(settings, nowMs);
}

/** Call after the queue's settings have changed. */
export function adjustRate({ rules: { usesRateLog }, nowMs }: QueueState, queue: Queue, before: QueueSettings): void {
  if (!usesRateLog) adjustCells(queue, nowMs);
  else queue.rate.change(before, queue.settings, nowMs);
}

/** The earliest lease time, from now on, at which the limit allows a delivery. */
export function allowedAtMs(state: QueueState, queue: Queue): number {
  if (allowance(state, queue) > 0) return state.nowMs;
  if (!state.rules.usesRateLog) return cellAllowedAtMs(queue);
  return queue.rate.allowedAtMs(queue.settings, state.nowMs);
}

/** Converts the state of the first limiter. Deliveries that still count against it are logged as if they happened now. */
export function adoptRateLog(queue: Queue, nowMs: number): void {
  const { settings } = queue;
  const used = settings.rateLimit === 0 ? 0 : settings.rateLimit - cellAllowance(queue, nowMs);
  if (used > 0) queue.rate.count(settings, nowMs, used);
  queue.arrivalUs = 0;
}
