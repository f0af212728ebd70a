import { memberUrl } from "../../../library/client/member-url.ts";
import type { NodeTarget } from "../../../node/server/outgoing/node-client.ts";
import { isLoopback, readHostPort } from "../../../api/text/addresses.ts";
import { ANSWER_MS } from "../../support/cluster/choose-node.ts";
import { queryStatus } from "../../support/cluster/cluster-client.ts";

/** The node's URL for `--join`. The local end of a port forward would be of no use to a node on another machine. */
export async function joinUrl(node: NodeTarget): Promise<string> {
  if (!isLocal(new URL(node.url).host)) return node.url;
  const status = await queryStatus(node, ANSWER_MS).catch(() => undefined);
  const address = status?.members.find(({ node_id: id }) => id === status.node_id)?.address;
  return status && address && !isLocal(address) ? memberUrl(address, node.url.startsWith("https:"), status) : node.url;
}

function isLocal(address: string): boolean {
  return isLoopback(readHostPort(address)?.host ?? address);
}
