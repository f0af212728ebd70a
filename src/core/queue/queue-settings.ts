import { limits } from "../kernel/limits.ts";
import { introduced } from "../migrate/introduced.ts";

/**
 * A queue's setting. Its state, formats, hash, API fields and CLI flag all derive from this declaration.
 */
export interface QueueSetting<Name extends string = string, Unit extends "ms" | "count" = "ms" | "count"> {
  /**
   * The base of the setting's names. `dedupeWindow` gives `--dedupe-window` and `dedupe_window`, and with the unit,
   * `dedupeWindowMs` and `dedupe_window_ms`.
   */
  readonly name: Name;
  /** The API and the CLI take a duration in seconds. */
  readonly unit: Unit;
  /** Must not change once released, because the stored formats omit default values: see `queue/settings.ts`. */
  readonly default: number;
  readonly range: readonly [min: number, max: number];
  /** The feature level that introduces the setting. A shard below that level refuses to change the setting. */
  readonly since: number;
  /** The help text of the CLI flag. */
  readonly brief: string;
}

function setting<const Name extends string, const Unit extends "ms" | "count">(
  declared: QueueSetting<Name, Unit>,
): QueueSetting<Name, Unit> {
  return declared;
}

/** The order is part of the log, snapshot and wire formats: append only. */
export const QUEUE_SETTINGS = [
  setting({
    name: "visibility",
    unit: "ms",
    default: 30_000,
    range: [limits.minVisibilityMs, limits.maxVisibilityMs],
    since: 1,
    brief: "Seconds until an unacked message is redelivered",
  }),
  setting({
    name: "maxDeliveries",
    unit: "count",
    default: 5,
    range: [0, limits.maxDeliveries],
    since: 1,
    brief: "Failed deliveries before a message is dead-lettered; 0: no limit",
  }),
  setting({
    name: "backoff",
    unit: "ms",
    default: 1_000,
    range: [0, limits.maxBackoffMs],
    since: 1,
    brief: "Retry delay in seconds after the first nack; doubles each time",
  }),
  setting({
    name: "maxBackoff",
    unit: "ms",
    default: 300_000,
    range: [0, limits.maxBackoffMs],
    since: 1,
    brief: "Maximum retry delay in seconds",
  }),
  setting({
    name: "dedupeWindow",
    unit: "ms",
    default: 300_000,
    range: [0, limits.maxDedupeWindowMs],
    since: 1,
    brief: "Seconds to remember dedupe ids",
  }),
  setting({
    name: "maxInFlight",
    unit: "count",
    default: 0,
    range: [0, limits.maxInFlight],
    since: 1,
    brief: "Maximum messages in flight; 0: no per-queue limit",
  }),
  setting({
    name: "rateLimit",
    unit: "count",
    default: 0,
    range: [0, limits.maxRate],
    since: 1,
    brief: "Maximum deliveries per --rate-interval; 0: no limit",
  }),
  setting({
    name: "rateInterval",
    unit: "ms",
    default: 1_000,
    range: [1, limits.maxRateIntervalMs],
    since: 1,
    brief: "Interval of --rate-limit in seconds",
  }),
  setting({
    name: "expires",
    unit: "ms",
    default: 0,
    range: [0, limits.maxExpiresMs],
    since: 1,
    brief: "Seconds until an unreceived message is dead-lettered; 0: never",
  }),
  setting({
    name: "maxMessages",
    unit: "count",
    default: 0,
    range: [0, limits.maxMessages],
    since: introduced.queueBounds,
    brief: "Maximum messages in the queue, in any state; 0: the cluster's default",
  }),
  setting({
    name: "maxBytes",
    unit: "count",
    default: 0,
    range: [0, limits.maxQueuedBytes],
    since: introduced.queueBounds,
    brief: "Maximum bytes of messages in the queue; 0: the cluster's default",
  }),
] as const;

export type DeclaredSetting = (typeof QUEUE_SETTINGS)[number];

/** A setting's name with its unit. */
export type SettingKey<Setting = DeclaredSetting> =
  Setting extends QueueSetting<infer Name, infer Unit> ? (Unit extends "ms" ? `${Name}Ms` : Name) : never;

export type QueueSettings = Readonly<Record<SettingKey, number>>;

export function settingKey({ name, unit }: DeclaredSetting): SettingKey {
  return (unit === "ms" ? `${name}Ms` : name) as SettingKey;
}
