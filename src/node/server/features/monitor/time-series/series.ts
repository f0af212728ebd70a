/*
 * The history of all queues of one kind. Every node samples the replicated totals at the same wall times, and adds
 * their increases to *buckets*: a minute long for the last hour, and five minutes for the last day. A failover
 * therefore loses no counts. A bucket has a row only for the queues that were not idle.
 */
import type { TimeSeriesReply } from "../../../../../api/time-series.ts";

export const SAMPLE_MS = 15_000;
/**
 * The most sampling intervals across which the counters' increases are still counted. After a longer outage the
 * increases would show as a false peak, so they are dropped.
 */
const MAX_CARRIED_SAMPLES = 6;

/** Extra buckets to keep per range, because each restart splits a bucket in two. */
const SPARE_BUCKETS = 20;

export const RANGES = {
  hour: { stepMs: 60_000, lengthMs: 3_600_000 },
  day: { stepMs: 300_000, lengthMs: 86_400_000 },
} as const;
export type Range = keyof typeof RANGES;

/**
 * The first three values are counters: lifetime totals in a sample, and increases in a bucket. The last two are gauges,
 * of which a bucket keeps the maximum.
 */
export type Row = [added: number, completed: number, failed: number, depth: number, oldestWaitMs: number];
export const ROW_LENGTH = 5;
const COUNTS = 3;

export interface Sample {
  readonly rows: ReadonlyMap<string, Row>;
  /** The name of the last sampled queue, if the listing was truncated because the cluster has more. */
  readonly cutAt: string | undefined;
}

export interface TimedSample extends Sample {
  readonly wallMs: number;
}

export interface Bucket {
  readonly atMs: number;
  /** Whether the bucket has all its samples, and no counts carried over from an earlier bucket. */
  readonly isWhole: boolean;
  readonly cutAt: string | undefined;
  readonly names: readonly string[];
  /** A `Row` for each name. */
  readonly values: Float32Array;
}

type Point = TimeSeriesReply["points"][number];

export class Series {
  private readonly ranges: Readonly<Record<Range, Buckets>>;
  private previous: (TimedSample & { readonly isOnTime: boolean }) | undefined;

  constructor(onClosed: (range: Range, bucket: Bucket) => void) {
    this.ranges = { hour: new Buckets("hour", onClosed), day: new Buckets("day", onClosed) };
  }

  get lastSample(): TimedSample | undefined {
    return this.previous;
  }

  /** Continues from the last sample of the node's previous process, so that a restart loses no counts. */
  resume(sample: TimedSample): void {
    this.previous = { ...sample, isOnTime: false };
  }

  /** The queues that the previous sample had and `sample` lacks. */
  missingFrom(sample: Sample): string[] {
    return [...(this.previous?.rows.keys() ?? [])].filter((name) => !sample.rows.has(name) && !isBeyond(name, sample));
  }

  /**
   * @param isOnTime true for a regular sample, taken at a multiple of {@link SAMPLE_MS}; false for a process's first or
   * last sample
   */
  record(sample: Sample, wallMs: number, isOnTime: boolean): void {
    const { previous } = this;
    const tick = Math.floor(wallMs / SAMPLE_MS);
    const ticks = tick - Math.floor((previous?.wallMs ?? -Infinity) / SAMPLE_MS);
    const before = ticks >= 0 && ticks <= MAX_CARRIED_SAMPLES ? previous : undefined;
    this.previous = { ...sample, wallMs, isOnTime };
    const changes = { rows: changesBetween(before, sample), cutAt: sample.cutAt };
    const isRegular = ticks === 1 && isOnTime && before?.isOnTime === true;
    // A sample taken at the start of a bucket measures the interval before it, so count it in the previous bucket.
    const atMs = isOnTime && before !== undefined && ticks > 0 ? tick * SAMPLE_MS - 1 : wallMs;
    for (const buckets of Object.values(this.ranges)) buckets.add(changes, atMs, isRegular);
  }

  restore(range: Range, bucket: Bucket): void {
    this.ranges[range].keep(bucket);
  }

  close(): void {
    for (const buckets of Object.values(this.ranges)) buckets.close();
  }

  read(queue: string, range: Range, nowMs: number): Pick<TimeSeriesReply, "step_ms" | "points" | "beyond_limit"> {
    return {
      step_ms: RANGES[range].stepMs,
      points: this.ranges[range].read(queue, nowMs),
      beyond_limit: isBeyond(queue, this.previous),
    };
  }
}

/**
 * Each queue's change between two samples, omitting rows that are all 0. A queue without an earlier sample gets only
 * its gauges.
 */
function changesBetween(before: Sample | undefined, now: Sample): Map<string, Row> {
  const changes = new Map<string, Row>();
  for (const [name, row] of now.rows) {
    const old = before === undefined || isBeyond(name, before) ? row : before.rows.get(name);
    // Totals fall if the queue was deleted and has been created again.
    const isNew = old === undefined || row.some((value, at) => at < COUNTS && value < (old[at] as number));
    const change = isNew ? row : (row.map((value, at) => (at < COUNTS ? value - (old[at] as number) : value)) as Row);
    if (change.some((value) => value > 0)) changes.set(name, change);
  }
  return changes;
}

function isBeyond(queue: string, covered: Pick<Sample, "cutAt"> | undefined): boolean {
  return covered?.cutAt !== undefined && queue > covered.cutAt;
}

function combine(a: Row | undefined, b: Row): Row {
  if (a === undefined) return b;
  return [a[0] + b[0], a[1] + b[1], a[2] + b[2], Math.max(a[3], b[3]), Math.max(a[4], b[4])];
}

interface OpenBucket {
  readonly atMs: number;
  readonly rows: Map<string, Row>;
  regularSamples: number;
  cutAt: string | undefined;
}

/** The buckets of one range. After a restart or a step of the clock, several can have the same time. */
class Buckets {
  private closed: Bucket[] = [];
  private open: OpenBucket | undefined;
  /**
   * The queue names in the last bucket. Buckets share these strings, which would otherwise take more memory than the
   * values.
   */
  private names = new Map<string, string>();

  constructor(
    private readonly range: Range,
    private readonly onClosed: (range: Range, bucket: Bucket) => void,
  ) {}

  add({ rows, cutAt }: Sample, wallMs: number, isRegular: boolean): void {
    const { stepMs } = RANGES[this.range];
    const atMs = wallMs - (wallMs % stepMs);
    if (this.open?.atMs !== atMs) this.close();
    const open = (this.open ??= { atMs, rows: new Map(), regularSamples: 0, cutAt });
    for (const [name, row] of rows) open.rows.set(name, combine(open.rows.get(name), row));
    if (isRegular) open.regularSamples += 1;
    if (cutAt !== undefined && !isBeyond(cutAt, open)) open.cutAt = cutAt;
  }

  close(): void {
    const bucket = this.packOpen();
    this.open = undefined;
    if (bucket !== undefined) this.onClosed(this.range, this.keep(bucket));
  }

  keep(bucket: Bucket): Bucket {
    const names = bucket.names.map((name) => this.names.get(name) ?? name);
    this.names = new Map(names.map((name) => [name, name]));
    const kept = { ...bucket, names };
    // Prune by count. Pruning by time would let one wrong reading of the clock erase all buckets.
    const { lengthMs, stepMs } = RANGES[this.range];
    this.closed = [...this.closed.slice(-lengthMs / stepMs - SPARE_BUCKETS), kept];
    return kept;
  }

  read(queue: string, nowMs: number): Point[] {
    const { lengthMs } = RANGES[this.range];
    const found = new Map<number, { readonly row: Row; readonly isWhole: boolean }>();
    const open = this.packOpen();
    for (const bucket of open === undefined ? this.closed : [...this.closed, open]) {
      const { atMs, names, values, isWhole } = bucket;
      if (atMs <= nowMs - lengthMs || atMs > nowMs || isBeyond(queue, bucket)) continue;
      const start = names.indexOf(queue) * ROW_LENGTH;
      const row = Array.from({ length: ROW_LENGTH }, (_, at) => (start < 0 ? 0 : (values[start + at] ?? 0))) as Row;
      const known = found.get(atMs);
      found.set(atMs, { row: combine(known?.row, row), isWhole: isWhole && known === undefined });
    }
    const points = Array.from(found, ([atMs, { row, isWhole }]): Point => {
      const [added, completed, failed, depth, oldestMs] = row;
      return {
        at_ms: atMs,
        added,
        completed,
        failed,
        depth,
        oldest_wait_ms: oldestMs,
        ...(!isWhole && { partial: true }),
      };
    });
    return points.sort((a, b) => a.at_ms - b.at_ms);
  }

  private packOpen(): Bucket | undefined {
    if (this.open === undefined) return undefined;
    const { atMs, rows, regularSamples, cutAt } = this.open;
    const isWhole = regularSamples === RANGES[this.range].stepMs / SAMPLE_MS;
    return { atMs, isWhole, cutAt, names: [...rows.keys()], values: Float32Array.from([...rows.values()].flat()) };
  }
}
