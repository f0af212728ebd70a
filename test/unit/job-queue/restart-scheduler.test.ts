import { describe, expect, test } from "bun:test";
import { JsonJobs } from "../../support/jobs/json-jobs.ts";

const DAY_MS = 86_400_000;

async function runNow(jobs: JsonJobs): Promise<string> {
  const [{ id }] = (await jobs.call("browse", { state: "delayed" })).jobs;
  await jobs.call("promote", { id });
  await jobs.call("complete", await jobs.take());
  return id;
}

describe.each<[string, (jobs: JsonJobs, removes: boolean) => Promise<unknown>]>([
  [
    "over HTTP",
    (jobs, removes) =>
      jobs.call("setScheduler", {
        scheduler: "s",
        cron: "0 6 * * *",
        data: 7,
        attempts: 4,
        remove_on_complete: removes,
      }),
  ],
  [
    "with BullMQ",
    (jobs, removes) =>
      jobs.bullmq
        .queue()
        .upsertJobScheduler(
          "s",
          { pattern: "0 6 * * *" },
          { data: 7, opts: { attempts: 4, removeOnComplete: removes } },
        ),
  ],
])("a scheduler that was set %s", (_, set) => {
  test.each([false, true])("goes on after a restart, if its last job's removal is %p", async (isRemoved) => {
    await using jobs = new JsonJobs();
    await set(jobs, false);
    // The jobs of the second and third day exist, so the scheduler stops when the first day's job runs again.
    const first = await runNow(jobs);
    await runNow(jobs);
    await runNow(jobs);
    await jobs.call("removeScheduler", { scheduler: "s" });
    await jobs.call("remove", { id: first });
    await set(jobs, isRemoved);
    await runNow(jobs);
    expect((await jobs.call("stats")).delayed).toBe(0);

    const nextMs = Number(first.split(":").at(-1)) + 3 * DAY_MS;
    expect(await jobs.call("restartScheduler", { scheduler: "s" })).toMatchObject({
      restarted: true,
      next_at_ms: nextMs,
    });
    expect(await jobs.call("restartScheduler", { scheduler: "s" })).toMatchObject({ restarted: false });
    expect((await jobs.call("browse", { state: "delayed" })).jobs).toMatchObject([{ data: 7, attempts: 4 }]);
    await runNow(jobs);
    expect((await jobs.call("schedulers")).schedulers[0].next_at_ms).toBe(nextMs + DAY_MS);
  });
});

test("a scheduler that has reached its limit is not restarted", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("setScheduler", { scheduler: "s", every: 60, limit: 1 });
  await jobs.call("complete", await jobs.take());
  const refusal = await jobs.call("restartScheduler", { scheduler: "s" }).catch((error: unknown) => error);
  expect(refusal).toMatchObject({ code: "wrong_job_state" });
});

test("a scheduler with an interval passes over the times that were run early", async () => {
  await using jobs = new JsonJobs();
  const startMs = Date.now() + DAY_MS;
  const set = () => jobs.call("setScheduler", { scheduler: "s", every: 86_400, start_at_ms: startMs });
  await set();
  const first = await runNow(jobs);
  await runNow(jobs);
  await jobs.call("removeScheduler", { scheduler: "s" });
  await jobs.call("remove", { id: first });
  await set();
  await runNow(jobs);
  const reply = await jobs.call("restartScheduler", { scheduler: "s" });
  expect(reply).toMatchObject({ restarted: true, next_at_ms: startMs + 2 * DAY_MS });
});

test("a scheduler whose overdue job has another id than its time stays as it is", async () => {
  await using jobs = new JsonJobs();
  const set = () => jobs.call("setScheduler", { scheduler: "s", cron: "0 6 * * *" });
  await set();
  await runNow(jobs);
  await set();
  await jobs.cluster.advance(2 * DAY_MS);
  expect(await jobs.call("restartScheduler", { scheduler: "s" })).toMatchObject({ restarted: false });
});

test("a scheduler with its application's own strategy is not restarted", async () => {
  await using jobs = new JsonJobs();
  const queue = jobs.bullmq.queue("mail", "bull", { settings: { repeatStrategy: (ms: number) => ms + DAY_MS } });
  await queue.upsertJobScheduler("s", { pattern: "0 6 * * *" });
  const refusal = await jobs.call("restartScheduler", { scheduler: "s" }).catch((error: unknown) => error);
  expect(refusal).toMatchObject({ code: "wrong_job_state" });
});
