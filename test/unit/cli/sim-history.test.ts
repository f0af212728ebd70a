import { describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { historyLines } from "../../../src/cli/commands/sim/history-lines.ts";
import { seedSteps, type SeedRunDependencies } from "../../../src/cli/commands/sim/run-seeds.ts";
import { StartError } from "../../../src/core/kernel/start-error.ts";
import { runSeed } from "../../../src/sim/run-seed.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { checkAnswers } from "../../torture/checks/answers.ts";
import { type HistoryRecord, readHistory } from "../../torture/history.ts";
import { evidenceOf } from "../../torture/judge.ts";
import { verdictOn } from "../../torture/verdict.ts";
import { runAtOnce } from "../../../src/core/kernel/steps.ts";

const SEEDS = 25;
const EVENTS = 1_500;

function historyOf(seed: number): HistoryRecord[] {
  const { history } = runSeed({ seed, events: EVENTS });
  return historyLines(history, seed).map((line) => JSON.parse(line) as HistoryRecord);
}

const host: SeedRunDependencies = { run: (options) => runSeed(options), command: "sim", write: () => {} };
const flags = {
  seed: 7,
  events: EVENTS,
  queues: false,
  workers: false,
  jobs: false,
  stores: false,
  cache: false,
  losses: false,
  pbft: false,
  changes: false,
  json: false,
};

describe("the history of a simulated run", () => {
  test("passes the torture checker's linearizability and API checks", () => {
    const operations = ["locks.acquire", "locks.acquireAll", "locks.inspect", "locks.release"];
    const permits = ["semaphores.acquire", "semaphores.inspect", "semaphores.release"];
    const others = ["fences.check", "sessions.close", "sessions.open", "sessions.renew"];
    const expected = ["end", "fault", "run", ...operations, ...permits, ...others];
    const kinds = new Set<string>();
    // Short runs seldom renew or close a session, so the test adds runs until it has seen every kind.
    for (let seed = 0; seed < SEEDS || (kinds.size < expected.length && seed < 10 * SEEDS); seed++) {
      const records = historyOf(seed);
      const odd = checkAnswers(evidenceOf(records));
      expect([seed, verdictOn(records), odd]).toEqual([seed, [], []]);
      expect(records.map(({ n }) => n)).toEqual(records.map((_, i) => i + 1));
      for (const record of records) kinds.add(record.type === "operation" ? record.operation : record.type);
    }
    expect([...kinds].toSorted()).toEqual(expected.toSorted());
  });

  test("contains enough for the checker to detect a wrong reply", () => {
    let found = 0;
    for (let seed = 0; seed < SEEDS; seed++) {
      const records = historyOf(seed);
      const grants = records.filter((record) => record.type === "operation" && record.operation === "locks.acquire");
      const last = grants.findLast((record) => record.type === "operation" && record.outcome === "ok");
      if (last?.type !== "operation") continue;
      // The lock machine never issues token 0.
      const wrong = { ...last, output: { ...last.output, fencing_token: 0 } };
      expect(verdictOn(records.map((record) => (record === last ? wrong : record)))).not.toEqual([]);
      found++;
    }
    expect(found).toBeGreaterThan(SEEDS / 2);
  });

  test("is deterministic, and is written even if a check fails", () => {
    using directory = temporaryDirectory();
    const [first, second] = ["first", "second"].map((name) => join(directory.path, name)) as [string, string];
    expect(runAtOnce(seedSteps({ ...flags, history: first }, host))).toBe(false);
    const failure = { rule: "r", message: "m", stack: "", events: [], trace: [], replay: "" };
    const failing: SeedRunDependencies = { ...host, run: (options) => ({ ...runSeed(options), failure }) };
    expect(runAtOnce(seedSteps({ ...flags, history: second }, failing))).toBe(true);
    expect(readFileSync(second, "utf8")).toBe(readFileSync(first, "utf8"));
    expect(readHistory(first).at(-1)?.type).toBe("end");
  });

  test("requires a single seed and a writable path", () => {
    const nowhere = join("no", "such", "folder", "history");
    expect(() => runAtOnce(seedSteps({ ...flags, history: nowhere }, host))).toThrow(StartError);
    expect(() => runAtOnce(seedSteps({ ...flags, seeds: 2, history: "nowhere" }, host))).toThrow(StartError);
  });
});
