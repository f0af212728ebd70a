import { describe, expect, jest, test } from "bun:test";
import { appendFileSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { messageQueues, Sampler } from "../../../src/node/server/features/monitor/time-series/sampler.ts";
import { SeriesFiles } from "../../../src/node/server/features/monitor/time-series/series-files.ts";
import { type Row, SAMPLE_MS, Series } from "../../../src/node/server/features/monitor/time-series/series.ts";

const START_MS = 1_800_000_000_000;
const HOUR_TICKS = 3_600_000 / SAMPLE_MS;
const timeOf = (tick: number): number => START_MS + tick * SAMPLE_MS + 50;

/** Samples a queue that gets 10 items between two samples. */
function feed(series: Series, from: number, to: number, rowOf = (tick: number): Row => [10 * tick, 0, 0, tick, 0]) {
  for (let tick = from; tick <= to; tick++) {
    series.record(
      { rows: new Map([["q", rowOf(tick)]]), cutAt: undefined },
      timeOf(tick),
      series.lastSample !== undefined,
    );
  }
}

const newSeries = (): Series => new Series(() => {});
const minutes = (series: Series, tick: number, queue = "q") => series.read(queue, "hour", timeOf(tick)).points;

describe("a series", () => {
  test("adds up the counts of a step, and keeps its highest depth", () => {
    const series = newSeries();
    feed(series, 0, 9);
    expect(minutes(series, 9)).toEqual([
      { at_ms: START_MS, added: 40, completed: 0, failed: 0, depth: 4, oldest_wait_ms: 0, partial: true },
      { at_ms: START_MS + 60_000, added: 40, completed: 0, failed: 0, depth: 8, oldest_wait_ms: 0 },
      { at_ms: START_MS + 120_000, added: 10, completed: 0, failed: 0, depth: 9, oldest_wait_ms: 0, partial: true },
    ]);
  });

  test("keeps an hour of minutes, and a day of five minutes", () => {
    const series = newSeries();
    const last = 30 * HOUR_TICKS + 1;
    feed(series, 0, last);
    expect(minutes(series, last)).toHaveLength(60);
    const { points } = series.read("q", "day", timeOf(last));
    expect(points).toHaveLength(288);
    expect(new Set(points.slice(0, -1).map(({ added }) => added))).toEqual(new Set([200]));
  });

  test("loses no count in a failover, and marks the steps that it has shifted", () => {
    const series = newSeries();
    feed(series, 0, 7);
    feed(series, 9, 16);
    expect(minutes(series, 16).map(({ added }) => added)).toEqual([40, 30, 50, 40]);
    expect(minutes(series, 16).map(({ partial }) => partial)).toEqual([true, true, true, undefined]);
  });

  test("has a gap for a long outage, and no peak after it", () => {
    const series = newSeries();
    feed(series, 0, 4);
    feed(series, 40, 44);
    expect(minutes(series, 44)).toMatchObject([
      { at_ms: START_MS, added: 40 },
      { at_ms: START_MS + 600_000, added: 40 },
    ]);
  });

  test("outlasts a sample with a wrong clock", () => {
    const series = newSeries();
    feed(series, 0, 40);
    feed(series, 72 * HOUR_TICKS, 72 * HOUR_TICKS);
    feed(series, 42, 44);
    expect(minutes(series, 44)).toHaveLength(11);
  });

  test("counts a queue from 0 if it is new, or was created again", () => {
    const series = newSeries();
    series.record({ rows: new Map(), cutAt: undefined }, timeOf(0), false);
    feed(series, 1, 1, () => [500, 0, 0, 0, 0]);
    feed(series, 2, 2, () => [7, 0, 0, 0, 0]);
    expect(minutes(series, 2)[0]?.added).toBe(507);
  });

  test("has no points for a queue beyond the limit, and no peak when it comes within", () => {
    const series = newSeries();
    series.record({ rows: new Map(), cutAt: "p" }, timeOf(3), false);
    expect(series.read("q", "hour", timeOf(3))).toMatchObject({ points: [], beyond_limit: true });
    feed(series, 5, 6, () => [9_000, 0, 0, 0, 0]);
    expect(minutes(series, 6)).toMatchObject([{ added: 0 }]);
  });
});

test("a queue that an outage hides from the listing does not come back as a peak", async () => {
  jest.useFakeTimers({ now: START_MS });
  const sampler = new Sampler(messageQueues, undefined);
  try {
    const queue = { queue: "q", published: 5_000_000, acked: 0, nacked: 0, timed_out: 0, ready: 0 };
    let isHidden = false;
    const run = async ({ name }: { name: string }) => {
      if (name === "queues.stats") throw new Error("store_unavailable");
      return { queues: isHidden ? [] : [{ ...queue, published: (queue.published += 10) }] };
    };
    sampler.start(run as never);
    for (isHidden of [false, false, true, true, false]) {
      jest.advanceTimersToNextTimer();
      for (let turn = 0; turn < 50; turn++) await Promise.resolve();
    }
    expect(sampler.series.read("q", "day", Date.now()).points).toMatchObject([{ added: 20, partial: true }]);
  } finally {
    await sampler.stop();
    jest.useRealTimers();
  }
});

describe("the files of a series", () => {
  function open(directory: string, warnings: string[] = []) {
    const files = new SeriesFiles(directory, "jobs", { warn: (_, message) => void warnings.push(message) });
    const series = new Series((range, bucket) => void files.append(range, bucket));
    const stop = (): Promise<void> => (series.close(), files.keepLast(series.lastSample!));
    return { series, loaded: files.load(series), stop };
  }
  function scratch() {
    const path = mkdtempSync(join(tmpdir(), "mufakat-history-"));
    return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true }) };
  }

  test("give a restarted node its day, despite a torn line, and do not pile up", async () => {
    using directory = scratch();
    const before = open(directory.path);
    const last = 40 * HOUR_TICKS + 2;
    feed(before.series, 0, last);
    await before.stop();
    const names = readdirSync(join(directory.path, "history")).filter((name) => name.endsWith(".jsonl"));
    expect(names).toHaveLength(10);
    for (const name of names) appendFileSync(join(directory.path, "history", name), '\n{"format":1,"at');
    const after = open(directory.path);
    await after.loaded;
    expect(after.series.read("q", "day", timeOf(last))).toEqual(before.series.read("q", "day", timeOf(last)));
  });

  test("let a restarted node count what happened while it was down, and only once", async () => {
    using directory = scratch();
    const before = open(directory.path);
    feed(before.series, 0, 2);
    await before.stop();
    const after = open(directory.path);
    await after.loaded;
    feed(after.series, 5, 6);
    expect(after.series.read("q", "day", timeOf(6)).points).toMatchObject([{ added: 60, partial: true }]);
    const afterCrash = open(directory.path);
    await afterCrash.loaded;
    expect(afterCrash.series.lastSample).toBeUndefined();
  });

  test("warn once if they cannot be written", async () => {
    using directory = scratch();
    writeFileSync(join(directory.path, "history"), "");
    const warnings: string[] = [];
    const { stop, series } = open(directory.path, warnings);
    feed(series, 0, 20);
    await stop();
    expect(warnings).toHaveLength(1);
    expect(minutes(series, 20)).toHaveLength(5);
  });
});
