// Reads a job's options as BullMQ stores them. `mufakat/bullmq` and the node's JSON API must agree on their meaning.
import type { CommandOf } from "../../core/jobs/commands.ts";
import type { GroupLimits, NewJob, RateLimit } from "../../core/jobs/fields.ts";
import { truthOfWord } from "../text/truth.ts";
import { toCount, toLimit, toNonNegativeInteger, toNumber } from "./numbers.ts";

const MAX_PRIORITY = 2 ** 31;

interface Limiter {
  readonly max: number;
  readonly duration: number;
}

interface Group {
  readonly concurrency?: number | undefined;
  readonly limit?: Limiter | undefined;
}

export interface StoredOptions {
  readonly group?: (Group & { readonly id: string | number }) | undefined;
}

export type Rule = { count?: unknown; age?: unknown; limit?: unknown };
type Kept = Pick<CommandOf<"finish">, "keepCount" | "keepMs" | "keepLimit">;

/**
 * Parses job options and drops those that are `null`, as BullMQ on Redis does, because BullMQ would read `null` as 0.
 * Stored jobs may have such options.
 */
export function parseOptions(json: string): unknown {
  return JSON.parse(json, json.includes(":null") ? (_, value: unknown) => value ?? undefined : undefined);
}

export function toPriority(value: number | undefined): number {
  return toNonNegativeInteger(value, MAX_PRIORITY);
}

export function toRateLimit(limiter: Limiter | undefined): RateLimit | undefined {
  const max = toLimit(limiter?.max);
  // The first job of each rate-limit window always runs, so a `max` of 0 behaves like 1.
  return max === undefined
    ? undefined
    : { max: max || 1, durationMs: toNonNegativeInteger(Math.abs(limiter?.duration ?? 0)) };
}

export function toGroupLimits(group: Group | undefined): GroupLimits | undefined {
  const concurrency = toLimit(Number(group?.concurrency)) || undefined;
  // BullMQ on Redis has no groups, so there is no behaviour to match. A group limit of 0 means no limit.
  const rate = group?.limit?.max
    ? toRateLimit({ ...group.limit, max: toNonNegativeInteger(group.limit.max) })
    : undefined;
  return (concurrency ?? rate) === undefined ? undefined : { concurrency, rate };
}

export function toJobGroup({ group }: StoredOptions): NewJob["group"] {
  return group ? { id: String(group.id ?? ""), limits: toGroupLimits(group) } : undefined;
}

/**
 * Whether a retention option is text that means "do not remove", such as "false". Numeric text, even "0", removes the
 * job, as on Redis.
 */
export function saysNo(retention: unknown): boolean {
  return (
    typeof retention === "string" &&
    toNumber(retention) === undefined &&
    (retention === "" || truthOfWord(retention.trim().toLowerCase()) === false)
  );
}

/** Decides which finished jobs stay. It ignores a `count`, `age` or `limit` that is not a number. */
export function chooseRetention(ofJob: unknown, ofWorker: unknown): Kept {
  const ofAllJobs = ofWorker && typeof ofWorker !== "string" ? ofWorker : false;
  const chosen = saysNo(ofJob) ? false : (ofJob ?? ofAllJobs);
  const rule: Rule =
    typeof chosen === "object" ? chosen : { count: typeof chosen === "number" ? chosen : chosen ? 0 : undefined };
  const seconds = toNumber(rule.age);
  return {
    keepCount: toCount(rule.count),
    keepMs: seconds === undefined ? undefined : toNonNegativeInteger(1000 * seconds),
    keepLimit: toCount(rule.limit),
  };
}
