import { expect, test } from "bun:test";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { SQS } from "@aws-sdk/client-sqs";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { runCommand } from "../../support/cli/run-command.ts";

process.env["AWS_EC2_METADATA_DISABLED"] = "true";

// Rule U6.
test("a native queue is adopted by SQS, and its record, run and dead letters survive a restore", async () => {
  await using cluster = await ProcessCluster.start({ size: 1 });
  const endpoint = cluster.url("node1");
  const node = cluster.client("node1");
  const sqs = new SQS({
    endpoint,
    region: "us-east-1",
    credentials: { accessKeyId: "dummy", secretAccessKey: "dummy" },
  });
  const [work, failed] = ["work.fifo", "failed.fifo"].map((name) => `${endpoint}/000000000000/${name}`);
  const run = (...words: string[]) => runCommand([...cluster.program, ...words]);
  const receive = async (QueueUrl: string | undefined, MaxNumberOfMessages: number) =>
    (await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages, VisibilityTimeout: 600 })).Messages ?? [];

  await cluster.ready("node1");
  for (const body of [1, 2, 3]) await node.call("POST", "/queue/work.fifo?group=g", { body });
  const policy = { deadLetterTargetArn: "arn:aws:sqs:us-east-1:000000000000:failed.fifo", maxReceiveCount: 1 };
  const Attributes = { FifoQueue: "true", MessageRetentionPeriod: "3600", RedrivePolicy: JSON.stringify(policy) };
  await sqs.createQueue({ QueueName: "failed.fifo", Attributes: { FifoQueue: "true" } });
  await sqs.createQueue({ QueueName: "work.fifo", Attributes, tags: { team: "mail" } });
  const held = await receive(work, 2);
  expect(held.map(({ Body }) => Body)).toEqual(["1", "2"]);

  const file = join(cluster.directory, "backup");
  const { dataDirectory } = cluster.node("node1");
  expect(await run("backup", file, "--url", endpoint)).toMatchObject({ code: 0 });
  await cluster.kill("node1");
  rmSync(dataDirectory, { recursive: true });
  expect(JSON.parse((await run("restore", file, "--check", "--json")).stdout)).toMatchObject({ messages: 3, jobs: 0 });
  const counted = { code: 0, stdout: expect.stringContaining("\nqueues    3 messages, 0 jobs\n") };
  expect(await run("restore", file, "--check")).toMatchObject(counted);
  expect(await run("restore", file, "--data", dataDirectory, "--id", "node1")).toMatchObject(counted);
  cluster.startNode("node1");
  await cluster.ready("node1");

  expect((await sqs.listQueueTags({ QueueUrl: work })).Tags).toEqual({ team: "mail" });
  expect(await receive(work, 10)).toEqual([]);
  await sqs.deleteMessage({ QueueUrl: work, ReceiptHandle: held[0]!.ReceiptHandle });
  await sqs.changeMessageVisibility({ QueueUrl: work, ReceiptHandle: held[1]!.ReceiptHandle, VisibilityTimeout: 0 });
  const moved = await eventually(async () => (await receive(failed, 1))[0], { what: "the dead letter moves" });
  expect([moved.Body, (await receive(work, 10))[0]?.Body]).toEqual(["2", "3"]);

  expect(await run("queue", "delete", "work.fifo", "--url", endpoint)).toMatchObject({ code: 0 });
  expect((await sqs.listQueues({})).QueueUrls).toEqual([failed!]);
}, 120_000);
