import { ApiError } from "../../../api/errors.ts";
import type { MemoryReports } from "../../engine/memory-reports.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";

const UNKNOWN_HOLDERS = "Consume messages, release locks, or give the node more memory.";

/** The refusal of new work while a member is short of memory. Every release's client knows its code, and retries. */
export function memoryRefusal(
  reports: MemoryReports,
  members: { nodeIdOf(replica: ReplicaId): string | undefined },
): ApiError | undefined {
  if (reports.allHaveRoom) return undefined;
  const short = reports.shortReplicas.filter((replica) => members.nodeIdOf(replica) !== undefined);
  if (short.length === 0) return undefined;
  const nodes = short.map((replica) => members.nodeIdOf(replica));
  const holders = short.map((replica) => reports.holdersOf(replica)).find((text) => text !== "") ?? UNKNOWN_HOLDERS;
  return new ApiError("limit", {
    message: `Memory is short on ${nodes.join(", ")}. ${holders} The request had no effect.`,
    details: { limit: "memoryBudget", nodes },
  });
}
