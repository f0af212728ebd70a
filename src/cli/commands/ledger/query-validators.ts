/** Queries the running nodes for the facts that `closed-ledger.ts` needs for its decisions. */
import { MufakatError } from "../../../library/client/errors.ts";
import type { Output } from "../../../library/client/operations.ts";
import { limits } from "../../../core/kernel/limits.ts";
import { entriesOf, hasEntries } from "../../../node/server/features/ledger/entry-range.ts";
import { type LedgerEnd, type LedgerGenesis, predecessorsOf } from "../../../node/server/features/ledger/genesis.ts";
import { LedgerCopy } from "../../../node/server/features/ledger/ledger-copy.ts";
import { NotProvenError } from "../../../node/server/features/ledger/verify-text.ts";
import { callNode, nodeCaller } from "../../../node/server/plumbing/outgoing/node-client.ts";
import { CliError } from "../../support/cli-error.ts";
import { callCluster, commandError } from "../../support/cluster/cluster-client.ts";
import type { Survey } from "../../support/cluster/survey.ts";
import type { EarlierEntries, Validator } from "./closed-ledger.ts";

export const STATUS_MS = 10_000;

/** The members that answer as validators. */
export async function validatorsOf({ answering }: Survey): Promise<Validator[]> {
  const options = { timeoutMs: STATUS_MS };
  const answers = await Promise.allSettled(
    answering.map(async ({ node: target }) => ({
      target,
      status: await callNode(target, "ledger.status", {}, options),
      proven: (await callNode(target, "ledger.batches", { from: Number.MAX_SAFE_INTEGER }, options)).last,
    })),
  );
  // Report a forbidden request instead of counting the node as absent, because every node would refuse this token.
  const refused = answers.find((answer) => answer.status === "rejected" && isForbidden(answer.reason));
  if (refused?.status === "rejected") throw commandError(refused.reason as MufakatError);
  return answers.flatMap((answer) => (answer.status === "fulfilled" ? [answer.value] : []));
}

function isForbidden(error: unknown): boolean {
  return error instanceof MufakatError && error.status === 403;
}

/** @throws {CliError} if a node has stopped answering */
export async function earlierEntries(genesis: LedgerGenesis, answers: readonly Validator[]): Promise<EarlierEntries[]> {
  const found: EarlierEntries[] = [];
  for (const earlier of predecessorsOf(genesis).filter((each) => hasEntries(entriesOf(each)))) {
    const has = await Promise.all(answers.map((answer) => hasLedger(answer, earlier.genesis.clusterId)));
    found.push({
      ...entriesOf(earlier),
      holders: answers.filter((_, i) => has[i]).map(({ status }) => status.node_id),
    });
  }
  return found;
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

/** Reads and verifies the whole ledger, as every new validator will. */
export async function verifiedEnd({ target, status }: Validator, genesis: LedgerGenesis): Promise<LedgerEnd> {
  const caller = nodeCaller(target);
  const copy = new LedgerCopy(genesis, undefined);
  try {
    for (let from: number | undefined = 1; from !== undefined;) {
      const page: Output<"ledger.batches"> = await callCluster(caller, "ledger.batches", {
        from,
        limit: limits.maxListedBatches,
      });
      for (const batch of page.batches) copy.add(copy.read(batch));
      from = page.next;
    }
    copy.finish();
    return copy.end;
  } catch (error) {
    throw error instanceof NotProvenError
      ? new CliError("not_proven", `the ledger of ${status.node_id} is not valid: ${error.message}`)
      : error;
  } finally {
    await caller.close();
  }
}
