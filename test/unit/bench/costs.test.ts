import { expect, spyOn, test } from "bun:test";
import { costsText } from "../../../bench/load/report/costs.ts";
import { countedPairs, hasRisen, nextToMeasure, type Pair, usageOf } from "../../../bench/load/rounds/costs.ts";
import { takeTurns } from "../../../bench/load/rounds/rounds.ts";
import { endOnPurpose, Stage } from "../../../bench/load/rounds/stage.ts";
import { ours, type Workload } from "../../../bench/load/rounds/workload.ts";
import { Cluster } from "../../../bench/load/servers/cluster.ts";
import { has } from "../../support/needs.ts";

const machine = { processors: 2, model: "a model", memory_gib: 24, kernel: "6.1" };
const circumstances = { at: "", loadBefore: 0.5, diskMs: 0, versions: {}, machine };

const workload: Workload = { name: "any", title: "any", unit: "/s", contenders: [] };

const pairOf = (ratio: number): Pair => [
  { microsEach: 10, residentMiB: 100, hasRested: false },
  { microsEach: 10 * ratio, residentMiB: 101, hasRested: false },
];
const costOf = (...ratios: number[]) => ({ attempts: ratios.map(pairOf) });

test("work that comes in bursts counts in full, and a cluster that did nothing is not cheap", () => {
  const turns = (operations: number, ...times: number[]) =>
    times.map((cpuSeconds) => ({ value: 1, operations, cpuSeconds, residentMiB: 1 }));
  expect(usageOf(turns(1e6, 1, 3, 1, 1, 3)).microsEach).toBe(1.8);
  expect(() => usageOf(turns(0, 1, 1))).toThrow("no operation");
});

test("a fill that takes longer has risen, even with the same CPU time", () => {
  const fill = (value: number) => usageOf([{ value, operations: 1, cpuSeconds: 1, residentMiB: 1 }], "ms");
  expect(hasRisen({ attempts: [[fill(10_000), fill(16_000)]] })).toBe(true);
  expect(hasRisen({ attempts: [[fill(16_000), fill(10_000)]] })).toBe(false);
});

test.each([
  [[1.04, 2, 2], 1, false],
  [[1.08, 1.09, 2], 2, false],
  [[1.2, 1.15, 1], 2, true],
  [[1.5, 1, 1.04, 2], 3, false],
  [[1.07, 1.2, 1.12, 1], 3, true],
])("the ratios %j need %d pairs, and a rise is %p", (ratios, pairs, isRisen) => {
  const cost = costOf();
  while (nextToMeasure([cost]) !== undefined) cost.attempts.push(pairOf(ratios[cost.attempts.length]!));
  expect([cost.attempts.length, hasRisen(cost)]).toEqual([pairs, isRisen]);
});

test("every workload gets a pair before any gets a further one, and then the largest rise is first", () => {
  const [split, risen, worst, unmeasured] = [costOf(3, 1), costOf(1.2), costOf(1.5), costOf()];
  expect(nextToMeasure([split, risen, worst, unmeasured])).toBe(unmeasured);
  expect(nextToMeasure([split, risen, worst])).toBe(worst);
});

test("a pair in which a near cache has rested is replaced, whichever version it favours", () => {
  const turn = { value: 1, operations: 1e5, cpuSeconds: 1, residentMiB: 100 };
  const usual = usageOf([turn]);
  const rested = usageOf([turn, { ...turn, cpuSeconds: 9, hasRested: true }]);
  const attempts: Pair[] = [
    [usual, rested],
    [rested, usual],
  ];
  expect(nextToMeasure([{ attempts }])).toBeDefined();
  expect(countedPairs({ attempts: [...attempts, pairOf(1)] })).toEqual([pairOf(1)]);
  expect(nextToMeasure([{ attempts: [...attempts, [usual, rested]] }])).toBeUndefined();
});

test("the text names what has risen, and is no all-clear for an empty or a disturbed run", () => {
  const risen = { name: "a", title: "risen", ...costOf(1.2, 1, 1.15) };
  const cheaper = { name: "b", title: "cheaper", ...costOf(0.9) };
  const text = (rows: (typeof risen)[], loadBefore = 0.5) =>
    costsText({ ...circumstances, loadBefore, rows, skipped: [] }, "0.3.0");
  expect(text([risen, cheaper])).toContain("| risen | a | 10.0 → 11.5 | 100 → 101 | 1.15 | 1.20, 1.00, 1.15 |");
  expect(text([risen, cheaper])).toEndWith("in 0.3.0:\n\n- risen: 15 % more; 2 of 3 pairs were above the limit");
  expect(text([cheaper])).toContain("|\n\nNo measured workload takes more");
  expect(text([cheaper], 6)).toContain("The machine had other work");
  expect(text([])).toEndWith("No workload was measured.");
});

test.if(has("linux"))("a node that ends by itself fails the turn, with its last words", async () => {
  const turnOf = async (script: string, act: (node: Bun.Subprocess) => void) => {
    await using stage = new Stage(["sh", "-c", script], [], true);
    const contender = ours("", async () => {
      const node = stage.serve([]);
      act(node);
      return { value: await node.exited };
    });
    return await takeTurns(workload, [{ contender, stage }], { warmSeconds: 0, rounds: 1, seconds: 0.01 });
  };
  await expect(turnOf("echo out of memory; exit 70", () => {})).rejects.toThrow(/of sh has ended.*70.*out of memory/s);
  expect(await turnOf("exec sleep 60", (node) => endOnPurpose(node, "SIGKILL"))).toHaveLength(1);
});

test.if(has("linux"))("a node that ends after its load, but before its time is read, fails the turn", async () => {
  await using stage = new Stage(["sh", "-c", "exec sleep 60"], [], true);
  const node = stage.serve([]);
  const contender = ours("", async () => ({ value: 1 }));
  // The turn sleeps while it waits for the nodes to become quiet.
  using _sleep = spyOn(Bun, "sleep").mockImplementation(async () => {
    node.kill("SIGKILL");
    await node.exited;
  });
  const turns = takeTurns(workload, [{ contender, stage }], { warmSeconds: 0, rounds: 1, seconds: 0.01 });
  await expect(turns).rejects.toThrow("has ended with SIGKILL");
});

test.if(has("linux"))("a workload may kill a node with a signal", async () => {
  await using stage = new Stage(["sh", "-c", "exec sleep 60"], [], true);
  const node = stage.serve([]);
  const cluster = await Cluster.start(stage, { start: () => node, view: async () => ({ id: "a", leader: "a" }) }, 1);
  cluster.signal(cluster.members[0]!, "SIGKILL");
  await node.exited;
  expect(() => stage.checkNodes()).not.toThrow();
});
