import { ProcessCluster, type Program } from "../../../test/support/cluster/process-cluster.ts";
import { show, type Summary, summarize } from "../samples.ts";
import { misbehave, primaryOf } from "./rates.ts";

export interface ViewChanges {
  readonly killedMs: Summary;
  readonly silentMs: Summary;
}

/**
 * Measures the time from killing or silencing the primary to the next entry through another node, with default
 * timeouts.
 */
export async function measureViewChanges(program: Program, samples: number): Promise<ViewChanges> {
  await using cluster = await ProcessCluster.start({ size: 4, ledger: true, program, flags: ["--chaos"] });
  const killed: number[] = [];
  const silent: number[] = [];
  await append(cluster, "node1");
  for (let i = 0; i < samples; i++) {
    const dead = await primaryOf(cluster, "node1");
    const [next = ""] = cluster.others(dead);
    const killedAt = performance.now();
    await cluster.kill(dead);
    await append(cluster, next);
    killed.push(performance.now() - killedAt);
    cluster.startNode(dead);
    await cluster.ready(dead);
    await append(cluster, dead);

    const mute = await primaryOf(cluster, next);
    const [other = ""] = cluster.others(mute);
    await misbehave(cluster, mute, "silent");
    const mutedAt = performance.now();
    await append(cluster, other);
    silent.push(performance.now() - mutedAt);
    await misbehave(cluster, mute, "none");
    await append(cluster, mute);
  }
  const changes = { killedMs: summarize(killed), silentMs: summarize(silent) };
  console.log(`primary killed → next entry: ${show(changes.killedMs, "ms")}; silent: ${show(changes.silentMs, "ms")}`);
  return changes;
}

async function append(cluster: ProcessCluster, id: string): Promise<void> {
  const reply = await cluster.client(id).call("POST", "/pbft/request", { body: { a: 1 }, timeoutMs: 20_000 });
  if (reply.status !== 200) throw new Error(`${id}: ${JSON.stringify(reply.body)}`);
}
