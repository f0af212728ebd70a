import { type HostPort, isLoopback } from "../kernel/addresses.ts";
import { StartError } from "../kernel/start-error.ts";
import type { NodeConfiguration } from "../server/configuration.ts";
import { readLedgerIdentity } from "../server/ledger/genesis.ts";
import { parseHostPort } from "./addresses.ts";
import type { nodeSettings } from "./definitions.ts";
import type { Setting, Settings } from "./settings.ts";

/** Of the replicas that are lied to: what slow primaries stay below. */
const REQUEST_TIMEOUT_MS = 1_000;

/**
 * Reads the node's ledger identity and the --chaos switch.
 *
 * @param listens the addresses that the node listens on
 * @throws {StartError}
 */
export function readLedger(
  settings: Settings<typeof nodeSettings>,
  nodeId: string,
  listens: readonly HostPort[],
): Pick<NodeConfiguration, "ledger" | "chaos"> {
  const [genesis, secrets] = (["genesis", "secrets"] as const).map((name) => {
    const setting = settings.find(name);
    return setting?.text === "" ? undefined : setting;
  });
  if ((genesis === undefined) !== (secrets === undefined)) {
    const [given, missing] = genesis === undefined ? ["secrets", "genesis"] : ["genesis", "secrets"];
    throw new StartError(`--${given} requires --${missing}: give both files that "mufakat init" wrote, or neither.`);
  }
  const ledger = genesis && secrets && readLedgerIdentity(genesis.text, secrets.text, nodeId);
  if (!settings.switch("chaos")) return { ledger };
  if (listens.some(({ host }) => !isLoopback(host))) {
    throw new StartError(`${settings.source("chaos")} requires loopback addresses: remove it, or listen on 127.0.0.1.`);
  }
  return {
    ledger,
    chaos: async () => (await import("../sim/ledger/adversary/library.ts")).adversaries(REQUEST_TIMEOUT_MS),
  };
}

/** Without `--peers` the genesis file lists the nodes of a new cluster. */
export function genesisMembers(
  { ledger }: Pick<NodeConfiguration, "ledger">,
  join: Setting | undefined,
): Map<string, HostPort> | undefined {
  if (ledger === undefined || join !== undefined) return undefined;
  const { nodes, addresses } = ledger.genesis;
  return new Map(nodes.map((node, place) => [node, parseHostPort(addresses[place] ?? "", "--genesis")]));
}
