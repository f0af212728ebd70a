import { existsSync, readdirSync, renameSync, statSync } from "node:fs";
import { dirname, join } from "node:path";
import { DesiredPlacement } from "../engine/shards/desired-placement.ts";
import { systemClock } from "../io/clocks.ts";
import { cutShort, RECOVERING, refuseDirectory, UNFINISHED_MARK } from "../io/disk/data-directory.ts";
import { checkVersion, SHARD_REPLICAS } from "../io/disk/directory-identity.ts";
import { lockDirectory } from "../io/disk/directory-lock.ts";
import { settleSwap, stagingOf, swapIn } from "../io/disk/directory-swap.ts";
import { syncDirectory } from "../io/disk/durable-file.ts";
import { finishDirectory, isSealed, NewDataDirectory } from "../io/disk/new-data-directory.ts";
import { diskSpaceOf } from "../io/disk/disk-space.ts";
import { snapshotBytes } from "../../core/kernel/snapshot-pages.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { runAtOnce } from "../../core/kernel/steps.ts";
import type { ControlMachine } from "../../core/control/control-machine.ts";
import { roleIn } from "../../core/raft/configuration.ts";
import { CONTROL_GROUP, type Floor, type GroupId, type LogPoint, type ReplicaId } from "../../core/raft/types.ts";
import { nodeLimits } from "../limits.ts";
import { type MachineFor } from "../server/plumbing/groups/group-kinds.ts";
import { databaseFiles } from "../server/features/ledger/ledger-files.ts";
import {
  bootstrapCluster,
  type Bootstrapped,
  type InheritedState,
  notedToken,
  noteToken,
  keepMessageIds,
  type Progress,
  raiseToBaseLevel,
  raiseTokens,
  voidAccessTokens,
} from "./bootstrap-cluster.ts";
import { copyLedgerFiles, type LedgerExtent } from "./kept-ledger.ts";
import { readSurvivor, type SurvivingGroup, type Survivor } from "./survivor.ts";

/** A read-only summary of a surviving node's data. */
export interface Survey {
  readonly path: string;
  readonly nodeId: string;
  readonly clusterName: string;
  readonly clusterId: string;
  /** The last log entry. The best survivor has the highest term, then the highest index. */
  readonly last: LogPoint;
  /** Set if the log is damaged and unrepaired: acknowledged entries up to this point are lost. */
  readonly missing: Floor | undefined;
  readonly counts: ControlMachine["locks"]["counts"];
  /** The shards in group order, starting with group 1. */
  readonly shards: readonly ShardSurvey[];
  /** Undefined if the node was no validator. */
  readonly ledger: LedgerExtent | undefined;
  /** Whether other nodes may have had a ledger, even if `ledger` is undefined. */
  readonly mayHaveHadLedger: boolean;
  /** Set if the disk has less room than the recovered cluster's files will take. */
  readonly shortage: { readonly neededBytes: number; readonly freeBytes: number } | undefined;
}

/**
 * A summary of one shard. The surviving node with the newest control group log may not have this shard's newest log.
 */
export interface ShardSurvey {
  readonly group: GroupId;
  readonly last: LogPoint;
  readonly missing: Floor | undefined;
  /** False if this node is not a replica, in which case its data is stale or empty. */
  readonly isMember: boolean;
  /** Set if the ring places the shard on other nodes, so that it has moved or was moving. */
  readonly belongsElsewhere?: true;
}

export interface RecoverOptions {
  /** Defaults to the system clock. */
  readonly wallMs?: number;
  /** The largest fencing token that resources are known to have seen. All new tokens will be larger. */
  readonly tokensAbove?: number | undefined;
  /** Keeps the bearer tokens instead of voiding them. */
  readonly keepAccessTokens?: boolean | undefined;
  /** Creates each group's state machine. Defaults to the standard machine for the group's number. */
  readonly machineFor?: MachineFor | undefined;
}

export interface Recovered extends Bootstrapped {
  /** The folder with the survivor's original files. */
  readonly keptAt: string;
  /** The state of each shard on the surviving node. */
  readonly shards: readonly ShardSurvey[];
}

/** The file in the survivor's directory that records the fencing token floor: see {@link notedToken}. */
const NOTE = "tokens";
/** An interrupted recovery in the old layout has left the new directory beside the old one, under this suffix. */
const ASIDE = ".recovered";

/**
 * Summarizes a survivor's data without changing it.
 *
 * @throws {StartError}
 */
export function surveySurvivor(path: string, progress: Progress, machineFor?: MachineFor): Survey {
  return locked(path, () => {
    const survivor = readRaised(path, progress, machineFor);
    const { identity, last, machine, missing, ledger } = survivor;
    const { nodeId, clusterName, clusterId } = identity;
    const shards = shardSurveys(survivor);
    return {
      path,
      nodeId,
      clusterName,
      clusterId,
      last,
      missing,
      counts: machine.locks.counts,
      ledger,
      mayHaveHadLedger: survivor.mayHaveHadLedger,
      shards,
      shortage: shortageOf(path, survivor),
    };
  });
}

type RaisedSurvivor = Survivor & Pick<Survey, "mayHaveHadLedger">;

/** Reads a survivor, and raises its states to the base level in memory. */
function readRaised(path: string, progress: Progress, machineFor: MachineFor | undefined): RaisedSurvivor {
  const survivor = readSurvivor(path, progress, machineFor);
  const raised = { ...survivor, mayHaveHadLedger: survivor.machine.mayHaveHadLedger };
  raiseToBaseLevel(raised);
  return raised;
}

/**
 * Checks whether the disk has room for the recovered files. The states are serialized to measure them, because the old
 * snapshots' sizes do not include what the log has added since.
 */
function shortageOf(path: string, survivor: Survivor): Survey["shortage"] {
  let neededBytes: number = nodeLimits.recoveryLogBytes;
  for (const name of databaseFiles(path)) neededBytes += statSync(join(path, name)).size;
  for (const { machine } of [survivor, ...survivor.shards]) {
    for (const bytes of snapshotBytes(machine.snapshot())) neededBytes += bytes.length;
  }
  const freeBytes = diskSpaceOf(path)?.freeBytes ?? Infinity;
  return freeBytes < neededBytes ? { neededBytes, freeBytes } : undefined;
}

/**
 * Creates a single-node cluster from a survivor's data (rule M2). A new cluster id keeps the old nodes out. The
 * original files move to another folder, with a note of the new token floor. If a recovery is interrupted, the next
 * call puts the original files back and starts over, so that the caller always learns the new admin token.
 *
 * @throws {StartError}
 */
export async function recoverSurvivor(
  path: string,
  progress: Progress,
  options: RecoverOptions = {},
): Promise<Recovered> {
  try {
    settleInterruption(path);
    return await recoverLocked(path, progress, options);
  } catch (error) {
    throw refuseDirectory(path, error);
  }
}

async function recoverLocked(
  path: string,
  progress: Progress,
  { wallMs = systemClock.wallMs(), tokensAbove = 0, keepAccessTokens = false, machineFor }: RecoverOptions,
): Promise<Recovered> {
  const lock = lockSurvivor(path);
  try {
    const survivor = readRaised(path, progress, machineFor);
    const note = join(path, NOTE);
    keepMessageIds(survivor, survivor.identity.clusterId);
    raiseTokens(survivor, wallMs, {
      highest: Math.max(tokensAbove, notedToken(note)),
      takenAtMs: survivor.ledger?.changedAtMs,
    });
    const adminToken = keepAccessTokens ? undefined : voidAccessTokens(survivor.machine, wallMs);
    const bootstrapped = await stage(path, survivor, progress);
    const unnoted = noteToken(note, bootstrapped.tokenFloor);
    const keptAt = runAtOnce(swapIn(path));
    return { ...bootstrapped, unnoted, adminToken, path, keptAt, shards: shardSurveys(survivor) };
  } finally {
    lock.release();
  }
}

/** Builds the new files beside the survivor's. A failure, such as a full disk, removes them again. */
async function stage(path: string, survivor: RaisedSurvivor, progress: Progress): Promise<Bootstrapped> {
  let directory: NewDataDirectory | undefined;
  try {
    directory = new NewDataDirectory(stagingOf(path));
    if (survivor.ledger !== undefined) copyLedgerFiles(survivor.ledger, directory.path);
    return await bootstrapCluster(directory, inheritedFrom(survivor), progress);
  } catch (error) {
    // Windows cannot delete the lock file while it is held.
    directory?.close();
    runAtOnce(settleSwap(path));
    throw error;
  } finally {
    directory?.close();
  }
}

function inheritedFrom(survivor: RaisedSurvivor): InheritedState {
  const { machine, last, configuration, identity, stateBytes, shards, ledger } = survivor;
  const { nodeId, clusterName, shardReplicas } = identity;
  const inherited = { machine, point: last, configuration, nodeId, clusterName, shardReplicas, stateBytes, ledger };
  return {
    ...inherited,
    mayHaveHadLedger: survivor.mayHaveHadLedger,
    replicaCount: configuration.facts?.replicaCount,
    shards: shards.map((shard) => ({ ...shard, point: shard.last })),
  };
}

function shardSurveys({ shards, identity, configuration }: Survivor): ShardSurvey[] {
  if (shards.length === 0) return [];
  const { replica = 0, shardReplicas = SHARD_REPLICAS } = identity;
  const placement = new DesiredPlacement(shardReplicas);
  placement.update(configuration, shards.length);
  return shards.map((shard, i) => {
    const survey = shardSurvey(CONTROL_GROUP + 1 + i, shard, replica);
    // A replica need not receive the entry that removes it, so its own log can still list it as a member.
    return placement.replicasOf(survey.group).includes(replica) ? survey : { ...survey, belongsElsewhere: true };
  });
}

function shardSurvey(
  group: GroupId,
  { last, missing, configuration }: SurvivingGroup,
  replica: ReplicaId,
): ShardSurvey {
  // A node that has left a shard keeps no entries of it, only the log position that it had acknowledged (`missing`).
  // That is not data loss.
  const hasLeft = last.index === 0 && missing !== undefined;
  if (hasLeft) return { group, last, missing: undefined, isMember: false };
  return { group, last, missing, isMember: roleIn(configuration, replica) !== "none" };
}

/** Cleans up after an interrupted recovery, so that `path` is a complete data directory again. */
function settleInterruption(path: string): void {
  if (!existsSync(path) && isSealed(path + ASIDE)) {
    renameSync(path + ASIDE, path);
    syncDirectory(dirname(path));
  }
  if (!isSealed(path) && !existsSync(join(path, RECOVERING))) return;
  const lock = lockDirectory(path);
  try {
    if (isSealed(path)) finishDirectory(path);
    runAtOnce(settleSwap(path));
  } finally {
    lock.release();
  }
}

function locked<Value>(path: string, work: () => Value): Value {
  const lock = lockSurvivor(path);
  try {
    return work();
  } catch (error) {
    throw refuseDirectory(path, error);
  } finally {
    lock.release();
  }
}

/** @throws {StartError} if the directory has no node data, is in use or has a newer format */
function lockSurvivor(path: string): { release(): void } {
  if (!existsSync(path)) throw isSealed(path + ASIDE) ? new StartError(cutShort(path)) : noNodeData(path);
  try {
    const names = readdirSync(path);
    if (!names.includes("VERSION")) {
      const isInterrupted = names.includes(UNFINISHED_MARK) || names.includes(RECOVERING);
      throw isInterrupted ? new StartError(cutShort(path)) : noNodeData(path);
    }
    const lock = lockDirectory(path);
    try {
      checkVersion(path, false);
    } catch (error) {
      lock.release();
      throw error;
    }
    return lock;
  } catch (error) {
    throw refuseDirectory(path, error);
  }
}

function noNodeData(path: string): StartError {
  return new StartError(`There is no node data in ${path}: give the data directory of a surviving node.`);
}
