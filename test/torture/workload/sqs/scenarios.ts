import { MAX_RECEIVES, type SqsDelivery, undeleted } from "../../checks/sqs.ts";
import type { TortureClient } from "../../client.ts";
import type { HistoryRecord, OperationRecord } from "../../history.ts";
import type { WorkloadKind } from "../kind.ts";
import { callSqs } from "./sdk.ts";

const SOURCES = ["tasks", "tasks.fifo"];
const QUEUES = SOURCES.flatMap((queue) => [queue, `dead-${queue}`]);
/** No consumer deletes such a message before it is in a dead-letter queue. */
const POISON = "poison";

/** Sends some batches. On the FIFO queue they form one group, and each is repeated until it is confirmed. */
export const sqsSenders: WorkloadKind = {
  name: "sqs-senders",
  weight: 1,
  async round(client) {
    const { prng } = client;
    const queue = prng.pick(SOURCES);
    const group = queue.endsWith(".fifo") ? client.fresh() : undefined;
    for (let batches = 1 + prng.int(2); batches > 0; batches--) {
      const texts = Array.from(
        { length: 1 + prng.int(3) },
        () => `${client.fresh()}:${prng.chance(0.1) ? POISON : ""}`,
      );
      // JSON is stored bare, and other text in an envelope.
      const bodies = texts.map((text) => (prng.chance(0.5) ? JSON.stringify(text) : text));
      while ((await send(client, queue, bodies, group)).outcome !== "ok") {
        if (group === undefined || client.stopping) return;
        await client.think(200);
      }
    }
  },
};

/** Receives, and then deletes, releases or forgets each message, sometimes after its visibility timeout. */
export const sqsConsumers: WorkloadKind = {
  name: "sqs-consumers",
  weight: 3,
  async round(client) {
    const { prng } = client;
    const queue = prng.pick([...SOURCES, ...QUEUES]);
    const deliveries = await receive(client, queue, 1 + prng.int(10), 1 + prng.int(2));
    if (deliveries.length > 0 && prng.chance(0.1)) await client.think(2_500);
    for (const delivery of deliveries) {
      const fails = prng.chance(0.15) || (SOURCES.includes(queue) && delivery.body.includes(POISON));
      if (prng.chance(0.95)) await settle(client, fails ? "sqs.release" : "sqs.delete", queue, delivery);
    }
  },
};

/** Call before the first round. */
export async function createSqsQueues(client: TortureClient): Promise<void> {
  for (const queue of QUEUES.toReversed()) {
    const policy = {
      deadLetterTargetArn: `arn:aws:sqs:us-east-1:000000000000:dead-${queue}`,
      maxReceiveCount: MAX_RECEIVES,
    };
    const Attributes = {
      ...(queue.endsWith(".fifo") && { FifoQueue: "true" }),
      ...(SOURCES.includes(queue) && { RedrivePolicy: JSON.stringify(policy) }),
    };
    const create = () =>
      callSqs(client, "sqs.create", { queue }, async (sdk, _, options) => ({
        url: (await sdk.createQueue({ QueueName: queue, Attributes }, options)).QueueUrl,
      }));
    while ((await create()).outcome === "unknown") await client.think(200);
  }
}

/** Receives and deletes until the history accounts for every message, or the signal aborts. */
export async function drainSqs(
  client: TortureClient,
  records: readonly HistoryRecord[],
  signal: AbortSignal,
): Promise<void> {
  const drain = async (queue: string, own: TortureClient): Promise<void> => {
    for (let found; (found = await receive(own, queue, 10, 5)).length > 0 && !signal.aborted;) {
      for (const delivery of found) await settle(own, "sqs.delete", queue, delivery);
    }
  };
  while (undeleted(records).length > 0 && !signal.aborted) {
    await Promise.all(QUEUES.map((queue, i) => drain(queue, client.another(i))));
  }
}

function send(
  client: TortureClient,
  queue: string,
  bodies: readonly string[],
  group?: string,
): Promise<OperationRecord> {
  const Entries = bodies.map((body, i) => ({
    Id: `${i}`,
    MessageBody: body,
    ...(group !== undefined && { MessageGroupId: group, MessageDeduplicationId: body }),
  }));
  return callSqs(client, "sqs.send", { queue, bodies, group }, async (sdk, QueueUrl, options) => {
    const { Successful = [], Failed = [] } = await sdk.sendMessageBatch({ QueueUrl, Entries }, options);
    return { ids: Successful.map(({ MessageId }) => MessageId), failed: Failed[0] };
  });
}

async function receive(client: TortureClient, queue: string, max: number, visibility: number): Promise<SqsDelivery[]> {
  const asked = { MaxNumberOfMessages: max, VisibilityTimeout: visibility, WaitTimeSeconds: 1 };
  const { output } = await callSqs(
    client,
    "sqs.receive",
    { queue, max, visibility },
    async (sdk, QueueUrl, options) => {
      const { Messages = [] } = await sdk.receiveMessage(
        { QueueUrl, ...asked, MessageSystemAttributeNames: ["All"] },
        options,
      );
      const deliveries = Messages.map(({ MessageId, Body, ReceiptHandle, Attributes }) => {
        return { id: MessageId, body: Body, handle: ReceiptHandle, count: Number(Attributes?.ApproximateReceiveCount) };
      });
      return { deliveries };
    },
  );
  return (output?.["deliveries"] ?? []) as SqsDelivery[];
}

function settle(client: TortureClient, name: "sqs.delete" | "sqs.release", queue: string, { handle }: SqsDelivery) {
  return callSqs(client, name, { queue, handle }, async (sdk, QueueUrl, options) => {
    const message = { QueueUrl, ReceiptHandle: handle };
    if (name === "sqs.delete") await sdk.deleteMessage(message, options);
    else await sdk.changeMessageVisibility({ ...message, VisibilityTimeout: 0 }, options);
    return {};
  });
}
