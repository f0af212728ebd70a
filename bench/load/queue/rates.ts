import { type Run, repeat } from "../drive.ts";
import { show, type Summary, summarize } from "../samples.ts";
import type { QueueContender, QueueRow, Shape } from "./contender.ts";

/** A run without progress for this long fails, because a message must have been lost. */
const STALLED_MS = 30_000;
/** Workloads with more bytes in flight are skipped: they are limited by memory, and a pass takes seconds. */
const MAX_BYTES_IN_FLIGHT = 64_000_000;

const WARM_UP: Shape = { queues: 1, bodyBytes: 100, batch: 1, outstanding: 64 };

export interface QueueRate {
  readonly row: QueueRow;
  readonly shape: Shape;
  readonly messagesPerSecond: Summary;
  /** Latency of a whole pass: publishing, receiving and acking one batch. */
  readonly p50Ms: Summary;
  readonly p99Ms: Summary;
  /** mufakat's rate divided by this row's, per round. Undefined for mufakat itself, or if it was not measured. */
  readonly ratio: Summary | undefined;
}

export interface QueueEffort {
  /** Duration of each contender's load before measuring, to allow for JIT compilation. */
  readonly warmSeconds: number;
  readonly rounds: number;
  readonly seconds: number;
  readonly outstanding: readonly number[];
  readonly batches: readonly number[];
  readonly bodies: readonly number[];
  readonly queues: readonly number[];
}

/** Measures publish → receive → ack for each workload. The contenders take turns. */
export async function measureQueueRates(
  contenders: readonly QueueContender[],
  effort: QueueEffort,
): Promise<QueueRate[]> {
  const rates: QueueRate[] = [];
  for (const contender of contenders) await measure(contender, WARM_UP, effort.warmSeconds);
  for (const shape of shapesOf(effort)) {
    console.log(`\n${describeShape(shape)}`);
    const runs = new Map<QueueRow, Run[]>(contenders.map(({ row }) => [row, []]));
    // The first round warms up.
    for (let round = 0; round <= effort.rounds; round++) {
      for (const contender of contenders) {
        const run = await measure(contender, shape, effort.seconds);
        if (round > 0) runs.get(contender.row)?.push(run);
      }
    }
    const measured = ratesOf(runs, shape);
    for (const { row, messagesPerSecond, p50Ms } of measured) {
      console.log(`${row}: ${show(messagesPerSecond, "messages/s")}; ${show(p50Ms, "ms p50", 2)}`);
    }
    rates.push(...measured);
  }
  return rates;
}

/** All combinations of the parameters, except those with too many bytes in flight. */
export function shapesOf({ outstanding, batches, bodies, queues }: QueueEffort): Shape[] {
  return queues
    .flatMap((count) => bodies.map((bodyBytes) => ({ queues: count, bodyBytes })))
    .flatMap((shape) => batches.map((batch) => ({ ...shape, batch })))
    .flatMap((shape) => outstanding.map((clients) => ({ ...shape, outstanding: clients })))
    .filter((shape) => shape.outstanding * shape.batch * shape.bodyBytes <= MAX_BYTES_IN_FLIGHT);
}

export function describeShape({ outstanding, batch, bodyBytes, queues }: Shape): string {
  const spread = queues === 1 ? "one queue" : `${queues} queues`;
  return `${spread}, ${bodyBytes} B, batches of ${batch}, ${outstanding} outstanding`;
}

export async function measure(contender: QueueContender, shape: Shape, seconds: number): Promise<Run> {
  const load = await contender.open(shape);
  const stall = new StallWatch(`${contender.row}, ${describeShape(shape)}`);
  try {
    const passes = repeat(shape.outstanding, seconds, async (client) => {
      await load.pass(client);
      stall.moved();
    });
    return await Promise.race([passes, stall.stalled]);
  } finally {
    stall.stop();
    await load.close();
  }
}

/** Rejects `stalled` when the run stops making progress. */
class StallWatch {
  readonly stalled: Promise<never>;
  private last = performance.now();
  private readonly timer: Timer;

  constructor(what: string) {
    const { promise, reject } = Promise.withResolvers<never>();
    this.stalled = promise;
    this.timer = setInterval(() => {
      if (performance.now() - this.last > STALLED_MS) reject(new Error(`${what}: stalled`));
    }, 1_000);
  }

  moved(): void {
    this.last = performance.now();
  }

  stop(): void {
    clearInterval(this.timer);
  }
}

/** Summarizes the rounds of one workload. */
export function ratesOf(runs: ReadonlyMap<QueueRow, readonly Run[]>, shape: Shape): QueueRate[] {
  const ours = runs.get("mufakat");
  return [...runs].map(([row, measured]) => ({
    row,
    shape,
    messagesPerSecond: summarize(measured.map((run) => run.perSecond * shape.batch)),
    p50Ms: summarize(measured.map((run) => run.p50Ms)),
    p99Ms: summarize(measured.map((run) => run.p99Ms)),
    ratio:
      ours === undefined || row === "mufakat"
        ? undefined
        : summarize(measured.map((run, round) => (ours[round]?.perSecond ?? 0) / run.perSecond)),
  }));
}
