/** The refusals whose codes differed from Amazon's in 0.4.0, and their neighbours that did not. */
import { describe, expect, test } from "bun:test";
import { has } from "../../../../support/needs.ts";
import { type Release, releases } from "../../../../support/releases/releases.ts";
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

const CASES: [request: Request, code: string, formerCode?: string][] = [
  [["SendMessageBatch", { QueueUrl: "q.fifo", Entries: [ungrouped] }], PARAMETER, MISSING],
  [send({ QueueUrl: "q.fifo", ...ungrouped }), MISSING],
  [send({ MessageAttributes: { a: { DataType: "String", StringValue: "\b" } } }), PARAMETER, CONTENTS],
  [send({ MessageAttributes: { a: { DataType: "String.\b", StringValue: "v" } } }), PARAMETER, CONTENTS],
  [send({ MessageBody: "\b" }), CONTENTS],
  [set({ FifoQueue: "true" }), NAME, VALUE],
  [set({ FifoQueue: "maybe" }), NAME, VALUE],
  [set({ FifoQueue: "false" }, "q.fifo"), VALUE],
  [set({ FifoQueue: "true" }, "q.fifo"), ACCEPTED],
  [set({ KmsMasterKeyId: "key", SqsManagedSseEnabled: "true" }), NAME, VALUE],
  [set(redrive({ maxReceiveCount: 1 })), PARAMETER, VALUE],
  [create(redrive({ deadLetterTargetArn: "dead", maxReceiveCount: 1 })), PARAMETER, VALUE],
  [set(redrive({ deadLetterTargetArn: ARN, maxReceiveCount: "many" })), PARAMETER, VALUE],
  [set(redrive({ deadLetterTargetArn: ARN, maxReceiveCount: 0 })), PARAMETER, VALUE],
  [set(redrive({ deadLetterTargetArn: ARN, colour: "red" })), PARAMETER, VALUE],
  [set(redrive(7)), VALUE],
  [set({ RedrivePolicy: "{" }), VALUE],
  [allow("byQueue"), PARAMETER, VALUE],
  [allow("denyAll", [ARN]), PARAMETER, VALUE],
  [allow("byQueue", Array<string>(11).fill(ARN)), PARAMETER, VALUE],
  [allow("some"), VALUE],
  [set({ VisibilityTimeout: "43201" }), VALUE],
  // Amazon refuses these.
  [set({ FifoQueue: "false" }), ACCEPTED],
  [set({ FifoQueue: "FALSE" }), ACCEPTED],
  [create({ FifoQueue: "false" }), ACCEPTED],
  [set(redrive({ deadLetterTargetArn: ARN })), ACCEPTED],
  [set(redrive({})), ACCEPTED],
];

async function codeOf(request: Request, release?: Release): Promise<string> {
  const { sqs } = await localSqs(release && { release });
  for (const QueueName of ["q", "dead"]) await sqs("CreateQueue", { QueueName });
  await sqs("CreateQueue", { QueueName: "q.fifo", Attributes: { FifoQueue: "true" } });
  return (await sqs(...request)).error ?? ACCEPTED;
}

const hasHistory = has("history");
for (const [request, code, formerCode = code] of CASES) {
  describe(JSON.stringify(request).slice(0, 200), () => {
    test(`is ${code}`, async () => {
      expect(await codeOf(request)).toBe(code);
    });

    test.if(hasHistory)(`is ${formerCode} in 0.4.0`, async () => {
      const release = releases.find(({ version }) => version === "0.4.0");
      expect(await codeOf(request, release)).toBe(formerCode);
    });
  });
}
