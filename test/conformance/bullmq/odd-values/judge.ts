import { MufakatError } from "../../../../src/library/client/errors.ts";
import type { Store } from "../application.ts";
import type { Stores } from "../stores.ts";
import type { Bullmq } from "../versions.ts";
import { Trial } from "./trial.ts";

type Odd = "null" | "undefined" | "zero" | "negative" | "fraction" | "text" | "NaN" | "Infinity";

/** An option or an argument, with a program that shows its effect. */
export interface Row {
  readonly name: string;
  /** A normal value, from which the negative number, the fraction and the text are derived. Defaults to 2. */
  readonly usual?: number;
  /** Further values, with which both stores must agree. */
  readonly also?: readonly unknown[];
  readonly prepare?: (trial: Trial) => Promise<unknown>;
  /** Hands the value to BullMQ. Only this step may refuse it. */
  readonly give: (trial: Trial, value: never) => unknown;
  readonly show?: (trial: Trial) => Promise<unknown>;
  /** The odd values that the backend must refuse before they have any effect. */
  readonly refused?: readonly Odd[];
  /**
   * If an odd value fails on Redis, the backend must act as Redis does with a valid substitute, its *tidy* value. This
   * overrides the default substitutes.
   */
  readonly tidy?: Partial<Record<Odd, unknown>>;
  /**
   * The odd values with which BullMQ on Redis hangs, hides an error or returns nonsense. They are not tried on Redis,
   * and count as failures there.
   */
  readonly breaksRedis?: readonly Odd[];
  /**
   * The odd values that work on Redis, but act as their tidy values on mufakat. The manual lists them as differences.
   */
  readonly differs?: readonly Odd[];
}

interface Outcome {
  /** The results and the final state, as JSON. */
  readonly seen?: string;
  readonly error?: unknown;
  /** The error came from `give`, and nothing has changed. */
  readonly isRefusal?: boolean;
}

function oddValues(usual: number): [name: Odd, value: unknown, tidy: unknown][] {
  return [
    ["null", null, undefined],
    ["undefined", undefined, 0],
    ["zero", 0, undefined],
    ["negative", -usual, 0],
    ["fraction", usual + 0.5, usual],
    ["text", String(usual), usual],
    ["NaN", NaN, undefined],
    ["Infinity", Infinity, 2e9],
  ];
}

async function runTrial(
  bullmq: Bullmq,
  store: Store,
  row: Row,
  value: unknown,
  isDueRefusal = false,
): Promise<Outcome> {
  await using trial = new Trial(bullmq, store);
  await row.prepare?.(trial);
  const before = isDueRefusal ? await trial.observe() : undefined;
  const results: unknown[] = [];
  try {
    results.push(await row.give(trial, value as never));
    results.push(await row.show?.(trial), await trial.observe());
  } catch (error) {
    return { error, isRefusal: isDueRefusal && results.length === 0 && Bun.deepEquals(before, await trial.observe()) };
  }
  const [error] = trial.errors;
  return error ? { error } : { seen: JSON.stringify(results).replaceAll(trial.name, "queue") };
}

/** Tries each odd value on both stores. @returns a text for each that breaks the row's rules */
export async function judge(bullmq: Bullmq, stores: Stores, row: Row): Promise<string[]> {
  const faults: string[] = [];
  const print = ({ seen, error }: Outcome): string => seen ?? String(error);
  const report = (name: unknown, wanted: string, ours: Outcome): void =>
    void faults.push(`${row.name} = ${String(name)}\n  wanted:  ${wanted}\n  mufakat: ${print(ours)}`);
  const known = new Map<unknown, Outcome>();
  const onRedis = async (value: unknown): Promise<Outcome> => {
    if (!known.has(value)) known.set(value, await runTrial(bullmq, stores.redis, row, value));
    return known.get(value)!;
  };
  let agreed = 0;
  const compare = (name: unknown, redis: Outcome, ours: Outcome): void => {
    if (ours.seen !== undefined && ours.seen === redis.seen) agreed += 1;
    else report(name, print(redis), ours);
  };

  for (const value of row.also ?? []) {
    compare(JSON.stringify(value), await onRedis(value), await runTrial(bullmq, stores.ours, row, value));
  }
  for (const [name, value, tidy] of oddValues(row.usual ?? 2)) {
    const ours = await runTrial(bullmq, stores.ours, row, value, row.refused?.includes(name));
    const isOwnError = ours.error instanceof MufakatError;
    if (row.refused?.includes(name)) {
      if (!ours.isRefusal || !isOwnError) report(name, "a refusal", ours);
      continue;
    }
    const redis = row.breaksRedis?.includes(name) || row.differs?.includes(name) ? {} : await onRedis(value);
    // BullMQ's own classes throw the same error for both stores.
    if (ours.error !== undefined && !isOwnError && print(ours) === print(redis)) continue;
    if (redis.seen !== undefined) compare(name, redis, ours);
    else compare(`${name}, made tidy`, await onRedis(row.tidy && name in row.tidy ? row.tidy[name] : tidy), ours);
  }
  return agreed > 0 ? faults : [...faults, `${row.name}: its program works with no value`];
}
