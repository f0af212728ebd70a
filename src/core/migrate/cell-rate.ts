/*
 * The rate limiter of queues before the rule `usesRateLog`: the generic cell rate algorithm (ITU-T I.371, annex A) with
 * a burst of `rateLimit`. A burst plus the steady rate admits nearly twice the limit in one interval. Times are integer
 * µs of lease time.
 */

interface Limited {
  readonly settings: { readonly rateLimit: number; readonly rateIntervalMs: number };
  /** The theoretical arrival time. */
  arrivalUs: number;
}

/** The time between two deliveries at the steady rate. */
function stepUs({ settings }: Limited): number {
  return Math.max(1, Math.floor((settings.rateIntervalMs * 1000) / settings.rateLimit));
}

export function cellAllowance(queue: Limited, nowMs: number): number {
  const aheadUs = Math.max(0, queue.arrivalUs - nowMs * 1000);
  return Math.max(0, queue.settings.rateLimit - Math.ceil(aheadUs / stepUs(queue)));
}

export function countCell(queue: Limited, nowMs: number): void {
  queue.arrivalUs = Math.max(queue.arrivalUs, nowMs * 1000) + stepUs(queue);
}

/** After a change of settings, deliveries at the old rate delay the new rate by at most one new interval. */
export function adjustCells(queue: Limited, nowMs: number): void {
  queue.arrivalUs = Math.min(queue.arrivalUs, (nowMs + queue.settings.rateIntervalMs) * 1000);
}

export function cellAllowedAtMs(queue: Limited): number {
  return Math.ceil((queue.arrivalUs - (queue.settings.rateLimit - 1) * stepUs(queue)) / 1000);
}
