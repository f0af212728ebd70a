import { describe, expect } from "bun:test";
import { QUIET_MS } from "../../../src/node/server/plumbing/http/http-server.ts";
import { eventually } from "../../support/eventually.ts";
import { faultsOf } from "../../support/locks/lock-history.ts";
import { LockLoad } from "../../support/locks/lock-load.ts";
import { call, success } from "../../support/cluster/node-client.ts";
import type { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { startCluster, test } from "../../support/simulated/either.ts";

const SENTINEL = { owner: "sentinel", ttl: 3_600 };
/** Timings are printed but not asserted, because the machine may be busy. */
const report = (line: string): void => console.log(`    ${line}`);

interface Transferred {
  readonly status: string;
  readonly leader: string;
  readonly term: number;
}

function transfer(cluster: ProcessCluster, through: string, to?: string) {
  const query = to === undefined ? "" : `?to=${to}`;
  return call<Transferred>("POST", `${cluster.url(through)}/cluster/transfer${query}`);
}

function load(cluster: ProcessCluster, clients: number): LockLoad {
  return new LockLoad({ urls: cluster.ids.map((id) => cluster.url(id)), clients, locks: ["x", "y", "z"], seed: 1 });
}

// Rule R1.
test("a rolling restart of all nodes with SIGTERM under load fails no request", async () => {
  // With the default timeout, a stall of a busy machine would depose a leader and leave outcomes unknown.
  await using cluster = await startCluster({ size: 3, flags: ["--election-timeout-ms", "3000"] });
  const sentinel = success(await cluster.client("node1").acquire("sentinel", SENTINEL));
  const running = load(cluster, 8);
  const progress = (what: string) => {
    const before = running.holds.length;
    return eventually(() => running.holds.length > before + 40, {
      deadlineMs: 30_000,
      what: () => `progress ${what}; ${running.surprises.join("\n")}\n${cluster.outputs()}`,
    });
  };
  for (let round = 1; round <= 2; round++) {
    for (const id of cluster.ids) {
      await progress(`before the stop of ${id}`);
      expect(await cluster.stop(id)).toBe(0);
      await progress(`without ${id}`);
      cluster.startNode(id);
      await cluster.ready(id);
    }
  }
  await progress("at the end");
  await running.stop();
  report(
    `${running.holds.length} holds, ${running.turnedAway} requests turned away to another node, ` +
      `longest wait for an answer ${running.longestMs.toFixed(0)} ms`,
  );

  expect(running.surprises).toEqual([]);
  expect(running.unknown.filter((request) => !request.endsWith("ECONNRESET"))).toEqual([]);
  // A stopping node closes its port once it has been quiet. A busy machine can stall a client that has just connected.
  expect(running.resetsAfterMs.filter((ms) => ms < QUIET_MS)).toEqual([]);
  expect(running.refusals).toEqual([]);
  expect(faultsOf(running.holds)).toEqual([]);
  const held = { status: "held", owners: ["sentinel"], fencing_token: sentinel.fencing_token };
  for (const id of cluster.ids) {
    expect(success(await cluster.client(id).locks()).locks).toEqual({ sentinel: expect.objectContaining(held) });
  }
}, 120_000);

test("a stopping leader transfers leadership first, so clients do not wait for an election timeout", async () => {
  // Only the first process of node1 campaigns within the test's deadlines. Every later leader needs a transfer.
  let firstTimeoutMs = "2000";
  const environment = (id: string) => ({ MUFAKAT_ELECTION_TIMEOUT_MS: id === "node1" ? firstTimeoutMs : "60000" });
  await using cluster = await startCluster({ size: 3, environment });
  firstTimeoutMs = "60000";
  // A shard that node1 wins at the very end of its stop would have no leader for a minute.
  const allLed = async () =>
    (await cluster.client("node1").cluster()).body.groups.every(({ leader }) => leader !== null);
  await eventually(allLed, { deadlineMs: 30_000, what: "every shard has its first leader" });
  for (let round = 0; round < 5; round++) {
    const leader = await cluster.leader();
    const [other = ""] = cluster.others(leader);
    const { term = 0 } = (await cluster.root(other, 5_000)) ?? {};
    let stopped = false;
    const stop = cluster.stop(leader).finally(() => (stopped = true));
    while (!stopped) success(await cluster.client(other).acquire("probe", { owner: "a", ttl: 60 }));
    expect(await stop).toBe(0);
    expect(cluster.node(leader).output).toContain("handing leadership over to ");
    // The term rises by one: only the transfer's target campaigned.
    expect(await cluster.root(other, 5_000)).toMatchObject({ leader: expect.any(String), term: term + 1 });
    cluster.startNode(leader);
    await cluster.ready(leader);
  }
}, 120_000);

describe("a requested leadership transfer", () => {
  test("works through any node, with or without a target, and preserves locks", async () => {
    await using cluster = await startCluster({ size: 3 });
    const grant = success(await cluster.client("node1").acquire("x", SENTINEL));
    const first = await cluster.leader();
    const [second = "", third = ""] = cluster.others(first);
    expect(success(await transfer(cluster, third, second))).toMatchObject({ status: "transferred", leader: second });
    expect(await cluster.leader()).toBe(second);
    expect(success(await transfer(cluster, second, second))).toMatchObject({ status: "unchanged", leader: second });
    expect(success(await transfer(cluster, second)).leader).not.toBe(second);
    expect(success(await cluster.client(first).inspect("x")).fencing_token).toBe(grant.fencing_token);
    expect((await transfer(cluster, first, "node9")).body.error).toMatchObject({ code: "bad_request" });
  }, 120_000);

  test("to a node that is down is refused, and the leader keeps serving", async () => {
    await using cluster = await startCluster({ size: 3 });
    const leader = await cluster.leader();
    const [down = "", other = ""] = cluster.others(leader);
    await cluster.kill(down);
    const refused = await eventually(
      async () => {
        const reply = await transfer(cluster, other, down);
        return reply.status === 409 ? reply : undefined;
      },
      { what: "a refusal" },
    );
    expect(refused.body.error).toMatchObject({ code: "transfer_refused", details: { reason: "unreachable" } });
    expect(await cluster.leader([leader, other])).toBe(leader);
    success(await cluster.client(other).acquire("x"));
  }, 120_000);

  test("to a paused node fails, and the leader resumes after an election timeout", async () => {
    await using cluster = await startCluster({ size: 3 });
    const leader = await cluster.leader();
    const [paused = "", other = ""] = cluster.others(leader);
    cluster.signal(paused, "SIGSTOP");
    success(await cluster.client(other).acquire("x", { owner: "a" }));
    const reply = await transfer(cluster, other, paused);
    expect(reply).toMatchObject({ status: 504, body: { error: { code: "outcome_unknown" } } });
    success(await cluster.client(other).acquire("x", { owner: "a" }));
    expect(await cluster.leader([leader, other])).toBe(leader);
  }, 120_000);
});
