/** Splits the suites into jobs. */
import { readdirSync } from "node:fs";
import { join } from "node:path";
import { projectRoot } from "../support/source-files.ts";
import type { Job } from "./job.ts";

export const suiteNames = ["unit", "conformance", "simulation", "integration"] as const;
export type Suite = (typeof suiteNames)[number];

// Deadlines catch hangs. They leave room for a machine that is several times slower than usual.
const MINUTE_MS = 60_000;
const TEST_DEADLINE = `--timeout=${2 * MINUTE_MS}`;

const UNIT_SHARDS = 3;

/** These integration files take longest. They start first, so that the run does not end with one of them alone. */
const LONG_FILES = [
  "torture",
  "compose",
  "snapshots",
  "upgrade",
  "upgrade-redis",
  "runbook-members",
  "runbook-restore",
  "runbook-disks",
  "runbook-upgrade",
  "runbook-restarts",
  "released-scripts",
  "released-commands",
  "containers",
  "full-disks",
  "backup",
  "traced",
  "transfers",
];

/** `--quick` leaves out these unit test files: long random searches, and tests that start servers or threads. */
const SLOW_UNIT_FILES = [
  "**/*{model,random,crashes,histories,history,transitions,redis,loading,worker}*.test.ts",
  "**/{routing,shard-moves,next-instant,snapshot-store,cache-backing,recover-survivor}.test.ts",
  "test/unit/{planted,torture,bench,sim}/**",
  "test/unit/cli/{lock-run,command-tree,*-commands}.test.ts",
];

export function jobsOf(suite: Suite, isQuick: boolean): Job[] {
  const job = (name: string, path: string, ...flags: string[]): Job => ({
    name,
    inputs: [`./test/${path}`, TEST_DEADLINE, ...flags],
    deadlineMs: 20 * MINUTE_MS,
  });
  switch (suite) {
    case "unit": {
      const ignored = isQuick ? SLOW_UNIT_FILES.map((pattern) => `--path-ignore-patterns=${pattern}`) : [];
      // The files of a shard share a process, so it loads and compiles the sources only once.
      const shards = Array.from({ length: UNIT_SHARDS }, (_, i) => `${i + 1}/${UNIT_SHARDS}`);
      return shards.map((shard) => job(`unit ${shard}`, suite, `--shard=${shard}`, ...ignored));
    }
    case "conformance":
      return [job(suite, suite)];
    case "simulation":
      if (isQuick) return [job(suite, "simulation/cluster.test.ts")];
      // Simulated time does not depend on the machine's load.
      return [{ ...job(suite, suite), deadlineMs: 60 * MINUTE_MS, isBackground: true }];
    case "integration":
      return integrationFiles().map((file) => job(`${suite}/${file}`, `${suite}/${file}.test.ts`));
  }
}

function integrationFiles(): string[] {
  const files = readdirSync(join(projectRoot, "test/integration"))
    .filter((file) => file.endsWith(".test.ts"))
    .map((file) => file.slice(0, -".test.ts".length));
  return [...new Set([...LONG_FILES, ...files.toSorted()])];
}
