import { existsSync } from "node:fs";
import { join } from "node:path";
import type { StateMachine } from "../engine/consensus/state-machine.ts";
import { firstShardConfiguration } from "../engine/shards/desired-placement.ts";
import { LOG, SNAPSHOTS, VOTES } from "../io/disk/data-directory.ts";
import { decodeIdentity, type DirectoryIdentity, IDENTITY_FILE } from "../io/disk/directory-identity.ts";
import { DirectoryReads } from "../io/disk/directory-reads.ts";
import { readFileIfThere } from "../io/disk/durable-file.ts";
import { openUnchanged } from "../io/disk/unchanged-log.ts";
import { SqliteCheckpointReads } from "../io/sqlite/checkpoints.ts";
import { DecodeError } from "../../core/kernel/bytes.ts";
import { limits } from "../../core/kernel/limits.ts";
import { StartError } from "../../core/kernel/start-error.ts";
import { runAtOnce } from "../../core/kernel/steps.ts";
import { ControlMachine } from "../../core/control/control-machine.ts";
import { RaftLog } from "../../core/raft/log.ts";
import {
  CONTROL_GROUP,
  type Configuration,
  type Floor,
  type GroupId,
  type LogPoint,
  type Snapshot,
} from "../../core/raft/types.ts";
import type { Checkpoints } from "../../core/wal/checkpoints.ts";
import { LogDamageError, LogFormatError, SnapshotFormatError, SnapshotLostError } from "../../core/wal/errors.ts";
import type { SegmentedLog } from "../../core/wal/log.ts";
import { readKept } from "../../core/wal/snapshot-content.ts";
import { type FoundStore, scanStore } from "../../core/wal/snapshot-store.ts";
import {
  groupsOf,
  kindOf,
  type MachineFor,
  machineOf,
  openCheckpoints,
} from "../server/plumbing/groups/group-kinds.ts";
import type { Progress } from "./bootstrap-cluster.ts";
import { type SurvivingLedger, readKeptLedger } from "./kept-ledger.ts";

const READ_BYTES = 256 * 1024;

/** One node's data for one group. */
export interface SurvivingGroup {
  /** The state at `last`, with every log entry applied. */
  readonly machine: StateMachine<unknown>;
  readonly last: LogPoint;
  /** The latest configuration in the log. */
  readonly configuration: Configuration;
  /** Set if the log is unrepaired: acknowledged entries up to this point are lost. */
  readonly missing: Floor | undefined;
  /** The approximate size of the state. */
  readonly stateBytes: number;
}

/** One node's data for all groups. The fields of `SurvivingGroup` describe the control group. */
export interface Survivor extends SurvivingGroup {
  readonly identity: DirectoryIdentity;
  readonly machine: ControlMachine;
  /** The shards in group order, starting with group 1. A shard that this node never replicated is empty. */
  readonly shards: readonly SurvivingGroup[];
  readonly ledger: SurvivingLedger | undefined;
}

/** A node's files, opened read-only. */
interface Files extends FoundStore {
  readonly directory: string;
  readonly snapshots: DirectoryReads;
  readonly checkpoints: Checkpoints;
  readonly log: SegmentedLog;
  readonly progress: Progress;
}

/**
 * Reads a stopped node's newest snapshots and every entry after them, without writing. Uncommitted entries are
 * included, because the lost nodes may be the only ones that knew an acknowledged entry was committed.
 *
 * @param path a directory that the caller has locked or that is not in use
 * @param machineFor defaults to the standard machine for each group number, which pages a backlog to an unlinked file
 * @throws {StartError} if any part cannot be read
 */
export function readSurvivor(
  path: string,
  progress: Progress,
  machineFor: MachineFor = (group) => machineOf(kindOf(group), join(path, SNAPSHOTS)),
): Survivor {
  const identity = identityOf(path);
  const directory = join(path, SNAPSHOTS);
  const snapshots = new DirectoryReads(directory);
  const segments = new DirectoryReads(join(path, LOG));
  const votes = new DirectoryReads(join(path, VOTES));
  const checkpoints = openCheckpoints(new SqliteCheckpointReads(directory));
  try {
    const pathOf = (name: string): string => join(directory, name);
    const { found, databases } = runAtOnce(scanStore(snapshots, pathOf, checkpoints));
    const log = openUnchanged(segments, votes, path);
    // Refuse an empty log. If the log and the votes were lost, an old snapshot or an empty state would pass for the
    // latest data.
    if (!log.recovered.has(CONTROL_GROUP)) throw new LogDamageError(`There is nothing in ${join(path, LOG)}`);
    const files: Files = { directory, snapshots, found, checkpoints, databases, log, progress };
    const machine = new ControlMachine();
    const control = { ...readGroup(files, CONTROL_GROUP, machine, identity.membership), machine, identity };
    const firstShard = identity.membership && firstShardConfiguration(identity.membership);
    const shards = groupsOf(identity.shards)
      .slice(1)
      .map((group) => {
        const empty = machineFor(group);
        if (empty === undefined)
          throw new StartError(`This release does not support group ${group}: recover with the newer release.`);
        return readGroup(files, group, empty, firstShard);
      });
    return { ...control, shards, ledger: readKeptLedger(path, log) };
  } catch (error) {
    throw refusal(error);
  } finally {
    for (const reads of [snapshots, segments, votes, checkpoints]) reads.close();
  }
}

const NONE = { whole: [], damaged: [] };

function readGroup(
  files: Files,
  group: GroupId,
  machine: StateMachine<unknown>,
  first: Configuration | undefined,
): SurvivingGroup {
  const { directory, log, progress } = files;
  const { newest, database, damaged } = newestOf(files, group);
  const recovered = log.recovered.get(group);
  const compactedIndex = recovered?.compacted?.index ?? 0;
  if (compactedIndex > (newest?.index ?? 0)) {
    const names = damaged.map((name) => join(directory, name));
    throw new SnapshotLostError(group, compactedIndex, names);
  }
  const entries = new RaftLog(group, log, recovered, 0, newest);
  if (newest !== undefined) restore(machine, files, group, newest, database);
  replay(machine, entries, progress);
  const last = { index: entries.lastIndex, term: entries.lastTerm, leaseTimeMs: entries.lastLeaseTimeMs };
  const { current } = entries.configurations;
  const configuration = current.index === 0 ? (first ?? current.configuration) : current.configuration;
  return { machine, last, configuration, missing: recovered?.hardState.floor, stateBytes: newest?.totalBytes ?? 0 };
}

/**
 * Finds the newest snapshot. `database` is set if it is a checkpoint rather than a file; `damaged` lists file names.
 */
function newestOf({ found, databases }: Files, group: GroupId) {
  const { whole, damaged } = found.get(group) ?? NONE;
  let newest = whole.at(-1);
  let database: string | undefined;
  const damagedFiles: string[] = [...damaged];
  for (const { name, whole: checkpoints, isDamaged } of databases.get(group) ?? []) {
    if (isDamaged) damagedFiles.push(name);
    const last = checkpoints.at(-1);
    if (last === undefined || last.index < (newest?.index ?? 0)) continue;
    newest = last;
    database = name;
  }
  return { newest, database, damaged: damagedFiles };
}

function identityOf(path: string): DirectoryIdentity {
  const file = join(path, IDENTITY_FILE);
  const text = existsSync(path) ? readFileIfThere(file) : undefined;
  if (text === undefined) {
    throw new StartError(`There is no node data in ${path}: give the data directory of a surviving node.`);
  }
  const identity = decodeIdentity(text);
  if (identity !== undefined) return identity;
  throw new StartError(`The file ${file} is damaged: recover from another node that survived, or restore a backup.`);
}

/** Loads a snapshot that has already been verified. */
function restore(
  machine: StateMachine<unknown>,
  { directory, snapshots: files, checkpoints }: Files,
  group: GroupId,
  snapshot: Snapshot,
  database: string | undefined,
): void {
  const restoration = machine.restore();
  try {
    for (let at = 0; at < snapshot.totalBytes; at += limits.maxSnapshotChunkBytes) {
      const length = Math.min(limits.maxSnapshotChunkBytes, snapshot.totalBytes - at);
      restoration.take(readKept({ files, checkpoints }, group, snapshot, database, [at, length]));
    }
    restoration.finish();
  } catch (error) {
    if (error instanceof DecodeError) throw new SnapshotFormatError(directory);
    throw error;
  }
}

function replay(machine: StateMachine<unknown>, log: RaftLog, progress: Progress): void {
  const first = (log.snapshot?.index ?? 0) + 1;
  const total = log.lastIndex - first + 1;
  for (let next = first; next <= log.lastIndex;) {
    for (const entry of log.slice(next, log.lastIndex, READ_BYTES)) {
      machine.apply(entry, () => {});
      if (machine.hasUnreadableEntry === true)
        throw new StartError(
          `This version cannot decode entry ${entry.index}: recover with the release that wrote it.`,
        );
      next = entry.index + 1;
    }
    progress("reading", next - first, total);
  }
}

function refusal(error: unknown): unknown {
  if (error instanceof LogDamageError) {
    return new StartError(`${error.damage}: recover from another node that survived, or restore a backup.`);
  }
  // These errors are already written for the operator.
  const isOfNewer = error instanceof LogFormatError || error instanceof SnapshotFormatError;
  return isOfNewer ? new StartError(error.message) : error;
}
