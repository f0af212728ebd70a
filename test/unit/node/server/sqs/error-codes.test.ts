/** Refusals whose codes are easy to confuse. They must be Amazon's. */
import { expect, test } from "bun:test";
import { localSqs } from "../../../../support/sqs/local-sqs.ts";

const PARAMETER = "InvalidParameterValueException";
const MISSING = "MissingRequiredParameterException";
const VALUE = "InvalidAttributeValue";
const NAME = "InvalidAttributeName";
const CONTENTS = "InvalidMessageContents";
const ACCEPTED = "accepted";
const ARN = "arn:aws:sqs:us-east-1:000000000000:dead";

type Request = readonly [action: string, input: object];

const set = (Attributes: object, QueueUrl = "q"): Request => ["SetQueueAttributes", { QueueUrl, Attributes }];
const create = (Attributes: object): Request => ["CreateQueue", { QueueName: "new", Attributes }];
const redrive = (policy: unknown) => ({ RedrivePolicy: JSON.stringify(policy) });
const allow = (redrivePermission: string, sourceQueueArns?: string[]) =>
  set({ RedriveAllowPolicy: JSON.stringify({ redrivePermission, sourceQueueArns }) });
const send = (fields: object): Request => ["SendMessage", { QueueUrl: "q", MessageBody: "m", ...fields }];
const ungrouped = { Id: "a", MessageBody: "m", MessageDeduplicationId: "d" };

const CASES: [request: Request, code: string][] = [
  [["SendMessageBatch", { QueueUrl: "q.fifo", Entries: [ungrouped] }], PARAMETER],
  [send({ QueueUrl: "q.fifo", ...ungrouped }), MISSING],
  [send({ MessageAttributes: { a: { DataType: "String", StringValue: "\b" } } }), PARAMETER],
  [send({ MessageAttributes: { a: { DataType: "String.\b", StringValue: "v" } } }), PARAMETER],
  [send({ MessageBody: "\b" }), CONTENTS],
  [set({ FifoQueue: "true" }), NAME],
  [set({ FifoQueue: "maybe" }), NAME],
  [set({ FifoQueue: "false" }, "q.fifo"), VALUE],
  [set({ FifoQueue: "true" }, "q.fifo"), ACCEPTED],
  [set({ KmsMasterKeyId: "key", SqsManagedSseEnabled: "true" }), NAME],
  [set(redrive({ maxReceiveCount: 1 })), PARAMETER],
  [create(redrive({ deadLetterTargetArn: "dead", maxReceiveCount: 1 })), PARAMETER],
  [set(redrive({ deadLetterTargetArn: ARN, maxReceiveCount: "many" })), PARAMETER],
  [set(redrive({ deadLetterTargetArn: ARN, maxReceiveCount: 0 })), PARAMETER],
  [set(redrive({ deadLetterTargetArn: ARN, colour: "red" })), PARAMETER],
  [set(redrive(7)), VALUE],
  [set({ RedrivePolicy: "{" }), VALUE],
  [allow("byQueue"), PARAMETER],
  [allow("denyAll", [ARN]), PARAMETER],
  [allow("byQueue", Array<string>(11).fill(ARN)), PARAMETER],
  [allow("some"), VALUE],
  [set({ VisibilityTimeout: "43201" }), VALUE],
  // Amazon refuses these.
  [set({ FifoQueue: "false" }), ACCEPTED],
  [set({ FifoQueue: "FALSE" }), ACCEPTED],
  [create({ FifoQueue: "false" }), ACCEPTED],
  [set(redrive({ deadLetterTargetArn: ARN })), ACCEPTED],
  [set(redrive({})), ACCEPTED],
];

async function codeOf(request: Request): Promise<string> {
  const { sqs } = await localSqs();
  for (const QueueName of ["q", "dead"]) await sqs("CreateQueue", { QueueName });
  await sqs("CreateQueue", { QueueName: "q.fifo", Attributes: { FifoQueue: "true" } });
  return (await sqs(...request)).error ?? ACCEPTED;
}

for (const [request, code] of CASES) {
  test(`${JSON.stringify(request).slice(0, 200)} is ${code}`, async () => {
    expect(await codeOf(request)).toBe(code);
  });
}
