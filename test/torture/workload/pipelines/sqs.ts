/** The pipelines' requests through the AWS SDK, recorded by what they do to items. */
import { QueueDoesNotExist } from "@aws-sdk/client-sqs";
import type { TortureClient } from "../../client.ts";
import type { OperationRecord } from "../../history.ts";
import { callSqs } from "../sqs/sdk.ts";
import { MAX_TAKEN, type Taken, takenIn, VISIBILITY_SECONDS } from "./native.ts";

const ARN = "arn:aws:sqs:us-east-1:000000000000:";

/**
 * A queue, and the place under which the history records its items. A dead-letter queue shares the place of its source,
 * because the cluster moves messages there without a request.
 */
export interface SqsQueue {
  readonly place: string;
  readonly queue: string;
}

/** @param target the queue that gets a message after its first failed delivery @returns whether it was confirmed */
export async function createQueue(client: TortureClient, queue: string, target?: string): Promise<boolean> {
  const policy = { deadLetterTargetArn: `${ARN}${target}`, maxReceiveCount: 1 };
  const Attributes = target === undefined ? {} : { RedrivePolicy: JSON.stringify(policy) };
  const { outcome } = await callSqs(client, "sqs.create", { queue }, async (sdk, _, options) => ({
    url: (await sdk.createQueue({ QueueName: queue, Attributes }, options)).QueueUrl,
  }));
  return outcome === "ok";
}

/**
 * Records a failure if the queue lacks SQS's retention setting. That would mean that a send had recreated a deleted
 * queue.
 */
export async function checkDefaults(client: TortureClient, queue: string): Promise<void> {
  await callSqs(client, "sqs.attributes", { queue }, async (sdk, QueueUrl, options) => {
    try {
      const { Attributes = {} } = await sdk.getQueueAttributes({ QueueUrl, AttributeNames: ["All"] }, options);
      return Attributes.MessageRetentionPeriod === undefined ? { failed: Attributes } : {};
    } catch (error) {
      if (error instanceof QueueDoesNotExist) return {};
      throw error;
    }
  });
}

/** Starts a task that moves the dead letters back to their source. The history counts both queues as one place. */
export async function moveBack(client: TortureClient, queue: string): Promise<void> {
  const asked = { SourceArn: ARN + queue, MaxNumberOfMessagesPerSecond: client.prng.pick([5, 500]) };
  await callSqs(client, "sqs.move", { queue }, async (sdk, _, options) => ({
    task: (await sdk.startMessageMoveTask(asked, options)).TaskHandle,
  }));
}

export function deleteQueue(client: TortureClient, place: string): Promise<OperationRecord> {
  return callSqs(client, "items.clear", { place, queue: place, by: "DeleteQueue" }, async (sdk, QueueUrl, options) => {
    await sdk.deleteQueue({ QueueUrl }, options);
    return {};
  });
}

/** SQS does not promise that a batch is atomic, so each message has a request. @returns whether it was confirmed */
export async function send(client: TortureClient, place: string, from?: readonly string[]): Promise<boolean> {
  const item = client.fresh();
  const input = { place, queue: place, items: [item], by: "SendMessage", from };
  const { outcome } = await callSqs(client, "items.put", input, async (sdk, QueueUrl, options) => {
    await sdk.sendMessage({ QueueUrl, MessageBody: JSON.stringify({ item }) }, options);
    return {};
  });
  return outcome === "ok";
}

export async function receive(client: TortureClient, at: SqsQueue): Promise<Taken[]> {
  const asked = { MaxNumberOfMessages: MAX_TAKEN, VisibilityTimeout: VISIBILITY_SECONDS };
  const record = await callSqs(
    client,
    "items.take",
    { ...at, by: "ReceiveMessage" },
    async (sdk, QueueUrl, options) => {
      const { Messages = [] } = await sdk.receiveMessage({ QueueUrl, ...asked }, options);
      return {
        items: Messages.map(({ Body = "" }) => (JSON.parse(Body) as { item: string }).item),
        handles: Messages.map(({ ReceiptHandle }) => ReceiptHandle),
      };
    },
  );
  return takenIn(record);
}

export async function remove(client: TortureClient, at: SqsQueue, { item, handle }: Taken): Promise<void> {
  const input = { ...at, items: [item], by: "DeleteMessage", handle };
  await callSqs(client, "items.remove", input, async (sdk, QueueUrl, options) => {
    await sdk.deleteMessage({ QueueUrl, ReceiptHandle: handle }, options);
    return {};
  });
}

export async function release(client: TortureClient, at: SqsQueue, { item, handle }: Taken): Promise<void> {
  const input = { ...at, items: [item], by: "ChangeMessageVisibility" };
  await callSqs(client, "items.return", input, async (sdk, QueueUrl, options) => {
    await sdk.changeMessageVisibility({ QueueUrl, ReceiptHandle: handle, VisibilityTimeout: 0 }, options);
    return {};
  });
}
