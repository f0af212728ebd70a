import type { nodeHistory } from "../../../../api/monitor.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import { listQueues } from "../../../../api/queues/views.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { type Counters, ratesBetween } from "../../../../core/kernel/rates.ts";
import type { Run } from "../../plumbing/handlers/handler.ts";
import { QueueHistory } from "./queue-history.ts";

/** The shortest interval between two samples that the history includes. Rates over a shorter one would be too noisy. */
const MIN_SPAN_MS = 250;

const KEPT_QUEUES = { prefix: "", after: "", limit: limits.maxHistoryQueues };

/** Samples the node and the queues even while no dashboard is open, so that a newly opened chart can show the past. */
export class Recorder {
  readonly node: NodeHistory = new NodeHistory();
  readonly queues: QueueHistory = new QueueHistory();
  private timer: ReturnType<typeof setInterval> | undefined;
  private isListing = false;

  constructor(private readonly counters: () => Counters) {}

  start(run: Run): void {
    this.node.record(this.counters());
    this.timer ??= setInterval(() => {
      this.node.record(this.counters());
      if (!this.isListing) void this.listQueues(run);
    }, limits.historyStepMs);
  }

  stop(): void {
    clearInterval(this.timer);
  }

  /** The listing is linearizable, so a node that is cut off or catching up records no outdated backlog. */
  private async listQueues(run: Run): Promise<void> {
    this.isListing = true;
    // A failed listing only leaves a gap in the history. It is not logged, because the store reports its own outage.
    const listing = await run(listQueues, KEPT_QUEUES, {}).catch(() => undefined);
    this.isListing = false;
    if (listing !== undefined) this.queues.record(listing, performance.now());
  }
}

type Reply = OperationOutput<typeof nodeHistory>;
type Span = Reply["spans"][number];

/** This node's rates over the last `historyMs`. */
export class NodeHistory {
  private readonly spans: Span[] = [];
  private previous: Counters | undefined;

  record(now: Counters): void {
    this.spans.push(...this.spanUntil(now));
    this.previous = now;
    while ((this.spans[0]?.to_ms ?? Infinity) <= now.uptime_ms - limits.historyMs) this.spans.shift();
  }

  /**
   * Returns the history, with a last interval that ends now, so that the dashboard's live figures can continue from it.
   */
  read(now: Counters): Reply {
    return {
      uptime_ms: now.uptime_ms,
      bounds_ms: { requests: now.requests[0]?.bounds_ms ?? [], fsync: now.fsync.bounds_ms, turns: now.turns.bounds_ms },
      spans: [...this.spans, ...this.spanUntil(now)],
    };
  }

  private spanUntil(now: Counters): Span[] {
    if (this.previous === undefined) return [];
    const spanMs = now.uptime_ms - this.previous.uptime_ms;
    const rates = ratesBetween(this.previous, now);
    // A late sample means that the process was paused. An average would hide the pause, so the history gets a gap.
    if (rates === undefined || spanMs < MIN_SPAN_MS || spanMs > limits.maxHistorySpanMs) return [];
    return [
      {
        ...rates,
        from_ms: this.previous.uptime_ms,
        to_ms: now.uptime_ms,
        requests: rates.requests.map(({ route, subsystem, failed, counts }) => ({ route, subsystem, failed, counts })),
        fsync: rates.fsync.counts,
        turns: rates.turns.counts,
      },
    ];
  }
}
