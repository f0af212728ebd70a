import { useMemo } from "preact/hooks";
import type { Input, Output } from "../../library/client/operations.ts";
import { limits } from "../../core/kernel/limits.ts";
import { type QueueRates, queueRatesBetween } from "../../core/kernel/rates.ts";
import { HISTORY_READ } from "./feed.ts";
import { type Reading, useReading, useView } from "./hooks.ts";
import { type Member, TICK_MS } from "./live.ts";
import { sum } from "./rates.ts";

const { historyMs, historyStepMs, maxHistorySpanMs, sampleMs } = limits;

export type Queue = Output<"queues.list">["queues"][number];
/** A queue's first sample has no rates. */
export type RatedQueue = Queue & { readonly rates?: QueueRates };
type Totals = Omit<Output<"queues.history">["points"][number], "age_ms">;
/** The totals over the shown queues at one time. The point for a failed read has only its time. */
export type QueuePoint = Partial<Totals> & { readonly atMs: number };

export interface QueueSample {
  readonly atMs: number;
  readonly queues: readonly Queue[];
}

export interface QueueHistory {
  /** The latest figures. Undefined if their read failed. */
  readonly queues: readonly RatedQueue[] | undefined;
  readonly points: readonly QueuePoint[];
  readonly isBeyondLimit: boolean;
}

/** The history of a range of queues: the samples that this page has read, filled in from the nodes' records. */
export function useQueueHistory(reading: Reading<QueueSample>, range: Input<"queues.history">): QueueHistory {
  const { members } = useView();
  const subject = [range.prefix, range.after];
  const seen = useMemo(() => new SeenQueues(), subject);
  const latest = useMemo(() => seen.add(reading.value), [seen, reading.value]);
  const processes = members.map(({ feed }) => feed?.figures?.started_at_ms);
  const { value: recorded } = useReading(
    async () => (seen.breaks === 0 ? undefined : readHistories(members, range)),
    subject,
    JSON.stringify([seen.breaks, processes, range.until]),
  );
  const points = useMemo(() => {
    seen.fill(recorded?.points ?? []);
    return latest ? seen.points : [...seen.points, { atMs: Date.now() }];
  }, [seen, latest, recorded, reading]);
  return { queues: latest, points, isBeyondLimit: recorded?.isBeyondLimit ?? false };
}

/** Every node records all queues, so one node's gaps are filled from the others. */
async function readHistories(
  members: readonly Member[],
  range: Input<"queues.history">,
): Promise<{ points: QueuePoint[]; isBeyondLimit: boolean }> {
  const replies = await Promise.allSettled(
    members
      .flatMap(({ feed }) => feed ?? [])
      .map(async ({ caller }) => {
        const { points, beyond_limit } = await caller.call("queues.history", range, HISTORY_READ);
        return { points: points.map((point) => ({ ...point, atMs: Date.now() - point.age_ms })), beyond_limit };
      }),
  );
  const histories = replies.flatMap((reply) => (reply.status === "fulfilled" ? reply.value : []));
  const failure = replies.find((reply) => reply.status === "rejected");
  // Throwing makes `useReading` try again, whereas it would keep an empty result.
  if (histories.length === 0 && failure?.status === "rejected") throw failure.reason;
  const longestFirst = histories.map(({ points }): QueuePoint[] => points).sort((a, b) => b.length - a.length);
  return { points: longestFirst.reduce(fillGaps, []), isBeyondLimit: histories.some((each) => each.beyond_limit) };
}

/**
 * Adds the points of `other` that lie before `own`, after it or in one of its gaps. Both lists are in order of time.
 */
function fillGaps(own: readonly QueuePoint[], other: readonly QueuePoint[]): QueuePoint[] {
  const isMissing = ({ atMs }: QueuePoint): boolean => {
    const beforeMs = own.findLast((point) => point.atMs <= atMs)?.atMs ?? -Infinity;
    const afterMs = own.find((point) => point.atMs >= atMs)?.atMs ?? Infinity;
    // Two nodes' samples of almost the same time would draw a vertical stroke.
    return afterMs - beforeMs > maxHistorySpanMs && Math.min(atMs - beforeMs, afterMs - atMs) > TICK_MS;
  };
  return [...own, ...other.filter(isMissing)].sort((a, b) => a.atMs - b.atMs);
}

/** Turns the page's samples into the points of a chart: one per `historyStepMs`, and one for the latest sample. */
export class SeenQueues {
  /**
   * Counts the breaks in the series: the first sample, and each sample after a gap. The page reads the nodes' history
   * again when this rises, to fill the gap.
   */
  breaks = 0;
  private steps: readonly QueuePoint[] = [];
  private latestPoint: QueuePoint | undefined;
  private lastStep: QueueSample | undefined;
  private last: QueueSample | undefined;
  private filledFrom: readonly QueuePoint[] | undefined;

  get points(): readonly QueuePoint[] {
    const { steps, latestPoint } = this;
    return latestPoint === undefined ? steps : [...steps.filter(({ atMs }) => atMs < latestPoint.atMs), latestPoint];
  }

  /** @param sample undefined if the read failed */
  add(sample: QueueSample | undefined): RatedQueue[] | undefined {
    const { last, lastStep } = this;
    this.last = sample;
    this.latestPoint = undefined;
    if (sample === undefined) return undefined;
    const isBreak = last === undefined || lastStep === undefined || sample.atMs - lastStep.atMs > maxHistorySpanMs;
    const queues = withRates(isBreak ? undefined : last, sample);
    this.latestPoint = toChartPoint(queues, sample.atMs, !isBreak);
    if (isBreak) {
      this.breaks++;
      this.lastStep = sample;
    } else if (sample.atMs - lastStep.atMs >= historyStepMs - sampleMs) {
      const kept = this.steps.filter(({ atMs }) => atMs > sample.atMs - historyMs);
      this.steps = fillGaps(kept, [toChartPoint(withRates(lastStep, sample), sample.atMs, true)]);
      this.lastStep = sample;
    }
    return queues;
  }

  fill(recorded: readonly QueuePoint[]): void {
    if (recorded !== this.filledFrom) this.steps = fillGaps(recorded, this.steps);
    this.filledFrom = recorded;
  }
}

function withRates(before: QueueSample | undefined, { queues, atMs }: QueueSample): RatedQueue[] {
  return queues.map((queue) => {
    const old = before?.queues.find((each) => each.queue === queue.queue);
    if (before === undefined || old === undefined) return queue;
    return { ...queue, rates: queueRatesBetween(old, queue, Math.max(1, atMs - before.atMs)) };
  });
}

function toChartPoint(queues: readonly RatedQueue[], atMs: number, hasRates: boolean): QueuePoint {
  const level = (field: "ready" | "in_flight" | "delayed" | "dead"): number => sum(queues, (queue) => queue[field]);
  const flow = (field: keyof QueueRates): number => sum(queues, ({ rates }) => rates?.[field] ?? 0);
  return {
    atMs,
    ready: level("ready"),
    in_flight: level("in_flight"),
    delayed: level("delayed"),
    dead: level("dead"),
    ...(hasRates && { published: flow("published"), acked: flow("acked"), failed: flow("failed") }),
  };
}
