/** What `--hold-level` does to the feature level. `upgrade.test.ts` rolls whole clusters back. */
import { expect, test } from "bun:test";
import { eventually } from "../../support/eventually.ts";
import { defaultProgram, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { retryingCaller } from "../../support/releases/upgrade/handles.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { has } from "../../support/needs.ts";
import { executableOf, lastRelease } from "../../support/releases/releases.ts";
import { BASE_LEVEL, FEATURE_LEVEL, WAYS_FORWARD } from "../../../src/core/kernel/feature-level.ts";

const HOLD = { "--hold-level": String(BASE_LEVEL) };

/** @returns the levels of all groups */
async function restart(cluster: ProcessCluster, flags: Record<string, string> = {}): Promise<Set<number>> {
  await cluster.stop("node1");
  cluster.startNode("node1", flags);
  await cluster.ready("node1");
  await cluster.featureLevelRaised();
  const page = await (await fetch(`${cluster.url("node1")}/metrics`)).text();
  return new Set(page.match(/(?<=^mufakat_feature_level\{.*\} )\d+$/gm)?.map(Number));
}

// Rule R7.
test("a held level stays until the hold is lifted, and a late hold is logged", async () => {
  await using cluster = await ProcessCluster.start({ size: 1, startOnly: [] });
  const call = retryingCaller(cluster.client("node1"));
  expect(await restart(cluster, HOLD)).toEqual(new Set([BASE_LEVEL]));
  await call("POST", "/queue/q?request_id=1:1:1", "accepted");
  expect(await restart(cluster)).toEqual(new Set([FEATURE_LEVEL]));

  await restart(cluster, HOLD);
  await eventually(() => cluster.node("node1").output.includes("comes too late"), { what: "the late hold is logged" });
  await call("POST", "/queue/q?request_id=1:2:1", "still accepted");
});

test.if(has("history"))(
  "a node that is upgraded in a cluster held below the base level says why it does not serve, and can return",
  async () => {
    const earlier = [executableOf(lastRelease)];
    const hold = { "--hold-level": String(BASE_LEVEL - 1) };
    await using cluster = await ProcessCluster.start({ size: 3, program: earlier, startOnly: [] });
    for (const id of cluster.ids) cluster.startNode(id, id === "node3" ? hold : {});
    for (const id of cluster.ids) await cluster.ready(id);
    await retryingCaller(cluster.client("node1"))("POST", "/queue/q", "kept");
    await cluster.stop("node1");
    cluster.program = defaultProgram();
    cluster.startNode("node1");

    const cause = `node3 holds the cluster at feature level ${BASE_LEVEL - 1}`;
    const status = async () => (await cli(["status", "--url", cluster.url("node2")])).stdout;
    await eventually(async () => (await status()).includes(cause), { what: "the status names the hold" });
    expect(await status()).toContain(WAYS_FORWARD);
    expect(await status()).not.toContain("the network");
    for (const [method, path] of [
      ["GET", "/readyz"],
      ["POST", "/queue/q"],
    ] as const) {
      const reply = await cluster.client("node1").call(method, path, method === "POST" ? { body: "refused" } : {});
      expect([reply.status, JSON.stringify(reply.body)]).toEqual([503, expect.stringContaining(cause)]);
    }

    await cluster.stop("node1");
    cluster.program = earlier;
    cluster.startNode("node1");
    await cluster.ready("node1");
    expect(await retryingCaller(cluster.client("node1"))("GET", "/queue/q/stats")).toMatchObject({ ready: 1 });
  },
  600_000,
);
