import { describe, expect, test } from "bun:test";
import type { TransferResult } from "../../../../src/node/engine/consensus/transfers.ts";
import { handOver } from "../../../../src/node/server/plumbing/groups/hosted-groups.ts";

/** A node that leads until a transfer succeeds. `ends` scripts the outcome of each transfer. */
function node(ends: (TransferResult | "never")[], role: "leader" | "follower" = "leader") {
  const raft = { role, leader: 1, self: 1, configuration: { voters: [1, 2, 3], learners: [] } };
  let asked = 0;
  const host = {
    raft,
    transferLeadership(to: number, _nowMs: number, done: (end: TransferResult) => void) {
      expect(to).toBe(0);
      const end = ends[asked++] ?? "never";
      if (end === "transferred") raft.role = "follower";
      if (end !== "never") setImmediate(() => done(end));
    },
  };
  const engine = { nowMs: () => performance.now(), wake: () => {} };
  const run = (isConnected: (replica: number) => boolean) =>
    handOver(host as unknown as Parameters<typeof handOver>[0], engine, isConnected);
  return { run, asked: () => asked };
}

describe("a stopping node", () => {
  test("hands leadership over", async () => {
    const leader = node(["transferred"]);
    await leader.run(() => true);
    expect(leader.asked()).toBe(1);
  });

  test("tries again when the first target did not take over", async () => {
    const leader = node(["timedOut", "unreachable", "transferred"]);
    await leader.run(() => true);
    expect(leader.asked()).toBe(3);
  });

  test("skips the transfer if it is not the leader or has no connected peer", async () => {
    const follower = node([], "follower");
    await follower.run(() => true);
    const alone = node([]);
    await alone.run((replica) => replica === 1);
    expect([follower.asked(), alone.asked()]).toEqual([0, 0]);
  });

  test("gives up after a timeout", async () => {
    const leader = node(["never"]);
    await leader.run(() => true);
    expect(leader.asked()).toBe(1);
  });
});
