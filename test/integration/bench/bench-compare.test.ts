import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterAll, expect, test } from "bun:test";
import { driven } from "../../../bench/load/clients/driven.ts";
import { growthLoads } from "../../../bench/load/growth/loads.ts";
import { CELLS } from "../../../bench/load/interfaces/cells.ts";
import type { Changes } from "../../../bench/load/report/changes.ts";
import type { Comparison } from "../../../bench/load/report/comparison.ts";
import type { Costs } from "../../../bench/load/report/costs.ts";
import type { Growth } from "../../../bench/load/report/growth.ts";
import type { Interfaces } from "../../../bench/load/report/interfaces.ts";
import type { Sizes } from "../../../bench/load/report/sizes.ts";
import { hasRisen } from "../../../bench/load/rounds/costs.ts";
import { Stage } from "../../../bench/load/rounds/stage.ts";
import { slowDisk } from "../../../bench/load/servers/slow-disk.ts";
import { workloadGroups, WORKLOAD_NAMES } from "../../../bench/load/workloads/list.ts";
import { root } from "../../../deploy/build/command.ts";
import { has } from "../../support/needs.ts";
import { hasHistory, lastRelease } from "../../support/releases/releases.ts";

const directory = mkdtempSync(join(tmpdir(), "mufakat-compare-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));
/** Catches a hang. The longest test alone takes minutes of processor time. */
const DEADLINE_MS = 900_000;
/** The test of `versions` runs these workloads, that of `stores` the next, and that of `compare` all others. */
const IDLE = ["idle", "idle-queues"];
const STORES = WORKLOAD_NAMES.filter((name) => name.startsWith("store-"));
/** Each starts several clusters of its own. `next.test.ts` and `cache-namespaces.test.ts` run the same scenarios. */
const SLOW_TO_SET_UP = ["tags-crash", "next-cached", "next-outage"];
/** They differ from another workload only in their size. */
const LARGE = [
  "job-restart-large",
  "fill",
  "fill-slow",
  "fill-delayed",
  "messages-10k",
  "ledger-peak",
  "job-search-tenth",
  "job-search-delayed-tenth",
];

async function bench(...words: string[]): Promise<[code: number, errors: string]> {
  const child = Bun.spawn([process.execPath, "bench/load/main.ts", ...words], {
    cwd: root,
    stdout: "ignore",
    stderr: "pipe",
  });
  return Promise.all([child.exited, new Response(child.stderr).text()]);
}

async function smoke<Results>(command: string, ...flags: string[]): Promise<Results> {
  const json = join(directory, `${command}.json`);
  expect(await bench(command, ...flags, "--quick", "--json", json)).toEqual([0, ""]);
  return (await Bun.file(json).json()) as Results;
}

test(
  "compare measures mufakat and every installed peer",
  async () => {
    const names = WORKLOAD_NAMES.filter((name) => ![...IDLE, ...STORES, ...SLOW_TO_SET_UP, ...LARGE].includes(name));
    const { rows, skipped, versions } = await smoke<Comparison>("compare", "--only", names.join());
    for (const line of skipped) console.warn(`SKIPPED in test/integration/bench/bench-compare.test.ts: ${line}`);
    for (const { title, contenders } of workloadGroups(names).flat()) {
      const runnable = contenders.filter(({ needs }) => needs.every((peer) => peer in versions));
      const measured = rows.filter(({ workload }) => workload === title);
      expect(measured.map(({ system }) => system)).toEqual(runnable.map(({ name }) => name));
    }
    for (const { result, workload, unit } of rows) {
      // Processor time comes in steps of 10 ms, and an idle node may use less than that in a quick round.
      if (unit === "% of a core") expect(result.median, workload).toBeGreaterThanOrEqual(0);
      else expect(result.median, workload).toBeGreaterThan(0);
    }
    const neverStale = rows.filter(
      ({ system, staleReads }) => system.startsWith("mufakat") && staleReads !== undefined,
    );
    expect(neverStale.map(({ staleReads }) => staleReads)).toEqual([0, 0, 0, 0, 0]);
  },
  DEADLINE_MS,
);

test.if(has("linux"))(
  "stores measures mufakat and every installed peer, and reports each target",
  async () => {
    const { rows, outcomes = [], skipped, versions } = await smoke<Comparison>("stores");
    for (const line of skipped) console.warn(`SKIPPED in test/integration/bench/bench-compare.test.ts: ${line}`);
    const workloads = workloadGroups(STORES).flat();
    const runnable = workloads
      .flatMap(({ contenders }) => contenders)
      .filter(({ needs }) => needs.every((peer) => peer in versions));
    expect(rows.map(({ system }) => system)).toEqual(runnable.map(({ name }) => name));
    for (const { result, workload } of rows) expect(result.median, workload).toBeGreaterThan(0);
    expect(new Set(outcomes.map(({ workload }) => workload))).toEqual(new Set(workloads.map(({ title }) => title)));
    if (skipped.length === 0) expect(outcomes.filter(({ ratio }) => ratio === undefined)).toEqual([]);
  },
  DEADLINE_MS,
);

test.if(has("linux"))(
  "interfaces measures each cell, or names what it lacks",
  async () => {
    const { rows } = await smoke<Interfaces>("interfaces");
    expect(rows).toHaveLength(CELLS.length);
    for (const { feature, operation, via, ours, peer } of rows) {
      for (const cost of peer === undefined ? [ours] : [ours, peer]) {
        if (typeof cost === "string") expect(cost).toMatch(/^(does not exist|it needs)/);
        else expect(cost.time, `${feature}, ${operation}, ${via}`).toBeGreaterThan(0);
      }
    }
  },
  DEADLINE_MS,
);

test.if(has("linux") && existsSync(join(root, "dist/mufakat")))(
  "interfaces also measures another checkout",
  async () => {
    const { rows } = await smoke<Interfaces>(
      "interfaces",
      "--before",
      root,
      "--only",
      "locks,javascript,command,small",
    );
    expect(rows.map(({ before }) => typeof before)).toEqual(["object", "object"]);
  },
  DEADLINE_MS,
);

test.if(has("linux"))(
  "--profile saves a CPU profile of each node and client, and runs no peer",
  async () => {
    const folder = join(directory, "the profiles");
    const { rows } = await smoke<Comparison>("stores", "--only", "store-reads", "--profile", folder);
    expect(rows.map(({ system }) => system)).toEqual(["mufakat"]);
    const files = readdirSync(folder, { recursive: true, encoding: "utf8" });
    const profiled = new Set(files.filter((file) => file.endsWith(".cpuprofile")).map(dirname));
    expect(profiled).toEqual(new Set(["node-1", "node-2", "node-3", "client-stores-fill", "client-stores-mufakat"]));
  },
  DEADLINE_MS,
);

test.if(has("linux") && existsSync(join(root, "dist/mufakat")))(
  "versions measures two checkouts",
  async () => {
    const { changes } = await smoke<Changes>("versions", "--before", root, "--only", IDLE.join());
    expect(changes.map(({ figure }) => figure)).toEqual(
      IDLE.flatMap(() => ["% of a core", "memory per node, MiB", "peak memory, MiB"]),
    );
    for (const { ratio } of changes.filter(({ figure }) => figure === "memory per node, MiB")) {
      expect(ratio.median).toBeWithin(0.5, 2);
    }
  },
  DEADLINE_MS,
);

test.if(has("linux") && hasHistory() && existsSync(join(root, "dist/mufakat")))(
  "costs measures this checkout beside the last release, and its exit code says whether a cost has risen",
  async () => {
    const json = join(directory, "costs.json");
    const [code, errors] = await bench("costs", "--only", "cache-get,rate-limit", "--quick", "--json", json);
    expect(errors).toBe("");
    const { rows, versions } = (await Bun.file(json).json()) as Costs;
    expect(versions["before"]).toStartWith(`${lastRelease.version} (${lastRelease.commit}`);
    expect(rows.map(({ name }) => name)).toEqual(["rate-limit", "cache-get"]);
    for (const { microsEach } of rows.flatMap(({ attempts }) => attempts.flat())) expect(microsEach).toBeGreaterThan(0);
    expect(code).toBe(rows.some(hasRisen) ? 2 : 0);
  },
  DEADLINE_MS,
);

test.if(has("linux"))(
  "costs refuses a workload that counts no operations",
  async () => {
    expect(await bench("costs", "--only", "idle")).toEqual([64, expect.stringContaining('"idle" is not one of ')]);
  },
  DEADLINE_MS,
);

test.if(has("linux"))(
  "growth measures each role of each load",
  async () => {
    const { rows, skipped } = await smoke<Growth>("growth");
    expect(rows.map(({ workload }) => workload)).toEqual(growthLoads.map(({ title }) => title));
    for (const { busiestLoopUs, medianLoopUs, measuredToPredicted } of rows) {
      expect(medianLoopUs).toBeGreaterThan(0);
      expect(busiestLoopUs).toBeGreaterThanOrEqual(medianLoopUs);
      if (skipped.length === 0) expect(measuredToPredicted!.median).toBeGreaterThan(0);
    }
  },
  DEADLINE_MS,
);

test.if(has("linux"))(
  "sizing measures every state",
  async () => {
    const { sizes } = await smoke<Sizes>("sizing");
    expect(sizes.map(({ state, restartSeconds }) => [state, restartSeconds !== undefined])).toEqual([
      ["idle", false],
      ["idle, 100 queues", false],
      ["2,000 held locks", true],
      ["200 waiters for 10 locks", false],
      ["10,000 messages of 200 B", true],
      ...["plain", "delayed", "expiring", "grouped", "dead"].map((kind) => [
        `1 MB of ${kind} 10 kB messages, 1 node`,
        true,
      ]),
      ...["native", "SQS"].map((kind) => [`20,000 ${kind} messages of 200 B, 1 node`, false]),
      ["10,000 completed jobs of 1 kB", true],
      ["1,000 cached values of 1 kB, 1 node", false],
      [expect.stringContaining("ledger entries"), true],
      ["mixed load, 1 node", false],
      ["mixed load, 3 nodes", false],
      ["mixed load, 5 nodes", false],
    ]);
    for (const { memoryMiB, diskMiB } of sizes) expect(Math.min(memoryMiB, diskMiB)).toBeGreaterThan(0);
  },
  DEADLINE_MS,
);

test.if(has("linux"))(
  "a driver runs under Node, with its checkout's own package, and demands the WebSocket",
  async () => {
    const checkout = join(directory, "checkout");
    mkdirSync(join(checkout, "dist/npm/library/client"), { recursive: true });
    writeFileSync(join(checkout, "package.json"), '{ "exports": "./index.mjs" }');
    writeFileSync(
      join(checkout, "index.mjs"),
      'export function connect(_, { transport }) { throw new Error(transport + ", Bun is " + typeof Bun); }',
    );
    await using stage = new Stage([], [], true, checkout);
    const load = driven({ driver: "mufakat.locks", setup: async () => ({ ports: [], clients: 1, callers: 0 }) });
    await expect(load(stage, 0)).rejects.toThrow("connection, Bun is undefined");
  },
  DEADLINE_MS,
);

test.each([
  ["locks", "versions --before CHECKOUT"],
  ["compare --only lock", '"lock" is not one of locks'],
  ["compare --disk-ms slow", '--disk-ms: "slow" is not a number'],
  ["compare --only locks --write", "cannot be used with --only"],
  ["stores --profile dist --write", "cannot be used with --profile"],
  ["interfaces --only go", '"go" is not one of locks'],
  ["versions --write", "has no --write"],
  ["versions --before docs", "run `npm run build` in"],
])("%s is refused with the cause", async (line, cause) => {
  expect(await bench(...line.split(" "))).toEqual([64, expect.stringContaining(cause)]);
});

test.if(has("linux", "cc"))("a slow disk delays syncs on any thread, and ends with its server", async () => {
  const script = `
    const file = await fs.promises.open("synced", "w");
    const start = performance.now();
    fs.fsyncSync(file.fd);
    await file.datasync();
    fs.writeSync(1, process.pid + " " + (performance.now() - start));
    process.kill(process.pid, "SIGKILL");`;
  const prefix = slowDisk(200);
  const child = Bun.spawn([...prefix, process.execPath, "-e", script], { cwd: directory });
  // The delaying process shares the pipe, so the output ends only once it has exited too.
  const [pid, elapsedMs] = (await new Response(child.stdout).text()).split(" ").map(Number);
  rmSync(dirname(prefix[0]!), { recursive: true });
  expect(pid).toBe(child.pid);
  expect(elapsedMs).toBeGreaterThanOrEqual(400);
});
