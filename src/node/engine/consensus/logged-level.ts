import { decodeFeatureLevel } from "../../../core/kernel/feature-level.ts";
import { limits } from "../../../core/kernel/limits.ts";
import type { RaftLog } from "../../../core/raft/log.ts";

/**
 * The feature level that a group reaches if its whole log is applied. This reads the log, so call it rarely.
 *
 * @param level the group's level at the entry `after`
 */
export function loggedLevel(log: RaftLog, after: number, level: number): number {
  let highest = level;
  for (let next = after + 1; next <= log.lastIndex;) {
    for (const { index, kind, payload } of log.slice(next, log.lastIndex, limits.maxSnapshotChunkBytes)) {
      if (kind === "feature") highest = Math.max(highest, decodeFeatureLevel(payload));
      next = index + 1;
    }
  }
  return highest;
}
