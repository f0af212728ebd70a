import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { join } from "node:path";
import { type Cluster, connect, type ConnectOptions, type WorkOptions } from "../../../src/library/client/index.ts";
import { shardOf } from "../../../src/core/ring/shard-of.ts";
import { describeArea } from "../../conformance/client/queues.ts";
import { uniqueName } from "../../conformance/client/subject.ts";
import { eventually } from "../../support/eventually.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";
import { has } from "../../support/needs.ts";

let nodes: ProcessCluster;
const urls = () => nodes.ids.map((id) => nodes.url(id));
const client = (options?: ConnectOptions) => connect(urls(), { timeoutMs: 60_000, ...options });

/** The node that clients use for a queue: the leader of its shard, on either store. */
function leaderOf(cluster: Cluster, queue: string): Promise<string> {
  const leader = async () => {
    const { groups } = await cluster.status();
    return nodes.runningIds.find((id) => id === groups[1 + shardOf(queue, groups.length - 1)]?.leader);
  };
  return eventually(leader, { what: `a leader for ${queue}` });
}

async function survivesFaults(): Promise<void> {
  await using overHttp = client({ transport: "http" });
  await using overSocket = client({ transport: "connection" });
  const queues = [overHttp, overSocket].map((cluster) => cluster.queue<number>("faults"));
  const groups = Array.from({ length: 6 }, () => ({ published: [] as number[], started: [] as number[] }));
  const workers = queues.map((queue) => {
    const counts = { done: 0 };
    const options = { concurrency: 2, prefetch: 1, onCompleted: () => counts.done++, onError() {} };
    queue.work((data, { group }) => groups[Number(group)]!.started.push(data) && Bun.sleep(20), options);
    return counts;
  });
  const stopping = new AbortController();
  const publishing = groups.map(async ({ published }, group) => {
    const publish = () => queues[group % 2]!.publish(published.push(published.length) - 1, { group: `${group}` });
    // The second publish begins while the first is under way. The last timer only limits the load.
    while (!stopping.signal.aborted) await Promise.all([publish(), Bun.sleep(1).then(publish), Bun.sleep(100)]);
  });
  const flows = (what: string) => {
    const counts = () => [...workers.map(({ done }) => done), ...groups.map(({ published }) => published.length)];
    const before = counts();
    return eventually(() => counts().every((count, at) => count > before[at]! + 5), { what, deadlineMs: 60_000 });
  };
  await flows("progress at first");
  const killed = await leaderOf(overSocket, "faults");
  await nodes.kill(killed);
  await flows("progress after the kill");
  nodes.startNode(killed);
  await nodes.ready(killed);
  const paused = await leaderOf(overSocket, "faults");
  nodes.signal(paused, "SIGSTOP");
  await flows("progress during the pause");
  nodes.signal(paused, "SIGCONT");
  await flows("progress after the pause");
  stopping.abort();
  await Promise.all(publishing);
  const total = groups.flatMap(({ published }) => published).length;
  await eventually(async () => (await queues[1]!.stats()).acked >= total, { what: "all acks" });
  expect(await queues[1]!.stats()).toMatchObject({ published: total, acked: total, timedOut: 0, nacked: 0 });
  for (const { published, started } of groups) expect(started).toEqual(published);
}

function orderService(...words: string[]) {
  const file = join(import.meta.dir, "../../../docs/examples/order-service.mjs");
  return Bun.spawn([process.execPath, file, ...words], {
    env: { ...process.env, MUFAKAT_URL: urls().join() },
    stderr: "ignore",
  });
}

function workerProcess(queue: string, options: WorkOptions, order: readonly string[] = nodes.ids, onStart = () => {}) {
  const file = join(import.meta.dir, "../../support/programs/queue-worker.ts");
  return Bun.spawn([process.execPath, file, queue, JSON.stringify(options)], {
    env: { ...process.env, MUFAKAT_URL: order.map((id) => nodes.url(id)).join() },
    stderr: "pipe",
    ipc: onStart,
  });
}

/** Restarts a worker process, as a supervisor does, until the queue is empty. */
async function sparesNeighbours(options: WorkOptions): Promise<void> {
  await using cluster = client();
  const queue = cluster.queue(`poison-${options.concurrency}`);
  await queue.configure({ maxDeliveries: 3, backoffMs: 0, visibilityMs: 600 });
  await queue.publishBatch([100, "poison", ...Array<number>(8).fill(100)].map((data) => ({ data })));
  let worker = workerProcess(queue.name, options);
  await using _ = { [Symbol.asyncDispose]: () => worker[Symbol.asyncDispose]() };
  const isSettled = async () => {
    if (worker.signalCode !== null) worker = workerProcess(queue.name, options);
    const { acked, dead } = await queue.stats();
    return acked + dead === 10;
  };
  await eventually(isSettled, { what: "an empty queue", deadlineMs: 90_000, intervalMs: 100 });
  expect(await Array.fromAsync(queue.deadLetters())).toMatchObject([{ data: "poison" }]);
}

function describePoison(): void {
  test.each([
    { concurrency: 10, prefetch: 0 },
    { concurrency: 2, prefetch: 8 },
  ])("a message that kills its process does not dead-letter its nine neighbours (%j)", sparesNeighbours);
}

/** @returns the time from the end of the last handler to the end of the process */
async function stopWithPausedNode(pausesLeader: boolean): Promise<number> {
  await using cluster = client();
  const queue = cluster.queue(uniqueName());
  const leader = await leaderOf(cluster, queue.name);
  const paused = pausesLeader ? leader : nodes.others(leader)[0]!;
  let started = 0;
  await using worker = workerProcess(
    queue.name,
    { concurrency: 3 },
    [paused, ...nodes.others(paused)],
    () => started++,
  );
  await eventually(async () => (await queue.stats()).receivers > 0, { what: "a worker" });
  await queue.publishBatch([{ data: 500 }, { data: 600 }]);
  // A worker that stops returns the messages that it has not started.
  await eventually(() => started === 2, { what: "two running handlers" });
  nodes.signal(paused, "SIGSTOP");
  worker.kill("SIGTERM");
  const code = await worker.exited;
  const exitedAtMs = Date.now();
  nodes.signal(paused, "SIGCONT");
  expect([code, await new Response(worker.stderr).text()]).toEqual([0, ""]);
  expect(await queue.stats()).toMatchObject({ acked: 2, inFlight: 0 });
  return exitedAtMs - Number((await new Response(worker.stdout).text()).trim().split("\n").at(-1));
}

describe("on the embedded store", () => {
  beforeAll(async () => {
    nodes = await ProcessCluster.start({ size: 3 });
    await nodes.featureLevelRaised();
  });
  afterAll(() => nodes[Symbol.asyncDispose]());

  test("each message is published and started once, in order, while nodes are killed and paused", survivesFaults);

  describePoison();

  test.each([false, true])(
    "with one node paused, SIGTERM ends a worker process within 2 s of its last handler (the shard's leader: %p)",
    async (pausesLeader) => {
      // A busy machine can delay one try. Waiting for the paused node would delay every try by more than 4 s.
      let delayMs = Infinity;
      for (let tries = 0; tries < 3 && !(delayMs < 2_000); tries++) delayMs = await stopWithPausedNode(pausesLeader);
      expect(delayMs).toBeLessThan(2_000);
    },
  );

  test("an idle worker reports nothing while its node restarts gracefully", async () => {
    await using overHttp = client({ transport: "http" });
    await using overSocket = client({ transport: "connection" });
    const errors: unknown[] = [];
    const queue = overSocket.queue("idle");
    const workers = [overHttp, overSocket].map((each) =>
      each.queue("idle").work(() => {}, { onError: (error) => errors.push(error) }),
    );
    const areWaiting = async () =>
      (await queue.stats()).receivers === 2 && workers.every((worker) => worker.health().state === "working");
    await eventually(areWaiting, { what: "two workers" });
    const leader = await leaderOf(overSocket, "idle");
    await nodes.stop(leader);
    nodes.startNode(leader);
    await nodes.ready(leader);
    await eventually(areWaiting, { what: "two workers after the restart" });
    expect(errors).toEqual([]);
  });

  test("the order service ships every order, none in two workers at once, when a worker and the leader die", async () => {
    await using cluster = client();
    const queue = cluster.queue("shop-orders");
    await using victim = orderService("work");
    await using survivor = orderService("work");
    await eventually(async () => (await queue.stats()).receivers === 2, { what: "two workers" });
    const leader = await leaderOf(cluster, queue.name);
    await using placing = orderService("place", "160");
    await eventually(() => queue.stats().then(({ acked, inFlight }) => acked >= 16 && inFlight === 8), {
      what: "busy workers",
    });
    victim.kill("SIGKILL");
    await nodes.kill(leader);
    await eventually(async () => (await queue.stats()).acked === 160, {
      what: "all orders",
      deadlineMs: 60_000,
      intervalMs: 200,
    });
    survivor.kill("SIGTERM");
    expect(await Promise.all([placing.exited, survivor.exited])).toEqual([0, 0]);
    const output = (await new Response(victim.stdout).text()) + (await new Response(survivor.stdout).text());
    const shipments = [...output.matchAll(/order (\d+) \(attempt (\d+), from (\d+) to (\d+)/g)]
      .map(([, id, attempt, from, to]) => ({ id: +id!, attempt: +attempt!, from: +from!, to: +to! }))
      .sort((a, b) => a.from - b.from);
    expect(new Set(shipments.map(({ id }) => id)).size).toBe(160);
    expect(shipments.some(({ attempt }) => attempt > 1)).toBe(true);
    for (const own of Map.groupBy(shipments, ({ id }) => id % 20).values()) {
      expect(own.slice(1).filter(({ id, from }, at) => from < own[at]!.to || id < own[at]!.id)).toEqual([]);
    }
  });
});

describe.if(has("redis-server"))("on the Redis store", () => {
  let redis: RedisServer;
  beforeAll(async () => {
    redis = await RedisServer.start();
    nodes = await ProcessCluster.start({ size: 3, flags: ["--queue-store", "redis", "--redis", redis.url] });
    await nodes.featureLevelRaised();
  });
  afterAll(async () => {
    await nodes[Symbol.asyncDispose]();
    await redis[Symbol.asyncDispose]();
  });

  describeArea({ connect: client });
  describePoison();
  test("each message is published and started once, in order, while nodes are killed and paused", survivesFaults);
});
