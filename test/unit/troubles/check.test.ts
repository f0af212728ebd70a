import { expect, test } from "bun:test";
import { limits } from "../../../src/core/kernel/limits.ts";
import { checkJobQueues } from "../../../src/troubles/check.ts";
import { type Call, listJobQueues } from "../../../src/troubles/listings.ts";
import { NO_OBSTACLES } from "../../../src/troubles/obstacles.ts";
import { Rest } from "../../../src/ui/data/rest.ts";

/** Checks job queues that each have a waiting parent. */
function checkFlows(queues: number, figures: object, browse: () => Promise<unknown>) {
  const idle = { waiting: 0, active: 0, failed: 0, oldest_waiting_ms: 0, waiting_children: 1 };
  const rows = Array.from({ length: queues }, (_, at) => ({ queue: `bull:q${at}`, ...idle, ...figures }));
  const call = (async (name) => (name === "jobs.list" ? { queues: rows } : browse())) as Call;
  return checkJobQueues({ call, obstacles: NO_OBSTACLES, mayRead: () => true });
}

test.each([0, 3])("a check admits the %d queues whose flows it has not read", async (further) => {
  const { uninspected } = await checkFlows(limits.maxInspected + further, {}, async () => ({ jobs: [] }));
  expect(uninspected).toBe(further);
});

test("a check keeps the troubles of its listing when a further read fails", async () => {
  const checked = await checkFlows(1, { failed: 1 }, () => Promise.reject(new Error("timed out")));
  expect(checked).toMatchObject({ troubles: [{ kind: "failed" }], uninspected: 1 });
});

test("the page rests for each page of a long listing", async () => {
  let nowMs = 0;
  const rest = new Rest(() => nowMs);
  const call = (async () => ({ queues: [], next: (nowMs += 100) < 1_000 ? "more" : undefined })) as Call;
  await listJobQueues(rest.byPage(call));
  rest.step();
  expect(rest.ms).toBe(20_000);
});

test("a read that has waited out an outage is repeated soon", () => {
  let nowMs = 0;
  const rest = new Rest(() => nowMs);
  nowMs = 9_000;
  rest.step();
  expect(rest.ms).toBe(5_000);
});
