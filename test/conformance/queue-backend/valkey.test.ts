import { afterAll, expect, test } from "bun:test";
import { RedisCacheStore } from "../../../src/node/server/features/cache/redis-store.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { openRedisQueues } from "../../support/redis/redis-queues.ts";
import { RedisCluster, SentinelSet } from "../../support/redis/redis-topologies.ts";
import { message } from "../../unit/core/queue/harness.ts";
import { describeQueues } from "./describe-queues.ts";

const VALKEY = { program: "valkey-server", downAfterMs: 60_000 };

if (has("valkey-server")) {
  let cluster: RedisCluster | undefined;
  describeQueues({
    name: "queues in a Valkey Cluster",
    async open() {
      cluster = await RedisCluster.start(VALKEY);
      return (await openRedisQueues(cluster.url)).queues;
    },
  });
  afterAll(async () => cluster?.[Symbol.asyncDispose]());

  // Rule U2.
  test("Valkey under Sentinel does not confirm a retry on a new connection while the replica lacks the write", async () => {
    // Without INFO, the node cannot refuse the retry beforehand.
    await using set = await SentinelSet.start({ ...VALKEY, replicas: 1, sentinels: 1 });
    await set.servers[0]!.ask("ACL", "SETUSER", "u", "on", ">p", "~*", "&*", "+@all", "-info");
    const open = () =>
      openRedisQueues(set.url.replace("//", "//u:p@"), { address: { wait: 1 }, timings: { waitMs: 200 } });
    type Node = Awaited<ReturnType<typeof open>>;
    const writes = [
      ({ queues }: Node) => queues.publish("q", [message("a")], { idempotencyKey: "k" }),
      ({ parts }: Node) => new RedisCacheStore(parts.router, "test").save("k", undefined, "1", undefined),
    ];
    await set.servers[1]!.signal("SIGSTOP");
    for (const write of [...writes, ...writes]) {
      await using node = await open();
      await expect(write(node)).rejects.toMatchObject({ code: "outcome_unknown" });
    }
    await set.servers[1]!.signal("SIGCONT");
    await using node = await open();
    for (const write of writes) await eventually(async () => write(node), { what: "the replica confirms" });
  }, 60_000);
}
