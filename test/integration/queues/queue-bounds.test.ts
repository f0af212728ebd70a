import { expect, test } from "bun:test";
import { SQS } from "@aws-sdk/client-sqs";
import { connect, type MufakatError } from "../../../src/library/client/index.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { RedisServer } from "../../support/redis/redis-server.ts";

process.env["AWS_EC2_METADATA_DISABLED"] = "true";

const limitOf = (call: Promise<unknown>) =>
  call.then(
    () => "taken",
    (error: MufakatError) => error.details?.["limit"] ?? error.code,
  );
const urlsOf = (cluster: ProcessCluster) => cluster.ids.map((id) => cluster.url(id));

const FAILED_ARN = "arn:aws:sqs:us-east-1:000000000000:failed";
const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: FAILED_ARN, maxReceiveCount: 1 });

function sqsOf(cluster: ProcessCluster): SQS {
  const credentials = { accessKeyId: "dummy", secretAccessKey: "dummy" };
  return new SQS({
    endpoint: cluster.url("node1"),
    region: "us-east-1",
    credentials,
    useQueueUrlAsEndpoint: false,
  });
}

async function fillRatios(cluster: ProcessCluster, queue: string): Promise<string[]> {
  const pages = await Promise.all(urlsOf(cluster).map(async (url) => (await fetch(`${url}/metrics`)).text()));
  const series = new RegExp(`^mufakat_queue_fill_ratio\\{queue="${queue}"\\} (\\S+)$`, "gm");
  return [...new Set([...pages.join("").matchAll(series)].map(([, value]) => value!))];
}

async function checkDefault(cluster: ProcessCluster): Promise<void> {
  await cluster.featureLevelRaised();
  const defaults = async (...flags: string[]) =>
    (await runCommand([...cluster.program, "queue", "defaults", ...flags, "--url", cluster.url("node2")])).stdout;
  expect(await defaults()).toBe("max_messages  none\nmax_bytes     none\n");
  await defaults("--max-bytes", "5000");
  expect(await defaults("--max-messages", "10")).toBe("max_messages  10\nmax_bytes     5000\n");
  for (const id of cluster.ids) await cluster.kill(id);
  for (const id of cluster.ids) cluster.startNode(id);
  for (const id of cluster.ids) await cluster.ready(id);

  await using client = connect(urlsOf(cluster));
  // The client sends these in one request, of which a part fits.
  for (const name of ["a", "b", "c", "d"]) {
    const ends = await Promise.all(Array.from({ length: 100 }, (_, n) => limitOf(client.queue(name).publish(n))));
    expect(ends).toEqual(Array.from({ length: 100 }, (_, n) => (n < 10 ? "taken" : "queueMaxMessages")));
  }
  const sizes = await Promise.all([6_000, 10].map((size) => limitOf(client.queue("e").publish("x".repeat(size)))));
  expect(sizes).toEqual(["queueMaxBytes", "taken"]);
  expect(await client.queue("a").stats()).toMatchObject({ ready: 10, maxMessages: 10, maxBytes: 5_000 });
  await eventually(async () => (await fillRatios(cluster, "a")).join() === "1", { what: "the metric of the alert" });

  await client.queue("b").configure({ maxMessages: Infinity });
  expect(await limitOf(client.queue("b").publish("exempt"))).toBe("taken");

  await client.queue("c").schedule("tick", { everyMs: 1_000, data: "scheduled" });
  await client.queue("witness").schedule("tick", { everyMs: 1_000, data: "scheduled" });
  await eventually(async () => (await client.queue("witness").stats()).ready >= 2, { what: "two instants" });
  expect((await client.queue("c").stats()).published).toBe(11);
  await defaults("--max-messages", "0");
  await eventually(async () => (await client.queue("c").stats()).published > 11, { what: "the schedule to go on" });
}

// Rule U9.
test("a default bound outlasts a restart, and holds for every queue that has none of its own", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  await checkDefault(cluster);
}, 120_000);

test.if(has("redis-server"))(
  "a default bound holds for queues in Redis too",
  async () => {
    await using redis = await RedisServer.start();
    await using cluster = await ProcessCluster.start({
      size: 3,
      flags: ["--queue-store=redis", `--redis=${redis.url}`],
    });
    await checkDefault(cluster);
  },
  120_000,
);

test("SQS refuses a send to a full queue, and dead letters wait while their target is full", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  await cluster.featureLevelRaised();
  await using client = connect(urlsOf(cluster));
  const sqs = sqsOf(cluster);
  await sqs.createQueue({ QueueName: "failed" });
  await client.queue("failed").configure({ maxMessages: 4 });
  const sources = ["one", "two", "three"];
  const bodies = sources.flatMap((name) => Array.from({ length: 7 }, (_, n) => `${name} ${n}`));
  for (const QueueName of sources) await sqs.createQueue({ QueueName, Attributes: { RedrivePolicy } });
  for (const MessageBody of bodies) await sqs.sendMessage({ QueueUrl: MessageBody.split(" ")[0], MessageBody });

  // The leaders of the three sources may each find the same room.
  const mostMoved = 4 * sources.length;
  const waiting = async (): Promise<number> => {
    for (const QueueUrl of sources)
      await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages: 10, VisibilityTimeout: 0 });
    const figures = await Promise.all(sources.map((name) => client.queue(name).stats()));
    return figures.some(({ ready }) => ready > 0)
      ? 0
      : figures.reduce((sum, { dead, inFlight }) => sum + dead + inFlight, 0);
  };
  await eventually(async () => (await waiting()) >= bodies.length - mostMoved, { what: "the dead letters to wait" });
  await eventually(async () => (await client.queue("failed").stats()).ready >= 4, { what: "a full target" });
  const refusal = await sqs.sendMessage({ QueueUrl: "failed", MessageBody: "more" }).catch((error: Error) => error);
  expect(refusal).toMatchObject({ name: "OverLimit", message: expect.stringContaining("The queue is full") });

  const moved: string[] = [];
  const takeAll = async (): Promise<boolean> => {
    const { ready, inFlight } = await client.queue("failed").stats();
    expect(ready + inFlight).toBeLessThanOrEqual(mostMoved);
    const { Messages = [] } = await sqs.receiveMessage({ QueueUrl: "failed", MaxNumberOfMessages: 3 });
    for (const { Body, ReceiptHandle } of Messages) {
      moved.push(Body!);
      await sqs.deleteMessage({ QueueUrl: "failed", ReceiptHandle });
    }
    return moved.length >= bodies.length;
  };
  for (const untilMs = performance.now() + 60_000; performance.now() < untilMs && !(await takeAll()););
  expect(moved.toSorted()).toEqual(bodies.toSorted());
  expect(cluster.outputs()).not.toContain("could not be moved");
}, 120_000);

test("a redrive ends although a queue and its dead-letter queue are both full", async () => {
  await using cluster = await ProcessCluster.start({ size: 1 });
  await cluster.featureLevelRaised();
  await using client = connect(urlsOf(cluster));
  await client.call("queues.setDefaults", { max_messages: 2 });
  const sqs = sqsOf(cluster);
  await sqs.createQueue({ QueueName: "failed" });
  await sqs.createQueue({ QueueName: "work", Attributes: { RedrivePolicy } });
  const isDead = async (): Promise<boolean> => {
    await sqs.receiveMessage({ QueueUrl: "work", MaxNumberOfMessages: 10, VisibilityTimeout: 0 });
    const { ready, inFlight } = await client.queue("work").stats();
    return ready + inFlight === 0 && (await client.queue("failed").stats()).ready === 2;
  };
  for (const pair of ["ab", "cd"]) {
    for (const MessageBody of pair) await sqs.sendMessage({ QueueUrl: "work", MessageBody });
    await eventually(isDead, { what: "two more dead letters" });
  }
  await sqs.startMessageMoveTask({ SourceArn: FAILED_ARN });
  const handled: string[] = [];
  const handle = async (): Promise<boolean> => {
    for (const { Body, ReceiptHandle } of (await sqs.receiveMessage({ QueueUrl: "work" })).Messages ?? []) {
      handled.push(Body!);
      await sqs.deleteMessage({ QueueUrl: "work", ReceiptHandle });
    }
    const { dead, inFlight } = await client.queue("work").stats();
    return handled.length === 2 && dead + inFlight === 0;
  };
  await eventually(handle, { what: "the redriven messages" });
  expect([handled, (await client.queue("failed").stats()).ready]).toEqual([["a", "b"], 2]);
}, 60_000);

test("concurrent publishes to a full queue each get their own answer", async () => {
  await using cluster = await ProcessCluster.start({ size: 1 });
  await cluster.featureLevelRaised();
  await using client = connect(urlsOf(cluster));
  const small = client.queue("small");
  await small.configure({ maxBytes: 100 });
  const sized = [small.publish("x".repeat(120)), small.publish("y", { group: "g".repeat(200) })];
  expect(await Promise.all(sized.map(limitOf))).toEqual(["queueMaxBytes", "taken"]);

  const few = client.queue("few");
  await few.configure({ maxMessages: 3 });
  await few.publish(999, { dedupeId: "999" });
  const ends = await Promise.all(
    Array.from({ length: 1_000 }, (_, n) => limitOf(few.publish(n, { dedupeId: `${n}` }))),
  );
  expect(ends).toEqual(ends.map((_, n) => (n < 2 || n === 999 ? "taken" : "queueMaxMessages")));
  const { stdout } = await runCommand([...cluster.program, "queue", "ls", "--url", cluster.url("node1")]);
  expect(stdout.match(/^\w+(?= .* full$)/gm)).toEqual(["few"]);
}, 60_000);
