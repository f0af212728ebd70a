import { expect, setDefaultTimeout, test } from "bun:test";
import { LAST_RELEASE } from "../../src/cli/commands/sim/flags.ts";
import { defaultEvents } from "../../src/sim/run-seed.ts";
import { Simulation } from "../../src/sim/simulation.ts";
import { TIMEOUT_MS, run, seeds, seedsUntil } from "./runs.ts";

setDefaultTimeout(TIMEOUT_MS);

const MIN_SEEDS = 5;
/** The test adds runs, up to this many, until it has seen the rare cases too. */
const MAX_SEEDS = 50;

// Rules S1–S4.
test("a simulated cluster commits transactions whole, acks each message once, and delivers each effect once and in order", () => {
  const parts = { stores: true };
  const totals = new Map<string, number>();
  const unseen = (): string[] => [...totals].filter(([, count]) => count === 0).map(([name]) => name);
  for (const seed of seedsUntil(() => unseen().length === 0, Math.max(MIN_SEEDS, seeds / 40), MAX_SEEDS)) {
    const simulation = new Simulation(seed, undefined, {}, parts);
    expect(() => simulation.run(defaultEvents(parts)), `npm run sim -- --seed ${seed} --stores`).not.toThrow();
    const { counts, effects } = simulation.shardJudge.stores;
    for (const [name, count] of Object.entries({ ...counts, ...effects.counts })) {
      totals.set(name, (totals.get(name) ?? 0) + count);
    }
  }
  expect(unseen()).toEqual([]);
});

// Rule R7.
test("stores begin to work during a rolling upgrade", () => {
  let transactions = 0;
  for (const seed of seedsUntil(() => transactions > 0, Math.ceil(seeds / 200), MAX_SEEDS)) {
    transactions += run({ seed, stores: true, upgradeFrom: LAST_RELEASE }).figures.transactions;
  }
  expect(transactions).toBeGreaterThan(0);
});
