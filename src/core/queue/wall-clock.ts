/*
 * A state machine has only lease time, which stands still while the shard has no leader. To give dead letters a time of
 * day, a shard stores the offset from lease time to wall time. Each publish updates the offset, and the leader updates
 * it with `setClock` after an outage.
 */
import type { QueueState } from "./state.ts";

export function noteWallTime(state: QueueState, wallMs: number): void {
  if (state.rules.keepsWallTime) state.clockOffsetMs = Math.max(0, wallMs - state.nowMs);
}

/** @returns 0 if the shard does not know the time */
export function wallTimeAt({ clockOffsetMs }: QueueState, leaseTimeMs: number): number {
  return clockOffsetMs === 0 ? 0 : Math.min(leaseTimeMs + clockOffsetMs, Number.MAX_SAFE_INTEGER);
}
