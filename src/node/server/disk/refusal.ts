import { ApiError } from "../../../api/errors.ts";
import type { DiskWatch } from "../../engine/disk-watch.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";

/** The refusal of new data for the sake of a disk that has only its reserve left (rule D12). */
export function diskRefusal(
  disks: DiskWatch,
  members: { nodeIdOf(replica: ReplicaId): string | undefined },
): ApiError | undefined {
  if (!disks.isAnyRefusing) return undefined;
  const nodes = disks.refusingReplicas.flatMap((replica) => members.nodeIdOf(replica) ?? []).toSorted();
  const remedy = "consume or purge messages, or free as much space there as `mufakat status` says";
  return new ApiError("disk_full", {
    message: `The disk is full on ${nodes.join(", ")}: ${remedy}. The request had no effect.`,
    details: { nodes },
  });
}
