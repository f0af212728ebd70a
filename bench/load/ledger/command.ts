import { writeFileSync } from "node:fs";
import type { Program } from "../../../test/support/cluster/process-cluster.ts";
import { exitOnSignals } from "../clusters/on-exit.ts";
import { type Circumstances, circumstances } from "../compare/comparison.ts";
import { circumstances as circumstancesLine, figureTable, range, table } from "../compare/markdown.ts";
import { ourVersion } from "../compare/versions.ts";
import { type LedgerResults, ledgerFiguresOf } from "./figures.ts";
import { type LedgerEffort, measureFaults, measureRates } from "./rates.ts";
import { measureViewChanges } from "./view-changes.ts";

const WHOLE: LedgerEffort = {
  sizes: [4, 5, 7],
  bytes: [128, 4_096],
  outstanding: [1, 64, 256, 1_024],
  doors: ["ledger", "signed", "raft"],
  warmUpSeconds: 30,
  rounds: 3,
  seconds: 2,
  faults: ["crashed", "twoFacedVoter", "silent", "selective", "flooder"],
  viewChanges: 5,
};

/** A smoke test; its figures are not meaningful. */
const QUICK: LedgerEffort = {
  ...WHOLE,
  sizes: [4],
  outstanding: [1, 64],
  warmUpSeconds: 1,
  rounds: 1,
  seconds: 0.3,
  faults: ["crashed", "twoFacedVoter"],
  viewChanges: 1,
};

/**
 * Measures the cost of Byzantine fault tolerance: the ledger against Raft on the same nodes, and with one crashed or
 * faulty node.
 */
export async function ledgerCommand(
  program: Program,
  flags: { readonly quick: boolean; readonly json: string | undefined },
  changed: Partial<LedgerEffort>,
): Promise<void> {
  exitOnSignals();
  const effort = { ...(flags.quick ? QUICK : WHOLE), ...changed };
  const versions = (): Record<string, string> => ({ mufakat: ourVersion(program), bun: Bun.version });
  const measured = await circumstances({ versions }, async () => ({
    rates: await measureRates(program, effort),
    faults: await measureFaults(program, effort),
    views: effort.viewChanges === 0 ? undefined : await measureViewChanges(program, effort.viewChanges),
  }));
  console.log(`\n${ledgerMarkdownOf(measured)}\n`);
  if (flags.json !== undefined) writeFileSync(flags.json, `${JSON.stringify(measured, null, 2)}\n`);
}

/** Formats the results as Markdown. */
function ledgerMarkdownOf(measured: Circumstances & LedgerResults): string {
  const rows = [...measured.rates, ...measured.faults].map(({ nodes, fault, shape, perSecond, p50Ms, p99Ms }) => [
    String(nodes),
    fault ?? "",
    shape.door,
    String(shape.bytes),
    String(shape.outstanding),
    range(perSecond, 0),
    p50Ms.median.toFixed(2),
    p99Ms.median.toFixed(2),
  ]);
  const head = ["nodes", "backup fault", "write path", "B", "outstanding", "entries/s", "p50 ms", "p99 ms"];
  return [figureTable(ledgerFiguresOf(measured)), circumstancesLine(measured), table(head, rows)].join("\n\n");
}
