/** Tests which nodes may use a Redis, with real servers and with peers that hear each other at once (rule U7). */
import { describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Redis } from "ioredis";
import { ProbeConnections } from "../../../../src/node/io/redis/probe-connections.ts";
import { Recognizer } from "../../../../src/node/io/redis/recognizer.ts";
import { openRedisAccess, type RedisPeers } from "../../../../src/node/server/plumbing/redis/redis-access.ts";
import { parseRedisUrl } from "../../../../src/node/server/plumbing/redis/redis-url.ts";
import { has } from "../../../support/needs.ts";
import { RedisServer } from "../../../support/redis/redis-server.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";

const log = { debug() {}, info() {}, warn() {}, error() {} };

/** @param connected the running nodes, to which this one is added */
async function openNode(id: string, url: string, connected = new Map<string, RedisPeers>(), record?: object) {
  const stack = new DisposableStack();
  const { path } = stack.use(temporaryDirectory());
  const file = join(path, "redis.json");
  if (record !== undefined) writeFileSync(file, JSON.stringify({ version: 1, shards: [], ...record }));
  const peers: RedisPeers = {
    redisInstance: undefined,
    redisView: () => ({
      hasContact: true,
      peerInstances: new Map(
        [...connected].filter(([other]) => other !== id).map(([other, peer]) => [other, peer.redisInstance]),
      ),
    }),
  };
  connected.set(id, peers);
  const configuration = { redis: parseRedisUrl(url), dataDirectory: path };
  const directory = { identity: { incarnation: id }, peerIncarnations: () => [] };
  const { address, memory } = (await openRedisAccess(configuration as never, log, directory as never, peers))!;
  const options = { address, memory, name: id, log, keeps: "queues", clusterName: "test" } as const;
  const recognizer = new Recognizer(options, new ProbeConnections(id));
  const redis = stack.adopt(new Redis({ ...address.options, lazyConnect: true }), (each) => each.disconnect());
  return {
    peers,
    recognizer,
    recordedMark: (): unknown => JSON.parse(readFileSync(file, "utf8")).mark,
    refusal: async () => (await recognizer.admit(redis, address.options, "Redis", false))?.refusal,
    [Symbol.dispose]: () => stack.dispose(),
  };
}

describe.if(has("redis-server"))("a node", () => {
  test("is not stopped by its only peer, whose address is wrong", async () => {
    await using right = await RedisServer.start();
    const connected = new Map<string, RedisPeers>();
    using healthy = await openNode("node1", right.url, connected);
    expect(await healthy.refusal()).toBeUndefined();
    using wrong = await openNode("node2", `${right.url}/1`, connected);
    expect(await wrong.refusal()).toContain("is not the Redis of node1");
    expect(await healthy.refusal()).toBeUndefined();
  });

  test("with a wrong address stays refused while its peer has lost the right Redis", async () => {
    await using right = await RedisServer.start();
    const connected = new Map<string, RedisPeers>();
    using healthy = await openNode("node1", right.url, connected);
    await healthy.refusal();
    using wrong = await openNode("node2", `${right.url}/1`, connected);
    await wrong.refusal();
    healthy.recognizer.onConnectionLost();
    expect(healthy.peers.redisInstance).toBeUndefined();
    expect(await wrong.refusal()).toContain("is not the Redis of node1");
  });

  test("keeps the mark of its former URL until it is admitted under the new one", async () => {
    await using redis = await RedisServer.start();
    using node = await openNode("node1", redis.url, undefined, { url: `${redis.url}/1`, mark: "former" });
    const shards = [{ primary: parseRedisUrl(redis.url)!.options, replicas: [] }];
    node.recognizer.remember({ source: shards[0]!.primary, shards, recognition: "new" });
    expect(node.recordedMark()).toBe("former");
    await node.refusal();
    expect(node.recordedMark()).toBe(await redis.ask("HGET", "test:cache:", "id"));
  });

  test.each([
    ["shared", true],
    ["another", false],
  ])("that remembers the mark %p is told that it has shared its Redis: %p", async (mark, isTold) => {
    await using redis = await RedisServer.start();
    await redis.ask("HSET", "test:cache:", "id", "shared", "owner", "7");
    using node = await openNode("node1", redis.url, undefined, { url: `${redis.url}/1`, mark });
    expect((await node.refusal())?.includes("have been sharing")).toBe(isTold);
  });
});
