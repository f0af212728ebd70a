import { describe, expect, test } from "bun:test";
import { shardOf } from "../../../../src/core/ring/shard-of.ts";

describe("the shard of a queue", () => {
  // If an upgrade changed the hash, queues would look empty, because their messages are in a different shard.
  test.each([
    ["orders", 8, 5],
    ["emails", 8, 7],
    ["", 8, 0],
    ["antrean/ünï-🦊", 8, 6],
    ["orders", 64, 45],
    ["orders", 1, 0],
  ])("%p among %i shards matches existing clusters", (queue, shards, shard) => {
    expect(shardOf(queue, shards)).toBe(shard);
  });
});
