import { ApiError } from "../../api/errors.ts";
import type { MemoryReports } from "../../engine/memory-reports.ts";
import type { ReplicaId } from "../../raft/types.ts";

/** The refusal of new work while a member is short of memory. Every release's client knows its code, and retries. */
export function memoryRefusal(
  reports: MemoryReports,
  members: { nodeIdOf(replica: ReplicaId): string | undefined },
): ApiError | undefined {
  if (reports.allHaveRoom) return undefined;
  const nodes = reports.shortReplicas.flatMap((replica) => members.nodeIdOf(replica) ?? []);
  if (nodes.length === 0) return undefined;
  return new ApiError("limit", {
    message: `Memory is short on ${nodes.join(", ")}: consume messages, release locks, or give the node more memory. The request had no effect.`,
    details: { limit: "memoryBudget", nodes },
  });
}
