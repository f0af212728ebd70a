import { expect, mock, test } from "bun:test";
import { rmSync } from "node:fs";
import { connect, type Job } from "../../../src/library/client/index.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

/** Leases and visibility timeouts last this long, so that no renewal or extension happens during the test. */
const HOUR_MS = 3_600_000;

test("an idle holder keeps its lock and job over a restart, and loses both when the cluster is recreated", async () => {
  await using nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
  await using stack = new AsyncDisposableStack();
  const holders = await Promise.all(
    (["connection", "http"] as const).map(async (transport) => {
      const onClusterReplaced = mock();
      const cluster = stack.use(connect(nodes.url("node1"), { transport, onClusterReplaced, closeTimeoutMs: 0 }));
      const lock = await cluster.lock(transport, { ttlMs: HOUR_MS });
      await cluster.queue(transport).publish(1);
      const job = await new Promise<Job>((resolve) => {
        const hold = (_: unknown, started: Job): Promise<never> => new Promise(() => resolve(started));
        cluster.queue(transport).work(hold, { visibilityMs: HOUR_MS, onError() {} });
      });
      return { cluster, lock, job, onClusterReplaced };
    }),
  );

  await nodes.kill("node1");
  nodes.startNode("node1");
  for (const { cluster, lock, job, onClusterReplaced } of holders) {
    await cluster.call("locks.list", {}, { timeoutMs: 60_000 });
    expect([lock.signal.aborted, job.signal.aborted, onClusterReplaced.mock.calls]).toEqual([false, false, []]);
  }

  await nodes.kill("node1");
  rmSync(nodes.node("node1").dataDirectory, { recursive: true });
  nodes.startNode("node1");
  await nodes.ready("node1");
  for (const { lock, job, onClusterReplaced } of holders) {
    await eventually(() => onClusterReplaced.mock.calls.length === 1, { what: `${lock.name} notices the new cluster` });
    expect([lock.signal.reason, job.signal.reason]).toMatchObject([{ code: "lock_lost" }, { code: "delivery_lost" }]);
  }
});
