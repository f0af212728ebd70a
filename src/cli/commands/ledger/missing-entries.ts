/** Finds the entries of earlier ledgers that a successor's validators cannot fetch from each other. */
import { MufakatError } from "../../../library/client/errors.ts";
import { type EntryRange, entriesOf, hasEntries, rangesText } from "../../../node/server/ledger/entry-range.ts";
import { type LedgerGenesis, predecessorsOf } from "../../../node/server/ledger/genesis.ts";
import { callNode } from "../../../node/server/outgoing/node-client.ts";
import { commandError } from "../../support/cluster/cluster-client.ts";
import { STATUS_MS, type Validator } from "./closed-ledger.ts";

export interface MissingEntries extends EntryRange {
  /** The nodes that have these entries. None of them is a validator of the successor. */
  readonly holders: readonly string[];
}

/** @throws {CliError} if a node has stopped answering */
export async function missingEntries(
  genesis: LedgerGenesis,
  answers: readonly Validator[],
  successors: readonly string[],
): Promise<MissingEntries[]> {
  const missing: MissingEntries[] = [];
  for (const earlier of predecessorsOf(genesis).filter((each) => hasEntries(entriesOf(each)))) {
    const has = await Promise.all(answers.map((answer) => hasLedger(answer, earlier.genesis.clusterId)));
    const holders = answers.filter((_, i) => has[i]).map(({ status }) => status.node_id);
    if (!holders.some((node) => successors.includes(node))) missing.push({ ...entriesOf(earlier), holders });
  }
  return missing;
}

async function hasLedger({ target }: Validator, ledger: string): Promise<boolean> {
  try {
    await callNode(target, "ledger.batches", { from: Number.MAX_SAFE_INTEGER, ledger }, { timeoutMs: STATUS_MS });
    return true;
  } catch (error) {
    if (!(error instanceof MufakatError)) throw error;
    if (error.code === "not_ready" || error.code === "unknown_entry") return false;
    throw commandError(error);
  }
}

/** @param absent the nodes that did not answer for the ledger */
export function missingWarning(
  missing: MissingEntries,
  absent: readonly string[],
  successors: readonly string[],
): string {
  const entries = rangesText([missing]);
  const effect = "Without them, the new ledger cannot serve them, and a retry of one of them is appended again.";
  if (missing.holders.length > 0) {
    return `No new validator has ${entries}: run this again with ${missing.holders.join(" or ")} in --nodes. ${effect}`;
  }
  const elsewhere = absent.length === 0 ? "An earlier backup may" : `${absent.join(", ")} may, and so may a backup`;
  const awaited = absent.filter((node) => successors.includes(node)).join(", ");
  const wait = ` Submits that name their client are refused while ${awaited} is in the cluster and does not run with the new keys.`;
  return `No node that answered has ${entries}. ${elsewhere}. ${effect}${awaited === "" ? "" : wait}`;
}
