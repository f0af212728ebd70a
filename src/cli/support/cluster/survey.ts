/** Reaches as many members as this machine can, for commands that ask every node. */
import { isUnrelated } from "../../../library/client/nodes.ts";
import type { NodeTarget } from "../../../node/server/plumbing/outgoing/node-client.ts";
import { CliError } from "../cli-error.ts";
import { ANSWER_MS, type AnsweringNode, firstNode, nodesOf } from "./choose-node.ts";
import { type ClusterStatus, memberTarget, queryStatus } from "./cluster-client.ts";
import type { ClusterTarget } from "./target.ts";

/** The timeout for a node that is expected to answer. A port forward and a relay each add handshakes. */
export const SLOW_ANSWER_MS = 5_000;

export interface MemberAnswer {
  readonly member: ClusterStatus["members"][number];
  /** The address at which the member answered, or else its advertised address, if that is known. */
  readonly node: NodeTarget | undefined;
  /** The member's own status, or why it gave none. */
  readonly answer: ClusterStatus | CliError;
  /** The member's answer as relayed by the node that listed the members, if the member did not answer directly. */
  readonly relayed?: AnsweringNode | undefined;
}

export interface Survey extends Pick<ClusterTarget, "warn"> {
  /** The status of the node that listed the members. */
  readonly firstStatus: ClusterStatus;
  readonly members: readonly MemberAnswer[];
  /** The members that answered, directly or through a relay. */
  readonly answering: readonly AnsweringNode[];
}

/**
 * Asks the given addresses, and then the advertised addresses of the members that answered at none of them. Advertised
 * addresses often work only inside the cluster's network, so the first node is asked to relay to the rest.
 *
 * @throws {CliError} if no given address answers
 */
export async function surveyCluster(target: ClusterTarget, timeoutMs: number = ANSWER_MS): Promise<Survey> {
  const slowMs = Math.max(timeoutMs, SLOW_ANSWER_MS);
  const replies = new Map<string, Promise<ClusterStatus>>();
  const queryOnce = (node: NodeTarget): Promise<ClusterStatus> => {
    const isOnlyAddress = target.urls.every((url) => url === node.url);
    const reply = replies.get(node.url) ?? queryStatus(node, isOnlyAddress ? slowMs : timeoutMs);
    replies.set(node.url, reply);
    return reply;
  };
  const given = await Promise.all(
    nodesOf(target).map(async (node) => ({ node, answer: await queryOnce(node).catch(expectedFailure) })),
  );
  const { node: first, status: firstStatus } = await firstNode(target, undefined, queryOnce);
  const isForeign = (status: ClusterStatus): boolean =>
    status.cluster_id !== firstStatus.cluster_id || isUnrelated(firstStatus.incarnations, status.incarnations);
  for (const { node, answer } of given) {
    if (answer instanceof CliError || !isForeign(answer)) continue;
    target.warn?.(`${node.url} belongs to another cluster than ${first.url}, and is left out.`);
  }
  const members = await Promise.all(
    firstStatus.members.map(async (member): Promise<MemberAnswer> => {
      const identify = ({ url }: NodeTarget, answer: MemberAnswer["answer"]): MemberAnswer["answer"] => {
        if (answer instanceof CliError) return answer;
        if (isForeign(answer)) return new CliError("wrong_cluster", `${url} belongs to another cluster.`);
        if (answer.node_id === member.node_id) return answer;
        return new CliError("unreachable", `${answer.node_id} answers at ${url}: check --advertise.`);
      };
      if (member.node_id === firstStatus.node_id) return { member, node: first, answer: firstStatus };
      const found = given.find(({ node, answer }) => !(identify(node, answer) instanceof CliError));
      if (found !== undefined) return { member, ...found };
      const node = memberTarget(first, firstStatus, member);
      if (node === undefined)
        return { member, node, answer: new CliError("unreachable", "Its client address is not known yet.") };
      const answer = identify(node, await queryOnce(node).catch(expectedFailure));
      if (!(answer instanceof CliError) || !member.connected) return { member, node, answer };
      const relay = { ...first, relayTo: member.node_id };
      const status = identify(relay, await queryStatus(relay, slowMs).catch(expectedFailure));
      if (status instanceof CliError) return { member, node, answer };
      return { member, node, answer, relayed: { node: relay, status } };
    }),
  );
  const answering = members.flatMap(({ node, answer, relayed }) =>
    node === undefined || answer instanceof CliError ? (relayed ?? []) : [{ node, status: answer }],
  );
  return { firstStatus, members, answering, warn: target.warn };
}

/** Whether a member answered neither directly nor through a relay. */
export function isSilent({ answer, relayed }: MemberAnswer): boolean {
  return answer instanceof CliError && relayed === undefined;
}

/** The other nodes that have a connection to a member, as far as the answering nodes know. */
export function witnessesOf({ answering }: Survey, nodeId: string): string[] {
  const witnesses = answering.flatMap(({ status: { node_id: own, members, groups } }) => {
    const isConnected = (id: string): boolean => members.some((member) => member.node_id === id && member.connected);
    if (isConnected(nodeId)) return [own];
    // A leader's `in_sync` report stays visible for seconds after it dies, so trust it only while it is connected.
    const { leader, in_sync: inSync } = groups[0] ?? {};
    return leader && leader !== own && isConnected(leader) && inSync?.includes(nodeId) === true ? [leader] : [];
  });
  return [...new Set(witnesses)].filter((id) => id !== nodeId);
}

/** Returns a `CliError`, such as an unreachable node, as a value. Rethrows any other error, which is a bug. */
export function expectedFailure(error: unknown): CliError {
  if (error instanceof CliError) return error;
  throw error;
}
