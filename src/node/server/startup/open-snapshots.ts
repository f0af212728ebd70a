import type { SnapshotPorts } from "../../engine/snapshots/group-snapshots.ts";
import { SnapshotQueue } from "../../engine/snapshots/snapshot-queue.ts";
import type { DataDirectory } from "../../io/disk/data-directory.ts";
import { SnapshotDirectory } from "../../io/disk/snapshot-directory.ts";
import { SqliteCheckpoints } from "../../io/sqlite/checkpoints.ts";
import { scanStore, SnapshotStore } from "../../../core/wal/snapshot-store.ts";
import { openCheckpoints } from "../cluster/group-kinds.ts";
import type { Logger } from "../running-node.ts";
import { runWithPauses } from "./starting.ts";
import { WorkerSnapshotMaker } from "../snapshots/worker-snapshot-maker.ts";

/**
 * Opens the snapshot store and verifies the snapshots in use. `verifyPages` later verifies the older pages of large ones.
 *
 * @param opened registers a cleanup function
 * @param log receives a warning for each damaged file
 * @param signal aborts loading
 * @param budgetBytes the node's memory budget
 * @throws {SnapshotFormatError} or a system error
 */
export async function openSnapshots(
  { logDirectory, snapshotDirectory }: DataDirectory,
  opened: (close: () => Promise<void>) => void,
  log: Logger,
  signal: AbortSignal | undefined,
  budgetBytes?: number,
): Promise<SnapshotPorts> {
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
