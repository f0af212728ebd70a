/** Runs the shell examples of the documentation against a real cluster. */
import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { success } from "../support/cluster/node-client.ts";
import { ProcessCluster } from "../support/cluster/process-cluster.ts";
import { missing, paste, readCommands } from "../support/docs/replay-commands.ts";
import { RedisServer } from "../support/redis/redis-server.ts";
import { projectRoot } from "../support/source-files.ts";
import { has } from "../support/needs.ts";

/** Checks each example's output and returns the number of examples. @param edit transforms the document first */
async function replay(
  cluster: ProcessCluster,
  document: string,
  edit = (text: string): string => text,
): Promise<number> {
  const blocks = readCommands(edit(readFileSync(join(projectRoot, document), "utf8")));
  const ports = cluster.nodes.map((node) => node.clientPort);
  const printed = await paste(blocks, ports);
  for (const [i, { line, shown }] of blocks.entries()) {
    const output = printed[i] ?? "";
    expect([line, missing(output, shown), output]).toEqual([line, undefined, output]);
  }
  return blocks.length;
}

test("the examples in docs/locks.md print the documented output and release their locks", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  // A release by token alone needs the newest feature level, which a new cluster reaches soon after its start.
  await cluster.featureLevelRaised();
  expect(await replay(cluster, "docs/locks.md")).toBeGreaterThanOrEqual(4);
  expect(success(await cluster.client("node1").locks()).locks).toEqual({});
}, 120_000);

test("the examples in docs/queue.md print the documented output", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  expect(await replay(cluster, "docs/queue.md")).toBeGreaterThanOrEqual(2);
}, 120_000);

test("the examples in docs/cache.md print the documented output", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  await cluster.featureLevelRaised();
  expect(await replay(cluster, "docs/cache.md")).toBeGreaterThanOrEqual(2);
}, 120_000);

test.if(has("redis-server"))(
  "the examples in docs/queue.md print the same on Redis, except for the durability",
  async () => {
    await using redis = await RedisServer.start("--appendonly", "yes");
    const environment = () => ({ MUFAKAT_QUEUE_STORE: "redis", MUFAKAT_REDIS: redis.url });
    await using cluster = await ProcessCluster.start({ size: 3, environment });
    const onRedis = (text: string) => text.replaceAll("majority_disk", "redis_everysec");
    expect(await replay(cluster, "docs/queue.md", onRedis)).toBeGreaterThanOrEqual(2);
  },
  120_000,
);

test("detects output that differs from the documentation", () => {
  expect(missing('{"a":1,"b":2}{"c":3}', ['{"a":…}', '{"c":3}'])).toBeUndefined();
  expect(missing('{"c":3}{"a":1}', ['{"a":…}', '{"c":3}'])).toBe('{"c":3}');
  expect(missing('{"a":1}', ['{"b":…}'])).toBe('{"b":…}');
});
