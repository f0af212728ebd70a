/** SQS's move tasks, policies and larger envelopes, which one version stores and another must serve. */
import { expect } from "bun:test";
import type { Cluster } from "../../../src/library/client/index.ts";
import { eventually } from "../eventually.ts";
import type { Sqs } from "./clients.ts";
import { queueUrl, receive } from "./sample-sqs.ts";

/** Describes the stored SQS queues. It is plain JSON, so that a recording can hold it. */
export interface SampleMoves {
  readonly name: string;
  /** The attributes, the tasks and the dead letter, as the version that stored them has answered. */
  readonly seen: object;
  /** The receipt handle of the message that holds the running task up. */
  readonly handle: string;
}

/** Its envelope escapes each character, and so exceeds 1 MiB. */
const LARGE = '"'.repeat(600_000);
const TRACE = "Root=1-5759e988-bd862e3fe1be46a994272793";
const REASON = "out of paper";

function namesOf(name: string): Record<"source" | "dead" | "fifo" | "deadFifo", string> {
  return { source: name, dead: `${name}-dead`, fifo: `${name}.fifo`, deadFifo: `${name}-dead.fifo` };
}

/** A policy keeps this region and account, although the cluster has others. */
function arnOf(queue: string): string {
  return `arn:aws:sqs:ap-southeast-3:123456789012:${queue}`;
}

async function createPair(sqs: Sqs, source: string, dead: string, attributes: object): Promise<void> {
  const RedriveAllowPolicy = JSON.stringify({ redrivePermission: "byQueue", sourceQueueArns: [arnOf(source)] });
  const RedrivePolicy = JSON.stringify({ maxReceiveCount: 1, deadLetterTargetArn: arnOf(dead) });
  await sqs("CreateQueue", { QueueName: dead, Attributes: { ...attributes, RedriveAllowPolicy } });
  await sqs("CreateQueue", { QueueName: source, Attributes: { ...attributes, RedrivePolicy } });
}

async function tasksOf(sqs: Sqs, queue: string): Promise<object[]> {
  return (await sqs("ListMessageMoveTasks", { SourceArn: arnOf(queue), MaxResults: 10 }))["Results"] as object[];
}

async function taskCompletes(sqs: Sqs, queue: string): Promise<void> {
  const isCompleted = async () => Bun.deepMatch({ Status: "COMPLETED" }, (await tasksOf(sqs, queue))[0]!);
  await eventually(isCompleted, { what: `the task of ${queue}` });
}

/** Fails the next message through the native API, and waits until it is in the dead-letter queue. */
async function fail(client: Cluster, source: string, dead: string): Promise<void> {
  const message = await client.call("queues.receive", { queue: source, wait: 20 });
  if (message.status !== "consumed") throw new Error(`${source} has no message`);
  await client.call("queues.nack", { ack_token: message.ack_token, reason: REASON });
  await eventually(async () => (await client.queue(dead).stats()).ready === 1, { what: `a move to ${dead}` });
}

export async function storeMoves(client: Cluster, sqs: Sqs, name: string): Promise<SampleMoves> {
  const { source, dead, fifo, deadFifo } = namesOf(name);
  await createPair(sqs, source, dead, { MessageRetentionPeriod: "1209600" });
  const MessageSystemAttributes = { AWSTraceHeader: { DataType: "String", StringValue: TRACE } };
  await sqs("SendMessage", { ...queueUrl(source), MessageBody: "traced", MessageSystemAttributes });
  await fail(client, source, dead);
  await sqs("StartMessageMoveTask", { SourceArn: arnOf(dead) });
  await taskCompletes(sqs, dead);
  await fail(client, source, dead);
  await sqs("SendMessage", { ...queueUrl(source), MessageBody: LARGE });

  // A task waits for the rest of a group while a receiver holds its first message.
  await createPair(sqs, fifo, deadFifo, { FifoQueue: "true", ContentBasedDeduplication: "true" });
  for (const MessageBody of ["held", "behind"]) {
    await sqs("SendMessage", { ...queueUrl(deadFifo), MessageBody, MessageGroupId: "g" });
  }
  const { ReceiptHandle: handle } = await receive(sqs, deadFifo);
  const terms = { DestinationArn: arnOf(fifo), MaxNumberOfMessagesPerSecond: 50 };
  await sqs("StartMessageMoveTask", { SourceArn: arnOf(deadFifo), ...terms });
  return { name, handle, seen: await read(client, sqs, name) };
}

async function read(client: Cluster, sqs: Sqs, name: string): Promise<object> {
  const names = namesOf(name);
  const attributesOf = (queue: string) => sqs("GetQueueAttributes", { ...queueUrl(queue), AttributeNames: ["All"] });
  const seen = {
    queues: await Promise.all(Object.values(names).map(attributesOf)),
    tasks: [...(await tasksOf(sqs, names.dead)), ...(await tasksOf(sqs, names.deadFifo))],
    moved: (await client.call("queues.stats", { queue: names.source })).moved,
    dead: (await client.call("queues.browse", { queue: names.dead })).messages.map(
      ({ data }) => JSON.parse(data.text) as unknown,
    ),
  };
  expect(seen).toMatchObject({
    tasks: [{ Status: "COMPLETED", ApproximateNumberOfMessagesMoved: 1 }, { Status: "RUNNING" }],
    moved: 2,
    dead: [{ trace_header: TRACE, moved: { reason: REASON } }],
  });
  expect(JSON.stringify(seen.queues[0])).toContain(arnOf(names.dead));
  return seen;
}

/** Checks that the queues still read as they did when they were stored. It changes nothing. */
export async function expectMoves(client: Cluster, sqs: Sqs, { name, seen }: SampleMoves): Promise<void> {
  expect(await read(client, sqs, name)).toMatchObject(seen);
}

/** Lets the running task end, and receives every message that waits. */
export async function finishMoves(sqs: Sqs, { name, handle }: SampleMoves): Promise<void> {
  const { source, dead, fifo, deadFifo } = namesOf(name);
  await sqs("DeleteMessage", { ...queueUrl(deadFifo), ReceiptHandle: handle });
  await taskCompletes(sqs, deadFifo);
  expect(await receive(sqs, fifo)).toMatchObject({ Body: "behind" });
  expect(await receive(sqs, dead)).toMatchObject({ Body: "traced", Attributes: { AWSTraceHeader: TRACE } });
  expect((await receive(sqs, source)).Body === LARGE, "the large body is unchanged").toBeTrue();
}
