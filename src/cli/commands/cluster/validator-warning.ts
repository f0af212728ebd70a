/** Tells an operator what replacing or removing a node costs the ledger, and refuses a change that would end it. */
import { messageOf } from "../../../core/kernel/thrown.ts";
import { callNode, type NodeTarget } from "../../../node/server/plumbing/outgoing/node-client.ts";
import { CliError } from "../../support/cli-error.ts";
import { queryLedgers } from "../../support/cluster/find-ledger.ts";
import { isClosed, type LedgerStatus, listSigners } from "../../support/cluster/ledger-signers.ts";
import { surveyCluster } from "../../support/cluster/survey.ts";
import { plain } from "../../support/streams/output.ts";

const SHORT_TIMEOUT = { timeoutMs: 4_000 };

/**
 * Call it before the change, while the ledger's counts still include the node.
 *
 * @returns a line for standard error, or nothing if the node is no validator or the ledger's status is unavailable
 * @throws {CliError} if the change would take the quorum from a ledger that has one, unless `acceptsLoss`
 */
export async function validatorWarning(
  target: NodeTarget,
  node: string,
  { change, acceptsLoss }: { readonly change: "replace" | "remove"; readonly acceptsLoss: boolean },
  warn: (sentence: string) => void,
): Promise<string> {
  const { url, ...credentials } = target;
  try {
    const ledger = await callNode(target, "ledger.status", {}, SHORT_TIMEOUT).catch(async () => {
      // Only validators know the ledger's status, so look for one among the other nodes.
      const [other] = await queryLedgers(await surveyCluster({ urls: [url], ...credentials, warn }));
      return other?.ledger;
    });
    if (ledger === undefined || !ledger.validators.includes(node)) return "";
    const { members } = await callNode(target, "cluster.status", { consistency: "local" }, SHORT_TIMEOUT);
    const isConnected = members.some(({ node_id: id, connected }) => id === node && connected);
    if (!acceptsLoss && isConnected && endsQuorum(ledger, node)) {
      const remedy = `first run "mufakat ledger remove ${node}" or add another validator, or give --accept-loss`;
      throw new CliError("refused", `without the validator ${node}, the ledger would lose its quorum: ${remedy}.`);
    }
    // The cluster cannot tell which entries a validator holds while that validator is down or runs without its keys.
    const isAlone = ledger.node_id === node && ledger.reachable <= 1 && ledger.sequence > 0;
    const keep = isAlone ? " Keep its data directory, which may have the only copy of some entries." : "";
    return plain`warning: ${node} is a validator of the ledger and will never sign again with its key. ${describeToleranceAfter(ledger, node, isConnected, change)}${keep}\n`;
  } catch (error) {
    if (error instanceof CliError && error.code === "refused") throw error;
    // A warning that cannot be computed must not prevent the membership change.
    warn(`Could not check whether ${node} is a validator of the ledger: ${messageOf(error)}`);
    return "";
  }
}

/** Whether the ledger has a quorum now, and could never have one again without the node. */
function endsQuorum(ledger: LedgerStatus, node: string): boolean {
  const hasQuorum = !isClosed(ledger) && ledger.reachable >= ledger.quorum_size;
  return hasQuorum && listSigners(ledger).includes(node) && spareAfter(ledger, node) < 0;
}

/** How many more failures the ledger tolerates once the node signs no more. Negative if it has no quorum then. */
function spareAfter(ledger: LedgerStatus, node: string): number {
  const signers = listSigners(ledger);
  return Math.min(ledger.tolerated_silent, signers.length - ledger.quorum_size) - Number(signers.includes(node));
}

function describeToleranceAfter(
  ledger: LedgerStatus,
  node: string,
  isConnected: boolean,
  change: "replace" | "remove",
): string {
  const { quorum_size: quorum } = ledger;
  if (isClosed(ledger))
    return 'The ledger is closed, and "mufakat ledger continue --nodes" chooses its next validators.';
  const lost = Number(listSigners(ledger).includes(node));
  const spare = spareAfter(ledger, node);
  if (spare < 0)
    return `The ledger is left without a quorum: it needs ${quorum} validators that sign, and accepts no more entries until "mufakat ledger continue".`;
  const reachable = ledger.reachable - (isConnected ? lost : 0);
  const tolerates = `The ledger now tolerates ${spare === 0 ? "no" : spare} more ${spare === 1 ? "failure" : "failures"}.`;
  const step =
    change === "replace"
      ? `Once ${node} runs again, give it a new key with "mufakat ledger rotate ${node}".`
      : `Take it out of the validators with "mufakat ledger remove ${node}".`;
  if (reachable >= quorum) return `${tolerates} ${step}`;
  return `${tolerates} It has no quorum until more validators are back: it needs ${quorum}, and reaches ${reachable}. ${step}`;
}
