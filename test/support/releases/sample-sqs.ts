/** SQS queues with messages in every state, which one version stores and another must serve. */
import { expect } from "bun:test";
import { eventually } from "../eventually.ts";
import type { SqsMessage } from "../sqs/sqs-requests.ts";
import type { Sqs } from "./clients.ts";

/** Describes the stored SQS queues. It is plain JSON, so that a recording can hold it. */
export interface SampleSqs {
  /** The name of the standard queue, with which the names of the others begin. */
  readonly name: string;
  /** The attributes and tags of each queue, as the version that stored them has answered. */
  readonly seen: readonly object[];
  /** The MessageId of each body. */
  readonly ids: Readonly<Record<string, string>>;
  /** The receipt handles of the messages in flight. */
  readonly handles: { readonly standard: string; readonly fifo: string };
}

const HALF_DAY = 43_200;
const TYPED = {
  lang: { DataType: "String", StringValue: "id" },
  pages: { DataType: "Number", StringValue: "3" },
  mark: { DataType: "Binary", BinaryValue: "AAH/" },
};

/** A node reads only the path of a queue's URL. */
export function queueUrl(name: string): { readonly QueueUrl: string } {
  return { QueueUrl: `http://127.0.0.1/000000000000/${name}` };
}

function namesOf(name: string): Record<"standard" | "dead" | "fifo", string> {
  return { standard: name, dead: `${name}-dead`, fifo: `${name}.fifo` };
}

export async function receive(sqs: Sqs, name: string): Promise<SqsMessage> {
  const all = { MessageAttributeNames: ["All"], MessageSystemAttributeNames: ["All"] };
  const input = { ...queueUrl(name), ...all, WaitTimeSeconds: 20, VisibilityTimeout: HALF_DAY / 2 };
  return (await sqs("ReceiveMessage", input)).Messages![0]!;
}

async function sendInOrder(sqs: Sqs, name: string, body: string): Promise<string> {
  const input = { ...queueUrl(name), MessageBody: body, MessageGroupId: "g", MessageDeduplicationId: body };
  return (await sqs("SendMessage", input))["MessageId"] as string;
}

export async function storeSqs(sqs: Sqs, name: string): Promise<SampleSqs> {
  const { standard, dead, fifo } = namesOf(name);
  const policy = { deadLetterTargetArn: `arn:aws:sqs:us-east-1:000000000000:${dead}`, maxReceiveCount: 1 };
  const Attributes = { RedrivePolicy: JSON.stringify(policy), MessageRetentionPeriod: "1209600" };
  await sqs("CreateQueue", { QueueName: dead });
  await sqs("CreateQueue", { QueueName: standard, Attributes, tags: { team: "billing" } });
  await sqs("CreateQueue", { QueueName: fifo, Attributes: { FifoQueue: "true", VisibilityTimeout: "77" } });
  const ids: Record<string, string> = {};
  const send = async (body: string, fields: object = {}) => {
    ids[body] = (await sqs("SendMessage", { ...queueUrl(standard), MessageBody: body, ...fields }))[
      "MessageId"
    ] as string;
  };
  await send("poison");
  const { ReceiptHandle } = await receive(sqs, standard);
  await sqs("ChangeMessageVisibility", { ...queueUrl(standard), ReceiptHandle, VisibilityTimeout: 0 });
  await send("out");
  const out = await receive(sqs, standard);
  await send("typed <é>", { MessageAttributes: TYPED });
  await send("delayed", { DelaySeconds: 900 });
  for (const body of ["first", "second"]) ids[body] = await sendInOrder(sqs, fifo, body);
  const handles = { standard: out.ReceiptHandle, fifo: (await receive(sqs, fifo)).ReceiptHandle };
  const settled = async () => {
    const seen = await read(sqs, name);
    expect(seen).toMatchObject([counted(1, 1, 1), counted(1, 0, 0), counted(1, 1, 0)]);
    return seen;
  };
  return { name, ids, handles, seen: await eventually(settled, { what: "the move to the dead-letter queue" }) };
}

function counted(waiting: number, inFlight: number, delayed: number): object {
  return {
    Attributes: {
      ApproximateNumberOfMessages: String(waiting),
      ApproximateNumberOfMessagesNotVisible: String(inFlight),
      ApproximateNumberOfMessagesDelayed: String(delayed),
    },
  };
}

function read(sqs: Sqs, name: string): Promise<object[]> {
  const readQueue = async (queue: string) => ({
    ...(await sqs("GetQueueAttributes", { ...queueUrl(queue), AttributeNames: ["All"] })),
    ...(await sqs("ListQueueTags", queueUrl(queue))),
  });
  return Promise.all(Object.values(namesOf(name)).map(readQueue));
}

/** Checks that the queues still read as they did when they were stored. It changes nothing. */
export async function expectSqs(sqs: Sqs, { name, seen }: SampleSqs): Promise<void> {
  expect(await read(sqs, name)).toMatchObject(seen);
}

/** Repeats a send, which the cluster remembers for five minutes of its running time. @returns the MessageId */
export function sendAgain(sqs: Sqs, { name }: SampleSqs): Promise<string> {
  return sendInOrder(sqs, namesOf(name).fifo, "second");
}

/** Deletes with the old receipt handles, and receives every message that waits. @returns their ids by body */
export async function drainSqs(sqs: Sqs, { name, handles }: SampleSqs): Promise<Record<string, string>> {
  const { standard, dead, fifo } = namesOf(name);
  await sqs("DeleteMessage", { ...queueUrl(standard), ReceiptHandle: handles.standard });
  await sqs("DeleteMessage", { ...queueUrl(fifo), ReceiptHandle: handles.fifo });
  const messages = [await receive(sqs, standard), await receive(sqs, dead), await receive(sqs, fifo)];
  expect(messages).toMatchObject([
    { Body: "typed <é>", MessageAttributes: TYPED },
    { Body: "poison" },
    { Body: "second", Attributes: { MessageGroupId: "g", MessageDeduplicationId: "second" } },
  ]);
  expect(await read(sqs, name)).toMatchObject([counted(0, 1, 1), counted(0, 1, 0), counted(0, 1, 0)]);
  return Object.fromEntries(messages.map(({ Body, MessageId }) => [Body, MessageId]));
}
