/** Tests the cron spellings of BullMQ (cron-parser) and Kubernetes (robfig/cron). */
import { describe, expect, test } from "bun:test";
import { defaultRepeatStrategy } from "bullmq";
import bullmqPackage from "bullmq/package.json" with { type: "json" };
import { Cron } from "croner";
import packageJson from "../../../package.json" with { type: "json" };
import { Prng } from "../../../src/core/kernel/prng.ts";
import { nextInstantOf } from "../../../src/node/server/features/queues/schedules/next-instant.ts";
import { QueueSurface } from "../../support/queues/queue-surface.ts";
import { variedSeed } from "../../support/seed.ts";

/** Sets a schedule. @returns the stored expression, or the refusal, which begins with the field's name */
async function outcomeOf(cron: string, fields: object = {}, name = "s", surface = new QueueSurface()): Promise<string> {
  const { status, body } = await surface.ask("PUT", `/queue/x/schedules/${name}`, { cron, data: 1, ...fields });
  if (status !== 200) return body.error.message;
  return (await surface.queues.schedules("x")).find(({ id }) => id === name)?.cron ?? "";
}

/** The parser as released nodes call it. */
function releasedParser(cron: string): Cron {
  return new Cron(cron, { timezone: "UTC", paused: true, mode: "5-or-6-parts" });
}

// A new version of croner must not change these.
test.each([
  ["1-60/2 * * * *", "2027-01-05T00:01Z"],
  ["0 1-24/2 * * *", "2027-01-05T01:00Z"],
  ["0 0 *,15 * MON", "2027-01-06T00:00Z"],
  ["0 0 1 * *,1", "2027-01-06T00:00Z"],
  ["0 0 * * SUN-SUN", "2027-01-06T00:00Z"],
])("the stored expression %s keeps its meaning", (cron, next) => {
  expect(nextInstantOf(cron, "UTC")(Date.parse("2027-01-05T00:00Z"))).toBe(Date.parse(next));
});

test("job schedulers use BullMQ's version of cron-parser", () => {
  expect(packageJson.devDependencies["cron-parser"]).toBe(bullmqPackage.dependencies["cron-parser"]);
});

describe("a cron expression", () => {
  test.each([
    ["0/5 * * * *", "0-59/5 * * * *"],
    ["7/20 0/5 * * * *", "7-59/20 0-59/5 * * * *"],
    ["0 1/6,2 2/10 feb/3 *", "0 1-23/6,2 2-31/10 feb-12/3 *"],
    ["0 0 * * 0/2", "0 0 * * 0-6/2"],
    ["0 0 * * TUE/2", "0 0 * * TUE-6/2"],
    ["0 0 * * 7/2", "0 0 * * 7"],
    // Only `*` follows the clock through a repeated hour.
    ["0 0/1 * * *", "0 * * * *"],
    ["*/90 3-9/25 ?/40 * *", "0 3 1 * *"],
    ["1,,2, * * * *", "1,2 * * * *"],
    ["@secondly", "* * * * * *"],
    ["@minutely", "* * * * *"],
    ["@weekdays", "0 0 * * 1-5"],
    ["@weekends", "0 0 * * 0,6"],
    ["@every 1h30m", "@every 5400s"],
    ["@every 1.5s", "@every 1.5s"],
  ])("such as %s is stored as %s", async (cron, stored) => {
    expect(await outcomeOf(cron)).toBe(stored);
  });

  test.each([
    "*/5  * * * *",
    "*/60 */24 */31 */12 */7",
    "0 0-23/1 * * *",
    "0 0 ? JAN-jun MON-SUN",
    "0 0 L * *",
    "0 0 15W * *",
    "0 0 * * 5L",
    "0 0 * * THU#2",
    "0 0 1 * +MON",
    "@midnight",
    "@Daily",
  ])("that released nodes take, such as %s, is stored unchanged", async (cron) => {
    expect(await outcomeOf(cron)).toBe(cron);
  });

  test.each([
    ["0 0 * * 1/2", /Sunday.*1-6\/2.*1-7\/2/],
    ["CRON_TZ=Asia/Jakarta 0 3 * * *", /`zone`/],
    ["TZ=UTC @daily", /`zone`/],
    ["60/5 * * * *", /60/],
    ["60/90 * * * *", /60/],
    ["0 0 L/2 * *", /L\/2/],
    ["9-3/90 * * * *", /9-3/],
    ["0/0 * * * *", /stepping/],
    [", * * * *", /empty/],
    ["H(9-3) * * * *", /H\(9-3\)/],
    ["H(0-60) * * * *", /H\(0-60\)/],
    ["H/0 * * * *", /H\/0/],
    ["@every 100ms", /from 0.5/],
    ["@every 366d", /from 0.5/],
    ["@every 5", /1h30m/],
    ["@constructor", /not a cron expression/],
    [`${"1/2,".repeat(50)}1 * * * *`, /256 bytes/],
  ])("such as %s is refused with the cause", async (cron, cause) => {
    const outcome = await outcomeOf(cron);
    expect(outcome).toStartWith("cron: ");
    expect(outcome).toMatch(cause);
  });

  test("that is an interval takes no zone", async () => {
    expect(await outcomeOf("@every 5m", { zone: "Asia/Jakarta" })).toStartWith("zone: ");
  });

  test("with H gets values that differ between schedules, and stay when it is set again", async () => {
    const cron = "H/15 H(9-17) H * H(1-5)/2";
    const names = Array.from({ length: 30 }, (_, index) => `s${index}`);
    const stored = await Promise.all(names.map((name) => outcomeOf(cron, {}, name)));
    for (const each of stored) expect(each).toMatch(/^(\d|1[0-4])-59\/15 (9|1[0-7]) ([1-9]|1\d|2[0-8]) \* [12]-5\/2$/);
    expect(new Set(stored).size).toBeGreaterThan(20);
    expect(await outcomeOf(cron, {}, "s0")).toBe(stored[0] ?? "");
  });

  test("fires on released nodes when it does in BullMQ", async () => {
    const random = new Prng(variedSeed(16));
    const item = (min: number, max: number): string => {
      const from = min + random.int(max - min + 1);
      const step = 1 + random.int(random.chance(0.2) ? 100 : 6);
      return random.pick([`${from}`, `${from}/${step}`, `${from}-${max}/${step}`, `*/${step}`]);
    };
    const field = (min: number, max: number): string => (random.chance(0.3) ? random.pick(["*", "?"]) : item(min, max));
    const surface = new QueueSurface();
    for (let i = 0; i < 150; i++) {
      const cron = [field(0, 59), field(0, 23), field(1, 28), field(1, 12), field(0, 6)].join(" ");
      const stored = await outcomeOf(cron, {}, "s", surface);
      if (stored.includes("Sunday")) continue;
      const fromMs = Date.UTC(2027, 0) + random.int(365 * 1_440) * 60_000;
      const expectedMs = defaultRepeatStrategy(fromMs, { pattern: cron, tz: "UTC" });
      expect(releasedParser(stored).nextRun(new Date(fromMs))?.getTime(), cron).toBe(expectedMs);
    }
  });
});
