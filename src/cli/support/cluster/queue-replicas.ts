import { capability, supports } from "../../../core/kernel/feature-level.ts";
import { type ReplicaCount, replicasAmong } from "../../../core/kernel/replica-count.ts";
import type { ClusterStatus } from "./cluster-client.ts";

/** The queues' replication factor. The status must have all details. */
export function countOf(status: ClusterStatus): ReplicaCount {
  return status.current_queue_replicas ?? 3;
}

/** A line that names the remedy if queues survive fewer failures than locks in a cluster of this size, or else "". */
export function weakQueuesText(nodes: number, count: ReplicaCount, tenants: string = "queues and jobs"): string {
  const survived = (voters: number): number => Math.floor((voters - 1) / 2);
  const [locks, queues] = [survived(nodes), survived(replicasAmong(nodes, count))];
  if (queues >= locks) return "";
  return `with ${nodes} nodes, locks survive ${locks} failures, but ${tenants} only ${queues}: run "mufakat cluster replicas all"\n`;
}

/** Like {@link weakQueuesText}, for a running cluster. Queues in Redis do not depend on the nodes, but stores do. */
export function weakQueuesOf(status: ClusterStatus, count: ReplicaCount = countOf(status)): string {
  const nodes = status.members.length;
  if (hasQueuesInRedis(status)) return canHaveStores(status) ? weakQueuesText(nodes, count, "stores") : "";
  return status.groups.length < 2 ? "" : weakQueuesText(nodes, count);
}

export function canHaveStores({ groups, feature_level: level }: ClusterStatus): boolean {
  return groups.length > 1 && supports(level?.current ?? 0, capability.stores);
}

export function hasQueuesInRedis({
  members,
}: {
  readonly members: readonly { readonly queue_store?: string | undefined }[];
}): boolean {
  return members.some(({ queue_store: store = "embedded" }) => store !== "embedded");
}
