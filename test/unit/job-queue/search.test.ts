// Listings, searches and bulk actions through the API (rule J11).
import { describe, expect, test } from "bun:test";
import { JsonJobs } from "../../support/jobs/json-jobs.ts";

type Fields = Record<string, unknown>;

async function idsOf(jobs: JsonJobs, verb: string, input: Fields): Promise<string[]> {
  const ids: string[] = [];
  for (let after: string | undefined; ;) {
    const page = await jobs.call(verb, { ...input, after });
    ids.push(...page.jobs.map(({ id }: { id: string }) => id));
    if ((after = page.next) === undefined) return ids;
  }
}

async function actOnAll(jobs: JsonJobs, verb: string, input: Fields, between = async () => {}) {
  const total = { count: 0, skipped: 0 };
  for (let after: string | undefined; ; await between()) {
    const reply = await jobs.call(verb, { ...input, after });
    total.count += reply.count;
    total.skipped += reply.skipped;
    if ((after = reply.next) === undefined) return total;
  }
}

/** Fails every waiting job with the reason in its data. */
async function failAll(jobs: JsonJobs): Promise<void> {
  for (let claimed; (claimed = (await jobs.call("claim", { max: 100 })).jobs).length > 0;) {
    await Promise.all(claimed.map(({ id, token, data }: Fields) => jobs.call("fail", { id, token, reason: data })));
  }
}

test("each condition selects its jobs", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("add", { id: "a", name: "send", data: { customer: { id: 7 }, to: "Ani@example.com" } });
  await jobs.call("fail", { ...(await jobs.take()), reason: "Mailbox full" });
  await jobs.cluster.advance(60_000);
  const middleMs = jobs.cluster.now();
  await jobs.call("add", { id: "b", name: "send", data: { customer: { id: 77 } }, priority: 2 });
  await jobs.call("add", { id: "c", name: "bill", data: { customer: { id: "7" } }, delay: 600 });
  const cases: [Fields, string[]][] = [
    [{}, ["a", "b", "c"]],
    [{ id: "b" }, ["b"]],
    [{ id: "b", state: "failed" }, []],
    [{ state: "waiting" }, ["b"]],
    [{ name: "send" }, ["a", "b"]],
    [{ text: "ani@EXAMPLE" }, ["a"]],
    [{ field: "customer.id", value: 7 }, ["a", "c"]],
    [{ field: "customer.id", value: 7, state: "delayed" }, ["c"]],
    [{ anywhere: "ani@EXAMPLE" }, ["a"]],
    [{ anywhere: "mailbox" }, ["a"]],
    [{ anywhere: "BILL" }, ["c"]],
    [{ anywhere: "b" }, ["a", "b", "c"]],
    [{ anywhere: "b", name: "send", order: "newest" }, ["a", "b"]],
    [{ anywhere: "b", state: "delayed" }, ["c"]],
    [{ error: "mailbox" }, ["a"]],
    [{ error_group: "Mailbox" }, []],
    [{ since_ms: middleMs }, ["b", "c"]],
    [{ until_ms: middleMs - 1_000, text: "customer" }, ["a"]],
  ];
  for (const [filter, expected] of cases) {
    expect((await idsOf(jobs, "search", { ...filter, limit: 1 })).sort(), JSON.stringify(filter)).toEqual(expected);
  }
});

test("a listing has waiting jobs in the order of their start, and finished ones latest first", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("addBatch", { jobs: [{}, {}, { priority: 5 }, { priority: 1 }, {}] });
  await jobs.call("complete", await jobs.take());
  await jobs.call("complete", await jobs.take());
  expect(await idsOf(jobs, "browse", { limit: 2 })).toEqual(["5", "4", "3", "2", "1"]);
});

test("a group of errors has the times of its first and last failure", async () => {
  await using jobs = new JsonJobs();
  const times: number[] = [];
  for (let count = 0; count < 3; count++) {
    const { id } = await jobs.call("add", { data: "Timeout" });
    await failAll(jobs);
    times.push((await jobs.call("get", { id })).finished_at_ms);
    await jobs.cluster.advance(60_000);
  }
  expect((await jobs.call("errors")).groups).toMatchObject([{ first_at_ms: times[0], last_at_ms: times[2] }]);
});

test("a search reads no other queue", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("add", { queue: "secret", data: "ani" });
  expect(await jobs.call("search", { text: "ani" })).toEqual({ queue: "bull:mail", jobs: [], scanned: 0 });
});

describe("among thousands of failures", () => {
  const reasonOf = (at: number): string =>
    ["Timeout", `Timeout for user${at}@example.com`, `HTTP 500\nat ${at}`][at % 3]!;
  async function failed(): Promise<JsonJobs> {
    const jobs = new JsonJobs();
    for (let from = 0; from < 3_300; from += 825) {
      await jobs.call("addBatch", { jobs: Array.from({ length: 825 }, (_, at) => ({ data: reasonOf(from + at) })) });
    }
    await failAll(jobs);
    return jobs;
  }

  test("the errors are grouped, a dry run changes nothing, and one group is retried", async () => {
    await using jobs = await failed();
    const counts = new Map<string, number>();
    for (let after: string | undefined, isFirst = true; isFirst || after !== undefined; isFirst = false) {
      const page = await jobs.call("errors", { after });
      for (const { error, count } of page.groups) counts.set(error, (counts.get(error) ?? 0) + count);
      after = page.next;
    }
    expect(Object.fromEntries(counts)).toEqual({ Timeout: 1_100, "Timeout for <email>": 1_100, "HTTP 500": 1_100 });
    expect((await actOnAll(jobs, "retryMatches", { error_group: "Timeout", dry_run: true })).count).toBe(1_100);
    expect(await idsOf(jobs, "browse", { state: "waiting" })).toEqual([]);
    expect((await actOnAll(jobs, "retryMatches", { error_group: "Timeout" })).count).toBe(1_100);
    const waiting = await idsOf(jobs, "browse", { state: "waiting", limit: 1_000 });
    expect(new Set(waiting.map((id) => reasonOf(Number(id) - 1)))).toEqual(new Set(["Timeout"]));
  });

  test("a job that fails again during a bulk retry is not retried twice", async () => {
    await using jobs = await failed();
    expect((await actOnAll(jobs, "retryMatches", { text: "timeout" }, () => failAll(jobs))).count).toBe(2_200);
  });
});

test("a bulk removal spares running jobs and a scheduler's next, as its dry run says", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("addBatch", {
    jobs: [{ data: "ani" }, { data: "ani" }, { data: "ani", delay: 60 }, { data: "budi" }],
  });
  await jobs.take();
  const { next_job: next } = await jobs.call("setScheduler", { scheduler: "s", cron: "0 0 1 1 *", data: "ani" });
  expect(await actOnAll(jobs, "removeMatches", { text: "ani", dry_run: true })).toEqual({ count: 2, skipped: 2 });
  expect(await actOnAll(jobs, "removeMatches", { text: "ani" })).toEqual({ count: 2, skipped: 2 });
  expect(await idsOf(jobs, "browse", {})).toEqual([next, "4", "1"]);
});

test("a bulk removal by error takes only failed jobs, unless it names another state", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("addBatch", {
    jobs: [{ data: "Timeout" }, { data: "Timeout", attempts: 2, backoff: { delay: 60 } }],
  });
  await failAll(jobs);
  await jobs.call("removeMatches", { error: "timeout" });
  expect(await idsOf(jobs, "browse", {})).toEqual(["2"]);
  expect((await jobs.call("removeMatches", { error: "timeout", state: "delayed" })).count).toBe(1);
});
