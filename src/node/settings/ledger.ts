import { type HostPort, isLoopback } from "../../api/text/addresses.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import type { NodeConfiguration } from "../server/assembly/configuration.ts";
import { type LedgerGenesis, readGenesis, readLedgerIdentity } from "../server/features/ledger/genesis.ts";
import { parseHostPort } from "./addresses.ts";
import { findSecrets } from "./security.ts";
import type { NodeSettings } from "./settings.ts";

/**
 * The request timeout of honest validators. With `--chaos`, a simulated slow primary delays for just less than this.
 */
const REQUEST_TIMEOUT_MS = 1_000;

interface LedgerSettings extends Pick<NodeConfiguration, "ledger" | "chaos"> {
  /** The content of the genesis file. Unlike `ledger`, it is also set on a node that has no validator key. */
  readonly genesis: LedgerGenesis | undefined;
}

/**
 * Reads the node's ledger identity and the --chaos switch.
 *
 * @param listens the addresses that the node listens on
 * @throws {StartError}
 */
export function readLedger(settings: NodeSettings, nodeId: string, listens: readonly HostPort[]): LedgerSettings {
  const genesisPath = settings.value("genesis") || undefined;
  const secrets = findSecrets(settings);
  if ((genesisPath === undefined) !== (secrets === undefined)) {
    const [given, missing] = genesisPath === undefined ? ["secrets", "genesis"] : ["genesis", "secrets"];
    throw new StartError(`--${given} requires --${missing}: give both files that "mufakat init" wrote, or neither.`);
  }
  const ledger =
    genesisPath && secrets?.isAbsent === false ? readLedgerIdentity(genesisPath, secrets.path, nodeId) : undefined;
  const genesis = ledger?.genesis ?? (genesisPath === undefined ? undefined : readGenesis(genesisPath));
  if (!settings.value("chaos")) return { ledger, genesis };
  if (listens.some(({ host }) => !isLoopback(host))) {
    throw new StartError(`${settings.source("chaos")} requires loopback addresses: remove it, or listen on 127.0.0.1.`);
  }
  return {
    ledger,
    genesis,
    chaos: async () => (await import("../../sim/ledger/adversary/library.ts")).adversaries(REQUEST_TIMEOUT_MS),
  };
}

/** Warns if the genesis file names a node that has no key. */
export function keyNotices(genesis: LedgerGenesis | undefined, nodeId: string, settings: NodeSettings): string[] {
  const secrets = findSecrets(settings);
  if (secrets?.isAbsent !== true || genesis?.nodes.includes(nodeId) !== true) return [];
  return [
    `The genesis file names ${nodeId}, but ${secrets.path} does not exist, so this node is not a validator: supply its key, unless it was removed from the ledger.`,
  ];
}

/**
 * The initial members according to the genesis file, which apply if `--peers` is not given. Undefined for a node that
 * joins, or that the file does not list, such as a validator that was added later.
 */
export function genesisMembers(
  genesis: LedgerGenesis | undefined,
  nodeId: string,
  settings: NodeSettings,
): Map<string, HostPort> | undefined {
  if (genesis === undefined || settings.find("join") !== undefined || !genesis.nodes.includes(nodeId)) return undefined;
  const { nodes, addresses } = genesis;
  return new Map(nodes.map((node, place) => [node, parseHostPort(addresses[place] ?? "", "--genesis")]));
}
