import { describe, expect, test } from "bun:test";
import { byzantineFaults, byzantineQuorum } from "../../../../src/core/pbft/quorum.ts";
import { Validators } from "../../../../src/core/pbft/validators.ts";

describe("byzantineQuorum", () => {
  test.each([
    [3, 2],
    [4, 3],
    [5, 4],
    [6, 4],
    [7, 5],
    [8, 6],
    [9, 6],
    [10, 7],
  ])("of %i nodes is %i", (nodes, quorum) => {
    expect(byzantineQuorum(nodes)).toBe(quorum);
  });

  // Rule P1.
  test("any two quorums share an honest node, f silent nodes never stop one, and it is the smallest such number", () => {
    for (let nodes = 1; nodes <= 100; nodes++) {
      const quorum = byzantineQuorum(nodes);
      const faults = byzantineFaults(nodes);
      expect(2 * quorum - nodes).toBeGreaterThan(faults);
      expect(2 * (quorum - 1) - nodes).toBeLessThanOrEqual(faults);
      expect(quorum).toBeLessThanOrEqual(nodes - faults);
    }
  });

  test("three nodes tolerate no Byzantine fault", () => {
    expect(byzantineFaults(3)).toBe(0);
  });
});

describe("the primary", () => {
  test("depends only on the view, not on convictions (rule P2)", () => {
    const validators = new Validators(4);
    expect([0, 1, 2, 3, 4, 5].map((view) => validators.primary(view))).toEqual([0, 1, 2, 3, 0, 1]);
  });
});
