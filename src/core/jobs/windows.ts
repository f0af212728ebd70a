import type { Window } from "./records.ts";

// Rate limits as BullMQ has them: a window opens with its first job, and admits `max` jobs until it ends.

/** How long the window holds back the next job, or 0. */
export function limitedMs({ endsMs, count }: Window, max: number | undefined, nowMs: number): number {
  return max !== undefined && count >= max ? Math.max(0, endsMs - nowMs) : 0;
}

export function withStart(window: Window, durationMs: number, nowMs: number): Window {
  if (window.endsMs <= nowMs) return { openedMs: nowMs, endsMs: nowMs + durationMs, count: 1 };
  return { ...window, count: Math.min(window.count + 1, Number.MAX_SAFE_INTEGER) };
}

/** Undoes `withStart` for a job that never ran, unless the job was counted in an earlier window. */
export function withoutStart(window: Window, startedMs: number): Window {
  return startedMs < window.openedMs ? window : { ...window, count: Math.max(0, window.count - 1) };
}
