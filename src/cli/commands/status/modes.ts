/** The lines of `mufakat status` that an operator watches during an upgrade, or a move to TLS and tokens. */
import type { ClusterStatus } from "../../support/cluster/cluster-client.ts";
import { printable } from "../../support/streams/output.ts";

/** `security` and `feature_level` are null if the node did not answer. */
export interface NodeModes {
  readonly node_id: string;
  readonly security: NonNullable<ClusterStatus["security"]> | null;
  readonly feature_level: NonNullable<ClusterStatus["feature_level"]> | null;
}

const LEVEL_RISE_HINT = "it rises once all members are up, support a higher one and hold no lower one";

/** The highest feature level that any node has applied, or null if no node reports its level. */
export function featureLevelOf(nodes: readonly NodeModes[]): number | null {
  const levels = nodes.flatMap(({ feature_level: level }) => level?.current ?? []);
  return levels.length === 0 ? null : Math.max(...levels);
}

export function modesText(nodes: readonly NodeModes[]): string {
  const current = featureLevelOf(nodes);
  if (current === null) return "";
  const supported = Math.max(...nodes.map(({ feature_level: level }) => level?.supported ?? current));
  const lines = [
    `feature level ${current}${supported > current ? ` of ${supported}: ${LEVEL_RISE_HINT}` : ""}`,
    ...nodes.flatMap((node) => holdLine(node, current) ?? []),
    ...Map.groupBy(nodes, securityText)
      .entries()
      .map(([text, alike]) => `${alike.map(({ node_id: id }) => id).join(", ")}: ${text}`),
  ];
  return lines.map((line) => `${printable(line)}\n`).join("");
}

function holdLine({ node_id: id, feature_level: level }: NodeModes, current: number): string | undefined {
  if (level === null || level.hold === null) return undefined;
  if (level.hold >= current) return `${id} holds the feature level at ${level.hold}`;
  return `${id} has --hold-level ${level.hold}, which came too late: a level never falls`;
}

function securityText({ security }: NodeModes): string {
  if (security === null) return "modes unknown";
  return `--peer-tls ${security.peer_tls}, --client-tls ${security.client_tls}, --tokens ${security.tokens}`;
}
