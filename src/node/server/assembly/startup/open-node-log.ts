import type { Logger } from "../../../../core/kernel/logger.ts";
import { LEDGER_GROUP } from "../../../engine/ledger/ledger-host.ts";
import { type DataDirectory, refuseDirectory } from "../../../io/disk/data-directory.ts";
import { FileVolume } from "../../../io/disk/file-volume.ts";
import { systemRandom } from "../../../io/crypto/random.ts";
import { SyncPlacement } from "../../../io/disk/sync-placement.ts";
import { StartError } from "../../../../core/kernel/start-error.ts";
import type { Steps } from "../../../../core/kernel/steps.ts";
import type { GroupLog } from "../../../../core/raft/storage.ts";
import { type GroupId, UNKNOWN_INDEX } from "../../../../core/raft/types.ts";
import { AmnesiaError, LogDamageError } from "../../../../core/wal/errors.ts";
import { HardStateCopy } from "../../../../core/wal/hard-state-copy.ts";
import type { RepairReport, SegmentedLog } from "../../../../core/wal/log.ts";
import { openLog } from "../../../../core/wal/open-log.ts";
import type { SnapshotStore } from "../../../../core/wal/snapshot-store.ts";
import { runWithPauses } from "./starting.ts";

export interface NodeLogOptions {
  readonly nodeId: string;
  /** The groups that the node hosts. They are passed in because a lost log cannot tell which groups it held. */
  readonly groups: readonly GroupId[];
  /** Snapshots must cover all compacted entries; otherwise the log counts as damaged. */
  readonly snapshots: SnapshotStore;
  /** Whether other nodes exist from which a damaged log can be repaired. */
  readonly canRepair: boolean;
  readonly log: Logger;
  /** Registers a cleanup function. */
  readonly opened: (close: () => Promise<void>) => void;
  /** Receives the duration of each fdatasync, in ms. */
  readonly onSynced: (durationMs: number) => void;
  /** Aborts loading. */
  readonly signal: AbortSignal | undefined;
}

/**
 * Opens a node's log and the second copy of its terms and votes (rule D7).
 *
 * @throws {StartError} with one sentence that tells the operator what to do
 */
export async function openNodeLog(directory: DataDirectory, options: NodeLogOptions): Promise<SegmentedLog> {
  try {
    const log = await open(directory, options);
    if (log.repair !== undefined) logRepairStart(options.log, log.repair);
    return log;
  } catch (error) {
    throw options.signal?.aborted === true ? error : refusal(directory, options.nodeId, error);
  }
}

function open(directory: DataDirectory, options: NodeLogOptions): Promise<SegmentedLog> {
  const { logDirectory, votesDirectory, hasMet, isAlone } = directory;
  const volume = new FileVolume(logDirectory, { placement: new SyncPlacement(), onSynced: options.onSynced });
  options.opened(() => volume.close());
  const votes = new FileVolume(votesDirectory);
  options.opened(() => votes.close());
  const { promise, resolve, reject } = Promise.withResolvers<SegmentedLog>();
  const logOptions = {
    identity: () => systemRandom.identity(),
    directory: logDirectory,
    copy: HardStateCopy.open(votes, (name) => `${votesDirectory}/${name}`),
    snapshots: {
      requireFor: (logs: ReadonlyMap<GroupId, GroupLog>) =>
        options.snapshots.requireFor(new Map([...logs].filter(isOfRaft))),
    },
    hadLog: hasMet || isAlone,
    ...(options.canRepair && { repair: { groups: options.groups } }),
    run: (steps: Steps<void>) => void runWithPauses(steps, options.signal).catch(reject),
  };
  openLog(volume, logOptions, (error, log) => {
    if (log === undefined) reject(error ?? new Error("The log cannot be opened."));
    else resolve(log);
  });
  return promise;
}

/** Whether a group is a Raft group. The ledger is not, and keeps its compacted records in its own store. */
function isOfRaft([group]: readonly [GroupId, unknown]): boolean {
  return group !== LEDGER_GROUP;
}

function refusal({ path }: DataDirectory, nodeId: string, error: unknown): StartError {
  if (error instanceof AmnesiaError) {
    return new StartError(
      `${error.damage}: run "mufakat cluster replace ${nodeId}", then start the node with an empty --data and --join.`,
    );
  }
  const refused = refuseDirectory(path, error);
  if (refused instanceof StartError) return refused;
  // The log's own errors are already written for the operator.
  return new StartError(error instanceof Error ? error.message : "The log cannot be opened.");
}

function logRepairStart(log: Logger, { damage, floors }: RepairReport): void {
  for (const [group, { index }] of [...floors].filter(isOfRaft)) {
    const until = index === UNKNOWN_INDEX ? "an entry of a later term" : `entry ${index}`;
    log.warn({ group, until }, `${damage}: repairing group ${group} from the other nodes, until it has ${until}`);
  }
  if (floors.size === 0) log.warn({}, `${damage}: the log was empty`);
}

/** Adds advice to log damage found at run time. The node exits and repairs the log on its next start. */
export function explainDamage(error: Error, canRepair: boolean): Error {
  if (!(error instanceof LogDamageError) || !canRepair) return error;
  return new LogDamageError(error.damage, "restart the node to repair it from the other nodes");
}
