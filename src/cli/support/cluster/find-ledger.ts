/** Finds the nodes that run the ledger. Other nodes refuse to read the ledger or to change its validators. */
import { messageOf } from "../../../core/kernel/thrown.ts";
import { callNode, type NodeTarget } from "../../../node/server/plumbing/outgoing/node-client.ts";
import { CliError } from "../cli-error.ts";
import type { LedgerStatus } from "./ledger-signers.ts";
import { SLOW_ANSWER_MS, type Survey, surveyCluster } from "./survey.ts";
import type { ClusterTarget } from "./target.ts";
import { MufakatError } from "../../../library/client/errors.ts";

export interface LedgerNode {
  readonly node: NodeTarget;
  readonly ledger: LedgerStatus;
}

/**
 * Lists the nodes that run the ledger: those that can sign come first, then those with the most entries. Nodes that do
 * not answer are left out.
 */
export async function queryLedgers({ answering, warn }: Survey): Promise<LedgerNode[]> {
  const results = await Promise.allSettled(
    answering.map(async ({ node }) => ({
      node,
      ledger: await callNode(node, "ledger.status", {}, { timeoutMs: SLOW_ANSWER_MS }),
    })),
  );
  if (results.every((result) => result.status === "rejected")) {
    const failed = results.find(({ reason }) => !deniesLedger(reason));
    if (failed !== undefined) warn?.(`The state of the ledger is unknown: ${messageOf(failed.reason)}`);
  }
  return results
    .flatMap((result) =>
      result.status === "fulfilled" && Array.isArray(result.value.ledger.notices) ? [result.value] : [],
    )
    .toSorted(({ ledger: a }, { ledger: b }) => Number(b.signs) - Number(a.signs) || b.sequence - a.sequence);
}

/** Whether the node has no ledger, or none that this token may see. Nodes without a ledger also refuse such a token. */
function deniesLedger(error: unknown): boolean {
  return error instanceof MufakatError && (["no_ledger", "forbidden"].includes(error.code) || error.status === 404);
}

/** @param refusal the `no_ledger` error from the nodes already tried. It is thrown if no other node has the ledger. */
export async function findLedger(target: ClusterTarget, refusal: CliError): Promise<NodeTarget> {
  const survey = await surveyCluster(target).catch(() => Promise.reject(refusal));
  const [found] = await queryLedgers(survey);
  if (found !== undefined) return found.node;
  if (survey.answering.length >= survey.members.length) throw refusal;
  const { code, message, details, exitCode } = refusal;
  throw new CliError(code, `${message} If other nodes are validators, give one with --url.`, { details, exitCode });
}
