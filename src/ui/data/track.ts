import type { Output } from "../../library/client/operations.ts";
import { limits } from "../../core/kernel/limits.ts";
import { type Counters, type Rates, ratesBetween } from "../../core/kernel/rates.ts";

const { historyMs, historyStepMs, maxHistorySpanMs, sampleMs } = limits;

/** A node's rates over a period. The times come from the browser's clock, so the nodes' clocks may differ from it. */
interface Span {
  readonly fromMs: number;
  readonly toMs: number;
  readonly rates: Rates;
}

/** The rates of the nodes that have figures for one time. */
export interface Moment {
  readonly atMs: number;
  readonly nodes: ReadonlyMap<string, Rates>;
}

/**
 * One node's rates over time. The track begins with the history that the node has recorded, and continues with the
 * figures that the page polls. After a gap in the polls, it reads the node's history again.
 */
export class Track {
  private spans: readonly Span[] = [];
  private last: { readonly counters: Counters; readonly atMs: number } | undefined;
  private history: "wanted" | "reading" | "known" = "wanted";

  constructor(
    private readonly read: () => Promise<Output<"node.history">>,
    private readonly onHistory: () => void,
    private readonly nowMs: () => number = Date.now,
  ) {}

  add(counters: Counters): void {
    const { last } = this;
    const atMs = this.nowMs();
    const rates = last && ratesBetween(last.counters, counters);
    if (last === undefined || atMs - last.atMs > maxHistorySpanMs) {
      this.last = { counters, atMs };
      this.history = "wanted";
    } else if (rates !== undefined && atMs - last.atMs >= historyStepMs - sampleMs) {
      this.last = { counters, atMs };
      const kept = this.spans.filter(({ toMs }) => toMs > atMs - historyMs);
      this.spans = [...kept, { fromMs: last.atMs, toMs: atMs, rates }];
    }
    if (this.history === "wanted") void this.readHistory();
  }

  /** Call when the node stops answering. It may come back as a new process, whose counters start from zero. */
  interrupt(): void {
    this.last = undefined;
  }

  /** Call when a load balancer has led the page to another node, to which the stored rates do not apply. */
  clear(): void {
    this.spans = [];
    this.interrupt();
  }

  /** @param live the current rates, used for a time after the last recorded period */
  ratesAt(atMs: number, live: Rates | undefined): Rates | undefined {
    const span = this.spans.find(({ fromMs, toMs }) => fromMs < atMs && atMs <= toMs);
    const sinceMs = atMs - (this.last?.atMs ?? Infinity);
    if (span !== undefined || sinceMs <= 0 || sinceMs > maxHistorySpanMs) return span?.rates;
    const newest = this.spans.at(-1);
    return live ?? (newest !== undefined && atMs - newest.toMs < sinceMs + sampleMs ? newest.rates : undefined);
  }

  private async readHistory(): Promise<void> {
    this.history = "reading";
    try {
      const recorded = spansOf(await this.read(), this.nowMs());
      // A restart erases the node's history, so keep the older spans that the page has collected.
      const startMs = recorded[0]?.fromMs ?? Infinity;
      this.spans = [...this.spans.filter(({ toMs }) => toMs <= startMs), ...recorded];
      this.history = "known";
      this.onHistory();
    } catch {
      this.history = "wanted";
    }
  }
}

function spansOf({ uptime_ms: uptimeMs, bounds_ms: bounds, spans }: Output<"node.history">, nowMs: number): Span[] {
  return spans.map((span) => ({
    fromMs: nowMs - uptimeMs + span.from_ms,
    toMs: nowMs - uptimeMs + span.to_ms,
    rates: {
      ...span,
      requests: span.requests.map((each) => ({ ...each, bounds_ms: bounds.requests })),
      fsync: { bounds_ms: bounds.fsync, counts: span.fsync },
      turns: { bounds_ms: bounds.turns, counts: span.turns },
    },
  }));
}

export interface Tracked {
  readonly nodeId: string | undefined;
  readonly track: Track;
  readonly rates: Rates | undefined;
}

/**
 * Returns the nodes' rates at intervals of `historyStepMs`, from the first time for which any node has figures. The
 * last element is at `nowMs`, and has the current rates.
 */
export function momentsOf(nodes: readonly Tracked[], nowMs: number): Moment[] {
  const moments: Moment[] = [];
  const add = (atMs: number): void => {
    const found = nodes.flatMap(({ nodeId = "", track, rates: live }) => {
      const rates = (atMs === nowMs ? live : undefined) ?? track.ratesAt(atMs, live);
      return rates === undefined ? [] : [[nodeId, rates] as const];
    });
    if (found.length > 0 || moments.length > 0) moments.push({ atMs, nodes: new Map(found) });
  };
  const firstMs = Math.ceil((nowMs - historyMs) / historyStepMs) * historyStepMs;
  for (let atMs = firstMs; atMs < nowMs; atMs += historyStepMs) add(atMs);
  add(nowMs);
  return moments;
}
