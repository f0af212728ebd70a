/** A queue's history of the last hour or day, put together from the buckets of all nodes. */
import type { Caller } from "../../library/client/caller.ts";
import type { Input, Output } from "../../library/client/operations.ts";
import { HISTORY_READ } from "./feed.ts";
import { sum } from "./rates.ts";

type Reply = Output<"jobs.timeSeries">;
type Bucket = Reply["points"][number];
export type Range = NonNullable<Input<"jobs.timeSeries">["range"]>;

/** One interval of the chart. If no node has recorded a bucket for it, only `at_ms` is set. */
export type Slot = Partial<Bucket> & Pick<Bucket, "at_ms">;

export interface TimeSeries {
  readonly range: Range;
  readonly stepMs: number;
  /** From the first recorded bucket to the present one. */
  readonly slots: readonly Slot[];
  readonly isBeyondLimit: boolean;
}

const HOUR_MS = 3_600_000;
/** A node that has missed samples for up to this long adds the counts of that gap to its next bucket. */
const MAX_CARRY_MS = 90_000;
const COUNTS = ["added", "completed", "failed"] as const;

/** @param range if omitted, the last day, or the last hour if the nodes have recorded less than an hour */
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
 * Merges the nodes' series. Each bucket comes from the first node that has recorded it completely. The nodes sample at
 * different moments, so switching between nodes more often would count some items twice and miss others. If no node has
 * the complete bucket, as in a rolling restart, the highest counts are the best estimate.
 */
export function mergeReplies(replies: readonly Reply[], range: Range): TimeSeries {
  const { step_ms: stepMs = 1, now_ms: nowMs = 0 } = replies[0] ?? {};
  const rangeMs = range === "hour" ? HOUR_MS : 24 * HOUR_MS;
  // A node with a wrong clock must not stretch the axis.
  const times = replies
    .flatMap(({ points }) => points.map((point) => point.at_ms))
    .filter((atMs) => atMs > nowMs - rangeMs && atMs <= nowMs);
  // The current bucket may not have its first sample yet. Leave it out in that case, so that it is not drawn as a gap.
  const lastMs = Math.max(nowMs - stepMs, ...times);
  const slots: Slot[] = [];
  for (let atMs = Math.min(...times); atMs <= lastMs; atMs += stepMs) {
    const buckets = replies.flatMap((reply) => bucketAt(reply, atMs, slots) ?? []);
    slots.push(buckets.find(({ partial }) => !partial) ?? highestOf(buckets) ?? { at_ms: atMs });
  }
  return { range, stepMs, slots, isBeyondLimit: replies.every((reply) => reply.beyond_limit) };
}

/**
 * Returns a node's bucket at a time. After a gap, the node may have added the counts that it missed to this bucket, so
 * the counts that the `earlier` slots already have from other nodes are subtracted.
 */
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
