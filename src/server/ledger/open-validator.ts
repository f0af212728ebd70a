import { hash } from "node:crypto";
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import { LedgerHost } from "../../engine/ledger/ledger-host.ts";
import { ledgerTiming } from "../../engine/ledger/ledger-settings.ts";
import { LEDGER_FILE } from "../../io/disk/data-directory.ts";
import { type DirectoryIdentity, IDENTITY_FILE } from "../../io/disk/directory-identity.ts";
import { Ed25519Checks } from "../../io/crypto/ed25519.ts";
import { OtherLedgerError, ownerOfLedger, SqliteLedger } from "../../io/sqlite/ledger.ts";
import type { Sha256 } from "../../kernel/digest.ts";
import { limits } from "../../kernel/limits.ts";
import { StartError } from "../../kernel/start-error.ts";
import { appendProgram } from "../../ledger/appending.ts";
import type { ControlMachine } from "../../control/control-machine.ts";
import { CONTROL_GROUP } from "../cluster/group-kinds.ts";
import { clusterId as idOfCluster, firstConfiguration } from "../cluster/membership.ts";
import type { Logger, OnClose } from "../running-node.ts";
import type { LedgerIdentity } from "./genesis.ts";
import { markUsed, USED } from "./key-use.ts";
import { type Adversaries, LedgerService } from "./ledger-service.ts";
import { OwnKeys } from "./own-keys.ts";
import { Silence } from "./silence.ts";
import { systemClock } from "../../io/clocks.ts";
import type { NodeContext } from "../subsystem.ts";

export const sha256: Sha256 = (bytes) => hash("sha256", bytes, "buffer");

interface ValidatorParts extends Pick<NodeContext, "engine" | "groups" | "log"> {
  readonly control: ControlMachine;
  readonly onClose: OnClose;
}

/**
 * Opens a node's ledger and attaches it to the engine loop.
 *
 * @throws {StartError} if the stored ledger belongs to another genesis file
 */
export function openValidator(
  { path: directory, identity: owner }: { readonly path: string; readonly identity: DirectoryIdentity },
  identity: LedgerIdentity,
  chaos: Adversaries | undefined,
  { engine, groups, control, log, onClose }: ValidatorParts,
): LedgerService {
  const { genesis } = identity;
  const store = openStore(join(directory, LEDGER_FILE), genesis.clusterId);
  onClose(() => store.close());
  const checks = new Ed25519Checks(genesis.keys);
  const ownKeys = new OwnKeys(identity);
  const settings = {
    genesis,
    node: owner.nodeId,
    signerOf: ownKeys.signerOf,
    sha256,
    program: appendProgram,
    bounds: limits,
    timing: ledgerTiming,
  };
  const roomChanged = (refusal: Error | undefined): void => {
    if (refusal === undefined) log.info({}, "the ledger resumed: disk space is available again");
    else log.warn({ error: refusal.message }, `the ledger is paused: the disk of ${directory} is full`);
  };
  // The directory of a node that joined lists no voters, and its log is empty until the node has run.
  const isNewcomer = owner.membership?.voters.length === 0 && !engine.log.recovered.has(CONTROL_GROUP);
  const silence = new Silence(identity, control, isNewcomer && isFoundedBy(genesis.nodes, owner));
  const signing = marker(identity, log);
  const silenced = (): void => {
    log.error({ ledger: genesis.clusterId }, silence.reason);
    // The key may have signed before it had a mark, and the mark outlasts this directory.
    signing();
  };
  const { maySign } = silence;
  // A directory that is older than a key has seen all that the key signed here. A copy of a directory looks younger.
  const createdAtMs = statSync(join(directory, IDENTITY_FILE)).mtimeMs;
  const nodes = () => groups.control.followMembers().replicas;
  const host = new LedgerHost(settings, {
    engine,
    nodes,
    clock: systemClock,
    store,
    checks,
    roomChanged,
    maySign,
    mayUseNewKey: ({ sinceMs }) => !silence.isClosed && createdAtMs < sinceMs,
    changed: ({ number, nodes: validators }) =>
      log.info({ set: number, validators }, "the ledger's validators changed"),
    signing,
    silenced,
  });
  if (host.signs) signing();
  engine.ledger = host;
  return new LedgerService(host, checks, chaos, silence, ownKeys);
}

/** A cluster's id is a hash of its founders' names. */
function isFoundedBy(
  nodes: readonly string[],
  { clusterId, clusterName, shards, shardReplicas }: DirectoryIdentity,
): boolean {
  const founders = firstConfiguration(new Map(nodes.map((node) => [node, { host: "", port: 0 }])));
  return idOfCluster(clusterName, founders, shards, shardReplicas) === clusterId;
}

/** Returns a function that marks the key as used the first time it is called. */
function marker(identity: LedgerIdentity, log: Logger): () => void {
  // Only a key of the genesis file can start a second history.
  let isDone = !identity.genesis.keys.some((key) => key.toHex() === identity.keys.publicKey.toHex());
  return () => {
    if (isDone) return;
    isDone = true;
    const error = markUsed(identity);
    if (error === undefined) return;
    log.info(
      { error },
      `cannot write ${identity.secretsPath}${USED}: never start a new cluster with these ledger keys`,
    );
  };
}

/** Returns a warning if the data directory has a ledger but the node was started without keys. */
export function missingKeys(
  directory: string,
  { ledger }: { readonly ledger?: LedgerIdentity | undefined },
): string | undefined {
  if (ledger !== undefined || !existsSync(join(directory, LEDGER_FILE))) return undefined;
  return `${directory} contains a ledger, but this node was started without --genesis and --secrets: it will not act as a validator`;
}

/** Checks, read-only, that the stored ledger belongs to the genesis file. @throws {StartError} */
export function checkLedger(directory: string, { genesis }: LedgerIdentity): void {
  const path = join(directory, LEDGER_FILE);
  const owner = existsSync(path) ? ownerOfLedger(path) : undefined;
  if (owner !== undefined && owner !== genesis.clusterId) throw otherGenesis(path);
}

function openStore(path: string, clusterId: string): SqliteLedger {
  try {
    return new SqliteLedger(path, clusterId, sha256);
  } catch (error) {
    if (!(error instanceof OtherLedgerError)) throw error;
    throw otherGenesis(path);
  }
}

function otherGenesis(path: string): StartError {
  return new StartError(
    `The ledger in ${path} belongs to another genesis file: use the one that this node was started with before.`,
  );
}
