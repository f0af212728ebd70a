import type { HistoryRecord } from "../history.ts";
import type { Violation } from "./violation.ts";

/**
 * Work resumes within this time after the faults have ended. It covers a restart with an election, a client that needs five
 * seconds to leave a silent node and backs off for five more, and the round that was stuck meanwhile.
 */
export const RESUME_US = 30e6;

interface Resumption {
  readonly load: string;
  /** The time until a round that began after the faults had succeeded. Undefined if none did. */
  readonly afterUs: number | undefined;
  readonly proof: readonly number[];
}

export function checkProgress({ records }: { readonly records: readonly HistoryRecord[] }): Violation[] {
  return resumptionsOf(records).flatMap(({ load, afterUs, proof }) => {
    if (afterUs !== undefined && afterUs <= RESUME_US) return [];
    const when = afterUs === undefined ? "did not resume" : `resumed only after ${(afterUs / 1e6).toFixed(1)} s`;
    return { rule: "work resumes after the faults", what: `the load ${load} ${when}`, records: proof };
  });
}

/** One for each load that has a pulse. A truncated history has none. */
export function resumptionsOf(records: readonly HistoryRecord[]): Resumption[] {
  const end = records.at(-1);
  if (end?.type !== "end") return [];
  const pulses = records.filter((record) => record.type === "progress");
  return [...Map.groupBy(pulses, ({ load }) => load)].map(([load, own]) => {
    const first = own.find(({ event, from_us }) => event === "worked" && from_us >= end.healed_us);
    return { load, afterUs: first && first.to_us - end.healed_us, proof: [(first ?? own.at(-1)!).n, end.n] };
  });
}
