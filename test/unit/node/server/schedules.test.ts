import { describe, expect, test } from "bun:test";
import { limitReached } from "../../../../src/core/machine/types.ts";
import type { ShardCommand } from "../../../../src/core/shard/commands.ts";
import { intervalText } from "../../../../src/core/queue/intervals.ts";
import type { ShardResult } from "../../../../src/core/shard/results.ts";
import type { ScheduleState } from "../../../../src/core/queue/views.ts";
import { dueInstant } from "../../../../src/node/server/features/queues/schedules/due-instant.ts";
import { nextInstantOf } from "../../../../src/node/server/features/queues/schedules/next-instant.ts";
import { ScheduleFirer } from "../../../../src/node/server/features/queues/embedded/schedule-firer.ts";
import { message } from "../../core/queue/harness.ts";

const at = (text: string): number => Date.parse(text);

describe("the instant that is due", () => {
  test("is the latest past instant, however many were missed", () => {
    const everySecond = nextInstantOf("* * * * * *", "UTC");
    expect(dueInstant(everySecond, at("2026-01-01T00:00:00Z"), at("2026-03-01T00:00:00.500Z"))).toBe(
      at("2026-03-01T00:00:00Z"),
    );
    const nightly = nextInstantOf("0 3 * * *", "Asia/Jakarta");
    // 03:00 in that zone is 20:00 UTC on the previous day.
    expect(dueInstant(nightly, at("2026-01-01T00:00:00Z"), at("2026-01-05T21:00:00Z"))).toBe(
      at("2026-01-05T20:00:00Z"),
    );
    expect(dueInstant(nightly, at("2026-01-05T20:00:00Z"), at("2026-01-06T19:59:59Z"))).toBeUndefined();
    const yearly = nextInstantOf("0 0 1 1 *", "UTC");
    expect(dueInstant(yearly, at("2020-06-01T00:00:00Z"), at("2026-06-01T00:00:00Z"))).toBe(at("2026-01-01T00:00:00Z"));
  });

  test("occurs once when clocks go back, and is not skipped when they go forward", () => {
    const night = nextInstantOf("30 2 * * *", "Europe/Berlin");
    const days = (from: string, to: string): number => {
      let found = 0;
      for (let ms = night(at(from)); ms !== undefined && ms < at(to); ms = night(ms)) found += 1;
      return found;
    };
    expect(days("2026-10-24T12:00:00Z", "2026-10-26T12:00:00Z")).toBe(2);
    expect(days("2026-03-28T12:00:00Z", "2026-03-30T12:00:00Z")).toBe(2);
  });
});

describe("schedules fire", () => {
  const { dedupeId: _, ...tick } = message("tick");

  function firer(missed: "once" | "skip", cron = "* * * * *") {
    const state = {
      schedule: { id: "s", cron, zone: "UTC", missed, message: tick },
      setAtMs: 0,
      firedAtMs: 0,
    };
    const fired: ShardCommand[] = [];
    const answers: (() => ShardResult)[] = [];
    const warned: string[] = [];
    let leads = true;
    const shard = {
      machine: {
        queues: {
          *allSchedules() {
            yield { queue: "q", schedules: [state as ScheduleState] };
          },
        },
      },
      client: {
        submit: async (command: ShardCommand): Promise<ShardResult> => {
          fired.push(command);
          return (answers.shift() ?? (() => ({ type: "counted", count: 1 }) as const))();
        },
        readBarrier: async () => 1,
        close: () => {},
      },
      leads: () => leads,
    };
    const log = { info: () => {}, warn: (_facts: object, text: string) => void warned.push(text), error: () => {} };
    const made = new ScheduleFirer([shard], log as never);
    const look = async (ms: number): Promise<void> => {
      made.tick(ms);
      await Promise.resolve();
      await Promise.resolve();
    };
    const instants = () => fired.map((command) => (command.type === "fireSchedule" ? command.instantMs : 0));
    return { made, look, instants, fired, answers, warned, state, follow: () => (leads = false) };
  }

  test("from a calendar that the node forgets once it no longer fires them", async () => {
    const { made, look, follow } = firer("once");
    await look(1_000);
    expect(made["known"].size).toBe(1);
    follow();
    await look(2_000);
    expect(made["known"].size).toBe(0);
  });

  test("each instant once, on the shards that this node leads", async () => {
    const { look, instants, follow } = firer("once");
    for (const ms of [59_000, 60_000, 60_250, 119_999, 120_100]) await look(ms);
    expect(instants()).toEqual([60_000, 120_000]);
    follow();
    await look(300_000);
    expect(instants()).toHaveLength(2);
  });

  test("less and less often while their queue has no room, with one warning", async () => {
    const { look, instants, answers, warned } = firer("once");
    for (let n = 0; n < 9; n++) answers.push(() => limitReached("queueMaxMessages"));
    for (let ms = 60_000; ms < 70_000; ms += 250) await look(ms);
    expect([instants().length, warned.length]).toEqual([8, 1]);
    for (let ms = 70_000; ms < 110_000; ms += 250) await look(ms);
    expect(instants()).toEqual(Array(10).fill(60_000));
  });

  test("at the multiples of an interval, however late the last one fired", async () => {
    const { look, instants } = firer("once", intervalText(1_001));
    for (const ms of [1_000, 1_900, 2_001, 2_002, 3_250]) await look(ms);
    expect(instants()).toEqual([1_001, 2_002, 3_003]);
  });

  test("the missed instants of an interval once or not at all", async () => {
    const [once, skip] = [firer("once", intervalText(45_000)), firer("skip", intervalText(45_000))];
    for (const { look } of [once, skip]) for (const ms of [470_000, 470_250, 495_000]) await look(ms);
    expect([once.instants(), skip.instants()]).toEqual([[450_000, 495_000], [495_000]]);
  });

  test("no earlier than the time that the firer announces", async () => {
    const { made, look, follow } = firer("skip");
    const announced: number[] = [];
    for (const ms of [1_000, 60_000, 60_250, 150_000]) announced.push(await look(ms).then(() => made.dueAtMs));
    expect(announced).toEqual([60_000, Infinity, 120_000, 180_000]);
    follow();
    await look(160_000);
    expect(made.dueAtMs).toBe(Infinity);
  });

  test("again after a failure, which is logged", async () => {
    const { look, instants, answers, warned } = firer("once");
    answers.push(() => {
      throw new Error("no leader");
    });
    answers.push(() => ({ type: "error", code: "limit", limit: "maxMessages" }));
    for (const ms of [60_000, 60_250, 60_500, 60_750]) await look(ms);
    expect(instants()).toEqual([60_000, 60_000, 60_000]);
    expect(warned).toEqual([expect.stringContaining("could not fire"), expect.stringContaining("is full")]);
  });

  test("missed instants once or not at all, as configured", async () => {
    const [once, skip] = [firer("once"), firer("skip")];
    for (const { look } of [once, skip]) for (const ms of [1_000_000, 1_000_250, 1_020_010]) await look(ms);
    expect(once.instants()).toEqual([960_000, 1_020_000]);
    expect(skip.instants()).toEqual([1_020_000]);
  });

  test("after a clock was an hour ahead, once the log has the corrected time", async () => {
    const { look, instants, warned, state, fired } = firer("once");
    Object.assign(state, { setAtMs: 0, firedAtMs: 3_660_000 });
    await look(60_500);
    expect(fired).toEqual([
      { type: "correctSchedule", queue: "q", id: "s", firedAtMs: 3_660_000, lastMs: 60_000, wallMs: 60_500 },
    ]);
    expect(warned).toHaveLength(1);
    Object.assign(state, { firedAtMs: 60_000 });
    for (const ms of [61_000, 119_999, 120_000]) await look(ms);
    expect(instants().slice(1)).toEqual([120_000]);
  });

  test("after this node's clock was ahead, and never twice for a skew of seconds", async () => {
    const { look, instants, state } = firer("once");
    for (const ms of [7_200_000, 7_199_000, 7_200_100]) await look(ms);
    expect(instants()).toEqual([7_200_000]);
    // Another leader with a correct clock fires the schedule.
    Object.assign(state, { firedAtMs: 60_000 });
    for (const ms of [61_000, 120_000]) await look(ms);
    expect(instants()).toEqual([7_200_000, 120_000]);
  });

  test("no instant that an earlier leader has fired", async () => {
    const { look, instants, state } = firer("once");
    Object.assign(state, { firedAtMs: 120_000 });
    for (const ms of [120_100, 179_000, 180_000]) await look(ms);
    expect(instants()).toEqual([180_000]);
  });
});
