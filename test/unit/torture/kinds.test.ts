import { expect, test } from "bun:test";
import { Prng } from "../../../src/core/kernel/prng.ts";
import { drawScenario } from "../../torture/workload/kinds.ts";
import { sqsConsumers, sqsSenders } from "../../torture/workload/sqs/scenarios.ts";

test("a load with few scenarios gets as many rounds as one with many", () => {
  const prng = new Prng(1);
  const drawn = Array.from({ length: 2_000 }, () => drawScenario(["locks", "jobs", "sqs"], prng));
  expect(drawn).not.toContain(undefined);
  expect(drawn.filter((kind) => kind === sqsSenders || kind === sqsConsumers).length / 2_000).toBeCloseTo(0.5, 1);
});

test("loads that bring their own clients have no scenario", () => {
  expect(drawScenario(["jobs", "push"], new Prng(1))).toBeUndefined();
});
