import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { SQS } from "@aws-sdk/client-sqs";
import { runCommand } from "../../support/cli/run-command.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";

process.env["AWS_EC2_METADATA_DISABLED"] = "true";

const SourceArn = "arn:aws:sqs:us-east-1:000000000000:failed.fifo";
const BODIES = Array.from({ length: 60 }, (_, i) => `${i}`);
const PATIENT = { deadlineMs: 60_000 };

function sdkOf(cluster: ProcessCluster, id: string): SQS {
  const credentials = { accessKeyId: "dummy", secretAccessKey: "dummy" };
  return new SQS({
    endpoint: cluster.url(id),
    region: "us-east-1",
    credentials,
    maxAttempts: 10,
    useQueueUrlAsEndpoint: false,
  });
}

async function countOf(sqs: SQS, QueueUrl: string): Promise<number> {
  const { Attributes } = await sqs.getQueueAttributes({ QueueUrl, AttributeNames: ["All"] });
  return Number(Attributes?.ApproximateNumberOfMessages);
}

async function fillDeadLetterQueue(sqs: SQS): Promise<void> {
  const fifo = { FifoQueue: "true", ContentBasedDeduplication: "true" };
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: SourceArn, maxReceiveCount: 1 });
  await sqs.createQueue({ QueueName: "failed.fifo", Attributes: fifo });
  await sqs.createQueue({ QueueName: "work.fifo", Attributes: { ...fifo, RedrivePolicy } });
  for (const MessageBody of BODIES) await sqs.sendMessage({ QueueUrl: "work.fifo", MessageBody, MessageGroupId: "g" });
  const haveFailed = async (): Promise<boolean> => {
    await sqs.receiveMessage({ QueueUrl: "work.fifo", MaxNumberOfMessages: 10, VisibilityTimeout: 0 });
    return (await countOf(sqs, "failed.fifo")) === BODIES.length;
  };
  await eventually(haveFailed, { what: "the dead letters", ...PATIENT });
}

async function expectAllBack(cluster: ProcessCluster): Promise<void> {
  const sqs = sdkOf(cluster, "node1");
  const ended = async () => (await sqs.listMessageMoveTasks({ SourceArn })).Results?.find((task) => !task.TaskHandle);
  expect(await eventually(ended, { what: "the task's end", ...PATIENT })).toMatchObject({
    Status: "COMPLETED",
    ApproximateNumberOfMessagesMoved: BODIES.length,
  });
  expect(await countOf(sqs, "failed.fifo")).toBe(0);
  const { body } = await cluster.client("node1").call("GET", "/queue/work.fifo/browse?limit=100");
  expect(body).toMatchObject({ messages: BODIES.map((each) => ({ data: Number(each) })) });
}

// Rule U6.
test("a message move task outlasts the kill of each node, and goes on after a restore", async () => {
  await using cluster = await ProcessCluster.start({ size: 3 });
  await using restored = await ProcessCluster.start({ size: 1, startOnly: [] });
  await cluster.featureLevelRaised();
  const run = async (...words: string[]) =>
    expect(await runCommand([...cluster.program, ...words])).toMatchObject({ code: 0 });
  const sqs = sdkOf(cluster, "node1");
  await fillDeadLetterQueue(sqs);
  await sqs.createQueue({ QueueName: "other" });
  const { MessageId } = await sqs.sendMessage({ QueueUrl: "other", MessageBody: "waits" });

  await sqs.startMessageMoveTask({ SourceArn, MaxNumberOfMessagesPerSecond: 8 });
  await eventually(async () => (await countOf(sqs, "work.fifo")) > 0, { what: "the first move" });
  const file = join(cluster.directory, "backup");
  await run("backup", file, "--url", cluster.url("node1"));
  for (const id of cluster.ids) {
    await cluster.kill(id);
    cluster.startNode(id);
    await cluster.ready(id);
  }
  const { dataDirectory } = restored.node("node1");
  rmSync(dataDirectory, { recursive: true, force: true });
  await run("restore", file, "--data", dataDirectory, "--id", "node1");
  restored.startNode("node1");
  await restored.ready("node1");

  await expectAllBack(cluster);
  await expectAllBack(restored);
  const { Messages = [] } = await sdkOf(restored, "node1").receiveMessage({
    QueueUrl: "other",
    MaxNumberOfMessages: 10,
  });
  expect(Messages.map((each) => each.MessageId)).toContain(MessageId);
}, 240_000);

test("a FIFO receive ends when its client leaves", async () => {
  await using cluster = await ProcessCluster.start({ size: 1 });
  const sqs = sdkOf(cluster, "node1");
  await sqs.createQueue({ QueueName: "q.fifo", Attributes: { FifoQueue: "true" } });
  const node = cluster.client("node1");
  const statistics = async () =>
    (await node.call<{ receivers: number; ready: number }>("GET", "/queue/q.fifo/stats")).body;
  const leaving = new AbortController();
  const asked = { QueueUrl: "q.fifo", WaitTimeSeconds: 20, VisibilityTimeout: 600 };
  const receiving = sqs.receiveMessage(asked, { abortSignal: leaving.signal }).catch(() => {});
  await eventually(async () => (await statistics()).receivers === 1, { what: "the receiver" });
  leaving.abort();
  await receiving;
  await statistics();
  await node.call("POST", "/queue/q.fifo", { body: 1 });
  await eventually(async () => (await statistics()).ready === 1, { what: "a ready message" });
  expect((await statistics()).receivers).toBe(0);
}, 120_000);
