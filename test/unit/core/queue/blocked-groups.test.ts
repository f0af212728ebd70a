// The search for groups that wait behind a failed message.
import { expect, test } from "bun:test";
import { runAtOnce } from "../../../../src/core/kernel/steps.ts";
import { GROUPS_PER_STEP } from "../../../../src/core/queue/blocked-groups.ts";
import { Harness, message } from "./harness.ts";

const WALL_MS = Date.UTC(2027, 0, 1);

function publish(shard: Harness, groups: readonly string[]): void {
  const messages = groups.map((groupKey) => message("1", { groupKey }));
  shard.ask({ type: "publish", queue: "q", wallMs: WALL_MS, messages });
}

test("a group is blocked once its first message waits for a retry", () => {
  const shard = new Harness();
  publish(shard, ["a", "a", "a", "b", "b"]);
  const first = shard.take("q");
  expect(runAtOnce(shard.machine.queues.blockedGroups(WALL_MS))).toEqual([]);
  shard.nack("q", first, 60_000);
  expect(runAtOnce(shard.machine.queues.blockedGroups(WALL_MS))).toMatchObject([{ group: "a", groups: 1, waiting: 2 }]);
  expect(runAtOnce(shard.machine.queues.blockedGroups(WALL_MS - 1))).toEqual([]);
});

// Rule D10.
test("many groups are examined in several steps", () => {
  const shard = new Harness();
  publish(shard, ["a", "a"]);
  for (let batch = 0; batch < GROUPS_PER_STEP / 1_000; batch++) {
    const groups = Array.from({ length: 1_000 }, (_, at) => `${batch}-${at}`);
    publish(shard, groups);
  }
  expect([...shard.machine.queues.blockedGroups(WALL_MS)]).toHaveLength(1);
});
