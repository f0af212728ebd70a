/** Reads a data directory without changing it. */
import { join } from "node:path";
import { assert } from "../../../core/kernel/assert.ts";
import { runAtOnce } from "../../../core/kernel/steps.ts";
import { CONTROL_GROUP, type Configuration, type Snapshot } from "../../../core/raft/types.ts";
import { HardStateCopy } from "../../../core/wal/hard-state-copy.ts";
import type { SegmentedLog } from "../../../core/wal/log.ts";
import { openLog } from "../../../core/wal/open-log.ts";
import { ScratchVolume } from "../../../core/wal/scratch-volume.ts";
import { scanSnapshots } from "../../../core/wal/snapshot-scan.ts";
import { LOG, SNAPSHOTS, VOTES } from "./data-directory.ts";
import { DirectoryReads } from "./directory-reads.ts";

/**
 * Opens the log synchronously, keeping writes in memory. The terms and votes are also stored outside the log, and that
 * copy reveals if the log has lost its tail.
 */
export function openUnchanged(segments: DirectoryReads, votes: DirectoryReads, path: string): SegmentedLog {
  let opened: SegmentedLog | Error | undefined;
  const copy = HardStateCopy.open(new ScratchVolume(votes), (name) => join(path, VOTES, name));
  // A fixed salt is safe because nothing is written to disk.
  const options = { identity: () => 1, directory: join(path, LOG), copy };
  openLog(new ScratchVolume(segments), options, (error, log) => {
    opened = log ?? error;
  });
  assert(opened !== undefined, "a log on a scratch volume opens synchronously");
  if (opened instanceof Error) throw opened;
  return opened;
}

/**
 * Calls `read` with the log and the control group's newest snapshot in the data directory of a node, which may be running.
 *
 * @returns undefined if they cannot be read. When the node starts, it reports the damage and repairs what it can
 */
export function readUnchanged<Value>(
  path: string,
  read: (log: SegmentedLog, snapshot: Snapshot | undefined, snapshots: DirectoryReads) => Value,
): Value | undefined {
  const directory = join(path, SNAPSHOTS);
  const snapshots = new DirectoryReads(directory);
  const segments = new DirectoryReads(join(path, LOG));
  const votes = new DirectoryReads(join(path, VOTES));
  try {
    const found = runAtOnce(scanSnapshots(snapshots, (name) => join(directory, name)));
    return read(openUnchanged(segments, votes, path), found.get(CONTROL_GROUP)?.whole.at(-1), snapshots);
  } catch {
    return undefined;
  } finally {
    for (const reads of [snapshots, segments, votes]) reads.close();
  }
}

/** @returns undefined if the log and snapshots have no configuration or cannot be read */
export function readMembership(path: string): Configuration | undefined {
  return readUnchanged(path, (log, inSnapshot) => {
    const inLog = log.recovered.get(CONTROL_GROUP)?.configurations?.at(-1);
    const isInLog = inLog !== undefined && inLog.index > (inSnapshot?.index ?? 0);
    return isInLog ? inLog.configuration : inSnapshot?.configuration;
  });
}
