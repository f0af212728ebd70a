/** Converts between the options of the JSON API and those that BullMQ stores with a job. */
import { toNonNegativeInteger, toThreshold } from "../../../../../api/job-options/numbers.ts";
import { parseOptions, type StoredOptions } from "../../../../../api/job-options/stored.ts";
import type { JobOptionInput } from "../../../../../api/job-queue/fields.ts";
import { isObject } from "../../../../../api/text/json.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** When a job scheduler fires. BullMQ stores this in the option `repeat` of each of the scheduler's jobs. */
export interface Repeat {
  readonly pattern?: string | undefined;
  readonly tz?: string | undefined;
  readonly hashSeed?: string | undefined;
  readonly every?: number | undefined;
  readonly limit?: number | undefined;
  readonly startDate?: number | undefined;
  readonly endDate?: number | undefined;
  /** The job's number among those of its scheduler. */
  readonly count?: number | undefined;
}

interface Backoff {
  readonly type?: unknown;
  readonly delay?: unknown;
  readonly jitter?: unknown;
}

/** The options that the node acts on. JavaScript programs store values of any type, so each use converts its value. */
export interface BullmqOptions extends StoredOptions {
  readonly attempts?: unknown;
  readonly priority?: number | undefined;
  readonly lifo?: unknown;
  readonly backoff?: Backoff | number | undefined;
  readonly removeOnComplete?: unknown;
  readonly removeOnFail?: unknown;
  readonly keepLogs?: unknown;
  readonly stackTraceLimit?: unknown;
  readonly repeat?: Repeat | undefined;
  /** The due time of a job whose scheduler has a pattern. */
  readonly prevMillis?: number | undefined;
  /** See `BY_REPEAT_STRATEGY`. */
  readonly computedIn?: string | undefined;
}

export function encodeText(text: string): Uint8Array {
  return encoder.encode(text);
}

export function encodeJson(value: object): Uint8Array {
  return encoder.encode(JSON.stringify(value));
}

export function decodeText(bytes: Uint8Array): string {
  return decoder.decode(bytes);
}

/** Parses a stored JSON object. The binary job API can store any bytes, so anything else is read as an empty object. */
export function decodeObject(bytes: Uint8Array): Readonly<Record<string, unknown>> {
  try {
    const value = parseOptions(decodeText(bytes));
    return isObject(value) ? value : {};
  } catch {
    return {};
  }
}

export function toBullmqOptions(input: JobOptionInput): BullmqOptions {
  return {
    attempts: input.attempts,
    priority: input.priority || undefined,
    backoff: input.backoff,
    group: input.group,
    removeOnComplete: toBullmqRetention(input.remove_on_complete),
    removeOnFail: toBullmqRetention(input.remove_on_fail),
  };
}

/** BullMQ's `age` is in seconds, unlike its other durations. */
function toBullmqRetention(rule: JobOptionInput["remove_on_fail"]): unknown {
  return typeof rule === "object" ? { count: rule.count, age: rule.age && rule.age / 1000 } : rule;
}

/** BullMQ stores 0 for a job that runs once. */
export function attemptsOf(options: BullmqOptions): number {
  return Math.max(1, toThreshold(options.attempts) ?? 1);
}

/** A number is a fixed delay. BullMQ converts it when it adds a job, but not for the jobs of a scheduler. */
export function backoffOf({ backoff }: BullmqOptions): Backoff | undefined {
  return typeof backoff === "number" ? { type: "fixed", delay: backoff } : backoff;
}

/**
 * The wait after a failed attempt, by BullMQ's built-in strategies.
 *
 * @param attempt counts from 1
 * @param random is in 0…1
 * @returns undefined for a custom strategy, whose code only a BullMQ Worker has
 */
export function backoffMs(options: BullmqOptions, attempt: number, random: number): number | undefined {
  const backoff = backoffOf(options);
  if (!backoff) return 0;
  if (backoff.type !== "fixed" && backoff.type !== "exponential") return undefined;
  const factor = backoff.type === "fixed" ? 1 : 2 ** (attempt - 1);
  const fullMs = toNonNegativeInteger(Math.round(factor * Number(backoff.delay)));
  const jitter = Math.min(Math.max(Number(backoff.jitter) || 0, 0), 1);
  return Math.floor(fullMs * (1 - jitter * random));
}
