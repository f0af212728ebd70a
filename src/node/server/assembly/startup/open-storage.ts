/** Loads a data directory: its snapshots, its log and its apply journal. */
import type { Logger } from "../../../../core/kernel/logger.ts";
import { scanStore, SnapshotStore } from "../../../../core/wal/snapshot-store.ts";
import type { SnapshotDependencies } from "../../../engine/snapshots/group-snapshots.ts";
import { SnapshotQueue } from "../../../engine/snapshots/snapshot-queue.ts";
import { SyncTimes } from "../../../engine/sync-times.ts";
import { ApplyJournalFile } from "../../../io/disk/apply-journal-file.ts";
import { type DataDirectory, refuseDirectory } from "../../../io/disk/data-directory.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import type { Configuration } from "../../../../core/raft/types.ts";
import { SnapshotFormatError } from "../../../../core/wal/errors.ts";
import type { SegmentedLog } from "../../../../core/wal/log.ts";
import { SnapshotDirectory } from "../../../io/disk/snapshot-directory.ts";
import { SqliteCheckpoints } from "../../../io/sqlite/checkpoints.ts";
import type { NodeConfiguration } from "../configuration.ts";
import { groupsOf, openCheckpoints } from "../../plumbing/groups/group-kinds.ts";
import { budgetBytesOf } from "../../plumbing/memory/limit.ts";
import { WorkerSnapshotMaker } from "../../plumbing/snapshots/worker-snapshot-maker.ts";
import type { OnClose } from "../../plumbing/subsystem/subsystem.ts";
import { commit, version } from "../../plumbing/base/version.ts";
import { openNodeLog } from "./open-node-log.ts";
import type { StartProgress } from "./start-progress.ts";
import { runWithPauses } from "./starting.ts";

/** What each step of a start needs. */
export interface Opening {
  readonly configuration: NodeConfiguration;
  readonly directory: DataDirectory;
  /** The members that the cluster was created with. */
  readonly initialMembers: Configuration;
  readonly log: Logger;
  /** Aborts loading. */
  readonly signal: AbortSignal | undefined;
  readonly onClose: OnClose;
  readonly progress: StartProgress;
}

export interface Storage {
  readonly snapshots: SnapshotDependencies;
  readonly log: SegmentedLog;
  readonly syncTimes: SyncTimes;
}

/** Runs `work`, and converts disk and file errors to a {@link StartError}. */
export async function explaining<T>({ path }: DataDirectory, work: () => T | Promise<T>): Promise<T> {
  try {
    return await work();
  } catch (error) {
    throw error instanceof SnapshotFormatError ? new StartError(error.message) : refuseDirectory(path, error);
  }
}

/** Whether other nodes exist from which a damaged log could be repaired. */
export function canRepair(directory: DataDirectory, { voters }: Configuration): boolean {
  return !directory.isAlone && (directory.hasMet || voters.length > 1);
}

export async function openStorage(opening: Opening): Promise<Storage> {
  const { configuration, directory, initialMembers, signal, onClose, progress } = opening;
  const syncTimes = new SyncTimes();
  progress.begin(() => "verifying the snapshots");
  const snapshots = await openSnapshots(directory, onClose, opening.log, signal, budgetBytesOf(configuration));
  progress.begin(() => "reading the log");
  const log = await openNodeLog(directory, {
    nodeId: configuration.nodeId,
    groups: groupsOf(directory.identity.shards),
    snapshots: snapshots.store,
    canRepair: canRepair(directory, initialMembers),
    log: opening.log,
    opened: onClose,
    onSynced: (durationMs) => syncTimes.observe(durationMs),
    signal,
  });
  progress.begin(() => "loading the snapshots");
  return { snapshots, log, syncTimes };
}

/**
 * Opens the journal that counts the crashes caused by applying a log entry. Crashes are counted per build, because
 * another build of the same version may be able to apply the entry.
 */
export function openJournal({ directory, log, onClose }: Opening): ApplyJournalFile {
  const program = commit === undefined ? version : `${version}+${commit}`;
  const onError = (error: unknown): void =>
    log.warn({ error: String(error) }, "cannot write the apply journal: crashes at an entry are not counted");
  const journal = new ApplyJournalFile(directory.path, { program, onError });
  onClose(() => journal.close());
  return journal;
}

/**
 * Opens the snapshot store and verifies the snapshots in use. `verifyPages` later verifies the older pages of large
 * snapshots.
 *
 * @param opened registers a cleanup function
 * @param log receives a warning for each damaged file
 * @param signal aborts loading
 * @param budgetBytes the node's memory budget
 * @throws {SnapshotFormatError} or a system error
 */
async function openSnapshots(
  { logDirectory, snapshotDirectory }: DataDirectory,
  opened: (close: () => Promise<void>) => void,
  log: Logger,
  signal: AbortSignal | undefined,
  budgetBytes?: number,
): Promise<SnapshotDependencies> {
  const files = new SnapshotDirectory(snapshotDirectory);
  opened(() => files.close());
  files.sweep();
  const checkpoints = openCheckpoints(new SqliteCheckpoints(snapshotDirectory));
  opened(async () => checkpoints.close());
  const pathOf = (name: string): string => `${snapshotDirectory}/${name}`;
  const found = await runWithPauses(scanStore(files, pathOf, checkpoints), signal);
  const store = new SnapshotStore(files, pathOf, checkpoints, found);
  for (const group of store.recovered.keys()) {
    for (const file of store.damaged(group)) {
      log.warn({ group, file }, "a snapshot is damaged: using the previous one, or one from another node");
    }
  }
  const maker = new WorkerSnapshotMaker({ logDirectory, snapshotDirectory, files, budgetBytes });
  opened(() => maker.close());
  return { store, maker: new SnapshotQueue(maker) };
}
