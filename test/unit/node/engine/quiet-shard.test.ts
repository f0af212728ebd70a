/** Tests that lease time advances in a shard that no client uses. */
import { expect, test } from "bun:test";
import { LeaderEntries } from "../../../../src/node/engine/consensus/leader-entries.ts";
import type { JobCommand } from "../../../../src/core/jobs/commands.ts";
import { jobMetrics } from "../../../../src/node/server/features/jobs/metrics.ts";
import { add } from "../../../support/jobs/sample-jobs.ts";
import { Harness } from "../../core/queue/harness.ts";

const HOUR_MS = 3_600_000;

function run(shard: Harness, command: JobCommand): void {
  shard.ask({ type: "jobs", prefix: "bull", commands: [command] });
}

/**
 * Runs the shard's leader for `ms` without requests. Then sets the clock back to the time of the last entry, as a
 * restart of all nodes does.
 */
function idleThenRestart(shard: Harness, ms: number): void {
  const propose = () => (shard.pass(0), "accepted");
  const raft = { established: true, transferee: 0, log: { appliedIndex: 0, lastIndex: 0 }, leaseTime: shard, propose };
  const entries = new LeaderEntries(raft as never, shard.machine, { takesTime: true }, {} as never);
  for (const endMs = shard.nowMs + ms; shard.nowMs < endMs; shard.nowMs += 1_000) entries.proposeTime();
  shard.nowMs = shard.machine.leaseTimeMs;
}

test("the metrics show a job's age at the present, not at the shard's last entry", async () => {
  const shard = new Harness();
  run(shard, add("mail"));
  const reported = { machine: shard.machine, leads: () => true, leaseTimeMs: () => shard.nowMs + HOUR_MS };
  const series = new Map<string, unknown>();
  const page = { add: (name: string, _type: string, _help: string, values: unknown) => series.set(name, values) };
  await jobMetrics([reported], 10, Date.now).text!(page as never, () => true);
  expect(series.get("mufakat_job_queue_oldest_waiting_age_seconds")).toEqual([[expect.anything(), 3_600]]);
});

// Rule T1.
test("a job keeps its age over a restart", () => {
  const shard = new Harness();
  run(shard, add("mail"));
  idleThenRestart(shard, HOUR_MS);
  const { queues } = shard.machine.jobs.query("", { type: "queues", startsWith: "", after: "", limit: 1, wallMs: 0 });
  expect(queues[0]?.oldestWaitingMs).toBeGreaterThanOrEqual(HOUR_MS - 5_000);
});

test("a rate limit of messages that has ended does not return with a restart", () => {
  const shard = new Harness();
  shard.ask({ type: "configure", queue: "q", changes: { rateLimit: 1, rateIntervalMs: HOUR_MS / 2 } });
  shard.publish("q", "first", "second");
  shard.take("q");
  idleThenRestart(shard, HOUR_MS);
  shard.ask({ type: "registerIngress", node: "node1" });
  expect(shard.receive("q")).toHaveLength(1);
});

test("a shard without queues stops logging the time", () => {
  const shard = new Harness();
  idleThenRestart(shard, HOUR_MS);
  expect(shard.nowMs).toBeLessThan(HOUR_MS / 2);
});
