import { expect, test } from "bun:test";
import type { NodeClock } from "../../../../src/node/io/clocks.ts";
import { JobShards } from "../../../../src/node/server/features/jobs/job-shards.ts";
import type { HostedShard } from "../../../../src/node/server/plumbing/shards/hosted-shard.ts";
import { FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";

test("a wait notices work that came without an entry, in a snapshot or after the replica has left", async () => {
  let nowMs = 0;
  const after = (delayMs: number, run: () => void) => {
    const timer = setTimeout(() => ((nowMs += delayMs), run()), delayMs > 1_000 ? delayMs : 0);
    return () => clearTimeout(timer);
  };
  const work = (_prefix?: string, _query?: object, atMs = 0) => ({
    type: "work",
    isReady: atMs > 0,
    nextDueMs: 0,
    isSooner: false,
    counts: { waiting: 0, prioritized: 0, delayed: 0 },
  });
  const read = async () => ({ type: "jobs", answer: work() });
  const shard = {
    machine: { featureLevel: FEATURE_LEVEL, jobs: { query: work }, onChanged() {} },
    isElsewhere: () => false,
    leaseTimeMs: () => nowMs,
    read,
  } as unknown as HostedShard;
  const shards = new JobShards([shard], { after, monotonicMs: () => nowMs } as unknown as NodeClock);
  await shards.wait("bull", { type: "work", queue: "q", wallMs: 0, knownDueMs: 0 }, 60_000, undefined);
  expect(nowMs).toBe(1_000);
});
