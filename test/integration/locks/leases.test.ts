import { expect } from "bun:test";
import { success } from "../../support/cluster/node-client.ts";
import { startCluster, test } from "../../support/simulated/either.ts";

const LEADERS_KILLED = 3;

// Rule T1.
test("a lease does not end early because its leader dies", async () => {
  await using cluster = await startCluster({ size: 3 });
  for (let round = 1; round <= LEADERS_KILLED; round++) {
    const leader = await cluster.leader();
    const [survivor = "", other = ""] = cluster.others(leader);
    const lock = `leased-${round}`;
    // The lease starts when the grant is applied, which is after this time.
    const requestedAtMs = performance.now();
    const a = success(await cluster.client(survivor).acquire(lock, { owner: "a", ttl: 2 }));
    const waiting = cluster.client(other).acquire(lock, { owner: "b", ttl: 2, timeout: 30 });
    await cluster.kill(leader);
    const b = success(await waiting);
    expect(performance.now() - requestedAtMs).toBeGreaterThanOrEqual(2_000);
    expect(b.fencing_token).toBeGreaterThan(a.fencing_token);
    cluster.startNode(leader);
    await cluster.ready(leader);
  }
}, 120_000);

test("a lease of any length lasts at least its ttl", async () => {
  await using cluster = await startCluster({ size: 3 });
  const [first = "", second = ""] = cluster.others(await cluster.leader());
  // Leases start at many points within a heartbeat round. None may be timed from the previous round.
  for (const [i, ttl] of Array.from({ length: 20 }, (_, n) => [n, 0.1 + (n % 5) / 50] as const)) {
    const requestedAtMs = performance.now();
    success(await cluster.client(first).acquire(`short-${i}`, { owner: "a", ttl }));
    success(await cluster.client(second).acquire(`short-${i}`, { owner: "b", timeout: 30 }));
    expect(performance.now() - requestedAtMs).toBeGreaterThanOrEqual(ttl * 1_000);
  }
}, 120_000);

test("a session survives a leader crash while it is kept alive, and expires when keepalives stop", async () => {
  await using cluster = await startCluster({ size: 3 });
  const leader = await cluster.leader();
  const [survivor = "", other = ""] = cluster.others(leader);
  const client = cluster.client(survivor);
  const { session } = success(await client.openSession(3));
  const grant = success(await client.acquire("kept", { session }));
  await cluster.kill(leader);
  const startedAtMs = performance.now();
  // Renew for longer than the ttl. Any interval below the ttl works.
  while (performance.now() - startedAtMs < 4_500) {
    expect((await client.keepalive(session)).status).toBe(200);
    expect((await cluster.client(other).inspect("kept")).body).toMatchObject({ fencing_token: grant.fencing_token });
    await Bun.sleep(100);
  }
  const keptAtMs = performance.now();
  success(await client.keepalive(session));
  const next = success(await cluster.client(other).acquire("kept", { owner: "b", timeout: 30 }));
  expect(performance.now() - keptAtMs).toBeGreaterThanOrEqual(3_000);
  expect(next.fencing_token).toBeGreaterThan(grant.fencing_token);
  expect(await client.keepalive(session)).toMatchObject({ status: 404, body: { error: { code: "session_expired" } } });
}, 120_000);
