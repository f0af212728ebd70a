/** Five real nodes survive the failures that `status` and the manual promise, and no more. */
import { expect, test } from "bun:test";
import { connect } from "../../../src/library/client/connect.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { queueOn } from "../../support/docs/runbook/health-check.ts";
import { eventually } from "../../support/eventually.ts";

test.each([
  [3, 1],
  [5, 2],
])(
  "with %d replicas, queues survive the loss of %d, locks and the cache of 2, and the ledger of 1",
  async (replicas, queues) => {
    const flags = [...SLOW_HEARTBEATS, "--queue-replicas", `${replicas}`];
    await using nodes = await ProcessCluster.start({ size: 5, ledger: true, flags });
    await nodes.featureLevelRaised();
    const url = nodes.url("node1");
    const status = async (...more: string[]) =>
      (await runCommand([...nodes.program, "status", "--url", url, ...more])).stdout;
    const patiently = { deadlineMs: 90_000, intervalMs: 500 };
    await using client = connect(url, { discover: false, timeoutMs: 3_000 });
    const shards = async () => (await client.call("cluster.status", {})).groups.slice(1);
    await eventually(
      async () =>
        (await shards()).every(
          ({ in_sync = [], ring_order }) => String(in_sync.toSorted()) === String(ring_order?.toSorted()),
        ),
      { ...patiently, what: "the shards' places" },
    );
    // The first two victims share a shard.
    const victims = [...new Set([...(await shards())[0]!.in_sync!, ...nodes.ids])].filter((id) => id !== "node1");
    const uses = {
      locks: () => client.call("locks.acquire", { lock_name: crypto.randomUUID(), owner: "test" }),
      cache: () => client.cache(crypto.randomUUID()).set(1),
      queues: () => Promise.all(Array.from({ length: 8 }, (_, at) => client.queue(queueOn(at + 1)).publish(1))),
      ledger: () => client.ledger.submit({}),
    };

    for (const down of [1, 2, 3]) {
      await nodes.kill(victims[down - 1]!);
      const spare = { locks: 2 - down, cache: 2 - down, queues: queues - down, ledger: 1 - down };
      const checks = Object.entries(spare).map(async ([name, count]) => {
        const works = () =>
          uses[name as keyof typeof uses]().then(
            () => true,
            () => false,
          );
        const isTold = async () =>
          Math.max(-1, JSON.parse(await status("--json")).spare_nodes[name] ?? Number.NaN) === Math.max(-1, count);
        await eventually(async () => (await works()) === count >= 0 && (await isTold()), {
          ...patiently,
          what: `${name} with ${down} down`,
        });
      });
      await Promise.all(checks);
    }
    expect(await status()).toContain("locks and cache: no quorum until 1 more node is back\n");
  },
  400_000,
);
