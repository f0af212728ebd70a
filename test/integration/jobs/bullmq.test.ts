/** BullMQ's classes against real nodes. test/unit/library/bullmq has what needs no process. */
import { afterAll, beforeAll, describe, expect, mock, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { ConnectionClosedError, type Processor } from "bullmq";
import { acceptCancellations, cancelJob } from "../../../src/library/bullmq/index.ts";
import { connect, type ConnectOptions } from "../../../src/library/client/index.ts";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { freePorts } from "../../support/free-ports.ts";
import { BullmqApp, jobs } from "../../support/jobs/bullmq-app.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";

function appOn(nodes: ProcessCluster, options?: ConnectOptions): BullmqApp {
  return new BullmqApp(
    connect(
      nodes.ids.map((id) => nodes.url(id)),
      options,
    ),
  );
}

describe("three nodes that require tokens", () => {
  let nodes: ProcessCluster;
  let admin: BullmqApp;
  beforeAll(async () => {
    nodes = await ProcessCluster.start({ size: 3, tokens: "require", flags: SLOW_HEARTBEATS });
    await nodes.featureLevelRaised();
    admin = appOn(nodes, nodes.credentials);
  });
  afterAll(async () => {
    await admin[Symbol.asyncDispose]();
    await nodes[Symbol.asyncDispose]();
  });

  async function appWith(role: "reader" | "writer", ...allow: string[]): Promise<BullmqApp> {
    return appOn(nodes, { token: (await admin.cluster.call("tokens.create", { role, allow })).token });
  }

  test("a writer's token runs flows on its queues, a reader's listens, and neither can do more", async () => {
    await using writer = await appWith("writer", "jobs:bull:shop-*");
    await using reader = await appWith("reader", "jobs:bull:shop-a");
    const events = reader.events("$", "shop-a");
    writer.worker(async () => "child", {}, "shop-b");
    writer.worker(async (job) => Object.values(await job.getChildrenValues()), {}, "shop-a");
    const flowTo = (queueName: string) =>
      writer.flows().add({ name: "", queueName: "shop-a", children: [{ name: "", queueName }] });
    expect(await (await flowTo("shop-b")).job.waitUntilFinished(events)).toEqual(["child"]);
    expect([writer.errors, reader.errors]).toEqual([[], []]);

    await expect(flowTo("payroll")).rejects.toMatchObject({ code: "forbidden" });
    await expect(writer.queue("shop-a").obliterate()).rejects.toThrow("operator");
    await expect(reader.queue("shop-a").add("", {})).rejects.toMatchObject({ code: "forbidden" });
    await expect(cancelJob(reader.queue("shop-a"), "1")).rejects.toMatchObject({ code: "forbidden" });
    expect(await reader.queue("shop-a").getJobCounts("completed", "waiting-children")).toEqual({
      completed: 1,
      "waiting-children": 0,
    });
  });

  test("a worker without a grant keeps reporting that, and closes", async () => {
    await using app = await appWith("writer", "jobs:bull:other");
    const worker = app.worker(async () => {}, { concurrency: 4, skipStalledCheck: true });
    await eventually(() => app.errors.length >= 2, { what: "the second error" });
    expect(app.errors[0]).toMatchObject({ code: "forbidden" });
    await worker.close();
  });

  test("a client disconnects with its last queue and connects for the next, unless it has other uses", async () => {
    const sockets: WebSocket[] = [];
    class WatchedSocket extends WebSocket {
      constructor(url: string, protocol: string) {
        super(url, protocol);
        sockets.push(this);
      }
    }
    const isConnected = (): boolean => sockets.some(({ readyState }) => readyState <= WebSocket.OPEN);
    await using app = appOn(nodes, { ...nodes.credentials, WebSocket: WatchedSocket });
    const useTwoQueues = async (prefix: string): Promise<void> => {
      const queues = [app.queue("a", prefix), app.queue("b", prefix)];
      for (const queue of queues) {
        await queue.add("", {});
        await queue.close();
        if (queue === queues[0]) expect(isConnected()).toBe(true);
      }
    };
    for (const prefix of ["one", "two", "three"]) {
      // This queue closes while its connection opens.
      await app.queue("a", prefix).close();
      await useTwoQueues(prefix);
      await eventually(() => !isConnected(), { what: "the end of all connections" });
    }
    await app.cluster.call("locks.list", {});
    await useTwoQueues("four");
    expect([isConnected(), app.errors]).toEqual([true, []]);
  });

  test("after kill -9 of the leader under load, every job runs once, `waitUntilFinished` returns, and cancelling works", async () => {
    await using app = appOn(nodes, { ...nodes.credentials, timeoutMs: 60_000 });
    const queue = app.queue();
    const events = app.events();
    events.setMaxListeners(0);
    queue.setMaxListeners(0);
    const runs: string[] = [];
    const worker = app.worker(
      async ({ id, name }, _token, signal) => {
        if (name === "endless")
          return new Promise(
            (resolve) => (runs.push(name), signal!.addEventListener("abort", () => resolve(signal!.reason))),
          );
        runs.push(id!);
        return id;
      },
      { concurrency: 16 },
    );
    acceptCancellations(worker);
    const endless = await queue.add("endless", {});
    let isOver = false;
    const added: string[] = [];
    const producers = jobs(8).map(async () => {
      while (!isOver) {
        const job = await queue.add("", {});
        added.push(job.id!);
        expect(await job.waitUntilFinished(events)).toBe(job.id);
      }
    });
    const advance = (count = runs.length + 100) =>
      eventually(() => runs.length >= count, { what: "100 jobs", deadlineMs: 60_000 });
    await advance();
    await nodes.kill(
      await eventually(
        async () => {
          const shards = (await admin.cluster.status()).groups.filter(({ group }) => group > 0);
          return shards[shardOf("bull", shards.length)]?.leader ?? undefined;
        },
        { what: "the shard's leader" },
      ),
    );
    await advance();
    isOver = true;
    await Promise.all(producers);
    expect(await cancelJob(queue, endless.id!, "enough")).toBe(true);
    expect(await endless.waitUntilFinished(events)).toBe("enough");
    expect(runs.toSorted()).toEqual([...added, "endless"].toSorted());
    expect([await queue.getCompletedCount(), await queue.count(), app.errors]).toEqual([runs.length, 0, []]);
  });
});

test("after a restore, a running listener and worker miss nothing, and no job gets the id of a lost one", async () => {
  await using nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
  const onClusterReplaced = mock();
  await using app = appOn(nodes, { timeoutMs: 60_000, onClusterReplaced });
  const queue = app.queue();
  const events = app.events();
  const untilCancelled: Processor = (_job, _token, signal) =>
    new Promise((resolve) => signal!.addEventListener("abort", () => resolve(signal!.reason)));
  acceptCancellations(app.worker(untilCancelled));
  const runJob = async (): Promise<number> => {
    const job = await queue.add("", {});
    const end = job.waitUntilFinished(events, 30_000);
    await eventually(() => cancelJob(queue, job.id!, "enough"), { what: "the job's start", deadlineMs: 30_000 });
    expect(await end).toBe("enough");
    return Number(job.id);
  };
  const run = async (...words: string[]) =>
    expect(await runCommand([...nodes.program, ...words])).toMatchObject({ code: 0 });
  const file = join(nodes.directory, "backup");
  const { dataDirectory } = nodes.node("node1");

  await runJob();
  await run("backup", file, "--url", nodes.url("node1"));
  const lost = [await runJob(), await runJob()];
  const newer = app.queue("newer-than-the-backup");
  const lostWithQueue = Number((await newer.add("", {})).id);
  await nodes.kill("node1");
  rmSync(dataDirectory, { recursive: true });
  await run("restore", file, "--data", dataDirectory, "--id", "node1");
  nodes.startNode("node1");
  expect(await runJob()).toBeGreaterThan(Math.max(...lost));
  expect(Number((await newer.add("", {})).id)).toBeGreaterThan(lostWithQueue);
  expect([await queue.getCompletedCount(), app.errors]).toEqual([2, []]);
  expect(onClusterReplaced).toHaveBeenCalledTimes(1);
}, 120_000);

async function expectRefusal(flags: readonly string[], remedy: RegExp): Promise<void> {
  await using nodes = await ProcessCluster.start({ size: 1, flags });
  await nodes.featureLevelRaised();
  await using app = appOn(nodes, { timeoutMs: 1_000 });
  app.worker(async () => {});
  await expect(app.queue().add("", {})).rejects.toThrow(remedy);
  await expect(app.flows().waitUntilReady()).rejects.toThrow(remedy);
  expect((await eventually(() => app.errors[0], { what: "the worker's error" })).message).toMatch(remedy);
}

test.if(has("redis-server"))("a cluster with the Redis store says to use BullMQ directly", async () => {
  await using redis = await RedisServer.start("--appendonly", "yes");
  await expectRefusal(["--queue-store", "redis", "--redis", redis.url], /use BullMQ directly/);
});

test("without any node, a queue's call fails as a connection error, and a worker reports the address", async () => {
  await using app = new BullmqApp(connect(`127.0.0.1:${freePorts(1)[0]}`, { timeoutMs: 200 }));
  const worker = app.worker(async () => {});
  const error = await eventually(() => app.errors[0], { what: "the worker's error" });
  expect(error.message).toMatch(/^BullMQ cannot reach mufakat: http:..127.0.0.1:\d+ does not answer/);
  await expect(app.queue().add("", {})).rejects.toBeInstanceOf(ConnectionClosedError);
  await worker.close();
});
