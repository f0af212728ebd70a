import { diskSpaceOf } from "../../../io/disk/disk-space.ts";
import type { NodeContext, Subsystem } from "../subsystem/subsystem.ts";
import { fitsCheckpoint, logAllowance, type Reserve, reserveOf } from "./reserve.ts";

const NO_RESERVE: Reserve = { bytes: 0, missingBytes: 0, wantedBytes: 0, isBacklogLarge: false, isSpent: false };

/** Keeps a part of the disk free, so that a queue backlog which fills the disk can still be consumed (rule D12). */
export function openDiskReserve(context: NodeContext, directory: string): Subsystem {
  const { engine, log } = context;
  if (diskSpaceOf(directory) === undefined) {
    log.warn({ directory }, "the file system does not report its free space, so a backlog can fill it for good");
  }
  let reserve = NO_RESERVE;

  function tick(): void {
    const space = diskSpaceOf(directory);
    if (space === undefined) return;
    const hosts = engine.allGroups();
    const wasMissing = reserve.missingBytes > 0;
    const sizes = hosts.map(({ snapshots }) => snapshots.checkpointSize);
    reserve = reserveOf(space, sizes, wasMissing);
    const { bytes, missingBytes, wantedBytes, isBacklogLarge } = reserve;
    for (const { snapshots } of hosts) {
      const isWanted = wantedBytes > 0 && fitsCheckpoint(space, snapshots.checkpointSize);
      snapshots.reclaiming.want(isWanted ? wantedBytes : 0, missingBytes > 0);
    }
    // Shrink at most one page file per tick, because that copies data and blocks the event loop.
    if (wantedBytes > 0) hosts.some(({ machine }) => machine.pageFile?.shrink?.());
    const needing = hosts.filter(({ disks, raft }) => disks.needsThisDisk(raft.leader !== 0, engine.nowMs()));
    // When this disk has only its reserved space left, the cluster refuses new data in two cases: a group's majority
    // needs this node, or draining the queues would free the space. Otherwise the other nodes continue without it.
    const canDrain = isBacklogLarge && engine.disk.state === "ok";
    const refusal = reserve.isSpent ? "spent" : "refusing";
    const stateIfMissing = needing.length > 0 || canDrain ? refusal : "reached";
    engine.disk.reserve = { state: missingBytes > 0 ? stateIfMissing : "kept", missingBytes };
    // Limit the growth of the log only if the cluster is refusing data because of this disk. If the other nodes can
    // continue without this node, it must not slow them down.
    const maxLogBytes = missingBytes > 0 && stateIfMissing !== "reached" ? logAllowance(space) : Infinity;
    for (const { snapshots } of hosts) snapshots.reclaiming.maxLogBytes = maxLogBytes;
    engine.disk.spareBytes = Math.max(0, space.freeBytes - bytes);
    const fields = { directory, reserve_bytes: bytes, missing_bytes: missingBytes };
    if (missingBytes > 0 && !wasMissing)
      log.warn(fields, "the disk has no space for new data: drain queues, or free some");
    if (missingBytes === 0 && wasMissing) log.info(fields, "the disk has space for new data again");
  }

  tick();
  return {
    tick,
    metrics: {
      figures: () => [
        [
          "mufakat_disk_reserve_bytes",
          "gauge",
          "The free disk space that the node keeps for draining and for its next checkpoints.",
          reserve.bytes,
        ],
        [
          "mufakat_disk_missing_bytes",
          "gauge",
          "The disk space that must become free before the node has room for new data again, else 0.",
          reserve.missingBytes,
        ],
      ],
    },
  };
}
