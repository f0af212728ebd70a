import { eventually } from "../../../test/support/eventually.ts";
import type { Size } from "../report/sizes.ts";
import type { Effort } from "../rounds/rounds.ts";
import type { Stage } from "../rounds/stage.ts";
import { median } from "../rounds/summary.ts";
import type { Cluster } from "../servers/cluster.ts";
import { loopbackUrl } from "../servers/loopback.ts";
import { diskMiBOf, residentMiBOf } from "../servers/usage.ts";

/** Brings nodes into some states and measures them. It may add SVG charts to `pictures`, by file name. */
export type Sizer = (
  stage: Stage,
  options: Effort & { readonly megabytes: number },
  pictures: Map<string, string>,
) => Promise<Size[]>;

/** The memory and disk space of the cluster's median node. */
export function measureSize(state: string, { pids, members }: Cluster): Size {
  const diskMiB = median(members.map(({ directory }) => diskMiBOf(directory)));
  return { state, memoryMiB: residentMiBOf(pids), diskMiB };
}

/** Kills all nodes and starts them at once. Resolves with the seconds until each is ready and answers the request. */
export async function restartAll(
  cluster: Cluster,
  request: (port: number) => Promise<Response>,
  deadlineMs: number = 120_000,
): Promise<number> {
  await cluster.killAll();
  const startMs = performance.now();
  for (const member of cluster.members) cluster.startNode(member);
  for (const port of cluster.ports) {
    const serves = async (): Promise<boolean> =>
      (await fetch(`${loopbackUrl(port)}/readyz`)).ok && (await request(port)).ok;
    await eventually(serves, { deadlineMs, what: "a restarted node serves" });
  }
  return (performance.now() - startMs) / 1000;
}
