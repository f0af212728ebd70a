/** What operators get of job queues, on real nodes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Queue } from "bullmq";
import { backend, moveJobs } from "../../../src/library/bullmq/index.ts";
import { JobLink } from "../../../src/library/bullmq/link.ts";
import type { Cluster } from "../../../src/library/client/cluster.ts";
import { connect } from "../../../src/library/client/connect.ts";
import type { Input } from "../../../src/library/client/operations.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { bearerHeaders } from "../../../src/node/server/plumbing/access/secret.ts";
import { fileName } from "../../../src/node/server/features/audit/files.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { add, failJob } from "../../support/jobs/sample-jobs.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";

describe("four nodes with tokens", () => {
  let nodes: ProcessCluster;
  let admin: Cluster;
  const through = (id: string, token = nodes.adminToken) => connect(nodes.url(id), { token, discover: false });
  const tokenOf = async (input: Input<"tokens.create">) => (await admin.call("tokens.create", input)).token;

  beforeAll(async () => {
    nodes = await ProcessCluster.start({ size: 4, tokens: "require", flags: SLOW_HEARTBEATS });
    await nodes.featureLevelRaised();
    admin = through("node1");
    await failJob(admin, "mail", "welcome", "no such\n\u001b[31maddress");
    await failJob(admin, "secret", "", "");
  });
  afterAll(async () => {
    await admin?.close();
    await nodes?.[Symbol.asyncDispose]();
  });

  test("every node wakes a wait, also the one without a replica", async () => {
    const clients = nodes.ids.map((id) => through(id));
    const work = { type: "work", queue: "wanted", wallMs: Date.now(), knownDueMs: 0 } as const;
    const links = clients.map((client) => new JobLink(client, "bull"));
    const waits = links.map((link) => link.wait(work, 60_000));
    // A connection keeps its requests in order, so each wait has begun once this later query is answered.
    for (const link of links) expect(await link.query(work)).toMatchObject({ isReady: false });
    await links[0]!.execute(add("wanted"));
    expect(await Promise.all(waits)).toMatchObject(nodes.ids.map(() => ({ isReady: true })));
    await Promise.all(clients.map((client) => client.close()));
  });

  test("every node refuses a name that no job queue can have, also the one without a replica", async () => {
    for (const id of nodes.ids) {
      await using client = through(id);
      const failures = client.call("jobs.failures", { queue: `bull:${"q".repeat(limits.maxNameBytes + 1)}` });
      await expect(failures).rejects.toMatchObject({ code: "bad_request", status: 400 });
    }
  });

  test("a token reaches only its role and its job queues, in commands, lists and metrics", async () => {
    const token = await tokenOf({ role: "writer", allow: ["jobs:bull:mail"] });
    await using writer = through("node2", token);
    const link = new JobLink(writer, "bull");
    await link.execute(add("mail"));
    const parent = { queue: "secret", id: "1", onFailure: "fail" } as const;
    for (const command of [add("secret"), add("mail", { parent })]) {
      await expect(link.execute(command)).rejects.toThrow('grant for "jobs:bull:secret"');
    }
    await expect(new JobLink(writer, "other").execute(add("mail"))).rejects.toThrow('"jobs:other:mail"');
    await expect(link.query({ type: "state", queue: "secret", id: "1" })).rejects.toThrow("grant");
    await expect(writer.call("jobs.failures", { queue: "bull:secret" })).rejects.toThrow("grant");
    await expect(link.execute({ type: "obliterate", queue: "mail", force: true })).rejects.toThrow("role operator");
    expect((await writer.call("jobs.list", {})).queues).toMatchObject([{ queue: "bull:mail", waiting: 1, failed: 1 }]);

    const scrape = async (id: string) =>
      (await fetch(`${nodes.url(id)}/metrics`, { headers: bearerHeaders(token) })).text();
    const text = await eventually(
      async () => {
        const all = (await Promise.all(nodes.ids.map(scrape))).join("");
        return all.includes('mufakat_job_queue_jobs{queue="bull:mail",state="waiting"} 1') && all;
      },
      { what: "the series of the job queue" },
    );
    expect(text).toContain('mufakat_job_queue_failed_total{queue="bull:mail"} 1');
    expect(text).not.toContain("bull:secret");
  });

  test("the audit log has an operator's acts, and no everyday command", async () => {
    await using operator = through("node3", await tokenOf({ role: "operator", label: "board" }));
    const link = new JobLink(operator, "bull");
    await link.execute(add("audited"));
    await link.execute({ type: "pause", queue: "audited", paused: true });
    const lines = readFileSync(join(nodes.node("node3").dataDirectory, "audit", fileName(1)), "utf8").split("\n");
    expect(lines.filter((line) => line.includes("bull:audited")).map((line) => JSON.parse(line))).toMatchObject([
      { label: "board", operation: "jobs.execute", details: { queues: ["bull:audited"], acts: ["pause"] } },
    ]);
  });

  test("a move without the role operator is refused before it marks a queue", async () => {
    await using writer = through("node1", await tokenOf({ role: "writer" }));
    const open = (name: string) => new Queue(name, { connection: {}, skipMetasUpdate: true }, backend(writer));
    const pair = { from: open("old"), to: open("new") };
    await expect(moveJobs([pair])).rejects.toThrow("role operator");
    for (const queue of [pair.from, pair.to]) {
      expect(await queue.getBackend().getQueueMeta()).toEqual({});
      await queue.close();
    }
  });

  test("the commands show counts and failures, without control characters", async () => {
    const token = `MUFAKAT_TOKEN=${nodes.adminToken}`;
    const run = async (...args: string[]) =>
      (await runCommand(["env", token, ...nodes.program, "jobs", ...args, "--url", nodes.url("node4")])).stdout;
    expect(await run("ls", "--prefix", "bull:s")).toMatch(/^bull:secret( +0){5} +1\s*$/m);
    const failures = await run("failures", "mail");
    expect(failures).toMatch(/^1 +welcome +1 .* no such .*address/m);
    expect(failures).not.toContain("\u001b");
  });
});

async function refusalOf(flags: readonly string[]): Promise<unknown> {
  await using nodes = await ProcessCluster.start({ size: 1, flags });
  await using client = connect(nodes.url("node1"));
  return await new JobLink(client, "bull").execute(add("q")).catch((error: unknown) => String(error));
}

test.if(has("redis-server"))("a cluster with the Redis store says to use BullMQ directly", async () => {
  await using redis = await RedisServer.start();
  expect(await refusalOf(["--queue-store", "redis", "--redis", redis.url])).toContain("use BullMQ directly");
});
