/**
 * Tests the handling of options that has no counterpart on Redis, and that test/conformance/bullmq/odd-values therefore
 * cannot compare.
 */
import { expect, test } from "bun:test";
import { toGroupLimits } from "../../../src/bullmq/convert.ts";
import { parseOptions } from "../../../src/bullmq/job-options.ts";
import { memoryCluster } from "../../../src/testing/index.ts";
import { BullmqApp, failure, jobs } from "../../support/jobs/bullmq-app.ts";

test("the options of a job of 0.3.0 lose their nulls, and their text stays", () => {
  const stored = '{"jobId":"a:null:b","removeOnFail":{"age":null,"count":9},"repeat":{"limit":null}}';
  expect<object>(parseOptions(stored)).toStrictEqual({ jobId: "a:null:b", removeOnFail: { count: 9 }, repeat: {} });
});

test("one refused job keeps a whole list or flow from being added", async () => {
  await using app = new BullmqApp(memoryCluster());
  const opts = { timestamp: -1 };
  const node = { name: "job", queueName: "mail" };
  const errors = [
    await failure(app.queue().addBulk([...jobs(2), ...jobs(1, opts)])),
    await failure(app.flows().add({ ...node, children: [node, { ...node, opts }] })),
  ];
  for (const { message } of errors)
    expect(message).toBe("A job's timestamp must be in milliseconds since 1970, not -1.");
  expect(app.sent("add")).toEqual([]);
});

test.each<[unknown, number | undefined, number | undefined]>([
  [null, undefined, undefined],
  [undefined, undefined, undefined],
  [0, undefined, undefined],
  [NaN, undefined, undefined],
  [-2, undefined, 1],
  [2.5, 2, 2],
  ["2", 2, 2],
  [Infinity, 2 ** 50, 2 ** 50],
])("a group's limits of %p mean what they meant in 0.3.0", (value, concurrency, max) => {
  const found = toGroupLimits({ concurrency: value as number, limit: { max: value as number, duration: 5 } });
  expect([found?.concurrency, found?.rate?.max]).toEqual([concurrency, max]);
});
