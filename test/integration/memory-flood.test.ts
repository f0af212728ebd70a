/** Floods one node of three, and compares the peak of each process with the least budget that works. */
import { describe, expect, test } from "bun:test";
import { limits } from "../../src/kernel/limits.ts";
import { type NodeClient, success } from "../support/cluster/node-client.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../support/cluster/process-cluster.ts";
import { flood, peakMib, producers } from "../support/memory/flood.ts";

const DEADLINE_MS = 180_000;
const BUDGET_MIB = limits.minMemoryBytes / 2 ** 20;
const PRODUCERS = 48;
const ROUNDS = 3;

/** Repeats a request whose outcome is unknown, which happens on a slow machine. The node must never refuse it. */
async function insist<Body>(client: NodeClient, method: string, path: string, body?: unknown): Promise<Body> {
  for (let attempt = 0; ; attempt++) {
    const reply = await client.call<Body>(method, path, { body, timeoutMs: DEADLINE_MS });
    // The first attempt may have taken effect, so that a later one finds nothing to do.
    if (reply.status < 500) return attempt > 0 && reply.status !== 429 ? reply.body : success(reply);
  }
}

/** Renews a session, and frees a lock and a message in each round. */
async function consume(client: NodeClient, session: string): Promise<void> {
  for (let round = 0; round < ROUNDS; round++) {
    await insist(client, "PUT", `/session/${session}`);
    await insist(client, "DELETE", `/lock/held${round}?owner=a`);
    const { ack_token } = await insist<{ ack_token?: string }>(client, "GET", "/queue/work");
    if (ack_token !== undefined) await insist(client, "POST", "/queue/ack", { ack_token });
  }
}

describe.if(process.platform === "linux")("every node stays within its budget, and consumers go on", () => {
  test.each(Object.entries(producers))(
    "under a flood of %s",
    async (name, producer) => {
      const flags = ["--memory-mib", String(BUDGET_MIB), ...SLOW_HEARTBEATS];
      await using cluster = await ProcessCluster.start({ size: 3, flags, ledger: name === "ledger entries" });
      await cluster.featureLevelRaised();
      const client = cluster.client("node1");
      const { session } = success(await client.openSession(600));
      for (let round = 0; round < ROUNDS; round++) {
        success(await client.acquire(`held${round}`, { owner: "a", ttl: 600 }));
        success(await client.call("POST", "/queue/work", { body: round }));
      }
      const underWay = Promise.withResolvers<void>();
      let hasConsumed = false;
      const isDone = (seen: ReadonlyMap<number, number>): boolean => {
        const answered = seen.values().reduce((sum, count) => sum + count, 0);
        if (answered >= PRODUCERS) underWay.resolve();
        return hasConsumed && answered >= 4 * PRODUCERS;
      };
      const [statuses] = await Promise.all([
        flood(cluster.url("node1"), producer, PRODUCERS, isDone),
        underWay.promise.then(() => consume(client, session)).finally(() => (hasConsumed = true)),
      ]);
      expect(statuses.get(200)).toBeGreaterThan(0);
      expect(Math.max(...cluster.ids.map((id) => peakMib(cluster, id)))).toBeLessThanOrEqual(BUDGET_MIB);
    },
    DEADLINE_MS,
  );
});
