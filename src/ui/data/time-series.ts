/** A queue's history of the last hour or day, put together from the buckets of all nodes. */
import type { Caller } from "../../library/client/caller.ts";
import type { Input, Output } from "../../library/client/operations.ts";
import { HISTORY_READ } from "./feed.ts";
import { sum } from "./rates.ts";

type Reply = Output<"jobs.timeSeries">;
type Bucket = Reply["points"][number];
export type Range = NonNullable<Input<"jobs.timeSeries">["range"]>;

/** A bucket that no node has recorded has only its time. */
export type Slot = Partial<Bucket> & Pick<Bucket, "at_ms">;

export interface TimeSeries {
  readonly range: Range;
  readonly stepMs: number;
  /** From the first recorded bucket to the present one. */
  readonly slots: readonly Slot[];
  readonly isBeyondLimit: boolean;
}

const HOUR_MS = 3_600_000;
/** A node that was away for up to this long adds the counts of that time to its next bucket. */
const MAX_CARRY_MS = 90_000;
const COUNTS = ["added", "completed", "failed"] as const;

/** @param range without it, the day, unless the nodes have recorded less than an hour */
export async function readTimeSeries(
  callers: readonly Caller[],
  operation: "jobs.timeSeries" | "queues.timeSeries",
  queue: string,
  range: Range | undefined,
): Promise<TimeSeries> {
  const input = { queue, range: range ?? "day" };
  const ends = await Promise.allSettled(callers.map((caller) => caller.call(operation, input, HISTORY_READ)));
  const replies = ends.flatMap((end) => (end.status === "fulfilled" ? [end.value] : []));
  const failure = ends.find((end) => end.status === "rejected");
  if (replies.length === 0 && failure !== undefined) throw failure.reason;
  const series = mergeReplies(replies, input.range);
  const isYoung = range === undefined && series.slots.length * series.stepMs <= HOUR_MS;
  return isYoung ? readTimeSeries(callers, operation, queue, "hour") : series;
}

/**
 * Takes each bucket from the first node that has all of it. The nodes sample at different moments, so changing between
 * them more often would count some items twice and others never. If no node has all of it, as in a rolling restart,
 * the highest counts are the closest.
 */
export function mergeReplies(replies: readonly Reply[], range: Range): TimeSeries {
  const { step_ms: stepMs = 1, now_ms: nowMs = 0 } = replies[0] ?? {};
  const rangeMs = range === "hour" ? HOUR_MS : 24 * HOUR_MS;
  // A node with a wrong clock must not stretch the axis.
  const times = replies
    .flatMap(({ points }) => points.map((point) => point.at_ms))
    .filter((atMs) => atMs > nowMs - rangeMs && atMs <= nowMs);
  // The present bucket is no gap while it waits for its first sample.
  const lastMs = Math.max(nowMs - stepMs, ...times);
  const slots: Slot[] = [];
  for (let atMs = Math.min(...times); atMs <= lastMs; atMs += stepMs) {
    const buckets = replies.flatMap((reply) => bucketAt(reply, atMs, slots) ?? []);
    slots.push(buckets.find(({ partial }) => !partial) ?? highestOf(buckets) ?? { at_ms: atMs });
  }
  return { range, stepMs, slots, isBeyondLimit: replies.every((reply) => reply.beyond_limit) };
}

/** A node's bucket, without the counts that it may have carried over and that the `earlier` slots already have. */
function bucketAt({ points, step_ms: stepMs }: Reply, atMs: number, earlier: readonly Slot[]): Bucket | undefined {
  const index = points.findIndex((point) => point.at_ms === atMs);
  const [previous, bucket] = [points[index - 1], points[index]];
  if (!bucket?.partial || previous === undefined || atMs - previous.at_ms - stepMs > MAX_CARRY_MS) return bucket;
  const since = earlier.filter((slot) => slot.at_ms >= previous.at_ms);
  const own = { ...bucket };
  for (const name of COUNTS) {
    const missed = sum(since, (slot) => slot[name] ?? 0) - previous[name];
    own[name] = Math.max(0, bucket[name] - Math.max(0, missed));
  }
  return own;
}

function highestOf([first, ...others]: readonly Bucket[]): Bucket | undefined {
  if (first === undefined) return undefined;
  const highest = { ...first };
  for (const name of [...COUNTS, "depth", "oldest_wait_ms"] as const)
    highest[name] = Math.max(first[name], ...others.map((bucket) => bucket[name]));
  return highest;
}
