/** Floods one node of three, and compares the peak of each process with the least budget that works. */
import { describe, expect, test } from "bun:test";
import { limits } from "../../src/kernel/limits.ts";
import { type NodeClient, success } from "../support/cluster/node-client.ts";
import { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { flood, peakMib, producers } from "../support/memory/flood.ts";

const DEADLINE_MS = 180_000;
const BUDGET_MIB = limits.minMemoryBytes / 2 ** 20;
const PRODUCERS = 48;
const ROUNDS = 2;
/** The producers share the processors with the nodes, so a busy machine can stop a flooded node for seconds. */
const PATIENT_ELECTIONS = ["--heartbeat-ms", "300", "--election-timeout-ms", "3000"];

/** Repeats a request whose outcome is unknown, which happens on a slow machine. The node must never refuse it. */
async function insist<Body>(client: NodeClient, method: string, path: string, body?: unknown): Promise<Body> {
  const untilMs = performance.now() + DEADLINE_MS / 2;
  for (let attempt = 0; ; attempt++) {
    const reply = await client.call<Body>(method, path, { body, timeoutMs: DEADLINE_MS });
    // The first attempt may have taken effect, so that a later one finds nothing to do.
    if (reply.status < 500) return attempt > 0 && reply.status !== 429 ? reply.body : success(reply);
    if (performance.now() > untilMs) return success(reply);
  }
}

/** Renews a session, and frees a lock and a message in each round. */
async function consume(client: NodeClient, session: string, tokens: readonly number[]): Promise<void> {
  for (const [round, token] of tokens.entries()) {
    await insist(client, "PUT", `/session/${session}`);
    // Without the token, a node that a busy machine keeps stopping would refuse the release as late (rule Q5).
    await insist(client, "DELETE", `/lock/held${round}?owner=a&fencing_token=${token}`);
    const { ack_token } = await insist<{ ack_token?: string }>(client, "GET", "/queue/work");
    if (ack_token !== undefined) await insist(client, "POST", "/queue/ack", { ack_token });
  }
}

describe.if(process.platform === "linux")("every node stays within its budget, and consumers go on", () => {
  test.each(Object.entries(producers))(
    "under a flood of %s",
    async (name, producer) => {
      const flags = ["--memory-mib", String(BUDGET_MIB), ...PATIENT_ELECTIONS];
      await using cluster = await ProcessCluster.start({ size: 3, flags, ledger: name === "ledger entries" });
      await cluster.featureLevelRaised();
      const client = cluster.client("node1");
      const { session } = success(await client.openSession(600));
      const tokens: number[] = [];
      for (let round = 0; round < ROUNDS; round++) {
        tokens.push(success(await client.acquire(`held${round}`, { owner: "a", ttl: 600 })).fencing_token);
        success(await client.call("POST", "/queue/work", { body: round }));
      }
      const underWay = Promise.withResolvers<void>();
      let hasConsumed = false;
      const isDone = (seen: ReadonlyMap<number, number>): boolean => {
        const answered = seen.values().reduce((sum, count) => sum + count, 0);
        if (answered >= PRODUCERS) underWay.resolve();
        return hasConsumed && seen.has(200) && answered >= (name.startsWith("small") ? 100 : 4) * PRODUCERS;
      };
      await Promise.all([
        flood(cluster.url("node1"), producer, PRODUCERS, isDone),
        underWay.promise.then(() => consume(client, session, tokens)).finally(() => (hasConsumed = true)),
      ]);
      expect(Math.max(...cluster.ids.map((id) => peakMib(cluster, id)))).toBeLessThanOrEqual(BUDGET_MIB);
    },
    DEADLINE_MS,
  );
});
