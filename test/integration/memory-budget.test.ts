/** Runs real nodes near their memory budget. */
import { expect, test } from "bun:test";
import type { JobCommand } from "../../src/jobs/commands.ts";
import { add, commands, setScheduler } from "../support/jobs/sample-jobs.ts";
import { success } from "../support/cluster/node-client.ts";
import { cleanEnvironment, defaultProgram, ProcessCluster } from "../support/cluster/process-cluster.ts";
import { eventually } from "../support/eventually.ts";

const DEADLINE_MS = 120_000;

function post(cluster: ProcessCluster, path: string, body: object): Promise<Response> {
  return fetch(cluster.url("node1") + path, { method: "POST", body: JSON.stringify(body) });
}

test(
  "a node that is short of memory stops new work on the others, but not the work that frees memory",
  async () => {
    await using cluster = await ProcessCluster.start({ size: 3 });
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
    for (const path of ["/queue/jobs", "/lock/new?owner=a", "/semaphore/pool?owner=a&limit=2"]) {
      const reply = await post(cluster, path, {});
      const details = { limit: "memoryBudget", nodes: ["node3"] };
      expect([reply.status, await reply.json()]).toMatchObject([429, { error: { code: "limit", details } }]);
    }
    success(await client.acquire("held", { owner: "a", ttl: 3_600 }));
    success(await client.keepalive(session));
    // An application sets its job schedulers as it starts, and only then runs the workers that free memory.
    const jobStatus = async (command: JobCommand) => (await post(cluster, "/jobs/execute", commands(command))).status;
    expect([await jobStatus(add("q")), await jobStatus(setScheduler("q"))]).toEqual([429, 200]);
    success(await client.call("DELETE", "/lock/held?owner=a"));
    const { ack_token } = success(await client.call<{ ack_token: string }>("GET", "/queue/jobs"));
    expect(await (await post(cluster, "/queue/ack", { ack_token })).json()).toMatchObject({ status: "acknowledged" });

    expect(await (await fetch(`${cluster.url("node3")}/metrics`)).text()).toContain("\nmufakat_memory_short 1\n");
    expect(cluster.outputs()).toContain("lower --cache-mib");
    const env = { ...cleanEnvironment(), MUFAKAT_URL: cluster.url("node1") };
    const { stdout } = Bun.spawn([...defaultProgram(), "status"], { env });
    expect(await new Response(stdout).text()).toContain("node3 is short of memory");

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
    expect((await post(cluster, "/queue/jobs/purge", {})).status).toBe(200);
    await eventually(async () => (await publishStatus()) === 200, { deadlineMs: 50_000, what: "an accepted publish" });
  },
  DEADLINE_MS,
);
