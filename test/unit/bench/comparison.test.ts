import { describe, expect, test } from "bun:test";
import { pageOf, withMeasured } from "../../../bench/load/compare/command.ts";
import type { Comparison } from "../../../bench/load/compare/comparison.ts";
import { Contenders } from "../../../bench/load/compare/contenders.ts";
import { markdownOf } from "../../../bench/load/compare/markdown.ts";
import { pictureOf } from "../../../bench/load/compare/picture.ts";
import { longestGapMs } from "../../../bench/load/compare/probe.ts";
import { CONNECTION, GATEWAY, HTTP, rateRows } from "../../../bench/load/compare/rows.ts";
import type { Run } from "../../../bench/load/drive.ts";
import { secondsToFullSpeed } from "../../../bench/load/versions/cold-start.ts";

const circumstances = {
  at: "2026-01-02T03:04:05.000Z",
  seconds: 9,
  loadBefore: 0.5,
  versions: { mufakat: "1.0.0", etcd: "3.4.23" },
  machine: { processors: 2, model: "a model", memory_gib: 24, kernel: "6.1", setting: "one disk" },
};

const runs = (...perSecond: number[]): Run[] => perSecond.map((rate) => ({ perSecond: rate, p50Ms: 1, p99Ms: 2 }));

// The machine is twice as fast in the second round, which must not change the ratios.
const rows = rateRows(
  "pairs",
  new Map([
    [CONNECTION, runs(300, 600)],
    [`${HTTP} (leader)`, runs(120, 240)],
    [`${HTTP} (all nodes)`, runs(100, 200)],
    [`${GATEWAY} (leader)`, runs(30, 60)],
    [`${GATEWAY} (all nodes)`, runs(60, 120)],
    ["Redlock", runs(3_000, 6_000)],
  ]),
);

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

test("each system gets its fastest routing, and is compared with mufakat's matching transport", () => {
  expect(rows.map(({ system, lead }) => [system, lead])).toEqual([
    [CONNECTION, undefined],
    [`${HTTP} (leader)`, undefined],
    [`${GATEWAY} (all nodes)`, 2],
    ["Redlock", 0.1],
  ]);
});

test("a missing or old peer is skipped by name", () => {
  const installed: Record<string, string> = { etcd: "3.4.23", "redis-server": "10.0.0" };
  const contenders = new Contenders([], [], "current", (program) => installed[program]);
  expect(contenders.skipped).toEqual([
    "etcd: `etcd` 3.4.23 is older than 3.7",
    "NATS: there is no `nats-server` on the PATH",
  ]);
  expect(contenders.etcd()).toBeUndefined();
  expect(new Contenders([], [], "working", (program) => installed[program]).etcd()).toBeDefined();
});

test("the time to full speed ignores an early spike and a late dip", () => {
  expect(secondsToFullSpeed([10, 95, 40, 60, 91, 99, 100, 50, 100])).toBe(5);
  expect(secondsToFullSpeed([100])).toBe(1);
});

describe("the report", () => {
  test("has one table, and names the machine, the disk and the skipped systems", () => {
    const page = markdownOf({ ...circumstances, rows, diskMs: 2, skipped: ["NATS: too old"] });
    expect(page.match(/^\| ---/gm)).toHaveLength(1);
    expect(page).toContain("|  | Redlock | 4,500 (3,000–6,000) /s | 1.0 | 2.0 | 0.10 × |");
    expect(page).toContain("Not measured: NATS: too old.");
    expect(page).toContain("2 × a model, 24 GiB, 2 ms added to each sync; mufakat 1.0.0, etcd 3.4.23.");
  });

  test("has a picture with each system and its median", () => {
    const picture = pictureOf(rows);
    for (const text of [CONNECTION, "450", "Redlock", "4,500"]) expect(picture).toContain(`>${text}</text>`);
  });

  test("in docs/performance.md matches the stored results", async () => {
    const page = await Bun.file(new URL("../../../docs/performance.md", import.meta.url)).text();
    const results = Bun.file(new URL("../../../bench/results/compare.json", import.meta.url));
    expect(page).toBe(withMeasured(page, pageOf((await results.json()) as Comparison)));
  });

  test("replaces only the text between the page's markers", () => {
    const page = (figures: string): string =>
      `# Title\n\n<!-- measured by \`npm run bench:load -- compare --write\` -->\n\n${figures}\n\n<!-- end of what was measured -->\n\nrest\n`;
    expect(withMeasured(page("old"), "new")).toBe(page("new"));
    expect(() => withMeasured("# Title\n", "new")).toThrow("lacks the markers");
  });
});
