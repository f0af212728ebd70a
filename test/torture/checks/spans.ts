import type { FaultRecord, HistoryRecord } from "../history.ts";

/** A period of a run. */
export interface Span {
  readonly from_us: number;
  readonly to_us: number;
}

/** The most by which a fault steps a monotonic clock. */
export const MAX_STEP_US = 5e6;

export function overlaps(one: Span, other: Span): boolean {
  return one.from_us <= other.to_us && other.from_us <= one.to_us;
}

export function widened({ from_us, to_us }: Span, beforeUs: number, afterUs = beforeUs): Span {
  return { from_us: from_us - beforeUs, to_us: to_us + afterUs };
}

/** The faults that can stop a node or cut it off. A transfer, a drift and a client's fault cannot. */
export function nodeFaults(records: readonly HistoryRecord[]): FaultRecord[] {
  const faults = records.filter((record) => record.type === "fault");
  return faults.filter(({ fault }) => !/^(transfer|clock-drift)$|client/.test(fault));
}

/** The steps of monotonic clocks. Limits and timers do not use the wall clock. */
export function clockSteps(records: readonly HistoryRecord[]): FaultRecord[] {
  return nodeFaults(records).filter(
    ({ fault, detail }) => fault === "clock-step" && detail?.startsWith("wall") !== true,
  );
}

export function seconds(us: number): string {
  return `${(us / 1e6).toFixed(1)} s`;
}
