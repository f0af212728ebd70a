/** Compares this node's wall clock with its peers', and tells the operator in the status, the log and a metric. */
import { capability } from "../../../../core/kernel/feature-level.ts";
import type { ReplicaId } from "../../../../core/raft/types.ts";
import type { LoopComponent } from "../../../engine/loop-component.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { SubsystemMetrics } from "../../plumbing/telemetry/exposition.ts";

const QUERY_EVERY_MS = 5_000;
/** A measurement is wrong by at most half its round trip, so a slower one is discarded. */
const MAX_ROUND_TRIP_MS = 500;
const STALE_MS = 60_000;
/** The skew from which a node warns. The alert has the same threshold. */
const WARN_MS = 1_000;

/**
 * How far this node's clock is ahead of the median of the others'. Of two middle values it takes the one closer to
 * zero, so that one wrong clock among three does not make the two correct nodes report skew.
 *
 * @param aheadMs how far this node's clock is ahead of each peer's
 */
export function skewOf(aheadMs: readonly number[]): number | undefined {
  const sorted = aheadMs.toSorted((a, b) => a - b);
  const middle = sorted.slice(Math.ceil(sorted.length / 2) - 1, Math.floor(sorted.length / 2) + 1);
  return middle.toSorted((a, b) => Math.abs(a) - Math.abs(b))[0];
}

export function describeSkew(skewMs: number): string {
  const seconds = Number((Math.abs(skewMs) / 1000).toFixed(1));
  const remedy = "schedules and the ledger follow it, so synchronize the clocks with NTP";
  return `clock is ${seconds} s ${skewMs > 0 ? "ahead of" : "behind"} the other nodes': ${remedy}`;
}

export class ClockSkew implements Subsystem {
  readonly tickMs = QUERY_EVERY_MS;
  readonly metrics: SubsystemMetrics = {
    text: (page) => {
      const help = "How far this node's clock is ahead of the median of the other nodes', in seconds. NaN if unknown.";
      page.add("mufakat_clock_skew_seconds", "gauge", help, (this.skewMs ?? Number.NaN) / 1000);
    },
  };
  private readonly samples = new Map<ReplicaId, { readonly aheadMs: number; readonly atMs: number }>();
  /** When the last query was sent, on the monotonic clock. This also serves as the query's id. */
  private queriedAtMs = 0;
  private hasWarned = false;

  constructor(private readonly context: Pick<NodeContext, "engine" | "clock" | "log">) {
    const component: LoopComponent<"clock"> = {
      messageTypes: ["clock"],
      receive: (peer, { id, wallMs }) => (wallMs === undefined ? this.answer(peer, id) : this.heard(peer, id, wallMs)),
      disconnected: (peer) => void this.samples.delete(peer),
    };
    context.engine.addComponent(component);
  }

  /** Undefined unless the skew is large enough for a warning. */
  get largeSkewMs(): number | undefined {
    const { skewMs = 0 } = this;
    return Math.abs(skewMs) >= WARN_MS ? skewMs : undefined;
  }

  readonly tick = (): void => {
    const { engine } = this.context;
    this.logChange();
    this.queriedAtMs = Math.floor(engine.nowMs());
    for (const peer of engine.peers()) {
      if (engine.features.knows(peer, capability.clockProbes))
        engine.send(peer, { type: "clock", id: this.queriedAtMs });
    }
    engine.wakeComponents();
  };

  private get skewMs(): number | undefined {
    const nowMs = this.context.engine.nowMs();
    const fresh = [...this.samples.values()].filter(({ atMs }) => nowMs - atMs < STALE_MS);
    return skewOf(fresh.map(({ aheadMs }) => aheadMs));
  }

  private answer(peer: ReplicaId, id: number): void {
    const { engine, clock } = this.context;
    engine.send(peer, { type: "clock", id, wallMs: Math.max(0, Math.floor(clock.wallMs())) });
  }

  private heard(peer: ReplicaId, id: number, wallMs: number): void {
    const { engine, clock } = this.context;
    const atMs = engine.nowMs();
    const roundTripMs = atMs - id;
    if (id !== this.queriedAtMs || roundTripMs > MAX_ROUND_TRIP_MS) return;
    this.samples.set(peer, { aheadMs: Math.round(clock.wallMs() - roundTripMs / 2 - wallMs), atMs });
  }

  private logChange(): void {
    const { largeSkewMs: skewMs } = this;
    const { log } = this.context;
    if (skewMs !== undefined && !this.hasWarned) log.warn({ skew_ms: skewMs }, `this node's ${describeSkew(skewMs)}`);
    else if (skewMs === undefined && this.hasWarned)
      log.info({}, "this node's clock no longer differs from its peers'");
    this.hasWarned = skewMs !== undefined;
  }
}
