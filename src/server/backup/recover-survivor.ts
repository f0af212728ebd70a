import { existsSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { systemClock } from "../../io/clocks.ts";
import { cutShort, refuseDirectory, UNFINISHED_MARK } from "../../io/disk/data-directory.ts";
import { checkVersion } from "../../io/disk/directory-identity.ts";
import { lockDirectory } from "../../io/disk/directory-lock.ts";
import { finishDirectory, isSealed, moveDirectory, NewDataDirectory } from "../../io/disk/new-data-directory.ts";
import { StartError } from "../../kernel/start-error.ts";
import type { ControlMachine } from "../../control/control-machine.ts";
import { roleIn } from "../../raft/configuration.ts";
import type { Floor, GroupId, LogPoint, ReplicaId } from "../../raft/types.ts";
import { CONTROL_GROUP, type MachineFor } from "../cluster/group-kinds.ts";
import {
  foundCluster,
  type Founded,
  foundedOf,
  type InheritedState,
  notedToken,
  noteToken,
  type Progress,
  raiseTokens,
  voidAccessTokens,
} from "./found-cluster.ts";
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
  /** Groups 1, 2, … */
  readonly shards: readonly ShardSurvey[];
  /** Undefined if the node was no validator. */
  readonly ledger: LedgerExtent | undefined;
}

/** A summary of one shard. The best survivor for the control group need not be the best for a shard. */
export interface ShardSurvey {
  readonly group: GroupId;
  readonly last: LogPoint;
  readonly missing: Floor | undefined;
  /** False if this node is not a replica, in which case its data is stale or empty. */
  readonly isMember: boolean;
}

export interface RecoverOptions {
  /** Defaults to the system clock. */
  readonly wallMs?: number;
  /** See `RestoreOptions`. */
  readonly tokensAbove?: number | undefined;
  /** See `RestoreOptions`. */
  readonly keepAccessTokens?: boolean | undefined;
  /** See `RestoreOptions`. */
  readonly machineFor?: MachineFor | undefined;
}

export interface Recovered extends Founded {
  /** Where the survivor's original data was moved. Undefined if this call only finished an interrupted recovery. */
  readonly keptAt: string | undefined;
  /** What the survivor had. Empty if this call only finished an interrupted recovery. */
  readonly shards: readonly ShardSurvey[];
}

/** The file in the survivor's directory that records the token floor: see {@link notedToken}. */
const NOTE = "tokens";
/** The suffix of the new directory while it is being written. */
const ASIDE = ".recovered";
/** The suffix of the original directory after the recovery. */
const KEPT = ".before-recovery";

/**
 * Summarizes a survivor's data without changing it.
 *
 * @throws {StartError}
 */
export function surveySurvivor(path: string, progress: Progress, machineFor?: MachineFor): Survey {
  return locked(path, () => {
    const survivor = readSurvivor(path, progress, machineFor);
    const { identity, last, machine, missing, ledger } = survivor;
    const { nodeId, clusterName, clusterId } = identity;
    const shards = shardSurveys(survivor);
    return { path, nodeId, clusterName, clusterId, last, missing, counts: machine.locks.counts, ledger, shards };
  });
}

/**
 * Creates a single-node cluster from a survivor's data (rule M2). A new cluster id keeps the old nodes out. The
 * original directory is renamed and left unchanged, except for a note of the new token floor. Calling this again after
 * an interruption resumes or restarts the recovery.
 *
 * @throws {StartError}
 */
export async function recoverSurvivor(
  path: string,
  progress: Progress,
  options: RecoverOptions = {},
): Promise<Recovered> {
  try {
    if (resume(path)) return { ...foundedBefore(path, progress, options.machineFor), keptAt: undefined, shards: [] };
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
    const survivor = readSurvivor(path, progress, machineFor);
    const note = join(path, NOTE);
    raiseTokens(survivor, wallMs, {
      highest: Math.max(tokensAbove, notedToken(note)),
      takenAtMs: survivor.ledger?.changedAtMs,
    });
    const adminToken = keepAccessTokens ? undefined : voidAccessTokens(survivor.machine, wallMs);
    const directory = new NewDataDirectory(path + ASIDE);
    try {
      if (survivor.ledger !== undefined) copyLedgerFiles(survivor.ledger, directory.path);
      const founded = await foundCluster(directory, inheritedFrom(survivor), progress);
      const unnoted = noteToken(note, founded.tokenFloor);
      const keptAt = freeName(path + KEPT);
      rename(path, () => moveDirectory(path, keptAt));
      directory.moveTo(path);
      directory.finish();
      return { ...founded, unnoted, adminToken, path, keptAt, shards: shardSurveys(survivor) };
    } finally {
      directory.close();
    }
  } finally {
    lock.release();
  }
}

function inheritedFrom({
  machine,
  last,
  configuration,
  identity,
  stateBytes,
  shards,
  ledger,
}: Survivor): InheritedState {
  const { nodeId, clusterName, shardReplicas } = identity;
  const inherited = { machine, point: last, configuration, nodeId, clusterName, shardReplicas, stateBytes, ledger };
  return { ...inherited, shards: shards.map((shard) => ({ ...shard, point: shard.last })) };
}

function shardSurveys({ shards, identity }: Survivor): ShardSurvey[] {
  return shards.map((shard, i) => shardSurvey(CONTROL_GROUP + 1 + i, shard, identity.replica ?? 0));
}

function shardSurvey(
  group: GroupId,
  { last, missing, configuration }: SurvivingGroup,
  replica: ReplicaId,
): ShardSurvey {
  // A node that has left a shard keeps only its floor.
  const hasLeft = last.index === 0 && missing !== undefined;
  if (hasLeft) return { group, last, missing: undefined, isMember: false };
  return { group, last, missing, isMember: roleIn(configuration, replica) !== "none" };
}

/** Finishes an interrupted recovery whose files are complete. @returns whether there was one */
function resume(path: string): boolean {
  const aside = path + ASIDE;
  if (!existsSync(path) && isSealed(aside)) moveDirectory(aside, path);
  if (!isSealed(path)) return false;
  const lock = lockDirectory(path);
  try {
    finishDirectory(path);
  } finally {
    lock.release();
  }
  return true;
}

/** Describes a recovered directory that no node has run in yet. */
function foundedBefore(path: string, progress: Progress, machineFor: MachineFor | undefined): Founded {
  const { identity, machine, last, ledger } = readSurvivor(path, progress, machineFor);
  return { ...foundedOf(path, identity, last, machine), ledger };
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
  // A recovery killed between its two renames has lost nothing; report it as interrupted.
  if (!existsSync(path)) throw isSealed(path + ASIDE) ? new StartError(cutShort(path)) : noNodeData(path);
  try {
    const names = readdirSync(path);
    if (!names.includes("VERSION")) {
      throw names.includes(UNFINISHED_MARK) ? new StartError(cutShort(path)) : noNodeData(path);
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

function freeName(path: string): string {
  for (let i = 1; ; i++) {
    const name = i === 1 ? path : `${path}-${i}`;
    if (!existsSync(name)) return name;
  }
}

function rename(path: string, work: () => void): void {
  try {
    work();
  } catch (error) {
    if (!(error instanceof Error)) throw error;
    throw new StartError(
      `The directory ${path} cannot be renamed (${error.message}): copy it to a place where it can, and pass the copy with --data.`,
    );
  }
}
