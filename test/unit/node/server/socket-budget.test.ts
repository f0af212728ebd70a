import { expect, test } from "bun:test";
import { SocketBudget } from "../../../../src/node/server/plumbing/dispatch/socket-budget.ts";

function budgetOf(limit: number, open = 0) {
  const warnings: string[] = [];
  const ignore = () => {};
  const log = {
    debug: ignore,
    info: ignore,
    error: ignore,
    warn: (_: object, text: string) => void warnings.push(text),
  };
  return { budget: new SocketBudget(limit, () => open, "node1", log), warnings };
}

test.each([
  [1_024, 768, 896],
  [65_536, 64_512, 65_024],
])("of %d descriptors, waits get %d and connections %d", (limit, waits, connections) => {
  const { budget } = budgetOf(limit);
  expect(budget.refusalOfWait(waits - 1, "a")).toBeUndefined();
  expect(budget.refusalOfConnection(connections - 1)).toBeUndefined();
  expect(budget.isShort).toBe(false);
  expect(budget.refusalOfWait(waits, "b")?.details).toEqual({ limit: "spareDescriptors", nodes: ["node1"] });
  expect(budget.refusalOfConnection(connections)?.details.limit).toBe("spareDescriptors");
  expect(budget.isShort).toBe(true);
});

test("idle sockets count too, where the system tells", () => {
  expect(budgetOf(1_024, 800).budget.refusalOfWait(10, "new")).toBeDefined();
});

test("a client may wait again on its socket, and many refusals make one warning", () => {
  const { budget, warnings } = budgetOf(1_024);
  budget.refusalOfWait(0, "worker");
  for (let port = 0; port < 5_000; port++) expect(budget.refusalOfWait(800, `flood ${port}`)).toBeDefined();
  expect(budget.refusalOfWait(800, "worker")).toBeUndefined();
  expect(warnings).toEqual([expect.stringContaining("1024 file descriptors")]);
});
