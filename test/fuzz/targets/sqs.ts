/* The requests and signatures of SQS clients. */
import { createApp } from "../../../routes/app.ts";
import { createRun } from "../../../src/node/server/plumbing/dispatch/run.ts";
import { queueApiError } from "../../../src/node/server/plumbing/shards/errors.ts";
import { type QueueStore, queueStore } from "../../../src/node/server/features/queues/operations/store.ts";
import { SqsCredentials } from "../../../src/node/server/features/sqs/credentials.ts";
import { SqsKey } from "../../../src/node/server/features/sqs/key.ts";
import { openSqs } from "../../../src/node/server/features/sqs/open.ts";
import { localQueues } from "../../support/queues/local-queues.ts";
import { signed, sqsHeaders } from "../../support/sqs/signer.ts";
import { postSqs } from "../../support/sqs/sqs-requests.ts";
import { bytesOf, textOf } from "../inputs.ts";
import { TOKENS } from "../machine-logs.ts";
import { assertSame, type Subject, type Target } from "../target.ts";

const ARN = "arn:aws:sqs:us-east-1:000000000000:";
const MESSAGE = {
  MessageBody: '{"n":1}',
  DelaySeconds: 0,
  MessageAttributes: {
    a: { DataType: "Number.int", StringValue: "1" },
    b: { DataType: "Binary", BinaryValue: "AP8=" },
  },
  MessageSystemAttributes: { AWSTraceHeader: { DataType: "String", StringValue: "Root=1" } },
};
const ATTRIBUTES = {
  VisibilityTimeout: "5",
  MessageRetentionPeriod: "60",
  RedrivePolicy: JSON.stringify({ deadLetterTargetArn: `${ARN}dead`, maxReceiveCount: 2 }),
  RedriveAllowPolicy: JSON.stringify({ redrivePermission: "byQueue", sourceQueueArns: [`${ARN}q`] }),
};
const WAITING = { body: bytesOf("1"), delayMs: 0, priority: 0, dedupeId: undefined, expiresMs: 0, groupKey: undefined };
const REQUESTS: readonly (readonly [action: string, input: object])[] = [
  ["CreateQueue", { QueueName: "new", Attributes: ATTRIBUTES, tags: { a: "b" } }],
  ["SetQueueAttributes", { Attributes: ATTRIBUTES }],
  ["GetQueueAttributes", { AttributeNames: ["All", "QueueArn"] }],
  ["GetQueueUrl", { QueueName: "q" }],
  ["ListQueues", { QueueNamePrefix: "d", MaxResults: 1, NextToken: "a" }],
  ["ListDeadLetterSourceQueues", { MaxResults: 1 }],
  ["StartMessageMoveTask", { SourceArn: `${ARN}dead`, DestinationArn: `${ARN}q`, MaxNumberOfMessagesPerSecond: 5 }],
  ["ListMessageMoveTasks", { SourceArn: `${ARN}dead`, MaxResults: 2 }],
  ["TagQueue", { Tags: { a: "b" } }],
  ["UntagQueue", { TagKeys: ["a"] }],
  ["SendMessage", MESSAGE],
  ["SendMessage", { ...MESSAGE, QueueUrl: "f.fifo", MessageGroupId: "g", MessageDeduplicationId: "d" }],
  ["SendMessageBatch", { Entries: ["a", "b"].map((Id) => ({ Id, ...MESSAGE })) }],
  [
    "ReceiveMessage",
    { AttributeNames: ["All"], MessageAttributeNames: ["a.*"], VisibilityTimeout: 0, WaitTimeSeconds: 1 },
  ],
  ["DeleteMessageBatch", { Entries: [{ Id: "a", ReceiptHandle: "AQEBAQEBcQ" }] }],
  ["ChangeMessageVisibilityBatch", { Entries: [{ Id: "a", ReceiptHandle: "AQEBAQEBcQ", VisibilityTimeout: 1 }] }],
];

/**
 * No request may cause an internal error, or store a message that cannot be received. The input's `Action` field names
 * the action.
 */
function requests(): Subject {
  let store: QueueStore;
  // Each case gets a new store. All cases share one application, because building it takes too long.
  const current = {
    get backend() {
      return store.backend;
    },
    wallMs: () => 0,
  };
  const sqs = openSqs({ store: current, clusterId: "fuzz" });
  const errors: unknown[] = [];
  const run = createRun([sqs, { apiError: queueApiError }]);
  const app = createApp({
    run,
    sqs: sqs.credentials,
    allowedHosts: [],
    onInternalError: (error) => errors.push(error),
  });
  const post = (action: string, body: BodyInit) => postSqs(app, { "x-amz-target": `AmazonSQS.${action}` }, body);
  return {
    format: "json",
    samples: REQUESTS.map(([Action, input]) => bytesOf(JSON.stringify({ Action, QueueUrl: "q", ...input }))),
    async run(input) {
      const queues = localQueues(1);
      store = queueStore({ nodeId: "node1", queues });
      for (const QueueName of ["q", "dead", "f.fifo"]) {
        await post(
          "CreateQueue",
          JSON.stringify({ QueueName, Attributes: { FifoQueue: `${QueueName === "f.fifo"}` } }),
        );
        // Every queue holds a message, so that a receive never waits.
        await queues.publish(QueueName, [WAITING]);
      }
      const Attributes = { RedrivePolicy: ATTRIBUTES.RedrivePolicy };
      await post("SetQueueAttributes", JSON.stringify({ QueueUrl: "q", Attributes }));
      const { error } = await post(/"Action":"(\w+)"/.exec(textOf(input))?.[1] ?? "", input.slice());
      await post("ReceiveMessage", '{"QueueUrl":"q","MaxNumberOfMessages":10,"MessageAttributeNames":["All"]}');
      await queues.close();
      if (errors.length > 0) throw errors.splice(0)[0];
      return error === undefined;
    },
  };
}

/**
 * Checks that a changed request fails verification. The input's first line is an unsigned header, which may change
 * freely. The other lines are the signed request, in which only spaces may change.
 */
function signatures(): Subject {
  const key = new SqsKey("5e".repeat(32));
  const token = TOKENS[0]!;
  const nowMs = Date.UTC(2027, 0);
  const pair = { accessKeyId: `mfk_${token.id}`, secretAccessKey: key.secretOf(token.hash) };
  const sample = [...Object.values(signed(sqsHeaders("ListQueues", "localhost", nowMs), "{}", pair)), "/", "{}"].join(
    "\n",
  );
  const credentials = new SqsCredentials(key, () => nowMs);
  return {
    format: "text",
    samples: [bytesOf(`${"unsigned ".repeat(40)}\n${sample}`)],
    async run(input) {
      const [unsigned = "", ...lines] = textOf(input).split("\n");
      const [host = "", time = "", target = "", authorization = "", path = "", ...body] = lines;
      const given = Object.entries({
        host,
        "x-amz-date": time,
        "x-amz-target": target,
        authorization,
        "user-agent": unsigned,
      });
      const headers = new Headers(
        given.map(([name, value]): [string, string] => [name, value.replaceAll(/[^ -~]/g, "?")]),
      );
      const proof = credentials.proof({ path, headers, maxBytes: 0, body: async () => bytesOf(body.join("\n")) });
      if (proof === undefined || "fault" in proof || proof.id !== token.id) return false;
      if ((await proof.verify(token)) !== undefined) return false;
      assertSame(lines.join("\n").replaceAll(" ", ""), sample.replaceAll(" ", ""), "a changed request has passed");
      return true;
    },
  };
}

export const sqsTargets: readonly Target[] = [
  { name: "sqs-requests", weight: 2, open: requests },
  { name: "sqs-signatures", weight: 10, open: signatures },
];
