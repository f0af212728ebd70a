import { setSystemTime } from "bun:test";
import * as newest from "bullmq";
import * as fc from "fast-check";
import { runProperty } from "../../support/run-property.ts";
import { Application, type Store, type WorkerSettings } from "./application.ts";
import { type Step, steps, workerSettings } from "./steps.ts";
import type { Bullmq } from "./versions.ts";

const START_MS = Date.UTC(2030, 0, 1);
const MAX_STEPS = 80;
/** The time limit for shrinking a failing sequence, so that the test reports the failure before its own deadline. */
const MAX_SHRINK_MS = 60_000;
let prefixes = 0;

/** The result or the error of a step, and all that the application can see afterwards, as plain data. */
async function outcomeOf(step: Step, application: Application): Promise<unknown> {
  const result = await step.run(application).catch((error: Error) => ({ error: error.message }));
  const text = JSON.stringify({ result, ...(await application.observe()) });
  return JSON.parse(text, (key, value: unknown) => {
    // The two sides may have different versions of BullMQ.
    if (key === "version") return typeof value;
    // Redis removes a job's children in a random order.
    if (key === "events" && step.name.startsWith("remove")) return (value as unknown[]).map(brief).toSorted();
    return value;
  });
}

/** JSON in which a job appears as its id. */
function brief(value: unknown): string {
  return JSON.stringify(value, (_, part: { id?: string; opts?: object } | null) =>
    part?.opts ? `job ${part.id}` : part,
  );
}

/** Names each place at which the two values differ. Two lists with different jobs or events count as one difference. */
function differences(redis: unknown, ours: unknown, path: string): string[] {
  if (Bun.deepEquals(redis, ours)) return [];
  const areObjects = [redis, ours].every((value) => typeof value === "object" && value !== null);
  if (!areObjects || (Array.isArray(redis) && brief(redis) !== brief(ours))) {
    return [`${path}\n    Redis:   ${brief(redis)}\n    mufakat: ${brief(ours)}`];
  }
  const [left, right] = [redis, ours] as [Record<string, unknown>, Record<string, unknown>];
  return Object.keys({ ...left, ...right }).flatMap((key) => differences(left[key], right[key], `${path}.${key}`));
}

async function runOnBoth(
  bullmq: Bullmq,
  stores: readonly [Store, Store],
  settings: WorkerSettings,
  sequence: readonly Step[],
): Promise<void> {
  const prefix = `run${prefixes++}`;
  // BullMQ sends its own time with each call, so both stores see the same times.
  let nowMs = START_MS;
  setSystemTime(nowMs);
  // Redis always runs the newest BullMQ, whose scripts the job table follows. Older scripts have bugs, such as a
  // retried job that loses its priority.
  await using redis = new Application(newest, stores[0], prefix, settings);
  await using ours = new Application(bullmq, stores[1], prefix, settings);
  await Promise.all([redis.observe(), ours.observe()]);
  for (const step of sequence) {
    setSystemTime((nowMs += step.afterMs));
    const found = differences(...(await Promise.all([outcomeOf(step, redis), outcomeOf(step, ours)])), "");
    if (found.length > 0) throw new Error(`The stores differ after${step.toString()}\n  ${found.join("\n  ")}`);
  }
}

/** Runs the seed's sequence on both stores. @returns the first difference, with the shortest sequence that still shows one */
export async function compare(
  bullmq: Bullmq,
  stores: readonly [Store, Store],
  seed: number,
  shrinks = true,
): Promise<string | undefined> {
  const sequences = fc.array(steps, { maxLength: MAX_STEPS, size: "max" });
  const startMs = performance.now();
  const property = fc.property(workerSettings, sequences, async (settings, sequence) => {
    if (performance.now() - startMs < MAX_SHRINK_MS) await runOnBoth(bullmq, stores, settings, sequence);
  });
  const report = await runProperty(property, {
    seed,
    numRuns: 1,
    plugins: [fc.unbiased()],
    endOnFailure: !shrinks,
  }).finally(() => setSystemTime());
  if (report.counterexample === null) return undefined;
  const [settings, sequence] = report.counterexample;
  return `Worker of a: ${JSON.stringify(settings)}${sequence.join("")}\n${(report.errorInstance as Error).message}`;
}
