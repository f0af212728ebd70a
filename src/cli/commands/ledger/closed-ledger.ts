/**
 * Decides whether a ledger can be continued, which node has the longest copy, and which entries the new one may lack.
 */
import type { Output } from "../../../library/client/operations.ts";
import type { EntryRange } from "../../../node/server/features/ledger/entry-range.ts";
import type { LedgerGenesis } from "../../../node/server/features/ledger/genesis.ts";
import { CLOSED } from "../../../node/server/features/ledger/silence.ts";
import type { NodeTarget } from "../../../node/server/plumbing/outgoing/node-client.ts";
import { CliError } from "../../support/cli-error.ts";
import type { ClusterStatus } from "../../support/cluster/cluster-client.ts";

/** A node that runs the ledger. It may no longer be in the validator set. */
export interface Validator {
  readonly target: NodeTarget;
  readonly status: Output<"ledger.status">;
  /** The last batch for which the node has a proof. The node may have executed later batches. */
  readonly proven: number;
}

/** The entries of one earlier ledger. */
export interface EarlierEntries extends EntryRange {
  /** The nodes that have these entries. */
  readonly holders: readonly string[];
}

export interface ClosedLedger {
  /** The node with the longest proven ledger. */
  readonly source: Validator;
  /** The validators of the new ledger, unless the operator names others. */
  readonly successors: readonly string[];
  /** The nodes that did not answer as validators, and may have entries that the source lacks. */
  readonly absent: readonly string[];
}

type Membership = Pick<ClusterStatus, "members" | "expected_nodes">;

/** @throws {CliError} unless the ledger is closed, or can never reach a quorum again */
export function closedLedger(answers: readonly Validator[], cluster: Membership, genesis: LedgerGenesis): ClosedLedger {
  const source = longest(answers, genesis);
  const { validators } = source.status;
  const answered = new Set(answers.map(({ status }) => status.node_id));
  const absent = validators.filter((name) => !answered.has(name));
  if (answers.some(({ status }) => status.notices.some((notice) => notice.startsWith(CLOSED)))) {
    // The oldest member is the node that was restored. It has the entries, even if it is no longer a validator.
    const [restored] = cluster.members.toSorted((a, b) => a.replica - b.replica);
    if (restored !== undefined && !answered.has(restored.node_id)) absent.unshift(restored.node_id);
    return { source, successors: validators, absent: [...new Set(absent)] };
  }
  requireNoQuorum(source, answers, cluster);
  const successors = validators.filter((name) => cluster.members.some((member) => member.node_id === name));
  return { source, successors, absent };
}

/** The entries of earlier ledgers that none of the new ledger's validators holds. */
export function missingEntries(earlier: readonly EarlierEntries[], successors: readonly string[]): EarlierEntries[] {
  return earlier.filter(({ holders }) => !holders.some((node) => successors.includes(node)));
}

function longest(answers: readonly Validator[], genesis: LedgerGenesis): Validator {
  const other = answers.find(({ status }) => status.cluster_id !== genesis.clusterId);
  if (other !== undefined) {
    throw new CliError(
      "configuration",
      `${other.status.node_id} runs under another genesis file, with the cluster id ${other.status.cluster_id}: ` +
        "restart the nodes that lack the newest genesis file with it, and check --dir.",
    );
  }
  // Among equally long copies, prefer a current validator's, because the node that supplies the copy must be a
  // validator of the new ledger.
  const isInSet = ({ status }: Validator): number => Number(status.validators.includes(status.node_id));
  const [source] = answers.toSorted((a, b) => b.proven - a.proven || isInSet(b) - isInSet(a));
  if (source !== undefined) return source;
  throw new CliError("no_ledger", "no validator answers: start the nodes with their usual --genesis and --secrets.");
}

/**
 * Throws if a quorum of validators may still sign. A member that does not answer counts as a possible signer. One that
 * was removed, replaced or convicted, or that has stopped signing, does not.
 */
function requireNoQuorum({ status }: Validator, answers: readonly Validator[], cluster: Membership): void {
  const lost = answers.flatMap((each) => [
    ...each.status.byzantine_nodes,
    ...(each.status.signs ? [] : [each.status.node_id]),
  ]);
  // A replaced node stays in `expected_nodes` until it rejoins. A node's own answer takes precedence, because it is
  // newer than the list of members.
  const maySign = (name: string): boolean =>
    answers.some((each) => each.status.node_id === name && each.status.signs) ||
    (cluster.members.some((member) => member.node_id === name) && cluster.expected_nodes?.includes(name) !== true);
  const left = status.validators.filter((name) => maySign(name) && !lost.includes(name));
  if (left.length < status.quorum_size) return;
  const missing = left.filter((name) => !answers.some((each) => each.status.node_id === name));
  const remedy =
    missing.length === 0
      ? '. "mufakat ledger rotate" gives a single validator a new key.'
      : `: start ${missing.join(", ")} with --genesis and --secrets. If a node is gone for good, run "mufakat cluster remove" or "mufakat cluster replace" first.`;
  throw new CliError("refused", `the ledger is not closed, and a quorum of its validators may still sign${remedy}`);
}
