// The outcomes of jobs that were removed when they finished.
import { describe, expect, spyOn, test } from "bun:test";
import { limits } from "../../../src/core/kernel/limits.ts";
import { Events } from "../../../src/core/rows/events.ts";
import { JsonJobs } from "../../support/jobs/json-jobs.ts";

interface Added {
  readonly id: string;
  readonly after: string;
}

/** Runs jobs whose results are their ids. */
async function run(jobs: JsonJobs, count: number): Promise<Added[]> {
  const added: Added[] = await Promise.all(
    Array.from({ length: count }, () => jobs.call("add", { remove_on_complete: true })),
  );
  for (let left = count; left > 0;) {
    const claimed: { id: string; token: string }[] = (await jobs.call("claim", { max: 100 })).jobs;
    await Promise.all(claimed.map(({ id, token }) => jobs.call("complete", { id, token, result: id })));
    left -= claimed.length;
  }
  return added.map(({ id, after }) => ({ id, after }));
}

type Read = (added: Added) => Promise<void>;

const inTurn = async (all: Added[], read: Read): Promise<void> => {
  for (const each of all) await read(each);
};

describe("reading many outcomes", () => {
  test.each<[string, (all: Added[], read: Read) => Promise<unknown>]>([
    ["at once", (all, read) => Promise.all(all.map(read))],
    ["in turn", inTurn],
    ["backwards", (all, read) => inTurn(all.toReversed(), read)],
  ])("%s reads each event at most twice, in bounded steps", async (_, readAll) => {
    await using jobs = new JsonJobs();
    const count = 300;
    // An earlier job makes all cursors differ from 0.
    await run(jobs, 1);
    const added = await run(jobs, count);
    using after = spyOn(Events.prototype, "after");
    await readAll(added, async (each) => expect((await jobs.call("get", { ...each })).result).toBe(each.id));
    const steps = after.mock.results.map(({ value }) => (value as unknown[]).length);
    expect(Math.max(...steps)).toBeLessThanOrEqual(limits.maxJobsPerStep);
    // A job has four events, and its end is read once more.
    expect(steps.reduce((sum, step) => sum + step)).toBeLessThanOrEqual(count * (2 * 4 + 1) + 10);
  });
});

test("each run of a reused id has its own outcome", async () => {
  await using jobs = new JsonJobs();
  const cursors: string[] = [];
  for (const result of [0, 1, 2]) {
    cursors.push((await jobs.call("add", { id: "report", remove_on_complete: true })).after);
    await jobs.call("complete", { ...(await jobs.take()), result });
  }
  for (const at of [1, 2, 0]) expect((await jobs.call("get", { id: "report", after: cursors[at] })).result).toBe(at);
});

test("an outcome is gone with its event", async () => {
  await using jobs = new JsonJobs();
  const [first] = await run(jobs, 1);
  await jobs.call("get", { ...first });
  await jobs.bullmq.queue().obliterate();
  await jobs.call("add", { id: "other" });
  expect(await jobs.call("get", { ...first }).catch(({ code }) => code)).toBe("not_found");
});
