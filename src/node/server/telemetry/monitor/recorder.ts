import { listQueues } from "../../../../api/queues/views.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import type { Counters } from "../../../../core/kernel/rates.ts";
import type { Run } from "../../dispatch/handler.ts";
import { NodeHistory } from "./node-history.ts";
import { QueueHistory } from "./queue-history.ts";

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
