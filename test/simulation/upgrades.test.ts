import { expect, setDefaultTimeout, test } from "bun:test";
import { releaseVersions } from "../../src/cli/commands/sim/flags.ts";
import { FEATURE_LEVEL } from "../../src/core/kernel/feature-level.ts";
import { JOBS_LEVEL, LEVEL_0_2, NEAR_CACHE_LEVEL, SQS_LEVEL } from "../support/levels.ts";
import { releaseLevels } from "../../src/sim/release-levels.ts";
import { defaultEvents } from "../../src/sim/run-seed.ts";
import { Simulation } from "../../src/sim/simulation.ts";
import { releases } from "../support/releases/releases.ts";
import { TIMEOUT_MS, seeds, seedsUntil } from "./runs.ts";

setDefaultTimeout(TIMEOUT_MS);

/** The test adds runs, up to this many, until it has seen every kind of work on both sides of the upgrade. */
const MAX_SEEDS = 50;

const sum = (counts: Record<string, number>): number => Object.values(counts).reduce((a, b) => a + b);

const workloads: readonly { name: string; since: number; count: (run: Simulation) => number }[] = [
  { name: "locks", since: 0, count: (run) => run.judge.grants },
  { name: "queues", since: 0, count: (run) => run.shardJudge.deliveries },
  { name: "cache", since: 0, count: (run) => run.caches!.judge.hits },
  { name: "workers", since: LEVEL_0_2, count: (run) => sum(run.shardJudge.subscriptions.counts) },
  { name: "jobs", since: JOBS_LEVEL, count: (run) => run.shardJudge.jobs.counts.finished },
  { name: "SQS", since: SQS_LEVEL, count: (run) => sum(run.shardJudge.sqs) },
  { name: "near cache", since: NEAR_CACHE_LEVEL, count: (run) => run.caches!.judge.nearHits },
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

test("the simulator and its command know every release", () => {
  expect([...releaseLevels]).toEqual(releases.map(({ version, level }) => [version, level]));
  expect(releaseVersions).toEqual([...releaseLevels.keys()]);
});

// Rule R7.
test.each([...releaseLevels])("an upgrade from %s keeps every invariant under all its workloads", (version, level) => {
  const parts = { workers: true, jobs: true, cache: true, upgradeFrom: version };
  const unseen = new Set(workloads.map(({ name }) => `${name} after`));
  for (const { name, since } of workloads) if (since <= level) unseen.add(`${name} before`);
  for (const seed of seedsUntil(() => unseen.size === 0, seeds / 100, MAX_SEEDS)) {
    const run = new WatchedUpgrade(seed, undefined, {}, parts);
    const replay = `npm run sim -- --seed ${seed} --workers --jobs --cache --upgrade-from ${version}`;
    expect(() => run.run(defaultEvents(parts)), replay).not.toThrow();
    for (const [i, { name }] of workloads.entries()) {
      const before = run.before![i]!;
      if (before > 0) unseen.delete(`${name} before`);
      if (run.underFaults[i]! > before) unseen.delete(`${name} after`);
    }
  }
  expect([...unseen]).toEqual([]);
});
