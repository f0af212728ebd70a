/** `--hold-level` keeps the way back to the last release open. */
import { describe, expect, test } from "bun:test";
import { existsSync } from "node:fs";
import { FEATURE_LEVEL } from "../../src/kernel/feature-level.ts";
import { executableOf, hasHistory, releases } from "../support/releases.ts";
import { eventually } from "../support/eventually.ts";
import { success } from "../support/node-client.ts";
import { defaultProgram, ProcessCluster, type Program } from "../support/process-cluster.ts";
import { hasRedisServer, RedisServer } from "../support/redis-server.ts";

async function restart(cluster: ProcessCluster, id: string, program: Program, hold?: number): Promise<void> {
  await cluster.stop(id);
  cluster.program = program;
  // A node that accepts tokens writes an audit log, and anchors it in the ledger.
  cluster.startNode(id, hold === undefined ? {} : { "--hold-level": String(hold), "--tokens": "accept" });
  await cluster.ready(id);
}

/** The distinct levels of the groups. A group's level is the highest that a running node reports. */
async function levels(cluster: ProcessCluster): Promise<number[]> {
  const pages = cluster.runningIds.map(async (id) => (await fetch(`${cluster.url(id)}/metrics`)).text());
  const rows = (await Promise.all(pages)).join("").matchAll(/^mufakat_feature_level(\S*) (\d+)$/gm);
  const groups = Map.groupBy(rows, ([, group]) => group).values();
  return [...new Set(groups.map((replicas) => Math.max(...replicas.map(([, , level]) => Number(level)))))];
}

function until(what: string, check: () => boolean | Promise<boolean>): Promise<unknown> {
  return eventually(check, { deadlineMs: 60_000, intervalMs: 100, what });
}

function caller(cluster: ProcessCluster) {
  return async <Body>(method: string, path: string, body?: unknown) =>
    success(await cluster.client("node1").call<Body>(method, path, { body, timeoutMs: 30_000 }));
}

describe.skipIf(!hasHistory())("a held feature level", () => {
  // Rule R7. With four nodes, node4 lacks a replica of some shards.
  test("on one node lets all nodes return to the last release, and rises once it is lifted", async () => {
    const [earlier, current] = [[executableOf(releases[0]!)], defaultProgram()];
    await using cluster = await ProcessCluster.start({ size: 4, program: earlier, ledger: true });
    const call = caller(cluster);
    const node = cluster.client("node1");
    await cluster.featureLevelRaised();
    await until("the shards have three replicas", async () => {
      const { groups } = await call<{ groups: { voters: unknown[] }[] }>("GET", "/cluster");
      return groups.slice(1).every(({ voters }) => voters.length === 3);
    });
    const former = (await levels(cluster))[0]!;
    for (const id of cluster.ids) await restart(cluster, id, current, id === "node4" ? former : undefined);

    const refused = await node.call("POST", "/queue/q?request_id=1:1:1", { body: "refused" });
    expect(JSON.stringify(refused.body)).toMatch(/feature_level.*--hold-level/);
    await until("the level is logged", () => cluster.node("node4").output.includes(`is at feature level ${former}`));
    await cluster.stop("node4");
    const { fencing_token } = success(await node.acquire("kept", { owner: "a", ttl: 3_600 }));
    await call("POST", "/queue/q?group=g&dedupe_id=first", "first");
    const { ack_token } = await call<{ ack_token: string }>("GET", "/queue/q?wait=10&visibility=600");
    await call("PUT", "/queue/q/schedules/yearly", { cron: "0 0 29 2 *", data: "report" });
    await call("POST", "/queue/q", "in a snapshot");
    // A backup makes a node take a snapshot of each of its groups.
    for (const id of cluster.runningIds) {
      await (await fetch(`${cluster.url(id)}/cluster/backup`)).bytes();
      await until("snapshots", () => /"group":0,.*snapshot taken/.test(cluster.node(id).output));
      await until("snapshots of shards", () => /"group":[1-8],.*snapshot taken/.test(cluster.node(id).output));
    }
    await call("POST", "/queue/q", "in the log");
    const { sequence } = await call<{ sequence: number }>("POST", "/pbft/request", { operation: "held" });
    expect(await levels(cluster)).toEqual([former]);

    for (const id of cluster.ids.toReversed()) await restart(cluster, id, earlier);
    expect(success(await node.locks()).locks).toMatchObject({ kept: { fencing_token } });
    await call("POST", `/queue/ack/${ack_token}`);
    expect(await call("GET", "/queue/q/stats")).toMatchObject({ ready: 2, in_flight: 0 });
    expect(await call("GET", "/queue/q?wait=10")).toMatchObject({ data: "in a snapshot" });
    expect(await call("GET", "/queue/q/schedules")).toMatchObject({ schedules: [{ cron: "0 0 29 2 *" }] });
    await call("POST", "/pbft/request", { operation: "back" });
    expect(await call("GET", `/pbft/log/${sequence}`)).toMatchObject({ operation: { operation: "held" } });
    expect(cluster.ids.filter((id) => existsSync(`${cluster.node(id).dataDirectory}/audit`))).toEqual(["node4"]);
    for (const { output } of cluster.nodes) expect(output).not.toMatch(/damaged|"level":"error"/);

    await Promise.all(cluster.ids.map((id) => restart(cluster, id, current)));
    await until("every group rises", async () => Bun.deepEquals(await levels(cluster), [FEATURE_LEVEL]));
    await restart(cluster, "node1", current, former);
    await until("the late hold is logged", () => cluster.node("node1").output.includes("comes too late"));
    await call("POST", "/queue/q?request_id=1:1:1", "accepted");
  }, 300_000);

  test.skipIf(!hasRedisServer("a rollback with Redis"))(
    "leaves queues in Redis that the last release serves",
    async () => {
      await using redis = await RedisServer.start();
      const [program, flags] = [[executableOf(releases[0]!)], ["--queue-store", "redis", "--redis", redis.url]];
      await using cluster = await ProcessCluster.start({ size: 1, program, flags });
      const call = caller(cluster);
      await cluster.featureLevelRaised();
      await restart(cluster, "node1", defaultProgram(), (await levels(cluster))[0]);
      for (const number of [1, 2]) await call("POST", `/queue/q?request_id=1:${number}:1`, number);
      const wanted = { subscription: 1, epoch: 1, credit: 2, visibility: 600 };
      const { messages } = await call<{ messages: { ack_token: string }[] }>("POST", "/queue/q/subscribe", wanted);
      await call("POST", "/queue/nack", { ack_token: messages[1]!.ack_token, reason: "failed", delay: 0 });

      await restart(cluster, "node1", program);
      await call("POST", `/queue/ack/${messages[0]!.ack_token}`);
      expect(await call("GET", "/queue/q?wait=10")).toMatchObject({ data: 2, attempt: 2 });
    },
    120_000,
  );
});
