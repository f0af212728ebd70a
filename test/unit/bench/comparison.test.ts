import { describe, expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { structuredBody } from "../../../bench/load/clients/body.ts";
import { reasonOfAge } from "../../../bench/load/commands/two-versions.ts";
import { findPeers } from "../../../bench/load/peers/installed.ts";
import { compareTurns, changesText } from "../../../bench/load/report/changes.ts";
import { drawBars } from "../../../bench/load/report/charts.ts";
import {
  type Comparison,
  comparisonText,
  comparisonRows,
  failuresIn,
  pageOf,
  publishedText,
} from "../../../bench/load/report/comparison.ts";
import { withMeasured } from "../../../bench/load/report/files.ts";
import { type Growth, growthText } from "../../../bench/load/report/growth.ts";
import { type Sizes, sizesText } from "../../../bench/load/report/sizes.ts";
import { runTogether, takeTurns, type Turn } from "../../../bench/load/rounds/rounds.ts";
import { isSteady } from "../../../bench/load/rounds/steady.ts";
import { Stage } from "../../../bench/load/rounds/stage.ts";
import { type Load, ours, peer, type Workload } from "../../../bench/load/rounds/workload.ts";
import { longestGapMs } from "../../../bench/load/workloads/failover/probe.ts";
import { handoffs } from "../../../bench/load/workloads/locks.ts";

const circumstances = {
  at: "2026-01-02T03:04:05.000Z",
  loadBefore: 0.5,
  diskMs: 2,
  versions: { mufakat: "1.0.0", etcd: "3.4.23" },
  machine: { processors: 2, model: "a model", memory_gib: 24, kernel: "6.1" },
};

const load: Load = async () => ({ value: 1 });
const pairs: Workload = { name: "pairs", title: "pairs", unit: "/s", contenders: [] };
const turns = (...values: number[]): Turn[] =>
  values.map((value) => ({ value, operations: value, p50Ms: 1, p99Ms: 2, cpuSeconds: 3, residentMiB: 100 }));

// The machine is twice as fast in the second round, which must not change the ratios.
const results = [
  { contender: ours("connection", load), turns: turns(300, 600) },
  { contender: ours("HTTP", load), turns: turns(120, 240) },
  { contender: peer("gateway", load, { needs: [], against: "mufakat, HTTP" }), turns: turns(60, 120) },
  { contender: peer("Redlock", load, { needs: [] }), turns: turns(3_000, 6_000) },
];
const rows = comparisonRows(pairs, results);

describe("the gap between grants", () => {
  test("begins with the last success before the fault and ends with the first after it", () => {
    expect(longestGapMs([100, 110, 120, 500, 510], 125, 520)).toBe(380);
  });

  test("is the longest of several", () => {
    expect(longestGapMs([100, 150, 160, 400, 410], 110, 420)).toBe(240);
  });

  test("ignores gaps before the fault", () => {
    expect(longestGapMs([100, 900, 910, 920], 905, 930)).toBe(10);
  });

  test("includes a gap that is still open", () => {
    expect(longestGapMs([100, 110], 115, 1_115)).toBe(1_005);
    expect(longestGapMs([], 100, 400)).toBe(300);
  });
});

test("contenders warm up to a count or a time limit, once for each stage, then take turns in alternating order", async () => {
  await using stage = new Stage([], [], true);
  let calls = "";
  const entries = Object.entries({ a: 100, b: 40, c: 1 }).map(([name, operations]) => {
    const recorded: Load = async () => ({ value: (calls += name).length, operations });
    return { contender: peer(name, recorded, { needs: [] }), stage };
  });
  const counted = { ...pairs, warmOperations: 100 };
  const [first] = await takeTurns(counted, entries, { warmSeconds: 4, rounds: 2, seconds: 1 });
  await takeTurns(counted, entries, { warmSeconds: 4, rounds: 0, seconds: 1 });
  // Each warm-up ends with one short turn.
  expect(calls).toBe(["aa", "bbbb", "ccccc", "abc", "cba", "abc"].join(""));
  expect(first?.turns.map(({ value }) => value)).toEqual([12, 17]);
});

test("the published table names a warm-up that has reached its time limit", async () => {
  await using stage = new Stage([], [], true);
  const entries = Object.entries({ quick: 100, slow: 1 }).map(([name, operations]) => {
    return { contender: peer(name, async () => ({ value: 1, operations }), { needs: [] }), stage };
  });
  const results = await takeTurns({ ...pairs, warmOperations: 100 }, entries, {
    warmSeconds: 4,
    rounds: 1,
    seconds: 1,
  });
  const text = publishedText({ ...circumstances, rows: comparisonRows(pairs, results), skipped: [] });
  expect(text).toEndWith(`These warm-ups ended at their time limit: slow in "${pairs.title}".`);
});

test.each([
  ["too few turns", [5, 5, 5, 5, 5], false],
  ["a falling cost", [9, 8, 7, 6, 5, 4], false],
  ["a falling cost and one disturbed turn", [9, 8, 7, 6, 5, 20], false],
  ["a cost that has levelled off", [9, 7, 5.1, 5, 5.2, 5, 4.9, 5.1], true],
  ["no readable CPU time", [0], true],
])("a warm-up with %s is judged by its last turns", (_, costs, expected) => {
  expect(isSteady(costs)).toBe(expected);
});

test("a process that gets a contended lock only after the turn has no share, and does not lower the rate", () => {
  const busy = { operations: 100, seconds: 2, latenciesMs: [20] };
  const starved = { operations: 1, seconds: 2.5, latenciesMs: [2_500] };
  expect(handoffs([busy, starved])).toMatchObject({ value: 50, leastShare: 0, mostShare: 1, longestMs: 2_500 });
});

test.each([100, 1_000, 10_000])("a structured body has exactly %d bytes, and little padding", (bytes) => {
  const body = structuredBody(bytes);
  expect(Buffer.byteLength(JSON.stringify(body))).toBe(bytes);
  expect(body.note.length).toBeLessThan(160);
});

describe("entries that run together", () => {
  const effort = { warmSeconds: 9, rounds: 2, seconds: 1 };

  test("warm up and take each turn at the same time, and start in alternating order", async () => {
    await using older = new Stage([], [], true);
    await using newer = older.fresh();
    const calls: string[] = [];
    const contender = ours("", async (stage, seconds) => {
      calls.push(`${stage === older ? "older" : "newer"} ${seconds}`);
      await new Promise(setImmediate);
      return { value: calls.push("end") };
    });
    const entries = [older, newer].map((stage) => ({ contender, stage }));
    const measured = await runTogether(pairs, entries, effort);
    expect(calls.join()).toBe("older 0.5,newer 0.5,end,end,older 1,newer 1,end,end,newer 1,older 1,end,end");
    expect(measured.map(({ turns }) => turns.map(({ value }) => value))).toEqual([
      [7, 12],
      [8, 11],
    ]);
  });

  test("report a failure only after the other has ended its turn", async () => {
    await using stage = new Stage([], [], true);
    let hasEnded = false;
    const failing = ours("failing", () => Promise.reject(new Error("lost a message")));
    const slow = ours("slow", async () => {
      await new Promise(setImmediate);
      hasEnded = true;
      return { value: 1 };
    });
    const entries = [failing, slow].map((contender) => ({ contender, stage }));
    const ending = await runTogether(pairs, entries, effort).catch(({ message }) => ({ message, hasEnded }));
    expect(ending).toEqual({ message: "lost a message", hasEnded: true });
  });
});

test("a peer is compared round by round with our first contender, or with the one that it names", () => {
  expect(rows.map(({ lead }) => lead)).toEqual([undefined, undefined, 2, 0.1]);
  expect(comparisonRows({ ...pairs, unit: "ms" }, results).map(({ lead }) => lead)).toEqual([
    undefined,
    undefined,
    0.5,
    10,
  ]);
});

test("a missing or old peer is skipped by name", () => {
  const installed: Record<string, string> = { etcd: "3.4.23", "redis-server": "10.0.0" };
  const { skipped, versions } = findPeers(
    ["etcd", "redis-server", "nats-server"],
    "current",
    (program) => installed[program],
  );
  expect(skipped).toEqual(["etcd: `etcd` 3.4.23 is older than 3.7", "NATS: there is no `nats-server` on the PATH"]);
  expect(Object.keys(versions)).toEqual(["redis-server", "redlock", "bullmq"]);
  expect(findPeers(["etcd"], "working", (program) => installed[program]).versions["etcd"]).toBe("3.4.23");
});

test("a contender is skipped beside a release that lacks its feature", () => {
  const contender = ours("connection", load, { since: "0.8.0" });
  expect(reasonOfAge(contender, "0.7.0 (cc42d79, executable)")).toBe("it needs mufakat 0.8.0");
  expect(reasonOfAge(contender, "0.8.0 (b810a136, executable)")).toBeUndefined();
});

describe("the report", () => {
  const read = (path: string): Bun.BunFile => Bun.file(new URL(`../../../${path}`, import.meta.url));

  test("beside peers has one table, and names the machine, the disk and the skipped systems", () => {
    const page = comparisonText({ ...circumstances, rows, skipped: ["NATS: too old"] });
    expect(page.match(/^\| ---/gm)).toHaveLength(1);
    expect(page).toContain("|  | Redlock | 4,500/s (3,000–6,000) | 1.0 | 2.0 | 0.10× |");
    expect(page).toContain("Not measured: NATS: too old.");
    expect(page).toContain("2 × a model, 24 GiB, 2 ms added to each sync; mufakat 1.0.0, etcd 3.4.23.");
  });

  test("counts the stale reads of all rounds", () => {
    const stale = turns(1_000, 2_000).map((turn) => ({ ...turn, staleReads: 4 }));
    const counted = comparisonRows(pairs, [{ contender: peer("Redis", load, { needs: [] }), turns: stale }]);
    expect(comparisonText({ ...circumstances, rows: counted, skipped: [] })).toContain("| 8 stale reads in 3,000 |");
    expect(publishedText({ ...circumstances, rows: counted, skipped: [] })).toContain(", 8 stale reads in 3,000 |");
  });

  test("for the manual has the machine and every row, including a peer that is faster", () => {
    const page = publishedText({ ...circumstances, rows, skipped: [] });
    expect(page).toStartWith("2 × a model, 24 GiB");
    for (const { system } of rows) expect(page).toContain(`| ${system} |`);
    expect(page).toEndWith("|  | Redlock | 4,500/s (3,000–6,000) | 2.0 | 0.10× |");
  });

  test("shows the details that a workload names, as far as a contender has measured them", () => {
    const timed = turns(1_000, 2_000, 4_000).map((turn) => ({ ...turn, clientCpuSeconds: 1, leastShare: 0 }));
    const workload: Workload = { ...pairs, details: ["clientMicros", "longestMs", "leastShare"] };
    const detailed = comparisonRows(workload, [{ contender: ours("", load), turns: timed }]);
    expect(comparisonText({ ...circumstances, rows: detailed, skipped: [] })).toEndWith(
      "| client 500 CPU µs, smallest share 0.0 % |",
    );
  });

  test("of two versions has the median and the range of the rounds' ratios", () => {
    const changes = compareTurns("pairs", "/s", turns(100, 200, 400), turns(110, 180, 400));
    expect(changesText({ ...circumstances, changes, skipped: [] })).toContain(
      "| pairs | per second | 200 (100–400) | 180 (110–400) | 1.00 (0.90–1.10) |",
    );
  });

  test("has a picture with each system and its median", () => {
    const picture = drawBars(rows);
    for (const text of ["mufakat, connection", "450", "Redlock", "4,500"]) expect(picture).toContain(`>${text}</text>`);
  });

  const files = readdirSync(new URL("../../../bench/results", import.meta.url)).filter(
    (name) => name !== "sizing.json" && name !== "growth.json",
  );
  test.each(files)("in the manual matches the stored %s", async (name) => {
    const command = name.replace(".json", "");
    const page = await read(`docs/${pageOf(command)}`).text();
    const stored = (await read(`bench/results/${name}`).json()) as Comparison;
    expect(page).toBe(withMeasured(page, command, publishedText(stored)));
  });

  test("of growth matches the stored rows", async () => {
    const page = await read("docs/operating/growth.md").text();
    const stored = (await read("bench/results/growth.json").json()) as Growth;
    expect(page).toBe(withMeasured(page, "growth", growthText(stored)));
  });

  test("of sizes has its place in docs/operating/checklist.md", async () => {
    const table = sizesText({ ...circumstances, sizes: [{ state: "locks", memoryMiB: 1_234, diskMiB: 5 }] });
    const page = withMeasured(await read("docs/operating/checklist.md").text(), "sizing", table);
    expect(page.slice(page.indexOf("## Sizing"))).toContain("| locks | 1,234 | 5 |  |  |");
  });

  test("of sizes matches the stored rows", async () => {
    const page = await read("docs/operating/checklist.md").text();
    const stored = (await read("bench/results/sizing.json").json()) as Sizes;
    expect(page).toBe(withMeasured(page, "sizing", sizesText(stored)));
  });

  test("replaces only the text between the page's markers", () => {
    const page = (figures: string): string =>
      `# Title\n\n<!-- measured by \`npm run bench:load -- compare --write\` -->\n\n${figures}\n\n<!-- end of what was measured -->\n\nrest\n`;
    expect(withMeasured(page("old"), "compare", "new")).toBe(page("new"));
    expect(() => withMeasured(page("old"), "sizing", "new")).toThrow("lacks the markers");
  });
});

describe("a contender that times out", () => {
  const effort = { warmSeconds: 1, rounds: 3, seconds: 1 };

  /** A load that times out from the given call on. Its first call is the warm-up. */
  function timingOut(fromCall: number): { load: Load; calls: () => number } {
    let calls = 0;
    const failing: Load = async () => {
      if (++calls >= fromCall) throw new Error("timeout | no reply\nthe server's log");
      return { value: 1 };
    };
    return { load: failing, calls: () => calls };
  }

  test.each([1, 3])("in call %d is named in the table if it is a peer, and the others go on", async (fromCall) => {
    await using stage = new Stage([], [], true);
    const nats = timingOut(fromCall);
    const contenders = [ours("", load), peer("NATS", nats.load, { needs: [] }), peer("Redis", load, { needs: [] })];
    const entries = contenders.map((contender) => ({ contender, stage }));
    const measured = await takeTurns(pairs, entries, effort);
    const [others, failures] = [comparisonRows(pairs, measured), failuresIn(pairs, measured)];
    expect(others.map(({ system, result }) => `${system} ${result.runs}`)).toEqual(["mufakat 3", "Redis 3"]);
    expect(nats.calls()).toBe(fromCall);
    expect(comparisonText({ ...circumstances, rows: others, failures, skipped: [] })).toEndWith(
      "| 1.00× |\n|  | NATS | failed: timeout \\| no reply |  |  |  |",
    );
  });

  test("ends the run if it is ours", async () => {
    await using stage = new Stage([], [], true);
    const entries = [{ contender: ours("", timingOut(2).load), stage }];
    await expect(takeTurns(pairs, entries, effort)).rejects.toThrow("timeout");
  });

  test("does not end the run with a client that cannot close", async () => {
    await using stage = new Stage([], [], true);
    stage.clients.defer(() => Promise.reject(new Error("the connection is gone")));
    await takeTurns(pairs, [{ contender: peer("NATS", timingOut(1).load, { needs: [] }), stage }], effort);
  });
});
