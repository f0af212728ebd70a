import { fillOf } from "../../../../../core/queue/bounds.ts";
import type { QueueStatistics } from "../../../../../core/queue/types.ts";
import type { QueueLoad } from "../../../../../core/queue/views.ts";
import { within } from "../../../plumbing/base/promises.ts";

/**
 * The fill ratio (a queue's size divided by its bound) from which a queue is ranked as nearly full. With a default
 * bound, every queue has some ratio, so a low one is not worth a metric series.
 */
const NOTABLE_FILL = 0.5;

/** The queues that a node reports in its metrics. */
export interface QueueSource<Load extends QueueLoad = QueueLoad, Statistics = QueueStatistics> {
  /** Lists the queues in pages, each small enough not to delay the event loop. */
  pages(): Iterable<readonly Load[]> | AsyncIterable<readonly Load[]>;
  /** The newest figures that need no I/O, or undefined if the node no longer reports the queue. */
  statistics(load: Load): Statistics | undefined;
}

export interface QueueReport<Statistics = QueueStatistics> {
  readonly queues: readonly Statistics[];
  readonly omitted: number;
  /** The time since the scan that chose these queues ended. */
  readonly ageMs: number;
}

/** With up to this many queues, a scrape waits for a fresh scan of them, for at most `WAIT_MS`. */
const FEW_QUEUES = 100;
const WAIT_MS = 250;
/** The minimum time between two scans if there are more than `FEW_QUEUES` queues. */
const PAUSE_MS = 10_000;
/**
 * The result of a scan of the queues is not reported once it is older than this. Prometheus also drops a series after
 * five minutes.
 */
const STALE_MS = 300_000;

/**
 * A *survey* scans all queues to choose those that get their own metric series. Only a scrape starts one, so a node
 * that is not scraped does no work. With many queues the survey runs in the background, one page per turn, and the next
 * scrape gets its result.
 */
export class QueueSurvey<Statistics = QueueStatistics> {
  private last: { readonly chosen: readonly QueueLoad[]; readonly endedMs: number } | undefined;
  private queueCount = 0;
  private running: Promise<void> | undefined;

  constructor(
    private readonly source: QueueSource<QueueLoad, Statistics>,
    private readonly limit: number,
    private readonly nowMs: () => number = () => performance.now(),
  ) {}

  /** @returns undefined if the last scan of the queues failed, or none has ended recently */
  async report(): Promise<QueueReport<Statistics> | undefined> {
    if (this.queueCount <= FEW_QUEUES || this.ageMs > STALE_MS) await within(WAIT_MS, this.refresh());
    else if (this.ageMs >= PAUSE_MS) void this.refresh();
    const { last, ageMs } = this;
    if (last === undefined || ageMs > STALE_MS) return undefined;
    const queues = last.chosen.flatMap((load) => this.source.statistics(load) ?? []);
    return { queues, omitted: this.queueCount - last.chosen.length, ageMs };
  }

  /** Starts a scan of the queues unless one is running. Never rejects. */
  refresh(): Promise<void> {
    return (this.running ??= this.survey().finally(() => (this.running = undefined)));
  }

  private get ageMs(): number {
    return this.nowMs() - (this.last?.endedMs ?? Number.NEGATIVE_INFINITY);
  }

  private async survey(): Promise<void> {
    const ranking = new QueueRanking(this.limit);
    let count = 0;
    try {
      for await (const page of this.source.pages()) {
        count += page.length;
        if (count > FEW_QUEUES) await new Promise((resolve) => setImmediate(resolve));
        for (const load of page) ranking.add(load);
      }
      this.last = { chosen: ranking.chosen(), endedMs: this.nowMs() };
      this.queueCount = count;
    } catch {
      // Drop the previous result, because stale figures would hide the outage. The store logs the error itself.
      this.last = undefined;
    }
  }
}

/**
 * Chooses up to `limit` queues by picking in turn from four rankings: the oldest ready message, the most live messages,
 * the most dead letters and the highest fill ratio. Ranked by size alone, a hundred busy queues would hide the one
 * whose only message has been stuck for a day.
 */
class QueueRanking<Load extends QueueLoad> {
  private readonly oldest: Load[] = [];
  private readonly largest: Load[] = [];
  private readonly mostDead: Load[] = [];
  private readonly fullest: Load[] = [];

  constructor(private readonly limit: number) {}

  add(load: Load): void {
    if (load.ready > 0) this.insert(this.oldest, load, ageOf);
    this.insert(this.largest, load, sizeOf);
    if (load.dead > 0) this.insert(this.mostDead, load, deadOf);
    if (fullnessOf(load) >= NOTABLE_FILL) this.insert(this.fullest, load, fullnessOf);
  }

  chosen(): Load[] {
    const inTurns = this.largest.flatMap((load, at) => [
      this.oldest[at] ?? load,
      load,
      this.mostDead[at] ?? load,
      this.fullest[at] ?? load,
    ]);
    return [...new Set(inTurns)].slice(0, this.limit);
  }

  /** @param best the ranking so far, in descending order of score */
  private insert(best: Load[], load: Load, scoreOf: (load: QueueLoad) => number): void {
    const score = scoreOf(load);
    const at = best.findLastIndex((other) => scoreOf(other) >= score) + 1;
    if (at >= this.limit) return;
    best.splice(at, 0, load);
    if (best.length > this.limit) best.pop();
  }
}

const ageOf = (load: QueueLoad): number => load.oldestReadyMs ?? 0;
const sizeOf = (load: QueueLoad): number => load.ready + load.delayed + load.inFlight;
const deadOf = (load: QueueLoad): number => load.dead;
const fullnessOf = (load: QueueLoad): number => fillOf(load) ?? 0;
