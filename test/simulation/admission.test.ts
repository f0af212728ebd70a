/** A node under load names the limit that it has reached, in the refusal and in its metric. */
import { simulate, simulatedLauncher } from "../support/simulated/simulate.ts";
import { expect, test } from "bun:test";
import { ProcessCluster } from "../support/cluster/process-cluster.ts";

test.each([
  ["acquires", (at: number) => `/lock/name-${at}?ttl=1`],
  ["publishes", () => "/queue/orders"],
])("a burst of %s that the ingress cannot hold names maxOutstandingOperations", (_, pathOf) =>
  simulate(1, async () => {
    const launcher = simulatedLauncher();
    await using cluster = await ProcessCluster.start({ size: 1, launcher });
    const client = cluster.client("node1");
    await client.call("POST", pathOf(-1), { body: {} });
    launcher.slowDisk("node1", 200);
    const call = (at: number) => client.call<{ error?: { details?: object } }>("POST", pathOf(at), { body: {} });
    const replies = await Promise.all(Array.from({ length: 20_000 }, (_, at) => call(at)));
    const refused = replies.filter(({ status }) => status === 429);
    expect(new Set(refused.map(({ body }) => JSON.stringify(body.error?.details)))).toEqual(
      new Set(['{"limit":"maxOutstandingOperations"}']),
    );
    const metrics = await client.metrics();
    expect(metrics).toContain(`mufakat_limit_hits_total{limit="maxOutstandingOperations"} ${refused.length}\n`);
    expect(metrics).toContain('mufakat_limit_hits_total{limit="maxPendingRequests"} 0\n');
  }),
);
