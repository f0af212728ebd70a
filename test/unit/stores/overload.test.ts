import { describe, expect, spyOn, test } from "bun:test";
import { ApiError } from "../../../src/api/errors.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { EffectForwarder } from "../../../src/node/server/features/stores/forwarder.ts";
import { EngineControlGroup } from "../../../src/node/server/plumbing/groups/engine-control-group.ts";
import { memoryCluster } from "../../../src/testing/index.ts";

function fillDisk() {
  return spyOn(EngineControlGroup.prototype, "refusalOfNewData").mockImplementation(() => new ApiError("disk_full"));
}

describe("while the disks are full (rule D12)", () => {
  test("a worker whose transactions store less than they ack drains its queue", async () => {
    await using cluster = memoryCluster();
    const [queue, store] = [cluster.queue("s"), cluster.store<number>("s")];
    await queue.publishBatch(Array.from({ length: 5 }, () => ({ data: "x".repeat(5_000) })));
    using _ = fillDisk();
    queue.work((__, delivery) => store.transaction().ack(delivery).increment("n", 1).commit(), { concurrency: 5 });
    await cluster.advance(1_000);
    expect(await store.get("n")).toBe(5);
  });

  test("an ack does not let a large write in", async () => {
    await using cluster = memoryCluster();
    await cluster.queue("s").publish(1);
    const { messages } = await cluster.call("queues.receiveBatch", { queue: "s" });
    using _ = fillDisk();
    const transaction = cluster.store("s").transaction().ack(messages[0]!.ack_token).set("k", "x".repeat(5_000));
    const refusal = transaction.commit({ timeoutMs: 1_000 }).catch((error: unknown) => error);
    await cluster.advance(2_000);
    expect(await refusal).toMatchObject({ details: { limit: "spaceShortage" } });
  });
});

test("a burst to more targets than a shard has lanes waits for them", async () => {
  await using cluster = memoryCluster();
  const store = cluster.store<number>("s");
  const stalls = (["wake", "tick"] as const).map((name) =>
    spyOn(EffectForwarder.prototype, name).mockImplementation(() => {}),
  );
  const PER_TRANSACTION = 100;
  // Half of the topics are in the store's own shard, and need no lane.
  const count = Math.ceil((2.1 * limits.maxLanes) / PER_TRANSACTION);
  const commits = Array.from({ length: count }, (_, at) => {
    const transaction = store.transaction();
    for (let user = 0; user < PER_TRANSACTION; user++) transaction.publish(cluster.topic(`user-${at}-${user}`), 1);
    return transaction.commit();
  });
  const ended = Promise.allSettled(commits);
  await cluster.advance(100);
  const { effects } = await store.stats();
  for (const stall of stalls) stall.mockRestore();
  await cluster.advance(5_000);
  expect(effects).toBeGreaterThan(limits.maxLanes - PER_TRANSACTION);
  expect((await ended).filter(({ status }) => status === "rejected")).toEqual([]);
});
