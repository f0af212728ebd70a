import { outageOf } from "../../../test/support/cache/cache-outage.ts";
import { ProcessCluster, type Program } from "../../../test/support/cluster/process-cluster.ts";
import { type Summary, summarize } from "../samples.ts";
import { untilServed } from "./contenders.ts";

export type Outages = Readonly<Record<"ownedMs" | "homedMs" | "othersMs", Summary>>;

/** Measures cache outages while killing each node in turn, including the leader. */
export async function measureKills(program: Program, kills: number): Promise<Outages> {
  await using cluster = await ProcessCluster.start({ size: 3, program });
  const outages = [];
  for (let kill = 0; kill < kills; kill++) {
    for (const { clientPort } of cluster.nodes) await untilServed(clientPort);
    const victim = cluster.ids[kill % 3] ?? "";
    outages.push(await outageOf(cluster, victim, `kill-${kill}`));
    cluster.startNode(victim);
    await cluster.ready(victim);
  }
  return {
    ownedMs: summarize(outages.map(({ ownedMs }) => ownedMs)),
    homedMs: summarize(outages.map(({ homedMs }) => homedMs)),
    othersMs: summarize(outages.map(({ othersMs }) => othersMs)),
  };
}
