import { expect, test } from "bun:test";
import { registeredHarness } from "../../../support/engine/ingress-harness.ts";

test("a large operation without an outcome is proposed again later than a small one", () => {
  const harness = registeredHarness();
  harness.submit("x".repeat(1_000_000));
  harness.pump();
  harness.pass(3_500);
  expect(harness.proposed).toHaveLength(2);
  harness.pass(1_000);
  expect(harness.proposed).toHaveLength(3);
});
