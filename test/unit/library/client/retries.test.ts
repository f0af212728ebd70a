import { expect, test } from "bun:test";
import { MufakatError } from "../../../../src/library/client/errors.ts";
import { Retries } from "../../../../src/library/client/retries.ts";

test.each(["no_leader", "feature_level"] as const)(
  "a node that has refused with %s is not asked again if its answer would miss the deadline",
  (code) => {
    const [node, refusal] = [{}, new MufakatError(code, "refused", { status: 503, retryable: true })];
    const retries = new Retries(refusal, "harmless", 15_000, 15_000);
    retries.record(refusal, node, 200);
    expect([14_700, 14_965].map((elapsedMs) => retries.mayTry(node, elapsedMs))).toEqual([true, false]);
    expect(retries.failure()).toMatchObject({ code, outcome: "definite" });
  },
);
