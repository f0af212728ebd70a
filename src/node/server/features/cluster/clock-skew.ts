/** Tells the operator of a wrong clock, in the status, the log and a metric. */
import { describeSkew } from "../../../../api/text/clock-skew.ts";
import { WRONG_CLOCK_MS } from "../../plumbing/groups/majority-clock.ts";
import type { NodeContext, Subsystem } from "../../plumbing/subsystem/subsystem.ts";
import type { SubsystemMetrics } from "../../plumbing/telemetry/exposition.ts";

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

export class ClockSkew implements Subsystem {
  readonly metrics: SubsystemMetrics = {
    text: (page) => {
      const help = "How far this node's clock is ahead of the median of the other nodes', in seconds. NaN if unknown.";
      page.add("mufakat_clock_skew_seconds", "gauge", help, (this.skewMs ?? Number.NaN) / 1000);
    },
  };
  private hasWarned = false;

  constructor(private readonly context: Pick<NodeContext, "majorityClock" | "log">) {}

  /** Undefined unless the skew is large enough for a warning. */
  get largeSkewMs(): number | undefined {
    const { skewMs = 0 } = this;
    return Math.abs(skewMs) >= WRONG_CLOCK_MS ? skewMs : undefined;
  }

  readonly tick = (): void => {
    this.context.majorityClock.tick();
    this.logChange();
  };

  private get skewMs(): number | undefined {
    return skewOf(this.context.majorityClock.aheadMs);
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
