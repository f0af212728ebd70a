import type { Figure } from "../compare/markdown.ts";
import type { QueueRow, Shape } from "./contender.ts";
import type { QueueRate } from "./rates.ts";

interface Demand {
  readonly row: QueueRow;
  /** The mufakat row to compare. The default is the embedded store. */
  readonly ours?: QueueRow;
  readonly batch: number;
  readonly atLeast: number;
  readonly what: string;
}

const TARGETS: readonly Demand[] = [
  { row: "BullMQ, always", batch: 10, atLeast: 2, what: "batches of 10: ours / BullMQ's add + process" },
  { row: "BullMQ, always", batch: 1, atLeast: 0.8, what: "single messages: ours over HTTP / BullMQ without" },
  { row: "BullMQ over HTTP, always", batch: 1, atLeast: 1.2, what: "single messages: ours / BullMQ, both over HTTP" },
  ...(["always", "everysec"] as const).flatMap((persistence) =>
    [1, 10].map((batch) => ({
      row: `BullMQ over HTTP, ${persistence}` as const,
      ours: `mufakat on Redis, ${persistence}` as const,
      batch,
      atLeast: 1,
      what: `on Redis, ${persistence}, ${batch === 1 ? "single messages" : "batches of 10"}: ours / BullMQ, both over HTTP`,
    })),
  ),
];

/**
 * The targets for which there are measurements with one queue and 100 B bodies. Batches are compared at 64 outstanding,
 * and single messages at each system's best concurrency.
 */
export function queueFiguresOf(rates: readonly QueueRate[]): Figure[] {
  return TARGETS.flatMap(({ row, ours, batch, atLeast, what }) => {
    const own = fastest(rates, ours ?? "mufakat", batch);
    const rival = fastest(rates, row, batch);
    if (own === undefined || rival === undefined) return [];
    const measured = own / rival;
    return [{ what, target: `≥ ${atLeast}`, measured, met: measured >= atLeast }];
  });
}

/** The row's highest median rate, in messages/s. */
function fastest(rates: readonly QueueRate[], wanted: QueueRow, batch: number): number | undefined {
  const medians = rates
    .filter(({ row, shape }) => row === wanted && isDemanded(shape, batch))
    .map(({ messagesPerSecond }) => messagesPerSecond.median);
  return medians.length === 0 ? undefined : Math.max(...medians);
}

function isDemanded({ queues, bodyBytes, outstanding, batch }: Shape, demandedBatch: number): boolean {
  return queues === 1 && bodyBytes === 100 && batch === demandedBatch && (batch === 1 || outstanding === 64);
}
