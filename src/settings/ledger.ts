import { type HostPort, isLoopback } from "../text/addresses.ts";
import { StartError } from "../kernel/start-error.ts";
import type { NodeConfiguration } from "../server/configuration.ts";
import { readLedgerIdentity } from "../server/ledger/genesis.ts";
import { parseHostPort } from "./addresses.ts";
import type { NodeSettings, Setting } from "./settings.ts";

/** The honest replicas' request timeout. A slow primary stays just below it. */
const REQUEST_TIMEOUT_MS = 1_000;

/**
 * Reads the node's ledger identity and the --chaos switch.
 *
 * @param listens the addresses that the node listens on
 * @throws {StartError}
 */
export function readLedger(
  settings: NodeSettings,
  nodeId: string,
  listens: readonly HostPort[],
): Pick<NodeConfiguration, "ledger" | "chaos"> {
  const genesis = settings.value("genesis") || undefined;
  const secrets = settings.value("secrets") || undefined;
  if ((genesis === undefined) !== (secrets === undefined)) {
    const [given, missing] = genesis === undefined ? ["secrets", "genesis"] : ["genesis", "secrets"];
    throw new StartError(`--${given} requires --${missing}: give both files that "mufakat init" wrote, or neither.`);
  }
  const ledger = genesis && secrets ? readLedgerIdentity(genesis, secrets, nodeId) : undefined;
  if (!settings.value("chaos")) return { ledger };
  if (listens.some(({ host }) => !isLoopback(host))) {
    throw new StartError(`${settings.source("chaos")} requires loopback addresses: remove it, or listen on 127.0.0.1.`);
  }
  return {
    ledger,
    chaos: async () => (await import("../sim/ledger/adversary/library.ts")).adversaries(REQUEST_TIMEOUT_MS),
  };
}

/** Without `--peers` the genesis file lists the nodes of a new cluster. A validator that was added is not among them. */
export function genesisMembers(
  { ledger }: Pick<NodeConfiguration, "ledger">,
  nodeId: string,
  join: Setting | undefined,
): Map<string, HostPort> | undefined {
  if (ledger === undefined || join !== undefined || !ledger.genesis.nodes.includes(nodeId)) return undefined;
  const { nodes, addresses } = ledger.genesis;
  return new Map(nodes.map((node, place) => [node, parseHostPort(addresses[place] ?? "", "--genesis")]));
}
