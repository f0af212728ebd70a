import type { Circumstances } from "../compare/comparison.ts";
import { circumstances as circumstancesLine, type Figure, figureTable, range, table } from "../compare/markdown.ts";
import type { Summary } from "../samples.ts";
import type { CacheRow } from "./contenders.ts";
import type { Outages } from "./kills.ts";
import type { MemoryUse } from "./memory.ts";

export interface MixRate {
  readonly row: CacheRow;
  readonly size: number;
  readonly perSecond: Summary;
  readonly p50Ms: Summary;
  /**
   * CPU time per operation, summed over the server processes. Unlike the rate, it is not limited by the load generator.
   */
  readonly cpuMicros: Summary;
  readonly stale: number;
  readonly reads: number;
  /** mufakat's rate divided by this row's, per round. */
  readonly ratio: Summary | undefined;
}

export interface CacheComparison extends Circumstances {
  readonly hits: { readonly ours: Summary; readonly constant: Summary; readonly ratio: Summary };
  readonly latenciesMs: Readonly<Record<"firstTouch" | "ownLine" | "sharedByTwo", Summary>>;
  readonly mixes: readonly MixRate[];
  readonly hitRatio: { readonly ours: number; readonly plainLru: number };
  readonly memory: MemoryUse;
  readonly outages: Outages;
}

/** Compares the measurements with the cache's targets. */
function figuresOf({ hits, latenciesMs, mixes, hitRatio, memory, outages }: CacheComparison): Figure[] {
  const figure = (what: string, target: string, measured: number, met: boolean): Figure => ({
    what,
    target,
    measured,
    met,
  });
  const rivals = mixes.filter(({ row }) => row === "Redis GET, auto-pipelining");
  const stale = mixes.filter(({ row }) => row === "mufakat").reduce((sum, mix) => sum + mix.stale, 0);
  const roundMs = latenciesMs.sharedByTwo.median - latenciesMs.ownLine.median;
  return [
    figure("local hits / a constant route of the same size", "≥ 0.9", hits.ratio.median, hits.ratio.median >= 0.9),
    ...rivals.map(({ size, ratio }) =>
      figure(
        `95/5 over ${size}: ours / Redis GET, auto-pipelining`,
        "≥ 1.5",
        ratio?.median ?? 0,
        (ratio?.median ?? 0) >= 1.5,
      ),
    ),
    figure("stale reads from mufakat", "0", stale, stale === 0),
    figure("extra latency of a write to a line with two sharers, ms", "< 1", roundMs, roundMs < 1),
    figure(
      "hit ratio / plain LRU",
      "≥ 0.95",
      hitRatio.ours / hitRatio.plainLru,
      hitRatio.ours >= 0.95 * hitRatio.plainLru,
    ),
    figure("resident bytes per stored byte, 1 kB values", "≤ 1.5", memory.perByte, memory.perByte <= 1.5),
    figure("kill -9 of an owner: time until its keys are writable, s", "< 3", ...within(outages.ownedMs, 3)),
    figure("kill -9 of a home: time until its keys are writable, s", "< 3", ...within(outages.homedMs, 3)),
    figure("kill -9: longest wait for any other key, s", "< 0.5", ...within(outages.othersMs, 0.5)),
  ];
}

/** Checks the worst sample against the bound. */
function within({ max }: Summary, boundSeconds: number): [measured: number, met: boolean] {
  return [max / 1_000, max / 1_000 < boundSeconds];
}

/** Formats the comparison as Markdown. */
export function cacheMarkdownOf(comparison: CacheComparison): string {
  const { hits, latenciesMs, mixes, hitRatio, memory, outages } = comparison;
  const steps = table(
    ["", "measured"],
    [
      ["local hits/s, 64 outstanding", range(hits.ours, 0)],
      ["a Hono route that returns a constant of the same size, /s", range(hits.constant, 0)],
      ["first read of a line owned by another node, ms", range(latenciesMs.firstTouch, 2)],
      ["write to a locally owned line, ms", range(latenciesMs.ownLine, 2)],
      ["write to a line that two others share, ms", range(latenciesMs.sharedByTwo, 2)],
      ["resident bytes per byte counted against `--cache-mib`", memory.perCountedByte.toFixed(2)],
      ["kill -9 of an owner until its keys are written again, ms", range(outages.ownedMs, 0)],
      ["kill -9 of a home until its keys are written again, ms", range(outages.homedMs, 0)],
      ["longest wait for any other key meanwhile, ms", range(outages.othersMs, 0)],
      [
        "hit ratio with room for a tenth of the keys",
        `${hitRatio.ours.toFixed(3)} (plain LRU: ${hitRatio.plainLru.toFixed(3)})`,
      ],
    ],
  );
  const rows = mixes.map(({ row, size, perSecond, p50Ms, cpuMicros, stale, reads, ratio }) => [
    ...[String(size), row, range(perSecond, 0), p50Ms.median.toFixed(2), cpuMicros.median.toFixed(0)],
    ...[`${stale} of ${reads.toLocaleString("en-US")}`, ratio?.median.toFixed(2) ?? ""],
  ]);
  const mix = table(
    [
      "processes",
      "95 reads to 5 writes",
      "operations/s",
      "p50 ms",
      "CPU µs per operation",
      "stale reads",
      "ours / this",
    ],
    rows,
  );
  return [figureTable(figuresOf(comparison)), circumstancesLine(comparison), steps, mix].join("\n\n");
}
