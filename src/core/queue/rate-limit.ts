import type { Queue } from "./queue.ts";
import type { QueueState } from "./state.ts";
import type { QueueSettings } from "./queue-settings.ts";

// The delivery rate limit. A shard uses `RateLog` if it has `capability.queueCorrections`, and otherwise the legacy
// limiter at the end of this file.

/** Deliveries that the limit allows now. */
export function allowance({ usesRateLog, nowMs }: QueueState, queue: Queue): number {
  const { settings, rate } = queue;
  if (settings.rateLimit === 0) return Number.POSITIVE_INFINITY;
  return usesRateLog ? rate.allowance(settings, nowMs) : legacyAllowance(queue, nowMs);
}

/** Counts one delivery. */
export function countDelivery({ usesRateLog, nowMs }: QueueState, queue: Queue): void {
  const { settings, rate } = queue;
  if (settings.rateLimit === 0) return;
  if (!usesRateLog) legacyCount(queue, nowMs);
  else rate.count(settings, nowMs);
}

/** Call after the queue's settings have changed. */
export function adjustRate({ usesRateLog, nowMs }: QueueState, queue: Queue, before: QueueSettings): void {
  if (!usesRateLog) legacyAdjust(queue, nowMs);
  else queue.rate.change(before, queue.settings, nowMs);
}

/** The earliest lease time, from now on, at which the limit allows a delivery. */
export function allowedAtMs(state: QueueState, queue: Queue): number {
  if (allowance(state, queue) > 0) return state.nowMs;
  if (!state.usesRateLog) return legacyAllowedAtMs(queue);
  return queue.rate.allowedAtMs(queue.settings, state.nowMs);
}

/**
 * Switches to `RateLog` when the shard reaches `capability.queueCorrections`. Deliveries that still count against the
 * legacy limiter are logged as if they happened now.
 */
export function adoptRateLog(queue: Queue, nowMs: number): void {
  const { settings } = queue;
  const used = settings.rateLimit === 0 ? 0 : settings.rateLimit - legacyAllowance(queue, nowMs);
  if (used > 0) queue.rate.count(settings, nowMs, used);
  queue.arrivalUs = 0;
}

/*
 * The legacy limiter, used without `capability.queueCorrections`: the generic cell rate algorithm (ITU-T I.371, annex
 * A) with a burst of `rateLimit`. A burst plus the steady rate admits nearly twice the limit in one interval. Times are
 * integer µs of lease time.
 */

/** The time between two deliveries at the steady rate. */
function stepUs({ settings }: Queue): number {
  return Math.max(1, Math.floor((settings.rateIntervalMs * 1000) / settings.rateLimit));
}

function legacyAllowance(queue: Queue, nowMs: number): number {
  const aheadUs = Math.max(0, queue.arrivalUs - nowMs * 1000);
  return Math.max(0, queue.settings.rateLimit - Math.ceil(aheadUs / stepUs(queue)));
}

function legacyCount(queue: Queue, nowMs: number): void {
  queue.arrivalUs = Math.max(queue.arrivalUs, nowMs * 1000) + stepUs(queue);
}

/** After a change of settings, deliveries at the old rate delay the new rate by at most one new interval. */
function legacyAdjust(queue: Queue, nowMs: number): void {
  queue.arrivalUs = Math.min(queue.arrivalUs, (nowMs + queue.settings.rateIntervalMs) * 1000);
}

function legacyAllowedAtMs(queue: Queue): number {
  return Math.ceil((queue.arrivalUs - (queue.settings.rateLimit - 1) * stepUs(queue)) / 1000);
}
