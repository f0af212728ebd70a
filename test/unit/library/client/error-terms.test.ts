/** An error names what the user wrote: an option and its unit, or with `call` the API's own field. */
import { afterAll, expect, test } from "bun:test";
import { inClientTerms } from "../../../../src/library/client/field-names.ts";
import type { MufakatError } from "../../../../src/library/client/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";

const cluster = memoryCluster();
afterAll(() => cluster.close());

const LONG = "x".repeat(5_000);
const queue = cluster.queue("q");
const jobs = cluster.jobQueue("j");
const failure = (call: Promise<unknown>): Promise<MufakatError> =>
  call.catch((error: unknown) => error) as Promise<MufakatError>;

test.each<[string, () => Promise<unknown>]>([
  [
    "dedupeWindowMs: must be a number of milliseconds from 0 to 86400000",
    () => queue.configure({ dedupeWindowMs: 1e9 }),
  ],
  ["visibilityMs: must be a number of milliseconds from 100 to", () => queue.configure({ visibilityMs: 1 })],
  ["; maxBackoffMs: must be", () => queue.configure({ visibilityMs: 1, maxBackoffMs: -1 })],
  ["expiresMs: must be longer than `delayMs`", () => queue.publish(1, { delayMs: 5_000, expiresMs: 1_000 })],
  [
    "everyMs: cannot be combined with `cron`",
    () => queue.schedule("s", { everyMs: 1_000, cron: "* * * * *", data: 1 }),
  ],
  ["maxBytes: must be an integer", () => cluster.topic("t").configure({ maxBytes: 1 })],
  ["backoff.delayMs: must be a number of milliseconds", () => jobs.add("n", {}, { backoff: { delayMs: -1 } })],
  ["`count` or `ageMs`", () => jobs.add("n", {}, { removeOnFail: { ageMs: -1 } })],
  [
    "endAtMs: must be in the future, and after `startAtMs`",
    () => jobs.setScheduler("s", { everyMs: 1, endAtMs: 2e11 }),
  ],
  ["dedupeId: must be text", () => cluster.store("s").transaction({ dedupeId: LONG }).set("k", 1).commit()],
  ["ifVersion: must be", () => cluster.cache("k").set(1, { ifVersion: "!" })],
  [
    "dedupe_window: must be a decimal number of seconds",
    () => cluster.call("queues.configure", { queue: "q", dedupe_window: 1e6 }),
  ],
])("an error says %p", async (words, call) => {
  expect((await failure(call())).message).toContain(words);
});

test("a remedy names the option", async () => {
  const { ids } = await jobs.addFlow({ name: "parent", data: {}, children: [{ name: "child", data: {} }] });
  expect((await failure(jobs.remove(ids[1]!))).message).toContain("confirm with letParentRun");
});

test("the details keep the API's fields", async () => {
  expect((await failure(queue.configure({ dedupeWindowMs: 1e9 }))).details).toMatchObject({
    fields: [{ field: "dedupe_window" }],
  });
});

test.each([
  'The job queue "max_bytes" has no job "a \\" dedupe_id".',
  "Run `mufakat queue purge` on stale_attempt.",
  "ttl: a name",
])("%p stays as it is", (message) => expect(inClientTerms(message, undefined)).toBe(message));

test("a single publish names no list", async () => {
  expect((await failure(queue.publish(1, { priority: 99 }))).message).toStartWith("priority: must be");
  expect((await failure(cluster.topic("t").publish(1, { key: LONG }))).message).toStartWith("key: must be");
});
