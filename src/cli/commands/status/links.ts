// What `mufakat status` says about the links between the nodes, and about the faults that nodes find in each other.
import { Connectivity } from "../../../core/kernel/connectivity.ts";
import type { ClusterStatus } from "../../support/cluster/cluster-client.ts";
import { plain } from "../../support/streams/output.ts";

export type PeerNotice = NonNullable<ClusterStatus["peer_notices"]>[number];

/** Uses the nodes' own view of their peers, because this command may not reach every node that is up. */
export function connectivityOf(statuses: readonly ClusterStatus[]): Connectivity<string> {
  const relayed = statuses.flatMap(({ hears = [] }) => hears.map(({ node_id: id, peers }) => [id, peers] as const));
  const own = statuses.map((status) => {
    const { node_id: id, hears } = status;
    const connected = connectedOf(status);
    const heard = hears?.find((report) => report.node_id === id)?.peers ?? connected;
    return [id, heard.filter((peer) => connected.includes(peer))] as const;
  });
  return new Connectivity(new Map([...relayed, ...own]));
}

function connectedOf({ members }: ClusterStatus): string[] {
  return members.filter((member) => member.connected).map((member) => member.node_id);
}

/** The nodes then ignore each other on purpose, so a missing link says nothing about the network. */
export function hasOutdatedPeer(statuses: readonly ClusterStatus[]): boolean {
  return statuses.some(({ peer_notices: notices = [] }) => notices.some(({ reason }) => reason === "outdated"));
}

export function cutLinksText(connectivity: Connectivity<string>, members: readonly string[]): string {
  const misses = (node: string, peer: string): boolean => connectivity.reports.get(node)?.includes(peer) === false;
  const lines = connectivity.cutLinks(members).map(([one, other]) => {
    if (misses(one, other) && misses(other, one)) return plain`${one} and ${other} cannot reach each other`;
    return misses(one, other) ? plain`${one} cannot reach ${other}` : plain`${other} cannot reach ${one}`;
  });
  return lines.map((line) => `${line}: check their peer addresses and the network between them\n`).join("");
}

/**
 * The faults that peers report about a member. Keeps one notice per reason, since several peers may report the same
 * fault.
 */
export function noticesAbout(nodeId: string, statuses: readonly ClusterStatus[]): PeerNotice[] {
  const notices = statuses.flatMap(({ peer_notices: each = [] }) => each).filter(({ node_id: id }) => id === nodeId);
  return [...new Map(notices.map((notice) => [notice.reason, notice])).values()];
}
