/** Chooses among the addresses of `--url`, for commands that ask a single node. */
import type { NodeTarget } from "../../../node/server/plumbing/outgoing/node-client.ts";
import { CliError } from "../cli-error.ts";
import { queryStatus, type ClusterStatus } from "./cluster-client.ts";
import type { ClusterTarget } from "./target.ts";

/** A node that has answered, and its view of the cluster. */
export interface AnsweringNode {
  readonly node: NodeTarget;
  readonly status: ClusterStatus;
}

export const ANSWER_MS = 2_000;

/**
 * Finds the first node of the list that can serve requests, or else the first that answers at all.
 *
 * @param unwanted the id of a node to choose only if no other node can serve requests
 * @throws {CliError} with the failure of every address
 */
export async function firstNode(
  target: ClusterTarget,
  unwanted?: string,
  query = (node: NodeTarget): Promise<ClusterStatus> => queryStatus(node, ANSWER_MS),
): Promise<AnsweringNode> {
  const failures: CliError[] = [];
  let fallback: AnsweringNode | undefined;
  for (const node of nodesOf(target)) {
    try {
      const status = await query(node);
      if (serves(status) && status.node_id !== unwanted) return { node, status };
      if (fallback === undefined || serves(status)) fallback = { node, status };
    } catch (error) {
      if (!(error instanceof CliError)) throw error;
      failures.push(error);
    }
  }
  if (fallback !== undefined) return fallback;
  const refusedToken = failures.find(({ code }) => code !== "unreachable");
  throw refusedToken ?? new CliError("unreachable", failures.map(({ message }) => message).join(" "));
}

/**
 * Like {@link firstNode}, for a request that is sent once. If there is only one address, it is returned without a
 * probe, so that a slow node gets the request's whole timeout.
 */
export async function chooseNode(target: ClusterTarget, unwanted?: string): Promise<NodeTarget> {
  const [only, ...others] = nodesOf(target);
  return only !== undefined && others.length === 0 ? only : (await firstNode(target, unwanted)).node;
}

export function nodesOf({ urls, ...credentials }: ClusterTarget): NodeTarget[] {
  return urls.map((url) => ({ url, ...credentials }));
}

/** Whether the node can serve requests. A node that is cut off or still joining answers too, but knows no leader. */
function serves({ groups: [control] }: ClusterStatus): boolean {
  return control !== undefined && control.leader !== null && control.stopped === undefined;
}
