import { expect, setDefaultTimeout, test } from "bun:test";
import { LAST_RELEASE } from "../../src/cli/commands/sim/flags.ts";
import { BASE_LEVEL, FEATURE_LEVEL } from "../../src/core/kernel/feature-level.ts";
import { defaultEvents } from "../../src/sim/run-seed.ts";
import { Simulation } from "../../src/sim/simulation.ts";
import { lastRelease } from "../support/releases/releases.ts";
import { TIMEOUT_MS, seeds, seedsUntil } from "./runs.ts";

setDefaultTimeout(TIMEOUT_MS);

/** The test adds runs, up to this many, until it has seen every kind of work on both sides of the upgrade. */
const MAX_SEEDS = 50;

const sum = (counts: Record<string, number>): number => Object.values(counts).reduce((a, b) => a + b);

const workloads: readonly { name: string; count: (run: Simulation) => number }[] = [
  { name: "locks", count: (run) => run.judge.grants },
  { name: "queues", count: (run) => run.shardJudge.deliveries },
  { name: "cache", count: (run) => run.caches!.judge.hits },
  { name: "workers", count: (run) => sum(run.shardJudge.subscriptions.counts) },
  { name: "jobs", count: (run) => run.shardJudge.jobs.counts.finished },
  { name: "SQS", count: (run) => sum(run.shardJudge.sqs) },
  { name: "near cache", count: (run) => run.caches!.judge.nearHits },
];

/** Records how much work was done when the shard reached the current level, and when the faults ended. */
class WatchedUpgrade extends Simulation {
  before: number[] | undefined;
  underFaults: number[] = [];
  private faultyEvents = 0;

  override run(events: number): void {
    this.faultyEvents = events;
    super.run(events);
  }

  override step(): void {
    super.step();
    if (this.events === this.faultyEvents) this.underFaults = workloads.map(({ count }) => count(this));
    if (this.shardJudge.level === FEATURE_LEVEL) this.before ??= workloads.map(({ count }) => count(this));
  }
}

test("the simulator upgrades from the last release", () => {
  expect(lastRelease).toMatchObject({ version: LAST_RELEASE, level: BASE_LEVEL });
});

// Rule R7.
test("an upgrade keeps every invariant under all its workloads", () => {
  const parts = { workers: true, jobs: true, cache: true, upgradeFrom: LAST_RELEASE };
  const unseen = new Set(workloads.flatMap(({ name }) => [`${name} before`, `${name} after`]));
  for (const seed of seedsUntil(() => unseen.size === 0, seeds / 100, MAX_SEEDS)) {
    const run = new WatchedUpgrade(seed, undefined, {}, parts);
    const replay = `npm run sim -- --seed ${seed} --workers --jobs --cache --upgrade-from ${LAST_RELEASE}`;
    expect(() => run.run(defaultEvents(parts)), replay).not.toThrow();
    for (const [i, { name }] of workloads.entries()) {
      const before = run.before![i]!;
      if (before > 0) unseen.delete(`${name} before`);
      if (run.underFaults[i]! > before) unseen.delete(`${name} after`);
    }
  }
  expect([...unseen]).toEqual([]);
});
