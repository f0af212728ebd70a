import { callNode, type NodeTarget } from "../../../node/server/outgoing/node-client.ts";
import { plain } from "../../support/streams/output.ts";

const TIMEOUT_MS = 2_000;

/** The line of `mufakat status` about the validators. It is empty if no node reports a validator set. */
export async function validatorsText(nodes: readonly NodeTarget[]): Promise<string> {
  const asked = nodes.map((node) => callNode(node, "ledger.validators", {}, { timeoutMs: TIMEOUT_MS }));
  const replies = (await Promise.allSettled(asked)).flatMap((result) =>
    result.status === "fulfilled" ? [result.value] : [],
  );
  const [newest] = replies
    .filter(({ validators }) => Array.isArray(validators))
    .toSorted((a, b) => b.validator_set - a.validator_set);
  if (newest === undefined) return "";
  return plain`ledger validators: ${newest.validators.map(({ node }) => node).join(", ")} (set ${newest.validator_set})\n`;
}
