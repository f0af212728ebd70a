import { CONTROL_GROUP } from "../../../../core/raft/types.ts";
import { existsSync, statSync } from "node:fs";
import { join } from "node:path";
import type { Logger } from "../../../../core/kernel/logger.ts";
import type { Engine } from "../../../engine/engine.ts";
import type { Archive } from "../../../engine/ledger/archive.ts";
import { LedgerHost } from "../../../engine/ledger/ledger-host.ts";
import { ledgerTiming } from "../../../engine/ledger/ledger-settings.ts";
import { LEDGER_FILE } from "../../../io/disk/data-directory.ts";
import { type DirectoryIdentity, IDENTITY_FILE } from "../../../io/disk/directory-identity.ts";
import { Ed25519Checks } from "../../../io/crypto/ed25519.ts";
import { SqliteLedger } from "../../../io/sqlite/ledger.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { appendProgram } from "../../../../core/ledger/appending.ts";
import { keyOf, type ValidatorSet } from "../../../../core/ledger/validator-sets.ts";
import type { ControlMachine } from "../../../../core/control/control-machine.ts";
import { clusterId as idOfCluster, firstConfiguration } from "../../plumbing/groups/membership.ts";
import type { OnClose } from "../../plumbing/subsystem/subsystem.ts";
import type { LedgerGenesis, LedgerIdentity } from "./genesis.ts";
import { OwnKeyClaim } from "./key-claim.ts";
import { isMarkedUsed, markUsed, USED } from "./key-use.ts";
import { type Adversaries, LedgerService } from "./ledger-service.ts";
import type { LedgerContext } from "./open.ts";
import { OwnKeys } from "./own-keys.ts";
import { ledgerPath } from "./ledger-files.ts";
import { sha256 } from "./sha256.ts";
import { SigningPolicy } from "./silence.ts";
import { systemClock } from "../../../io/clocks.ts";

const SHARED = { sha256, program: appendProgram, bounds: limits, timing: ledgerTiming };

interface ValidatorDependencies extends Pick<LedgerContext, "engine" | "validators" | "groups" | "group" | "log"> {
  readonly control: ControlMachine;
  readonly onClose: OnClose;
}

/** Opens a node's ledger and attaches it to the engine loop. `succeedLedger` must have run. */
export function openValidator(
  { path: directory, identity: owner }: { readonly path: string; readonly identity: DirectoryIdentity },
  identity: LedgerIdentity,
  chaos: Adversaries | undefined,
  { engine, validators, groups, group, control, log, onClose }: ValidatorDependencies,
): LedgerService {
  const { genesis } = identity;
  const store = new SqliteLedger(ledgerPath(directory, genesis.clusterId), genesis.clusterId, sha256);
  onClose(() => store.close());
  const ownKeys = new OwnKeys(identity);
  const settings = { ...SHARED, genesis, node: owner.nodeId, signerOf: ownKeys.signerOf };
  const roomChanged = (refusal: Error | undefined): void => {
    if (refusal === undefined) log.info({}, "the ledger resumed: disk space is available again");
    else log.warn({ error: refusal.message }, `the ledger is paused: the disk of ${directory} is full`);
  };
  // The directory of a node that joined lists no voters, and its log is empty until the node has run.
  const hasJoined = owner.membership?.voters.length === 0;
  const isReplacement = hasJoined && !engine.log.recovered.has(CONTROL_GROUP) && wasCreatedBy(genesis.nodes, owner);
  const own = { key: identity.keys.publicKey.toHex(), incarnation: owner.incarnation };
  const isGenesisKey = genesis.keys.some((key) => key.toHex() === own.key);
  const mayFollowOthers = hasJoined || genesis.predecessor !== undefined;
  const claim = isGenesisKey ? new OwnKeyClaim(own, mayFollowOthers, { group, control, log }) : undefined;
  const silence = new SigningPolicy(identity, control, isReplacement, owner.clusterId, claim);
  const mark = marker(identity.secretsPath, log);
  const signing = (): void => mark(ownKeys.present.publicKey);
  const silenced = (): void => {
    log.error({ ledger: genesis.clusterId }, silence.reason);
    // Mark the key as used: it may have signed before its `.used` file was written, and that file outlives this data
    // directory. Only a genesis key is marked, because a key from a later rotation may still be unused.
    if (isGenesisKey) mark(identity.keys.publicKey);
  };
  const { maySign } = silence;
  // A data directory that is older than a key holds every vote that this node signed with the key, so signing with it
  // is safe. A copied directory gets a new file time, so it does not pass as old.
  const createdAtMs = statSync(join(directory, IDENTITY_FILE)).mtimeMs;
  const mayUseNewKey = (set: ValidatorSet): boolean => {
    const key = keyOf(set, owner.nodeId);
    // The `.used` mark does not depend on clocks, but it cannot be written on a read-only mount, so the directory's age
    // is checked too.
    const isUsed = key === undefined || isMarkedUsed(identity.secretsPath, key);
    return !isUsed && !silence.isClosed && createdAtMs < set.sinceMs;
  };
  const nodes = () => groups.control.followMembers().replicas;
  const host = new LedgerHost(settings, {
    engine,
    validators,
    nodes,
    clock: systemClock,
    store,
    checks: new Ed25519Checks(),
    roomChanged,
    maySign,
    isClosed: () => silence.isClosed,
    mayUseNewKey,
    changed: (set) => log.info({ set: set.number, validators: set.nodes }, "the ledger's validators changed"),
    signing,
    silenced,
  });
  if (host.signs) signing();
  engine.addComponent(host);
  // Submits have their own checker, so that their slow checks do not queue ahead of the validators' messages.
  return new LedgerService(host, new Ed25519Checks(), chaos, silence, ownKeys, claim);
}

/**
 * Whether exactly these nodes were the cluster's initial members. The cluster's id is a hash that covers their names.
 */
function wasCreatedBy(
  nodes: readonly string[],
  { clusterId, clusterName, shards, shardReplicas }: DirectoryIdentity,
): boolean {
  const initialMembers = firstConfiguration(new Map(nodes.map((node) => [node, { host: "", port: 0 }])));
  return idOfCluster(clusterName, initialMembers, shards, shardReplicas) === clusterId;
}

/** Returns a function that marks a key as used. Repeated calls for the same key are cheap. */
function marker(secretsPath: string, log: Logger): (key: Uint8Array) => void {
  let marked: Uint8Array | undefined;
  return (key) => {
    if (key === marked) return;
    marked = key;
    const error = markUsed(secretsPath, key);
    if (error === undefined) return;
    log.info({ error }, `cannot write ${secretsPath}${USED}: never start a new cluster with these ledger keys`);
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

/**
 * Rebuilds a ledger's state from its stored batches and log records. The PBFT replica that executes them has no key,
 * and never joins the engine's loop.
 */
export function readArchive(genesis: LedgerGenesis, store: SqliteLedger, engine: Engine): Archive {
  const settings = { ...SHARED, genesis, node: "", signerOf: () => undefined };
  const checks = new Ed25519Checks();
  const deps = {
    engine,
    validators: new Map(),
    nodes: () => new Map(),
    clock: systemClock,
    store,
    checks,
    maySign: () => false,
  };
  return new LedgerHost(settings, deps).archive;
}
