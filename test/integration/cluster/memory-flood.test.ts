/** Floods nodes that have the smallest allowed memory budget. */
import { describe, expect, test } from "bun:test";
import { buildImage } from "../../../deploy/build/build-image.ts";
import { output } from "../../../deploy/build/command.ts";
import { nodeLimits } from "../../../src/node/limits.ts";
import { NodeClient, success } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { baseImage, removeImage } from "../../support/containers/docker.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { flood, peakMib, producers } from "../../support/memory/flood.ts";
import { has } from "../../support/needs.ts";

const DEADLINE_MS = 180_000;
const BUDGET_MIB = nodeLimits.minMemoryBytes / 2 ** 20;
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
    const { ack_token } = await insist<{ ack_token?: string }>(client, "GET", "/queue/tasks");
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
        success(await client.call("POST", "/queue/tasks", { body: round }));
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

// The kernel also counts what the resident size leaves out, such as socket buffers and the pages of written files.
test.if(has("linux", "docker"))(
  "a node takes its budget from its container's hard limit, survives a flood there, and still serves",
  async () => {
    using cleanup = new DisposableStack();
    const image = `mufakat-test/flooded:${process.pid}`;
    buildImage({ tags: [image], base: baseImage() });
    cleanup.defer(() => removeImage(image));
    const [address, peerAddress] = freePorts(2).map((port) => `127.0.0.1:${port}`);
    const limit = [`--memory=${BUDGET_MIB}m`, `--memory-swap=${BUDGET_MIB}m`];
    const serve = ["serve", `--listen=${address}`, `--peer-listen=${peerAddress}`];
    const id = output("docker", "run", "--detach", "--network=host", ...limit, image, ...serve).trim();
    cleanup.defer(() => void output("docker", "rm", "--force", "--volumes", id));
    const client = new NodeClient(`http://${address}`);
    const isReady = async () => (await client.call("GET", "/readyz")).status === 200;
    await eventually(isReady, { deadlineMs: 60_000, what: "the node is ready" });
    expect(await client.metrics()).toContain(`\nmufakat_memory_budget_bytes ${nodeLimits.minMemoryBytes}\n`);
    success(await client.call("POST", "/queue/tasks", { body: { data: "kept" } }));

    // Each request has about 1 MB, so the node accepts more than its limit. If it is killed, every connection fails.
    for (const [producer, accepted] of [
      [producers.batches, BUDGET_MIB / 4],
      [producers["cache writes"], BUDGET_MIB],
    ] as const) {
      const isDone = (seen: ReadonlyMap<number, number>): boolean =>
        (seen.get(200) ?? 0) >= accepted || (seen.get(0) ?? 0) >= accepted;
      await flood(client.url, producer, PRODUCERS, isDone);
    }

    const state = JSON.parse(output("docker", "inspect", "--format={{json .State}}", id)) as object;
    expect(state).toMatchObject({ Running: true, OOMKilled: false });
    expect(await insist(client, "GET", "/queue/tasks/stats")).toMatchObject({ ready: 1 });
    await insist(client, "GET", "/queue/tasks");
  },
  2 * DEADLINE_MS,
);
