import { ControlMachine } from "../../../../core/control/control-machine.ts";
import { limits } from "../../../../core/kernel/limits.ts";
import { RaftLog } from "../../../../core/raft/log.ts";
import { CONTROL_GROUP } from "../../../../core/raft/types.ts";
import { readKept } from "../../../../core/wal/snapshot-content.ts";
import { loggedLevel } from "../../../engine/consensus/logged-level.ts";
import { readUnchanged } from "../../../io/disk/unchanged-log.ts";

/**
 * Reads the cluster's feature level from the data directory of a node, which may be running.
 *
 * @returns undefined if the cluster has not formed yet, or if the log and snapshots cannot be read
 */
export function readFeatureLevel(path: string): number | undefined {
  return readUnchanged(path, (log, snapshot, files) => {
    const machine = new ControlMachine();
    const { maxSnapshotChunkBytes: chunkBytes } = limits;
    if (snapshot !== undefined) {
      const restoration = machine.restore();
      for (let at = 0; at < snapshot.totalBytes; at += chunkBytes) {
        const length = Math.min(chunkBytes, snapshot.totalBytes - at);
        restoration.take(readKept({ files }, CONTROL_GROUP, snapshot, undefined, [at, length]));
      }
      restoration.finish();
    }
    const entries = new RaftLog(CONTROL_GROUP, log, log.recovered.get(CONTROL_GROUP), 0, snapshot);
    const level = loggedLevel(entries, snapshot?.index ?? 0, machine.featureLevel);
    return entries.lastIndex === 0 ? undefined : level;
  });
}
