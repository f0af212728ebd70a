import type { Figure } from "../compare/markdown.ts";
import type { WritePath } from "./load.ts";
import type { LedgerRate } from "./rates.ts";
import type { ViewChanges } from "./view-changes.ts";

export interface LedgerResults {
  readonly rates: readonly LedgerRate[];
  /** Rates under faults. Each follows its fault-free baseline from the same cluster and load. */
  readonly faults: readonly LedgerRate[];
  readonly views: ViewChanges | undefined;
}

/**
 * The share of the rate that should remain under each fault. It is higher for provable faults, which get the replica
 * isolated.
 */
const LEFT: Readonly<Record<string, number>> = { twoFacedVoter: 0.5, silent: 0.25, selective: 0.25, flooder: 0.25 };

/** The targets for which there are measurements with four nodes and 128 B bodies. */
export function ledgerFiguresOf({ rates, faults, views }: LedgerResults): Figure[] {
  const at = (door: WritePath, outstanding: number): LedgerRate | undefined => {
    return rates.find(({ nodes, shape }) => {
      return nodes === 4 && shape.bytes === 128 && shape.door === door && shape.outstanding === outstanding;
    });
  };
  return [
    ...atLeast("256 outstanding, signed by nodes: entries/s", 5_000, at("ledger", 256)?.perSecond.median),
    ...atLeast("256 outstanding, signed by clients: entries/s", 1_500, at("signed", 256)?.perSecond.median),
    ...below("one request at a time: median in ms", 8, at("ledger", 1)?.p50Ms.median),
    ...below("primary killed: ms to the next entry", 2_000, views?.killedMs.median),
    ...below("primary silent: ms to the next entry", 2_000, views?.silentMs.median),
    ...faults.flatMap(({ fault, perSecond }, i) => {
      const before = faults[i - 1]?.perSecond.median;
      const wanted = fault === undefined ? undefined : LEFT[fault];
      if (wanted === undefined || before === undefined) return [];
      return atLeast(`backup fault ${fault}: remaining share of the rate`, wanted, perSecond.median / before);
    }),
  ];
}

function atLeast(what: string, wanted: number, measured: number | undefined): Figure[] {
  if (measured === undefined) return [];
  return [{ what, target: `≥ ${wanted}`, measured, met: measured >= wanted }];
}

function below(what: string, wanted: number, measured: number | undefined): Figure[] {
  if (measured === undefined) return [];
  return [{ what, target: `< ${wanted}`, measured, met: measured < wanted }];
}
