import { expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { SlowClients } from "../../../../src/node/server/features/cache/slow-clients.ts";

test("a node keeps only the latest slow clients, and counts their repeats", () => {
  let nowMs = 0;
  const slow = new SlowClients({ monotonicMs: () => nowMs });
  for (; nowMs < 100; nowMs++) {
    slow.add("regular");
    slow.add(`once-${nowMs}`);
  }
  expect(slow.latestFirst()).toHaveLength(limits.overviewRows);
  expect(slow.latestFirst().slice(0, 2)).toEqual([
    { client: "once-99", times: 1, age_ms: 1 },
    { client: "regular", times: 100, age_ms: 1 },
  ]);
});
