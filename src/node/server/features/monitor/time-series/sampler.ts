import { listJobQueues } from "../../../../../api/jobs.ts";
import { listQueues, queueStatistics } from "../../../../../api/queues/views.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import type { Run } from "../../../plumbing/handlers/handler.ts";
import { type Row, type Sample, SAMPLE_MS, Series } from "./series.ts";
import type { SeriesFiles } from "./series-files.ts";

/** Queues per listing. Small pages keep each turn of the event loop short. */
const PAGE = 500;
/** Added to each delay, because a timer may fire slightly early and would then sample in the previous interval. */
const MARGIN_MS = 50;
/**
 * The initial delay between attempts to take the first sample. That sample is only a baseline, so work done before it
 * is never counted, and it should be taken as early as possible.
 */
const FIRST_RETRY_MS = 100;
/** How long a stopping node waits for its last sample. If all nodes stop at once, no quorum may be left to serve it. */
const LAST_SAMPLE_WAIT_MS = 200;

interface Page {
  readonly rows: [string, Row][];
  readonly next: string | undefined;
}

interface QueueKind {
  /**
   * Lists one page of queues with their totals.
   * @returns undefined if the cluster cannot report them yet
   */
  list(
    run: Run,
    page: { readonly prefix: string; readonly after: string; readonly limit: number },
  ): Promise<Page | undefined>;
  /** Rejects if a queue that is no longer listed may still exist. */
  confirmGone?(run: Run, queue: string): Promise<unknown>;
}

export const messageQueues: QueueKind = {
  async list(run, page) {
    const { queues, next } = await run(listQueues, page, {});
    const rows = queues.map(({ queue, published, acked, nacked, timed_out, ready, oldest_ready_ms }): [string, Row] => [
      queue,
      [published, acked, nacked + timed_out, ready, oldest_ready_ms ?? 0],
    ]);
    return { rows, next };
  },
  // With Redis Cluster, a listing omits the queues of a shard that is down. They would later reappear as new, and their
  // lifetime totals would show as a false peak.
  confirmGone: (run, queue) => run(queueStatistics, { queue }, {}),
};

export const jobQueues: QueueKind = {
  async list(run, page) {
    const { queues, next } = await run(listJobQueues, page, {});
    if (queues.some(({ totals }) => totals.added === undefined)) return undefined;
    const rows = queues.map(({ queue, totals, waiting, oldest_waiting_ms }): [string, Row] => {
      const { added = 0, completed, failed, retried = 0 } = totals;
      return [queue, [added, completed, failed + retried, waiting, oldest_waiting_ms]];
    });
    return { rows, next };
  },
};

/** Feeds the {@link Series} of one kind of queue. */
export class Sampler {
  readonly series: Series;
  /** Resolves when the history that earlier runs of this node saved has been read. */
  readonly loaded: Promise<void> | undefined;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private run: Run | undefined;
  private hasBegun = false;
  private isStopped = false;
  private hasSeenQueue = false;
  private retryMs = FIRST_RETRY_MS;

  constructor(
    private readonly kind: QueueKind,
    private readonly files: SeriesFiles | undefined,
  ) {
    // Write no files until a queue of this kind has been seen.
    this.series = new Series((range, bucket) => void (this.hasSeenQueue && files?.append(range, bucket)));
    this.loaded = files?.load(this.series);
  }

  start(run: Run): void {
    this.run = run;
    this.timer ??= setTimeout(() => void this.takeSample(run), 0);
  }

  /**
   * Takes a final sample, so that the work since the previous one is counted. Call this while the node still serves
   * requests.
   */
  async finish(): Promise<void> {
    if (this.run === undefined || !this.hasBegun) return;
    this.isStopped = true;
    clearTimeout(this.timer);
    const timeout = new Promise<undefined>(
      (resolve) => (this.timer = setTimeout(() => resolve(undefined), LAST_SAMPLE_WAIT_MS)),
    );
    const sample = await Promise.race([this.list(this.run).catch(() => undefined), timeout]);
    if (sample !== undefined) this.record(sample, false);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    clearTimeout(this.timer);
    this.series.close();
    const { lastSample } = this.series;
    if (this.hasSeenQueue && lastSample !== undefined) await this.files?.keepLast(lastSample);
  }

  private async takeSample(run: Run): Promise<void> {
    await this.loaded;
    // A failed listing is not logged, because the store reports its own outage. The history shows the gap.
    const sample = await this.list(run).catch(() => undefined);
    if (this.isStopped) return;
    if (sample !== undefined) {
      this.record(sample, this.hasBegun);
      this.hasBegun = true;
    }
    let delayMs = SAMPLE_MS - (Date.now() % SAMPLE_MS) + MARGIN_MS;
    if (!this.hasBegun) {
      delayMs = Math.min(delayMs, this.retryMs);
      this.retryMs *= 1.5;
    }
    this.timer = setTimeout(() => void this.takeSample(run), delayMs);
  }

  private record(sample: Sample, isOnTime: boolean): void {
    this.hasSeenQueue ||= sample.rows.size > 0;
    this.series.record(sample, Date.now(), isOnTime);
  }

  /** The listing is linearizable, so a node that is cut off or catching up records nothing outdated. */
  private async list(run: Run): Promise<Sample | undefined> {
    const rows = new Map<string, Row>();
    let after: string | undefined = "";
    while (after !== undefined && rows.size < limits.maxTimeSeriesQueues) {
      const page = await this.kind.list(run, { prefix: "", after, limit: PAGE });
      if (page === undefined) return undefined;
      for (const [name, row] of page.rows) rows.set(name, row);
      after = page.next;
    }
    const sample = { rows, cutAt: after };
    for (const queue of this.series.missingFrom(sample)) await this.kind.confirmGone?.(run, queue);
    return sample;
  }
}
