/** Runs real nodes near their memory budget. */
import { expect, test } from "bun:test";
import type { JobCommand } from "../../../src/core/jobs/commands.ts";
import { add, commands, setScheduler } from "../../support/jobs/sample-jobs.ts";
import { success } from "../../support/cluster/node-client.ts";
import {
  cleanEnvironment,
  defaultProgram,
  ProcessCluster,
  SLOW_HEARTBEATS,
} from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { fetchUnlessLate } from "../../support/late-refusals.ts";

const DEADLINE_MS = 120_000;

function post(cluster: ProcessCluster, path: string, body: object): Promise<Response> {
  return fetchUnlessLate(cluster.url("node1") + path, { method: "POST", body: JSON.stringify(body) });
}

test(
  "a node that is short of memory stops new work on the others, but not the work that frees memory",
  async () => {
    await using cluster = await ProcessCluster.start({ size: 3, ledger: true, flags: SLOW_HEARTBEATS });
    await cluster.featureLevelRaised();
    const client = cluster.client("node1");
    success(await client.acquire("held", { owner: "a", ttl: 3_600 }));
    const { session } = success(await client.openSession(600));
    expect((await post(cluster, "/queue/jobs", {})).status).toBe(200);
    await cluster.stop("node3");
    cluster.startNode("node3", { "--memory-mib": "16" });
    await cluster.ready("node3");

    const publishStatus = async (): Promise<number> => (await post(cluster, "/queue/other", {})).status;
    await eventually(async () => (await publishStatus()) === 429, { what: "a refused publish" });
    for (const path of ["/queue/jobs", "/pbft/request"]) {
      const reply = await post(cluster, path, {});
      const details = { limit: "memoryBudget", nodes: ["node3"] };
      const message: unknown = expect.stringMatching(
        /node3 uses about \d+ MiB for the process itself.* at least 256 MiB/,
      );
      expect([reply.status, await reply.json()]).toMatchObject([429, { error: { code: "limit", message, details } }]);
    }
    success(await client.acquire("new", { owner: "a" }));
    success(await client.acquirePermits("pool", { owner: "a", limit: 2 }));
    success(await client.openSession(60));
    success(await client.acquire("held", { owner: "a", ttl: 3_600 }));
    success(await client.keepalive(session));
    // An application sets its job schedulers as it starts, and only then runs the workers that free memory.
    const jobStatus = async (command: JobCommand) => (await post(cluster, "/jobs/execute", commands(command))).status;
    expect([await jobStatus(add("q")), await jobStatus(setScheduler("q"))]).toEqual([429, 200]);
    success(await client.call("DELETE", "/lock/held?owner=a"));
    const { ack_token } = success(await client.call<{ ack_token: string }>("GET", "/queue/jobs"));
    expect(await (await post(cluster, "/queue/ack", { ack_token })).json()).toMatchObject({ status: "acknowledged" });

    expect(await (await fetch(`${cluster.url("node3")}/metrics`)).text()).toContain("\nmufakat_memory_short 1\n");
    expect(cluster.outputs()).toContain("A memory budget of 16 MiB is too small");
    const env = { ...cleanEnvironment(), MUFAKAT_URL: cluster.url("node1") };
    const status = (): Promise<string> =>
      new Response(Bun.spawn([...defaultProgram(), "status"], { env }).stdout).text();
    await eventually(async () => (await status()).includes("node3 is short of memory"), { what: "the status" });

    await cluster.kill("node3");
    await eventually(async () => (await publishStatus()) === 200, { what: "an accepted publish" });
  },
  DEADLINE_MS,
);

test(
  "a node refuses a backlog that outgrows its budget, and recovers once it is purged",
  async () => {
    await using cluster = await ProcessCluster.start({ size: 1, flags: ["--memory-mib", "300"] });
    const messages = Array.from({ length: 1_000 }, () => ({ data: 1, delay: 3_600 }));
    const publishStatus = async (): Promise<number> => (await post(cluster, "/queue/jobs/batch", { messages })).status;
    await eventually(async () => (await publishStatus()) === 429, { intervalMs: 0, deadlineMs: 60_000, what: "429" });
    expect(await (await post(cluster, "/queue/other", {})).text()).toMatch(/\d+ MiB for messages and jobs/);
    expect((await post(cluster, "/queue/jobs/purge", {})).status).toBe(200);
    await eventually(async () => (await publishStatus()) === 200, { deadlineMs: 50_000, what: "an accepted publish" });
  },
  DEADLINE_MS,
);

test(
  "a full cache gives way to locks and messages",
  async () => {
    await using cluster = await ProcessCluster.start({ size: 1, flags: ["--memory-mib", "256"] });
    const statuses = new Set<number>();
    const data = "x".repeat(250_000);
    for (let key = 0; key < 600; key++) {
      statuses.add((await post(cluster, `/cache/${key}`, { data })).status);
      if (key % 10 === 0) statuses.add((await post(cluster, `/lock/${key}?owner=a`, {})).status);
    }
    for (let message = 0; message < 100; message++) statuses.add((await post(cluster, "/queue/q", { data })).status);
    expect([...statuses]).toEqual([200]);
    const metrics = await (await fetch(`${cluster.url("node1")}/metrics`)).text();
    expect(Number(/^mufakat_memory_cache_limit_bytes (\d+)/m.exec(metrics)?.[1])).toBeLessThan(128 * 2 ** 20);
    expect((await fetch(`${cluster.url("node1")}/cache/599`)).status).toBe(200);
  },
  DEADLINE_MS,
);

test(
  "`serve --check` names the least budget that works, and warns of no other",
  async () => {
    await using cluster = await ProcessCluster.start({ size: 1, startOnly: [] });
    const check = async (mib: string): Promise<string> => {
      const command = [...cluster.command("node1", { "--memory-mib": mib }), "--check"];
      const { stdout, stderr, exited } = Bun.spawn(command, { env: cleanEnvironment(), stderr: "pipe" });
      expect(await exited).toBe(0);
      return (await new Response(stdout).text()) + (await new Response(stderr).text());
    };
    expect(await check("96")).toContain("raise --memory-mib or the container's limit to at least 256 MiB");
    expect(await check("256")).not.toContain("memory budget");
  },
  DEADLINE_MS,
);
