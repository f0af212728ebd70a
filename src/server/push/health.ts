import { isStalled, type PushHealth } from "../../queue/push-fields.ts";
import type { Pace } from "./pace.ts";

/** A push is failing after this many failures with no ack between them. Fewer are usual for a healthy endpoint. */
export const FAILURES_IN_A_ROW = 3;

export interface HealthFacts {
  readonly pace: Pace["state"];
  readonly isFailing: boolean;
  /** Why the latest request did not ack its message. */
  readonly reason: string | undefined;
  /** Wall time. */
  readonly atMs: number;
}

/** What a push shows after a request. */
export function nextHealth(health: PushHealth, { pace, isFailing, reason, atMs }: HealthFacts): PushHealth {
  const state = pace === "working" && isFailing ? "failing" : pace;
  if (state === health.state && reason === undefined) return health;
  const isSame = state === health.state || (isStalled(state) && isStalled(health.state));
  const failure = reason === undefined ? health.failure : { atMs, reason };
  return { state, sinceMs: isSame ? health.sinceMs : atMs, failure };
}
