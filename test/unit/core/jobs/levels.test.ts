// What the same commands do before and after an upgrade has finished.
import { expect, test } from "bun:test";
import { jobReceipt } from "../../../../src/core/jobs/log-commands.ts";
import { BASE_LEVEL, FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { decode } from "../../../../src/core/machine/variants.ts";
import { bytes, finishOf, newJob, TestTable, WALL_MS } from "../../../support/jobs/test-table.ts";
import { Harness } from "../queue/harness.ts";

test.each([
  [BASE_LEVEL, undefined],
  [FEATURE_LEVEL, "gone"],
])("at level %d, the retry of a cancelled job leaves the deferred failure %p", (level, deferredFailure) => {
  const table = new TestTable({}, level);
  table.add(newJob("a"));
  table.claim(1);
  table.run({ type: "cancel", queue: "q", id: "a", reason: "gone" });
  const failure = { failedReason: bytes("aborted"), stacktrace: undefined };
  table.run({ type: "requeue", queue: "q", id: "a", token: "t", ...failure, wallMs: WALL_MS, lifo: false });
  expect(table.job("a")?.deferredFailure).toBe(deferredFailure as string);
});

test.each([
  [BASE_LEVEL, "failed", ["low", "high", "plain"]],
  [BASE_LEVEL, "delayed", ["low", "high", "plain"]],
  [FEATURE_LEVEL, "failed", ["plain", "high", "low"]],
  [FEATURE_LEVEL, "delayed", ["plain", "high", "low"]],
] as const)("at level %d, a sweep lets %s jobs run in the order %j", (level, state, order) => {
  const table = new TestTable({}, level);
  for (const [id, priority] of Object.entries({ low: 9, high: 1, plain: 0 })) {
    table.add(newJob(id, { priority, delayMs: state === "delayed" ? 5_000 : 0 }));
    for (const claimed of table.claim(1)) table.run(finishOf(claimed, { state: "failed" }));
  }
  const whole = { untilMs: undefined, limit: undefined, cursor: undefined };
  table.run({ type: "sweep", queue: "q", action: "retry", state, ...whole });
  expect(table.claim(3)).toEqual([...order]);
});

const addRequest = (...jobs: ReturnType<typeof newJob>[]) =>
  ({
    type: "jobs",
    prefix: "bull",
    commands: [{ type: "add", wallMs: WALL_MS, jobs }],
    request: { fingerprint: 1, memo: "" },
  }) as const;

test.each([
  [BASE_LEVEL, { type: "added", jobs: [{ id: "a" }, { id: "a" }] }],
  [FEATURE_LEVEL, { type: "accepted", ids: ["a", "a"], duplicates: [1] }],
])("at level %d, an add of the JSON API with a duplicate returns %j", (level, expected) => {
  const reply = new Harness(limits, 1, level).ask(addRequest(newJob("a"), newJob("a")));
  expect(decode(jobReceipt, (reply as { bytes: Uint8Array }).bytes).result).toMatchObject(expected);
});
