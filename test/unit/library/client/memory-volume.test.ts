import { expect, test } from "bun:test";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { workOf } from "../../../../src/node/engine/snapshots/snapshot-points.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";

test("an in-memory cluster goes on where a real node would take a snapshot", async () => {
  await using cluster = memoryCluster();
  const queue = cluster.queue("large");
  const data = "x".repeat(900_000);
  const count = Math.ceil((2 * nodeLimits.maxReplayWork) / workOf(0, data.length));
  queue.work(() => {});
  for (let n = 0; n < count; n++) {
    await queue.publish(data);
    await cluster.advance(1_000);
  }
  expect((await queue.stats()).acked).toBe(count);
});
