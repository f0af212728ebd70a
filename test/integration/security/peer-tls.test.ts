import { expect, test } from "bun:test";
import { join } from "node:path";
import { cli } from "../../support/cli/cli-context.ts";
import { eventually } from "../../support/eventually.ts";
import { faultsOf } from "../../support/locks/lock-history.ts";
import { LockLoad } from "../../support/locks/lock-load.ts";
import { ScriptedPeer } from "../../support/peers/peer-nodes.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { QueueLoad } from "../../support/queues/queue-load.ts";

const INITIAL_MEMBERS = ["node1", "node2", "node3"];

test("a cluster moves to TLS under load, then renews its certificates, grows and refuses a plain peer", async () => {
  await using cluster = await ProcessCluster.start({ size: 4, initialMembers: 3, peerTls: "off" });
  await moveUnderLoad(cluster);
  const url = cluster.url("node1");
  const statusShows = (pattern: RegExp, times: number) =>
    eventually(async () => (await cli(["status", "--url", url])).stdout.match(pattern)?.length === times, {
      deadlineMs: 30_000,
      intervalMs: 200,
      what: () => `status shows ${pattern}\n${cluster.outputs()}`,
    });

  // With the three days before its issue, such a certificate is already in its last quarter.
  const renewal = Bun.spawn([...cluster.program, "certs", "renew", "--ca", "--days", "1", "--dir", cluster.keys]);
  expect(await renewal.exited).toBe(0);
  await statusShows(/The certificate of node\d expires at .*mufakat certs renew/g, 3);
  // Only `detail=all` adds the certificates.
  expect(await (await fetch(`${url}/cluster`)).json()).not.toHaveProperty("tls");

  cluster.startNode("node4", { "--peer-tls": "require" });
  await cluster.ready("node4");
  await statusShows(/node\d: peer TLS require, certificate until/g, 4);

  const stranger = await ScriptedPeer.dial(cluster.node("node1").peerPort);
  stranger.hello({});
  await eventually(() => /"code":"plain".*--peer-tls require/.test(cluster.node("node1").output), {
    what: "the log line",
  });
  const metrics = await (await fetch(`${url}/metrics`)).text();
  expect(metrics).toContain('mufakat_peer_refusals_total{reason="plain"} 1\n');
  const expiry = Number(/^mufakat_certificate_expiry_timestamp_seconds (\d+)$/m.exec(metrics)?.[1]);
  expect((expiry - Date.now() / 1000) / 86_400).toBeCloseTo(1, 1);
  expect(cluster.node("node1").output).toContain(`${join(cluster.keys, "node1.tls.pem")} expires at`);
}, 300_000);

async function moveUnderLoad(cluster: ProcessCluster): Promise<void> {
  const urls = INITIAL_MEMBERS.map((id) => cluster.url(id));
  const locks = new LockLoad({ urls, clients: 2, locks: ["x"], seed: 1, pauseMs: 100 });
  const queue = new QueueLoad({ urls, queue: "orders", producers: 1, consumers: 2, pauseMs: 100 });
  try {
    for (const step of ["accept", "dial", "require"]) {
      for (const id of INITIAL_MEMBERS) {
        expect(await cluster.stop(id)).toBe(0);
        cluster.startNode(id, { "--peer-tls": step });
        await cluster.ready(id);
        const [holds, published] = [locks.holds.length, queue.published.size];
        await eventually(() => locks.holds.length > holds + 3 && queue.published.size > published + 3, {
          deadlineMs: 60_000,
          what: () => `progress with ${id} at ${step}\n${cluster.outputs()}`,
        });
      }
    }
  } finally {
    await Promise.all([locks.stop(), queue.stop(60_000)]);
  }
  expect([locks.surprises, faultsOf(locks.holds)]).toEqual([[], []]);
  expect([queue.surprises, queue.missing, queue.repeated]).toEqual([[], [], []]);
  expect(cluster.nodes.map(({ output }) => output).join("")).not.toMatch(/"code":"(plain|tls_off)"/);
}
