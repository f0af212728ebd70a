import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { createApp } from "../../../../../routes/app.ts";
import { decodeAckToken, encodeAckToken } from "../../../../../src/api/ack-token.ts";
import { limits } from "../../../../../src/core/kernel/limits.ts";
import type { QueueBackend } from "../../../../../src/node/server/features/queues/backend.ts";
import { QueueError, queueApiError } from "../../../../../src/node/server/plumbing/shards/errors.ts";
import { createRun } from "../../../../../src/node/server/plumbing/dispatch/run.ts";
import { queueStore } from "../../../../../src/node/server/features/queues/operations/store.ts";
import { openSqs } from "../../../../../src/node/server/features/sqs/open.ts";
import { eventually } from "../../../../support/eventually.ts";
import { GuardedApp } from "../../../../support/http/guarded-app.ts";
import { localQueues } from "../../../../support/queues/local-queues.ts";
import { postSqs, type SqsMessage, type SqsReply } from "../../../../support/sqs/sqs-requests.ts";

const INVALID = "InvalidParameterValueException";
const MISSING = "MissingRequiredParameterException";
const ARN = "arn:aws:sqs:us-east-1:000000000000:";

let node: GuardedApp;
beforeEach(async () => {
  node = await GuardedApp.start(false);
  await create("q");
});
afterEach(() => node[Symbol.asyncDispose]());

function sqs(action: string, input: object = {}, app = node.app): Promise<SqsReply> {
  const body = JSON.stringify({ QueueUrl: "http://elsewhere/123/q", ...input });
  return postSqs(app, { "x-amz-target": `AmazonSQS.${action}` }, body);
}

const create = (QueueName: string, Attributes: object = {}) => sqs("CreateQueue", { QueueName, Attributes });
const attributesOf = async (QueueUrl: string) =>
  (await sqs("GetQueueAttributes", { QueueUrl, AttributeNames: ["All"] })).Attributes;
const receive = async (input: object = {}): Promise<SqsMessage[]> =>
  (await sqs("ReceiveMessage", { MaxNumberOfMessages: 10, ...input })).Messages ?? [];
const text = (StringValue: string, DataType = "String") => ({ DataType, StringValue });
const entries = (count: number, fields: object = {}) =>
  Array.from({ length: count }, (_, n) => ({ Id: `e${n}`, MessageBody: "m", ...fields }));
const redrive = (target: string, maxReceiveCount: unknown = 1) => ({
  RedrivePolicy: JSON.stringify({ deadLetterTargetArn: ARN + target, maxReceiveCount }),
});

describe("queues", () => {
  test("a new queue has the defaults of SQS, and no limit on deliveries", async () => {
    expect(await attributesOf("q")).toEqual({
      QueueArn: `${ARN}q`,
      ApproximateNumberOfMessages: "0",
      ApproximateNumberOfMessagesNotVisible: "0",
      ApproximateNumberOfMessagesDelayed: "0",
      CreatedTimestamp: "1798761600",
      LastModifiedTimestamp: "1798761600",
      DelaySeconds: "0",
      MaximumMessageSize: "1048576",
      MessageRetentionPeriod: "345600",
      ReceiveMessageWaitTimeSeconds: "0",
      SqsManagedSseEnabled: "false",
      VisibilityTimeout: "30",
    });
    expect((await node.ask(undefined, "GET /queue/q/settings")).body["max_deliveries"]).toBe(0);
  });

  test("creating a queue again succeeds unless a given attribute differs", async () => {
    const url = "http://localhost/000000000000/q";
    expect(await create("q", { VisibilityTimeout: "30", RedrivePolicy: "" })).toMatchObject({ QueueUrl: url });
    expect((await create("q", { DelaySeconds: "1" })).error).toBe("QueueNameExists");
    expect(await sqs("GetQueueUrl", { QueueName: "q" })).toMatchObject({ QueueUrl: url });
  });

  test("attributes read back, and concurrent changes all take effect", async () => {
    await create("dead");
    const given = { VisibilityTimeout: "0", MessageRetentionPeriod: "60", DelaySeconds: "900", ...redrive("dead", 3) };
    node.nowMs = 5_000;
    await Promise.all([
      ...Object.entries(given).map(([name, value]) => sqs("SetQueueAttributes", { Attributes: { [name]: value } })),
      sqs("TagQueue", { Tags: { a: "1", b: "2", ["__proto__"]: "3" } }),
    ]);
    expect(await attributesOf("q")).toMatchObject({ ...given, LastModifiedTimestamp: "1798761605" });
    await sqs("UntagQueue", { TagKeys: ["a"] });
    expect(JSON.stringify((await sqs("ListQueueTags"))["Tags"])).toBe('{"b":"2","__proto__":"3"}');
    expect((await sqs("ListDeadLetterSourceQueues", { QueueUrl: "dead" }))["queueUrls"]).toHaveLength(1);
    await sqs("SetQueueAttributes", { Attributes: { RedrivePolicy: "" } });
    expect(await attributesOf("q")).not.toHaveProperty("RedrivePolicy");
    expect((await node.ask(undefined, "GET /queue/q/settings")).body["max_deliveries"]).toBe(0);
  });

  test("a dead-letter queue must exist, be of the same kind, and allow its source", async () => {
    await create("dead.fifo", { FifoQueue: "true" });
    const allowing = { redrivePermission: "byQueue", sourceQueueArns: [`${ARN}friend`] };
    await create("picky", { RedriveAllowPolicy: JSON.stringify(allowing) });
    for (const target of ["absent", "q", "dead.fifo", "picky"]) {
      expect([target, (await sqs("SetQueueAttributes", { Attributes: redrive(target) })).error]).toEqual([
        target,
        INVALID,
      ]);
    }
    expect((await create("friend", redrive("picky", "2"))).error).toBeUndefined();
  });

  test("a listing has only the queues of SQS, and a next page only on request", async () => {
    await node.ask(undefined, "POST /queue/a-native", {});
    for (const name of ["a1", "a2", "a3"]) await create(name);
    const first = await sqs("ListQueues", { QueueNamePrefix: "a", MaxResults: 2 });
    expect(first["QueueUrls"]).toHaveLength(2);
    expect(await sqs("ListQueues", { QueueNamePrefix: "a", MaxResults: 2, NextToken: first["NextToken"] })).toEqual({
      QueueUrls: ["http://localhost/000000000000/a3"],
      error: undefined,
    });
    expect(await sqs("ListQueues", { QueueNamePrefix: "z" })).toEqual({ error: undefined });
  });

  test("a purge also drops what is in flight, and a deleted queue is gone at once", async () => {
    await sqs("SendMessageBatch", { Entries: entries(2) });
    await receive({ MaxNumberOfMessages: 1 });
    await sqs("PurgeQueue");
    expect(await attributesOf("q")).toMatchObject({
      ApproximateNumberOfMessages: "0",
      ApproximateNumberOfMessagesNotVisible: "0",
    });
    await sqs("DeleteQueue");
    expect((await sqs("SendMessage", { MessageBody: "m" })).error).toBe("QueueDoesNotExist");
  });
});

describe("one queue, two protocols", () => {
  test("adopting a native queue keeps its settings and messages, and sets no retention", async () => {
    const settings = (await node.ask(undefined, "PUT /queue/old/settings", { visibility: 7.5 })).body;
    await node.app.request("/queue/old", { method: "POST", body: '{ "n": 12345678901234567890 }' });
    expect((await sqs("GetQueueUrl", { QueueName: "old" })).error).toBe("QueueDoesNotExist");
    await create("old");
    await sqs("TagQueue", { QueueUrl: "old", Tags: { a: "b" } });
    expect((await node.ask(undefined, "GET /queue/old/settings")).body).toMatchObject(settings);
    expect(await attributesOf("old")).not.toHaveProperty("MessageRetentionPeriod");
    expect(await receive({ QueueUrl: "old" })).toMatchObject([{ Body: '{ "n": 12345678901234567890 }' }]);
  });

  test.each([
    [{ MessageBody: '{"n": 1.0}' }, '"data":{"n": 1.0}'],
    [{ MessageBody: "plain" }, '"data":{"$sqs":1,"body":"plain"}'],
    [
      { MessageBody: "1", MessageAttributes: { a: text("b") } },
      '"data":{"$sqs":1,"body":"1","attributes":{"a":{"DataType":"String","StringValue":"b"}}}',
    ],
  ])("a native receiver gets %j", async (input, data) => {
    await sqs("SendMessage", input);
    expect(await (await node.app.request("/queue/q")).text()).toContain(data);
  });

  test.each(["\ufeff1", " 1\r\n", '{"$sqs":1,"body":"inner"}', '"é\\u00e9😀"', "{", "\t"])(
    "the body %j arrives byte for byte",
    async (MessageBody) => {
      const { MessageId, MD5OfMessageBody } = await sqs("SendMessage", { MessageBody });
      expect(MessageId).toMatch(/^[\da-f]{8}(-[\da-f]{4}){3}-[\da-f]{12}$/);
      expect(await receive()).toMatchObject([{ MessageId, Body: MessageBody, MD5OfBody: MD5OfMessageBody }]);
    },
  );
});

describe("messages", () => {
  test("a receive returns the attributes that it asks for, with their checksum", async () => {
    const timestamp = text("1493147359900", "Number");
    const MessageAttributes = { timestamp, "a.b": text("x"), c: { DataType: "Binary.gif", BinaryValue: "AP8=" } };
    const sent = await sqs("SendMessage", { MessageBody: "m", MessageAttributes, MessageGroupId: "tenant" });
    const asking = async (...MessageAttributeNames: string[]) =>
      (await receive({ MessageAttributeNames, VisibilityTimeout: 0 }))[0];
    expect(await asking("All")).toMatchObject({
      MessageAttributes,
      MD5OfMessageAttributes: sent["MD5OfMessageAttributes"],
    });
    expect((await asking("timestamp"))?.MD5OfMessageAttributes).toBe("235c5c510d26fb653d073faed50ae77c");
    expect(Object.keys((await asking("a.*", "c"))!.MessageAttributes!)).toEqual(["a.b", "c"]);
    expect(Object.keys((await asking())!)).toEqual(["MessageId", "ReceiptHandle", "MD5OfBody", "Body"]);
    const names = { AttributeNames: ["MessageGroupId"], MessageSystemAttributeNames: ["ApproximateReceiveCount"] };
    expect((await receive(names))[0]?.Attributes).toEqual({ ApproximateReceiveCount: "5", MessageGroupId: "tenant" });
  });

  test("a receive waits as long as the queue says, and the queue's delay applies unless a message has its own", async () => {
    await sqs("SetQueueAttributes", { Attributes: { ReceiveMessageWaitTimeSeconds: "20", DelaySeconds: "900" } });
    await sqs("SendMessage", { MessageBody: "later" });
    expect(await sqs("ReceiveMessage", { WaitTimeSeconds: 0 })).toEqual({ error: undefined });
    const waiting = receive();
    await eventually(async () => (await node.ask(undefined, "GET /queue/q/stats")).body["receivers"] === 1, {
      what: "the receiver",
    });
    await sqs("SendMessage", { MessageBody: "now", DelaySeconds: 0 });
    expect(await waiting).toMatchObject([{ Body: "now" }]);
  });

  test("a stale handle deletes a waiting message, but leaves a newer delivery alone", async () => {
    await sqs("SendMessage", { MessageBody: "m" });
    const [old] = await receive({ VisibilityTimeout: 0 });
    const [current] = await receive();
    expect((await sqs("DeleteMessage", old)).error).toBeUndefined();
    expect((await sqs("ChangeMessageVisibility", { ...old, VisibilityTimeout: 0 })).error).toBeUndefined();
    expect(await attributesOf("q")).toMatchObject({ ApproximateNumberOfMessagesNotVisible: "1" });
    await sqs("ChangeMessageVisibility", { ...current, VisibilityTimeout: 0 });
    expect(await attributesOf("q")).toMatchObject({ ApproximateNumberOfMessages: "1" });
    for (let repeat = 0; repeat < 2; repeat++) expect((await sqs("DeleteMessage", current)).error).toBeUndefined();
    expect(await receive()).toEqual([]);
    expect((await sqs("ChangeMessageVisibility", { ...current, VisibilityTimeout: 5 })).error).toBe(INVALID);
  });

  test("a forged handle, or one of another queue, deletes nothing", async () => {
    await create("r");
    await sqs("SendMessage", { MessageBody: "m" });
    const { ReceiptHandle } = (await receive())[0]!;
    const receipt = decodeAckToken(ReceiptHandle)!;
    expect((await sqs("DeleteMessage", { QueueUrl: "r", ReceiptHandle })).error).toBe("ReceiptHandleIsInvalid");
    const forged = [
      ReceiptHandle.slice(1),
      encodeAckToken({ ...receipt, message: 2 ** 52 }),
      encodeAckToken({ ...receipt, nonce: 1 }),
    ];
    const reply = await sqs("DeleteMessageBatch", {
      Entries: forged.map((each, n) => ({ Id: `${n}`, ReceiptHandle: each })),
    });
    expect(reply["Failed"]).toMatchObject(["0", "1"].map((Id) => ({ Id, Code: "ReceiptHandleIsInvalid" })));
    expect(await attributesOf("q")).toMatchObject({ ApproximateNumberOfMessagesNotVisible: "1" });
  });

  test("a batch reports each entry, and sends the valid ones", async () => {
    const Entries = [{ Id: "a", MessageBody: "\0" }, { Id: "b", MessageBody: "ok" }, { Id: "c" }];
    expect(await sqs("SendMessageBatch", { Entries })).toMatchObject({
      Successful: [{ Id: "b", MD5OfMessageBody: "444bcb3a3fcf8389296c49467f27e1d6" }],
      Failed: [
        { Id: "a", Code: "InvalidMessageContents", SenderFault: true },
        { Id: "c", Code: "MissingParameter" },
      ],
    });
    const changes = (await receive()).map(({ ReceiptHandle }) => ({ Id: "b", ReceiptHandle, VisibilityTimeout: 0 }));
    expect(await sqs("ChangeMessageVisibilityBatch", { Entries: changes })).toMatchObject({ Failed: [] });
    expect(await receive()).toMatchObject([{ Body: "ok" }]);
  });

  test("a JSON body of 1 MiB passes, although its request is larger", async () => {
    const MessageBody = JSON.stringify('"'.repeat(limits.maxBodyBytes / 2 - 1));
    expect((await sqs("SendMessage", { MessageBody })).error).toBeUndefined();
    expect((await receive())[0]?.Body === MessageBody).toBe(true);
  });
});

describe("a FIFO queue", () => {
  const QueueUrl = "f.fifo";
  const send = (MessageBody: string, MessageGroupId?: string, more: object = {}) =>
    sqs("SendMessage", { QueueUrl, MessageBody, MessageGroupId, ...more });
  beforeEach(() => create(QueueUrl, { FifoQueue: "true", ContentBasedDeduplication: "true" }));

  test("delivers several messages of a group in order, and no more of it until they are deleted", async () => {
    for (const body of ["1", "2", "3"]) await send(body, "g");
    const first = await receive({ QueueUrl, MaxNumberOfMessages: 2, AttributeNames: ["All"] });
    expect(first).toMatchObject(["1", "2"].map((Body) => ({ Body, Attributes: { MessageGroupId: "g" } })));
    expect(await receive({ QueueUrl })).toEqual([]);
    for (const each of [...first, ...first])
      expect((await sqs("DeleteMessage", { QueueUrl, ...each })).error).toBeUndefined();
    const [expired] = await receive({ QueueUrl, VisibilityTimeout: 0 });
    expect((await sqs("DeleteMessage", { QueueUrl, ...expired })).error).toBe(INVALID);
  });

  test("answers a duplicate with the first message's id and number, within the scope", async () => {
    const { MessageId, SequenceNumber } = await send("m", "g", { MessageDeduplicationId: "d" });
    expect(SequenceNumber).toMatch(/^\d{20}$/);
    expect(await send("other", "h", { MessageDeduplicationId: "d" })).toMatchObject({ MessageId, SequenceNumber });
    expect((await send("same", "g"))["MessageId"]).toBe((await send("same", "h"))["MessageId"]);
    await sqs("SetQueueAttributes", { QueueUrl, Attributes: { DeduplicationScope: "messageGroup" } });
    expect((await send("apart", "g"))["MessageId"]).not.toBe((await send("apart", "h"))["MessageId"]);
  });

  test("needs a group and a deduplication id, and takes no delay for one message", async () => {
    expect((await sqs("SendMessageBatch", { QueueUrl, Entries: entries(1) })).error).toBe(INVALID);
    expect((await send("m", "g", { DelaySeconds: 1 })).error).toBe(INVALID);
    await sqs("SetQueueAttributes", { QueueUrl, Attributes: { ContentBasedDeduplication: "false" } });
    expect((await send("m", "g")).error).toBe(INVALID);
  });
});

const withAttribute = (name: string, value: object) => ({ MessageBody: "m", MessageAttributes: { [name]: value } });
const manyTags = (count: number, value: string) =>
  Object.fromEntries(entries(count).map(({ Id }) => [Id.padEnd(99), value]));

const REFUSALS: [action: string, input: object, error: string][] = [
  ["Frobnicate", {}, "InvalidAction"],
  ["AddPermission", {}, "UnsupportedOperation"],
  ["StartMessageMoveTask", {}, MISSING],
  ["CreateQueue", {}, MISSING],
  ...["", "a b", "a".repeat(81), "ack", "f.fifo"].map((QueueName): (typeof REFUSALS)[0] => [
    "CreateQueue",
    { QueueName },
    INVALID,
  ]),
  ["CreateQueue", { QueueName: "f", Attributes: { FifoQueue: "true" } }, INVALID],
  ["GetQueueUrl", { QueueName: "" }, "QueueDoesNotExist"],
  ["GetQueueAttributes", { AttributeNames: ["Colour"] }, "InvalidAttributeName"],
  ["SetQueueAttributes", { Attributes: { QueueArn: "x" } }, "InvalidAttributeName"],
  ["SetQueueAttributes", { Attributes: { ContentBasedDeduplication: "true" } }, "InvalidAttributeName"],
  ["SetQueueAttributes", { Attributes: { FifoQueue: "true" } }, "InvalidAttributeName"],
  ["SetQueueAttributes", { Attributes: { DelaySeconds: "901" } }, "InvalidAttributeValue"],
  ["SetQueueAttributes", { Attributes: { RedrivePolicy: "{" } }, "InvalidAttributeValue"],
  ["SetQueueAttributes", { Attributes: { Policy: "{}" } }, "InvalidAttributeValue"],
  ["SetQueueAttributes", { Attributes: { SqsManagedSseEnabled: "true" } }, "InvalidAttributeValue"],
  ["TagQueue", { Tags: {} }, MISSING],
  ["UntagQueue", { TagKeys: [] }, MISSING],
  ["TagQueue", { Tags: manyTags(51, "") }, INVALID],
  ["TagQueue", { Tags: manyTags(50, "v".repeat(256)) }, INVALID],
  ["SendMessage", { QueueUrl: null, MessageBody: "m" }, MISSING],
  ["SendMessage", { QueueUrl: "absent", MessageBody: "m" }, "QueueDoesNotExist"],
  ["SendMessage", { MessageBody: "" }, MISSING],
  ["SendMessage", { MessageBody: "\ud800" }, "InvalidMessageContents"],
  ["SendMessage", { MessageBody: "m", MessageGroupId: "a b" }, INVALID],
  ["SendMessage", { MessageBody: "1".repeat(limits.maxBodyBytes + 1) }, INVALID],
  ["SendMessage", { Padding: "m".repeat(limits.maxSqsRequestBytes) }, INVALID],
  ["SendMessage", withAttribute("AWS.x", text("v")), INVALID],
  ["SendMessage", withAttribute("a..b", text("v")), INVALID],
  ["SendMessage", withAttribute("a", text("")), INVALID],
  ["SendMessage", withAttribute("a", text("v", "Text")), INVALID],
  ["SendMessage", withAttribute("a", text("v", "Number")), INVALID],
  ["SendMessage", withAttribute("a", { DataType: "Binary", BinaryValue: "!" }), INVALID],
  ["SendMessage", { MessageBody: "m", MessageSystemAttributes: { a: text("v") } }, INVALID],
  ["ReceiveMessage", { MaxNumberOfMessages: 11 }, INVALID],
  ["ReceiveMessage", { WaitTimeSeconds: 21 }, INVALID],
  ["SendMessageBatch", { Entries: [] }, "EmptyBatchRequest"],
  ["SendMessageBatch", { Entries: entries(11) }, "TooManyEntriesInBatchRequest"],
  ["DeleteMessageBatch", { Entries: entries(1, { Id: "a.b" }) }, "InvalidBatchEntryId"],
  ["DeleteMessageBatch", { Entries: entries(2, { Id: "a" }) }, "BatchEntryIdsNotDistinct"],
  ["SendMessageBatch", { Entries: entries(2, { MessageBody: '"'.repeat(600_000) }) }, "BatchRequestTooLong"],
  ["SendMessageBatch", { Entries: entries(1, { MessageBody: "m".repeat(1_048_577) }) }, "BatchRequestTooLong"],
];

describe("bad input and faults", () => {
  test("each refusal has the type of SQS, and changes nothing", async () => {
    const before = await attributesOf("q");
    for (const [action, input, error] of REFUSALS) {
      const shown = `${action} ${JSON.stringify(input).slice(0, 100)}`;
      expect([shown, (await sqs(action, input)).error]).toEqual([shown, error]);
    }
    expect(await attributesOf("q")).toEqual(before);
  });

  test("the XML protocol gets an XML error, a queue's URL takes requests, and other requests are routed as before", async () => {
    const post = (path: string, headers: Record<string, string>) => node.app.request(path, { method: "POST", headers });
    const xml = await post("/", { "content-type": "application/x-www-form-urlencoded; charset=utf-8" });
    expect([xml.status, await xml.text()]).toEqual([400, expect.stringContaining("upgrade the AWS SDK")]);
    const target = { "x-amz-target": "AmazonSQS.ListQueues" };
    expect((await post("/000000000000/q", target)).status).toBe(200);
    expect((await post("/", { ...target, host: "evil.example" })).status).toBe(403);
    expect((await post("/", {})).status).toBe(405);
    expect((await post("/sqs/ListQueues", {})).status).toBe(404);
  });

  function appOn(queues: QueueBackend, publicUrl?: string) {
    const opened = openSqs({
      store: queueStore({ nodeId: "n", queues }),
      clusterId: "c",
      publicUrl,
    });
    return createApp({
      run: createRun([opened, { apiError: queueApiError }]),
      sqs: opened.credentials,
      allowedHosts: [],
    });
  }

  test("an unknown outcome is a 503 that SDKs retry, and a public URL replaces the request's", async () => {
    const queues = localQueues();
    const app = appOn(queues, "https://queues.example");
    expect((await sqs("CreateQueue", { QueueName: "q" }, app))["QueueUrl"]).toBe(
      "https://queues.example/000000000000/q",
    );
    queues.capabilities.records!.send = () => Promise.reject(new QueueError("outcome_unknown"));
    const headers = { "x-amz-target": "AmazonSQS.SendMessage" };
    const reply = await app.request("/", { method: "POST", headers, body: '{"QueueUrl":"q","MessageBody":"m"}' });
    expect([reply.status, reply.headers.get("x-amzn-query-error")]).toEqual([503, "ServiceUnavailable;Receiver"]);
    await queues.close();
  });

  test("a cluster whose queues are in Redis says so", async () => {
    expect(await sqs("ListQueues", {}, appOn({ capabilities: { level: 9 } } as QueueBackend))).toMatchObject({
      error: "UnsupportedOperation",
      message: expect.stringContaining("Redis"),
    });
  });
});
