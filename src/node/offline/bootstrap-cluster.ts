import { randomBytes } from "node:crypto";
import { errorCode } from "../../core/kernel/thrown.ts";
import type { StateMachine } from "../engine/consensus/state-machine.ts";
import { refuseDirectory } from "../io/disk/data-directory.ts";
import { type DirectoryIdentity, SHARD_REPLICAS } from "../io/disk/directory-identity.ts";
import { readFileIfThere, writeFileDurably } from "../io/disk/durable-file.ts";
import { FileVolume } from "../io/disk/file-volume.ts";
import type { NewDataDirectory } from "../io/disk/new-data-directory.ts";
import { systemRandom } from "../io/crypto/random.ts";
import { SnapshotDirectory } from "../io/disk/snapshot-directory.ts";
import { GENERATION_STEP } from "../../core/machine/clock-numbers.ts";
import { FEATURE_LEVEL } from "../../core/kernel/feature-level.ts";
import { limits } from "../../core/kernel/limits.ts";
import { snapshotBytes } from "../../core/kernel/snapshot-pages.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import type { EarlierTokens } from "../../core/control/generation.ts";
import type { ControlMachine } from "../../core/control/control-machine.ts";
import { ShardMachine } from "../../core/shard/shard-machine.ts";
import {
  CONTROL_GROUP,
  type Configuration,
  type GroupId,
  type LogPoint,
  type NodeAddress,
  type ReplicaId,
  type Snapshot,
} from "../../core/raft/types.ts";
import type { SegmentedLog } from "../../core/wal/log.ts";
import { openLog } from "../../core/wal/open-log.ts";
import type { LogRecord } from "../../core/wal/records.ts";
import { SnapshotWriter } from "../../core/wal/snapshot-writer.ts";
import { adminToken, generateToken } from "../server/plumbing/access/secret.ts";
import { notePresentLedger } from "../server/features/ledger/ledger-files.ts";
import { closedRecords, type KeptLedger, type LedgerExtent } from "./kept-ledger.ts";
import type { ReplicaCount } from "../../core/kernel/replica-count.ts";
import { ReplicatedMachine } from "../../core/machine/replicated-machine.ts";

/** Reports the progress of a step. `total` may be an estimate. */
export type Progress = (
  step: "waiting" | "saving" | "checking" | "reading" | "writing" | "publishing",
  done: number,
  total: number,
) => void;

/** The state that a group of the new cluster starts with. */
export interface InheritedGroup {
  readonly machine: StateMachine<unknown>;
  /** The last entry applied to the state. Index 0 means an empty shard. */
  readonly point: LogPoint;
  /** The approximate size of the state. */
  readonly stateBytes: number;
}

/**
 * The state that a new cluster inherits from the one it replaces (rule M2). The fields of `InheritedGroup` describe the
 * control group.
 */
export interface InheritedState extends InheritedGroup {
  /**
   * The control group's state. {@link raiseTokens} must already have raised its fencing tokens above the old cluster's.
   */
  readonly machine: ControlMachine;
  /** The shards in group order, starting with group 1. */
  readonly shards: readonly InheritedGroup[];
  /** The old cluster's configuration. Its replica ids are not reused. */
  readonly configuration: Configuration;
  readonly clusterName: string;
  readonly nodeId: string;
  /** The shards' replica count that the cluster is created with: see `DirectoryIdentity`. */
  readonly shardReplicas?: number | undefined;
  /** A later change of the replica count, which overrides `shardReplicas`: see `ConfigurationFacts`. */
  readonly replicaCount?: ReplicaCount | undefined;
  /** The old cluster's ledger, if any. Its databases must already be in the new directory. */
  readonly ledger?: KeptLedger | undefined;
  readonly mayHaveHadLedger: boolean;
}

/** A single-node cluster that is ready to start. */
export interface Bootstrapped {
  readonly path: string;
  readonly identity: DirectoryIdentity;
  readonly point: LogPoint;
  readonly generation: number;
  readonly queueReplicas: ReplicaCount;
  /** All fencing tokens of the new cluster are above this value, and none of the old cluster's are. */
  readonly tokenFloor: number;
  /** Why `tokenFloor` could not be saved in the file where the next restore from the same source looks for it. */
  readonly unnoted?: string | undefined;
  readonly counts: ControlMachine["locks"]["counts"];
  /** The only valid bearer token, if those of the old cluster were voided. */
  readonly adminToken?: string | undefined;
  /** Undefined if the cluster has no entries of the old ledger. */
  readonly ledger?: LedgerExtent | undefined;
  /** Whether other nodes may have had a ledger, even if `ledger` is undefined. */
  readonly mayHaveHadLedger: boolean;
}

/** The largest fencing token of the old cluster above which the new cluster can still start its own range of tokens. */
export const MAX_EARLIER_TOKEN = (limits.maxGenerations - 1) * GENERATION_STEP - 1;

/** The state machines of the control group and the shards. */
interface States {
  readonly machine: ControlMachine;
  readonly shards: readonly { readonly machine: StateMachine<unknown> }[];
}

/** @throws {StartError} if a newer release wrote the state */
export function requireKnownLevels({ machine, shards }: States): void {
  for (const { featureLevel } of [machine, ...shards.map((shard) => shard.machine)]) {
    if (featureLevel <= FEATURE_LEVEL) continue;
    throw new StartError(
      `The state has feature level ${featureLevel} and this release knows levels up to ${FEATURE_LEVEL}: use the newer release.`,
    );
  }
}

/**
 * Converts the states that are below the base level. Call it before anything changes or writes them, because an older
 * state has no place for what a restore records, such as the old cluster's id.
 */
export function raiseToBaseLevel({ machine, shards }: States): void {
  machine.raiseToBaseLevel();
  for (const shard of shards) if (shard.machine instanceof ReplicatedMachine) shard.machine.raiseToBaseLevel();
}

/**
 * Raises fencing tokens, message numbers and all other counters above any value that the old cluster issued, even after
 * this state was saved, and records the restore.
 *
 * @throws {StartError} if this release cannot continue from the state
 */
export function raiseTokens({ machine, shards }: States, wallMs: number, earlier: EarlierTokens): void {
  requireKnownLevels({ machine, shards });
  const queues = shards.map((shard) => shard.machine).filter((shard) => shard instanceof ShardMachine);
  const highest = Math.max(earlier.highest ?? 0, ...queues.map(({ lastNumber }) => lastNumber));
  if (machine.raiseGeneration(wallMs, { ...earlier, highest }) !== undefined) {
    throw new StartError(
      "The cluster has used up its token generations and cannot be restored or recovered again: create a new cluster without this state.",
    );
  }
  for (const shard of queues) shard.skipNumbersTo(machine.lastToken);
}

/** Lets the SQS messages of the old cluster keep their ids in the new one. */
export function keepMessageIds({ shards }: States, oldClusterId: string): void {
  for (const { machine } of shards) if (machine instanceof ShardMachine) machine.inheritFrom(oldClusterId);
}

/**
 * Voids all bearer tokens. Otherwise the new cluster would accept a token that was revoked after the backup.
 *
 * @returns a new admin token, or undefined if the old cluster never had tokens
 */
export function voidAccessTokens(machine: ControlMachine, wallMs: number): string | undefined {
  if (machine.access.table.revision === 0) return undefined;
  const token = generateToken();
  machine.access.replaceTokens(adminToken(token, wallMs));
  return token.text;
}

/**
 * Writes the data directory of a new single-node cluster with a fresh cluster id. The node can start after the caller
 * has finished the directory.
 *
 * @throws {StartError} if a write fails
 */
export async function bootstrapCluster(
  directory: NewDataDirectory,
  inherited: InheritedState,
  progress: Progress,
): Promise<Bootstrapped> {
  const { machine, point, nodeId, clusterName, shards, ledger } = inherited;
  const incarnation = systemRandom.identity();
  const { replica, configuration } = alone(inherited, incarnation);
  try {
    await writeStates(directory.snapshotDirectory, inherited, configuration, progress);
    await writeLog(directory.logDirectory, [point, ...shards.map((shard) => shard.point)], ledger);
    if (ledger !== undefined)
      notePresentLedger(directory.path, { clusterId: ledger.clusterId, closedAtMs: machine.restoredAtMs });
    const clusterId = randomBytes(16).toString("hex");
    const identity = {
      clusterId,
      clusterName,
      nodeId,
      incarnation,
      replica,
      membership: configuration,
      shards: shards.length,
      shardReplicas: inherited.shardReplicas,
    };
    directory.seal(identity);
    return { ...bootstrappedOf(directory.path, identity, inherited), ledger };
  } catch (error) {
    throw refuseDirectory(directory.path, error);
  }
}

function bootstrappedOf(
  path: string,
  identity: DirectoryIdentity,
  { point, machine, mayHaveHadLedger }: InheritedState,
): Bootstrapped {
  const { generation, lastToken: tokenFloor } = machine;
  const { counts } = machine.locks;
  return {
    path,
    identity,
    point,
    generation,
    tokenFloor,
    counts,
    mayHaveHadLedger,
    queueReplicas: identity.membership?.facts?.replicaCount ?? identity.shardReplicas ?? SHARD_REPLICAS,
  };
}

/** A placeholder until the node announces its address. No other node reads it. */
const NOWHERE: NodeAddress = { host: "127.0.0.1", port: 0 };

function alone({ configuration: old, nodeId, replicaCount }: InheritedState, incarnation: number) {
  const known = [...old.voters, ...old.learners];
  const replica: ReplicaId = Math.max(old.facts?.nextReplica ?? 1, ...known.map((each) => each + 1));
  const before = [...(old.facts?.nodes.values() ?? [])].find((node) => node.nodeId === nodeId);
  const { peerAddress = NOWHERE, clientAddress } = before ?? {};
  const nodes = new Map([[replica, { nodeId, incarnation, peerAddress, clientAddress }]]);
  const facts = { nextReplica: replica + 1, nodes, ...(replicaCount !== undefined && { replicaCount }) };
  const configuration: Configuration = { voters: [replica], learners: [], facts };
  return { replica, configuration };
}

async function writeStates(
  path: string,
  inherited: InheritedState,
  configuration: Configuration,
  progress: Progress,
): Promise<void> {
  const files = new SnapshotDirectory(path);
  // Only the control group's configuration includes `facts`, such as the nodes' names and addresses.
  const { voters, learners } = configuration;
  const total = [inherited, ...inherited.shards].reduce((sum, { stateBytes }) => sum + stateBytes, 0);
  let written = 0;
  const wrote = (bytes: number): void => {
    written += bytes;
    progress("writing", written, Math.max(written, total));
  };
  try {
    await writeState(new SnapshotWriter(files, CONTROL_GROUP, { ...inherited.point, configuration }), inherited, wrote);
    for (const [i, shard] of inherited.shards.entries()) {
      if (shard.point.index === 0) continue;
      const head = { ...shard.point, configuration: { voters, learners } };
      await writeState(new SnapshotWriter(files, CONTROL_GROUP + 1 + i, head), shard, wrote);
    }
    progress("writing", written, written);
  } finally {
    await files.close();
  }
}

async function writeState(
  writer: SnapshotWriter,
  { machine }: InheritedGroup,
  wrote: (bytes: number) => void,
): Promise<void> {
  for (const bytes of snapshotBytes(machine.snapshot())) {
    writer.write(bytes);
    if (writer.error !== undefined) throw writer.error;
    wrote(bytes.length);
  }
  const { promise, resolve, reject } = Promise.withResolvers<Snapshot | undefined>();
  writer.finish((error, snapshot) => (error === undefined ? resolve(snapshot) : reject(error)));
  await promise;
}

/**
 * Writes a log as if the snapshots had just been installed: it has terms but no entries.
 *
 * @param points the last applied entry of each group, indexed by group
 */
async function writeLog(path: string, points: readonly LogPoint[], ledger: KeptLedger | undefined): Promise<void> {
  const volume = new FileVolume(path);
  try {
    const opened = Promise.withResolvers<SegmentedLog>();
    openLog(volume, { identity: () => systemRandom.identity(), directory: path }, (error, log) => {
      if (log === undefined) opened.reject(error ?? new Error(`no log in ${path}`));
      else opened.resolve(log);
    });
    const log = await opened.promise;
    const records = points.flatMap((point, group) => beginning(group, point));
    if (ledger !== undefined) records.push(...closedRecords(ledger, log));
    const { promise, resolve, reject } = Promise.withResolvers<void>();
    log.flush(records, (error) => (error === undefined ? resolve() : reject(error)));
    await promise;
  } finally {
    await volume.close();
  }
}

function beginning(group: GroupId, point: LogPoint): LogRecord[] {
  const hardState: LogRecord = { type: "hardState", group, hardState: { term: point.term, vote: 0 } };
  return point.index === 0 ? [hardState] : [hardState, { type: "logStart", group, point, keepsRest: false }];
}

/**
 * Reads the fencing token floor that the last restore or recovery recorded next to its source. The next cluster from
 * the same source starts above that floor, even if the clock has been set back.
 *
 * @returns 0 if there is no readable file, in which case only the clock decides the new floor
 */
export function notedToken(path: string): number {
  try {
    const token = Number(readFileIfThere(path));
    return Number.isSafeInteger(token) && token > 0 ? token : 0;
  } catch (error) {
    if (errorCode(error) === undefined) throw error;
    return 0;
  }
}

/**
 * Saves the fencing token floor for {@link notedToken}.
 * @returns the cause if the file could not be written, for example on read-only media
 */
export function noteToken(path: string, token: number): string | undefined {
  try {
    writeFileDurably(path, `${token}\n`);
    return undefined;
  } catch (error) {
    const code = error instanceof StartError ? "it is not a regular file" : errorCode(error);
    if (code === undefined) throw error;
    return code;
  }
}
