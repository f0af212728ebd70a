import type { nodeHistory } from "../../../../api/monitor.ts";
import type { OperationOutput } from "../../../../api/operation.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { type Counters, ratesBetween } from "../../../../core/kernel/rates.ts";

type Reply = OperationOutput<typeof nodeHistory>;
type Span = Reply["spans"][number];

/** A span shorter than this is left out, because its rates would be too noisy. */
const MIN_SPAN_MS = 250;

/** This node's rates over the last `historyMs`. */
export class NodeHistory {
  private readonly spans: Span[] = [];
  private previous: Counters | undefined;

  record(now: Counters): void {
    this.spans.push(...this.spanUntil(now));
    this.previous = now;
    while ((this.spans[0]?.to_ms ?? Infinity) <= now.uptime_ms - limits.historyMs) this.spans.shift();
  }

  /** The last span ends now, so that live figures can continue it. */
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
