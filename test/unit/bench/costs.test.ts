import { expect, test } from "bun:test";
import { compareTurns, CPU_FIGURE } from "../../../bench/load/report/changes.ts";
import { recordCircumstances } from "../../../bench/load/report/circumstances.ts";
import { risenText } from "../../../bench/load/report/costs.ts";

const turns = (cpuSeconds: number[]) =>
  cpuSeconds.map((each) => ({ value: 1, operations: 1_000, cpuSeconds: each, residentMiB: 1 }));

function verdict(workloads: Record<string, number[]>): string {
  const changes = Object.entries(workloads)
    .flatMap(([name, after]) => compareTurns(name, "/s", turns([1, 2, 1]), turns(after)))
    .filter(({ figure }) => figure === CPU_FIGURE);
  const text = risenText({ ...recordCircumstances({}, { diskMs: 0 }), changes, skipped: [] }, "0.3.0");
  return text.slice(text.lastIndexOf("|") + 1).trim();
}

test("only the workloads whose median ratio exceeds 1.05 are named", () => {
  expect(verdict({ dearer: [1.08, 2.16, 0.5], noisy: [1, 2, 3], within: [1.04, 2.08, 1.04] })).toBe(
    "These take more than 5 % more processor time per operation than in 0.3.0:\n\n- dearer: 8 % more, in 3 rounds",
  );
  expect(verdict({ cheaper: [0.5, 1, 0.5] })).toStartWith("No workload takes more");
});
