import { repeat, type Run } from "../drive.ts";
import type { BenchCluster } from "./bench-cluster.ts";
import type { Place } from "./system.ts";

export type Routing = "leader" | "all nodes";

/** The node of each client. */
export async function targetsOf(cluster: BenchCluster, routing: Routing, clients: number): Promise<Place[]> {
  const leader = routing === "leader" ? await cluster.leader() : undefined;
  return Array.from({ length: clients }, (_, id) => cluster.place(leader ?? id % cluster.places.length));
}

/** Locks and unlocks over HTTP. Each client has its own connection and lock. */
export async function drivePairs(
  cluster: BenchCluster,
  routing: Routing,
  outstanding: number,
  seconds: number,
  onPair?: () => void,
): Promise<Run> {
  const targets = await targetsOf(cluster, routing, outstanding);
  const clients = await Promise.all(targets.map((place) => cluster.system.connect(place)));
  try {
    return await repeat(outstanding, seconds, async (id) => {
      await clients[id]?.pair(`bench-${id}`);
      onPair?.();
    });
  } finally {
    for (const client of clients) client.close();
  }
}
