import { describe, expect, test } from "bun:test";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { nextInstantOf } from "../../../../src/node/server/features/queues/schedules/next-instant.ts";
import { variedSeed } from "../../../support/seed.ts";

const MINUTE = 60_000;
const DAY = 1_440 * MINUTE;
/** The span that the model covers on each side of a clock change. */
const AROUND = DAY / 2;
const cases = Number(process.env["MUFAKAT_CRON_CASES"] ?? 500);

/** Covers shifts of an hour and half an hour, shifts at midnight, both hemispheres, and a zone without DST. */
const ZONES = [
  ...["Europe/Berlin", "Europe/London", "Europe/Lisbon", "Europe/Dublin", "America/New_York", "America/Los_Angeles"],
  ...[
    "America/St_Johns",
    "America/Havana",
    "America/Santiago",
    "America/Asuncion",
    "Africa/Cairo",
    "Africa/Casablanca",
  ],
  ...["Asia/Beirut", "Asia/Jerusalem", "Asia/Jakarta", "Australia/Sydney", "Australia/Lord_Howe", "Pacific/Auckland"],
  ...["Pacific/Chatham", "Atlantic/Azores"],
];

/** The local wall-clock time at each minute of real time. */
interface WallClock {
  readonly zone: string;
  readonly startMs: number;
  /** Local time, in minutes since 1970. */
  readonly shown: Int32Array;
}

/** Every minute around each clock change in 2026, computed with `Intl` only. */
function wallClocks(zone: string): WallClock[] {
  const format = new Intl.DateTimeFormat("en-US", { timeZone: zone, timeZoneName: "longOffset", year: "numeric" });
  const offsetAt = (ms: number): number => {
    const [, sign = "+", hours = "0", minutes = "0"] = /GMT(?:([+-])(\d\d):(\d\d))?/.exec(format.format(ms)) ?? [];
    return (sign === "-" ? -1 : 1) * (Number(hours) * 60 + Number(minutes));
  };
  const changes: number[] = [];
  for (let ms = Date.UTC(2026, 0, 5); ms < Date.UTC(2027, 0, 1); ms += DAY) {
    if (offsetAt(ms) === offsetAt(ms + DAY)) continue;
    let changeMs = ms;
    while (offsetAt(changeMs) === offsetAt(ms)) changeMs += MINUTE;
    changes.push(changeMs);
  }
  const starts = (changes.length === 0 ? [Date.UTC(2026, 5, 1)] : changes).map((ms) => ms - AROUND);
  return starts.map((startMs) => {
    const minutes = Array.from({ length: (2 * AROUND) / MINUTE }, (_, i) => startMs + i * MINUTE);
    return { zone, startMs, shown: Int32Array.from(minutes, (ms) => ms / MINUTE + offsetAt(ms)) };
  });
}

/** A minute-by-minute reference model of `nextInstantOf`. */
function expectedInstants(
  { startMs, shown }: WallClock,
  isDue: (hour: number, minute: number) => boolean,
  everyHour: boolean,
): number[] {
  const due = (local: number) => isDue(Math.floor(local / 60) % 24, local % 60);
  const instants: number[] = [];
  let latest = (shown[0] ?? 0) - 1;
  for (const [i, local] of shown.entries()) {
    let fires = (everyHour || local > latest) && due(local);
    if (!everyHour) for (let skipped = latest + 1; skipped < local; skipped++) fires ||= due(skipped);
    if (fires) instants.push(startMs + i * MINUTE);
    latest = Math.max(latest, local);
  }
  return instants;
}

function randomList(random: Prng, below: number): number[] {
  return [...new Set(Array.from({ length: 1 + random.int(5) }, () => random.int(below)))];
}

describe("the instants of a cron expression", () => {
  test(`match a minute-by-minute model around each clock change, in ${cases} cases`, () => {
    const clocks = ZONES.flatMap(wallClocks);
    expect(clocks.length).toBeGreaterThan(ZONES.length);
    const random = new Prng(variedSeed(13));
    for (let i = 0; i < cases; i++) {
      const clock = random.pick(clocks);
      const minutes = random.chance(0.03) ? undefined : randomList(random, 60);
      const hours = random.chance(0.25) ? undefined : randomList(random, random.chance(0.5) ? 5 : 24);
      const isDue = (hour: number, minute: number) =>
        (minutes?.includes(minute) ?? true) && (hours?.includes(hour) ?? true);
      const cron = `${minutes?.join() ?? "*"} ${hours?.join() ?? "*"} * * *`;
      const expected = expectedInstants(clock, isDue, hours === undefined);
      const next = nextInstantOf(cron, clock.zone);
      const endMs = clock.startMs + clock.shown.length * MINUTE;
      const found: number[] = [];
      for (let ms = next(clock.startMs - 1); ms !== undefined && ms < endMs; ms = next(ms)) found.push(ms);
      expect({ cron, zone: clock.zone, instants: found.map(shownUtc) }).toEqual({
        cron,
        zone: clock.zone,
        instants: expected.map(shownUtc),
      });
    }
  });

  const between = (cron: string, zone: string, from: string, to: string): string[] => {
    const next = nextInstantOf(cron, zone);
    const found: string[] = [];
    for (let ms = next(Date.parse(from)); ms !== undefined && ms < Date.parse(to); ms = next(ms))
      found.push(shownUtc(ms));
    return found;
  };

  test("keep each of several listed times when clocks go forward and back", () => {
    const spring = ["2026-03-28T12:00Z", "2026-03-29T22:00Z"] as const;
    const autumn = ["2026-10-24T13:00Z", "2026-10-25T23:00Z"] as const;
    expect(between("30 2,14 * * *", "Europe/Berlin", ...spring)).toEqual(["03-28T13:30", "03-29T01:00", "03-29T12:30"]);
    expect(between("30 2,14 * * *", "Europe/Berlin", ...autumn)).toEqual(["10-25T00:30", "10-25T13:30"]);
    expect(between("0,30 2 * * *", "Europe/Berlin", ...spring)).toEqual(["03-29T01:00"]);
    expect(between("0,30 2 * * *", "Europe/Berlin", ...autumn)).toEqual(["10-25T00:00", "10-25T00:30"]);
  });

  test("follow real time with an asterisk for the hours", () => {
    expect(between("30 * * * *", "Europe/Berlin", "2026-10-24T23:00Z", "2026-10-25T03:00Z")).toHaveLength(4);
    expect(between("@hourly", "Europe/Berlin", "2026-10-24T22:59Z", "2026-10-25T03:00Z")).toHaveLength(4);
  });

  test("are found years ahead, and never for a date that does not exist", () => {
    expect(nextInstantOf("0 12 29 2 *", "Europe/Berlin")(Date.UTC(2026, 0))).toBe(Date.UTC(2028, 1, 29, 11));
    expect(nextInstantOf("0 12 30 2 *", "Europe/Berlin")(Date.UTC(2026, 0))).toBeUndefined();
  });
});

function shownUtc(ms: number): string {
  return new Date(ms).toISOString().slice(5, 16);
}

test.each([
  ["Europe/Berlin", "2026-03-28"],
  ["Europe/Berlin", "2026-10-24"],
  ["America/St_Johns", "2026-03-07"],
  ["Australia/Lord_Howe", "2026-04-03"],
  ["Pacific/Apia", "2011-12-29"],
  ["UTC", "2026-01-01"],
  ["-05:30", "2026-01-01"],
])("a schedule in %s from %s fires at the same instants without Temporal", (zone, from) => {
  const instants = (): number[][] =>
    ["30 2 * * *", "45 * * * *", "0,30 1,2 * * 0", "0 0 1 * *"].map((cron) => {
      const next = nextInstantOf(cron, zone);
      let atMs = Date.parse(from);
      return Array.from({ length: 50 }, () => (atMs = next(atMs)!));
    });
  const expected = instants();
  const builtIn = Temporal;
  using restoration = new DisposableStack();
  restoration.defer(() => void Object.assign(globalThis, { Temporal: builtIn }));
  Reflect.deleteProperty(globalThis, "Temporal");
  expect(instants()).toEqual(expected);
});
