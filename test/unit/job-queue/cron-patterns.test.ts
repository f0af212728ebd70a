// Job schedulers take the cron spellings of message schedules.
import { describe, expect, test } from "bun:test";
import { defaultRepeatStrategy } from "bullmq";
import { storedSpelling } from "../../../src/node/server/features/queues/schedules/cron-spellings.ts";
import { nextInstantOf } from "../../../src/node/server/features/queues/schedules/next-instant.ts";
import { JsonJobs } from "../../support/jobs/json-jobs.ts";

function tenTimes(next: (afterMs: number) => number | undefined): number[] {
  let atMs = Date.UTC(2027, 0, 5);
  return Array.from({ length: 10 }, () => (atMs = next(atMs)!));
}

describe.each<[string, (jobs: JsonJobs, cron: string) => Promise<unknown>]>([
  ["over HTTP", (jobs, cron) => jobs.call("setScheduler", { scheduler: "s", cron })],
  ["with BullMQ", (jobs, pattern) => jobs.bullmq.queue().upsertJobScheduler("s", { pattern, tz: "UTC" })],
])("a scheduler that is set %s", (_, set) => {
  test("stores a pattern with which plain BullMQ finds the times of the message schedule", async () => {
    await using jobs = new JsonJobs();
    for (const cron of [
      ...["@midnight", "@Daily", "@WEEKDAYS", "0 0 * * fri-sun", "0 0 ? JAN-jun MON-SUN/2", "0 0 * * 0,7"],
      ...["0 0 * * 1-5,3", "0 0 * * sat-sun,0", "0 0 *,15 * MON", "1,,2, * * * *", "*/15,30 0/5,5 * * * *"],
      ...["0 1-24/2 * * *", "0 0 l,1,1 * *", "0 0 * * 5l", "0 0 * * fri#L", "0 0 1 jan,1,jul *"],
    ]) {
      await set(jobs, cron);
      const [job] = await jobs.bullmq.queue().getDelayed();
      const { pattern } = (job!.opts as { repeat: { pattern: string } }).repeat;
      const times = tenTimes((afterMs) => defaultRepeatStrategy(afterMs, { pattern, tz: "UTC" }));
      expect(times, cron).toEqual(tenTimes(nextInstantOf(storedSpelling(cron, ""), "UTC")));
      expect((await jobs.call("schedulers")).schedulers[0].cron).toBe(pattern);
    }
  });

  test("keeps a pattern that BullMQ takes", async () => {
    await using jobs = new JsonJobs();
    await set(jobs, "0/5,7 9-17 * jan mon-fri");
    expect((await jobs.call("schedulers")).schedulers[0].cron).toBe("0/5,7 9-17 * jan mon-fri");
  });

  test.each(["0 0 * * 5-0,1", "61,61 * * * *", "0 0 15W * *", "0 0 * * 8,0", "*/0,1 * * * *"])(
    "refuses %s",
    async (cron) => {
      await using jobs = new JsonJobs();
      expect(await set(jobs, cron).catch((error: unknown) => error)).toBeInstanceOf(Error);
    },
  );
});

test("@every is an interval", async () => {
  await using jobs = new JsonJobs();
  await jobs.call("setScheduler", { scheduler: "s", cron: "@every 1h30m" });
  expect((await jobs.call("schedulers")).schedulers[0].every_ms).toBe(5_400_000);
});
