import type { QueueSettings } from "./queue-settings.ts";

export type BackOff = Pick<QueueSettings, "backoffMs" | "maxBackoffMs">;

/** Jitter in both directions, so that messages that failed together are not redelivered together. */
const JITTER_PERCENT = 25;

/**
 * The delay before a nacked message is ready again: `backoffMs`, doubled for each failure after the first, capped at
 * `maxBackoffMs`, ±25 %. The jitter is derived from the message and attempt, so all replicas compute the same delay.
 *
 * @param failures failed deliveries so far, at least 1
 * @returns integer ms
 */
export function backOffMs(settings: BackOff, failures: number, message: number, attempt: number): number {
  const { backoffMs, maxBackoffMs } = settings;
  if (backoffMs === 0) return 0;
  const fullMs = Math.min(maxBackoffMs, backoffMs * 2 ** Math.min(failures - 1, 40));
  const spreadMs = Math.floor((fullMs * JITTER_PERCENT) / 100);
  const offset = mix(message, attempt) % (2 * spreadMs + 1);
  return fullMs - spreadMs + offset;
}

/** A well-mixed integer in 0…2³²−1. */
function mix(a: number, b: number): number {
  let hash = Math.imul((a | 0) ^ 0x2545f491, 0x9e3779b1) ^ Math.floor(a / 0x1_0000_0000);
  hash = Math.imul(hash ^ (hash >>> 15) ^ b, 0x85ebca77);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae3d);
  return (hash ^ (hash >>> 16)) >>> 0;
}

/**
 * Derives a separate nonce for each message from the random nonce of the receive.
 *
 * @param nonce 0…2⁴⁸−1
 * @returns 0…2⁴⁸−1
 */
export function deliveryNonce(nonce: number, message: number): number {
  const low = mix(nonce, message | 0);
  const high = mix(Math.floor(nonce / 0x1_0000), Math.floor(message / 0x1_0000_0000) ^ low) & 0xffff;
  return high * 0x1_0000_0000 + low;
}
