import { afterEach, beforeEach, describe, expect, spyOn, test } from "bun:test";
import { nodeLimits } from "../../../../../src/node/limits.ts";
import type { QueueRecords } from "../../../../../src/node/server/features/queues/backend.ts";
import { moveBack } from "../../../../../src/node/server/features/queues/move-back.ts";
import { eventually } from "../../../../support/eventually.ts";
import { GuardedApp } from "../../../../support/http/guarded-app.ts";
import { signed } from "../../../../support/sqs/signer.ts";
import { postSqs, type SqsMessage, type SqsReply } from "../../../../support/sqs/sqs-requests.ts";

const ARN = "arn:aws:sqs:us-east-1:000000000000:";
const INVALID = "InvalidParameterValueException";
const NOT_FOUND = "ResourceNotFoundException";
const DUMMY = { accessKeyId: "AKIAEXAMPLE", secretAccessKey: "secret" };

let node: GuardedApp;
beforeEach(async () => {
  node = await GuardedApp.start(false);
});
afterEach(() => node[Symbol.asyncDispose]());

function sqs(action: string, input: object, token?: string): Promise<SqsReply> {
  const body = JSON.stringify(input);
  const headers = { host: "localhost", "x-amz-target": `AmazonSQS.${action}`, "content-length": `${body.length}` };
  if (token === undefined) return postSqs(node.app, headers, body);
  return postSqs(node.app, { ...signed(headers, body, DUMMY), "x-amz-security-token": token }, body);
}

async function create(QueueName: string, target?: string): Promise<void> {
  const Attributes = {
    ...(QueueName.endsWith(".fifo") && { FifoQueue: "true", ContentBasedDeduplication: "true" }),
    ...(target && { RedrivePolicy: JSON.stringify({ deadLetterTargetArn: ARN + target, maxReceiveCount: 1 }) }),
  };
  if (target !== undefined) await create(target);
  expect((await sqs("CreateQueue", { QueueName, Attributes })).error).toBeUndefined();
}

const native = async (line: string, json?: unknown) => (await node.ask(undefined, line, json)).body;
const send = (QueueUrl: string, MessageBody: string, more: object = {}) =>
  sqs("SendMessage", { QueueUrl, MessageBody, ...(QueueUrl.endsWith(".fifo") && { MessageGroupId: "g" }), ...more });
const receive = async (QueueUrl: string, more: object = {}): Promise<SqsMessage[]> =>
  (await sqs("ReceiveMessage", { QueueUrl, MaxNumberOfMessages: 10, AttributeNames: ["All"], ...more })).Messages ?? [];
const bodies = async (queue: string, more?: object) => (await receive(queue, more)).map(({ Body }) => Body);
const release = (QueueUrl: string, message?: SqsMessage) =>
  sqs("ChangeMessageVisibility", { QueueUrl, ...message, VisibilityTimeout: 0 });
const attributesOf = async (QueueUrl: string) =>
  (await sqs("GetQueueAttributes", { QueueUrl, AttributeNames: ["All"] })).Attributes!;
const holds = (queue: string, count: number) =>
  eventually(async () => (await attributesOf(queue))["ApproximateNumberOfMessages"] === `${count}`, {
    what: `${count} messages in ${queue}`,
  });

/** Sends the messages, and uses up their one receive. */
async function fail(queue: string, ...texts: string[]): Promise<SqsMessage[]> {
  for (const text of texts) await send(queue, text);
  return receive(queue, { VisibilityTimeout: 0 });
}

test("a send through a node that has missed the deletion does not bring the queue back", async () => {
  await create("q");
  await send("q", "first");
  // The native route does not clear the node's memory of SQS queues, just like a deletion through another node.
  await native("POST /queue/q/delete");
  expect((await send("q", "late")).error).toBe("QueueDoesNotExist");
  await create("q");
  expect(await attributesOf("q")).toMatchObject({ MessageRetentionPeriod: "345600", ApproximateNumberOfMessages: "0" });
});

test("an adopted queue shows what hides its messages, and a purge drops its dead letters", async () => {
  await native("PUT /queue/q/settings", { max_deliveries: 1 });
  await create("q");
  await fail("q", "1");
  await native("POST /queue/q/pause");
  expect(await attributesOf("q")).toMatchObject({
    ApproximateNumberOfMessagesNotVisible: "1",
    MufakatDeadLetters: "1",
    MufakatMaxDeliveries: "1",
    MufakatPaused: "true",
  });
  await sqs("PurgeQueue", { QueueUrl: "q" });
  expect(await native("GET /queue/q/stats")).toMatchObject({ dead: 0, purged: 1 });
});

describe("without its dead-letter queue", () => {
  beforeEach(async () => {
    await create("q.fifo", "dead.fifo");
    await sqs("DeleteQueue", { QueueUrl: "dead.fifo" });
    await fail("q.fifo", "1", "2");
  });

  test("a queue delivers its failed messages again, in order", async () => {
    await send("q.fifo", "3");
    await holds("q.fifo", 3);
    expect(await bodies("q.fifo")).toEqual(["1", "2", "3"]);
  });

  test("they stay when the policy is removed", async () => {
    await sqs("SetQueueAttributes", { QueueUrl: "q.fifo", Attributes: { RedrivePolicy: "" } });
    expect(await bodies("q.fifo")).toEqual(["1", "2"]);
  });

  test("a purge drops them", async () => {
    await sqs("PurgeQueue", { QueueUrl: "q.fifo" });
    expect(await native("GET /queue/q.fifo/stats")).toMatchObject({ bytes: 0, purged: 2 });
  });
});

describe("a FIFO queue", () => {
  const QueueUrl = "q.fifo";

  test("keeps a group's order when its delay is lowered, and holds up no other group", async () => {
    await create(QueueUrl);
    await sqs("SetQueueAttributes", { QueueUrl, Attributes: { DelaySeconds: "900" } });
    await send(QueueUrl, "1");
    await sqs("SetQueueAttributes", { QueueUrl, Attributes: { DelaySeconds: "0" } });
    await send(QueueUrl, "2");
    await send(QueueUrl, "other", { MessageGroupId: "h" });
    expect(await bodies(QueueUrl)).toEqual(["other"]);
  });

  test("remembers a dead letter's deduplication id, and takes the letter back under its new one", async () => {
    await create(QueueUrl, "dead.fifo");
    const { MessageId } = (await fail(QueueUrl, "1"))[0]!;
    await holds("dead.fifo", 1);
    expect(await send(QueueUrl, "1")).toMatchObject({ MessageId });
    const { Attributes } = (await receive("dead.fifo"))[0]!;
    expect(Attributes).toMatchObject({ MessageDeduplicationId: MessageId });
    await send(QueueUrl, "1", Attributes);
    expect(await bodies(QueueUrl)).toEqual(["1"]);
  });

  test("delivers a released message at once, unless an older one is in flight", async () => {
    await create(QueueUrl);
    for (const body of ["1", "2", "3", "4"]) await send(QueueUrl, body);
    const [first, second] = await receive(QueueUrl, { MaxNumberOfMessages: 3 });
    await release(QueueUrl, first);
    const again = await receive(QueueUrl);
    expect(again).toMatchObject([{ Body: "1" }]);
    await release(QueueUrl, second);
    expect(await bodies(QueueUrl)).toEqual([]);
    await sqs("DeleteMessage", { QueueUrl, ...again[0] });
    expect(await bodies(QueueUrl)).toEqual(["2"]);
  });

  test("gives a native message without a group one of its own", async () => {
    await create(QueueUrl);
    await native("POST /queue/q.fifo", 1);
    const { MessageId, Attributes } = (await receive(QueueUrl))[0]!;
    expect(Attributes).toMatchObject({ MessageGroupId: MessageId });
  });
});

describe("a message move task", () => {
  const SourceArn = `${ARN}dead`;
  const start = (more: object = {}, token?: string) => sqs("StartMessageMoveTask", { SourceArn, ...more }, token);
  const list = async (more: object = {}) =>
    (await sqs("ListMessageMoveTasks", { SourceArn, ...more }))["Results"] as Record<string, unknown>[];
  const ended = () =>
    eventually(async () => (await list()).find(({ Status }) => Status !== "RUNNING"), { what: "the task's end" });
  beforeEach(async () => {
    await create("a", "dead");
    await create("bb", "dead");
  });

  test("returns each message to its source as a new message", async () => {
    const [first] = await fail("a", "1", "text");
    await fail("bb", "3");
    await holds("dead", 3);
    expect((await start()).error).toBeUndefined();
    expect(await ended()).toEqual({
      Status: "COMPLETED",
      SourceArn,
      ApproximateNumberOfMessagesMoved: 3,
      ApproximateNumberOfMessagesToMove: 3,
      StartedTimestamp: expect.any(Number),
    });
    const back = await receive("a");
    expect(back).toMatchObject(["1", "text"].map((Body) => ({ Body, Attributes: { ApproximateReceiveCount: "1" } })));
    expect(back[0]!.MessageId).not.toBe(first!.MessageId);
    expect(await bodies("bb")).toEqual(["3"]);
    expect(await native("GET /queue/dead/stats")).toMatchObject({ bytes: 0, purged: 0, acked: 0 });
  });

  test("finds a native nack's reason kept, and gives native receivers the body that they had", async () => {
    const headers = { "x-amz-target": "AmazonSQS.SendMessage", "x-amzn-trace-id": "Root=1" };
    await postSqs(node.app, headers, JSON.stringify({ QueueUrl: "a", MessageBody: "[1]" }));
    const [taken] = await receive("a");
    await native("POST /queue/nack", { ack_token: taken!.ReceiptHandle, reason: "no such user" });
    await holds("dead", 1);
    expect(await native("GET /queue/dead/browse")).toMatchObject({ messages: [{ reason: "no such user" }] });
    expect(await native("GET /queue/a/stats")).toMatchObject({ purged: 0 });
    await start();
    await ended();
    expect(await native("GET /queue/a/browse")).toMatchObject({ messages: [{ data: [1] }] });
    expect(await receive("a")).toMatchObject([{ Attributes: { AWSTraceHeader: "Root=1" } }]);
  });

  test("leaves messages with no source or a forged one, which a task with a destination takes", async () => {
    await create("private");
    await send("dead", "direct");
    await native("POST /queue/dead", {
      $sqs: 1,
      body: "forged",
      moved: { source: "private", id: "1-1", receives: 1, sent_at_ms: 1 },
    });
    await fail("a", "1");
    await holds("dead", 3);
    expect((await start()).error).toBeUndefined();
    expect(await ended()).toMatchObject({ Status: "FAILED", FailureReason: "CouldNotDetermineMessageSource" });
    expect([await bodies("a"), await bodies("private")]).toEqual([["1"], []]);
    await start({ DestinationArn: `${ARN}bb` });
    expect(await ended()).toMatchObject({ Status: "COMPLETED", DestinationArn: `${ARN}bb` });
    expect(await bodies("bb")).toEqual(["direct", "forged"]);
  });

  test("runs alone, and can be cancelled once by a token with a grant", async () => {
    for (let i = 0; i < 100; i++) await send("dead", "m");
    const slow = { DestinationArn: `${ARN}a`, MaxNumberOfMessagesPerSecond: 1 };
    const { TaskHandle } = await start(slow);
    expect(await list()).toMatchObject([{ Status: "RUNNING", TaskHandle, ...slow }]);
    expect((await start()).error).toBe(INVALID);
    const stranger = await node.token("writer", { allow: ["queues:a"] });
    expect((await sqs("CancelMessageMoveTask", { TaskHandle }, stranger)).error).toBe("AccessDenied");
    const { ApproximateNumberOfMessagesMoved: moved } = await sqs("CancelMessageMoveTask", { TaskHandle });
    expect(await ended()).toMatchObject({ Status: "CANCELLED", ApproximateNumberOfMessagesMoved: moved });
    await holds("dead", 100 - Number(moved));
    expect((await sqs("CancelMessageMoveTask", { TaskHandle })).error).toBe(NOT_FOUND);
  });

  test("needs grants for every queue that it may write to", async () => {
    const token = await node.token("writer", { allow: ["queues:dead", "queues:a"] });
    expect((await start({}, token)).error).toBe("AccessDenied");
    expect((await start({ DestinationArn: `${ARN}bb` }, token)).error).toBe("AccessDenied");
    expect((await start({ DestinationArn: `${ARN}a` }, token)).error).toBeUndefined();
    await sqs("DeleteQueue", { QueueUrl: "bb" });
    expect((await start({}, token)).error).toBeUndefined();
  });

  test("is refused with the types of SQS, and only the last ten are listed", async () => {
    await create("f.fifo");
    for (const [input, error] of [
      [{ SourceArn: "dead" }, INVALID],
      [{ SourceArn: `${ARN}absent` }, NOT_FOUND],
      [{ SourceArn: `${ARN}a` }, INVALID],
      [{ DestinationArn: `${ARN}absent` }, NOT_FOUND],
      [{ DestinationArn: SourceArn }, INVALID],
      [{ DestinationArn: `${ARN}f.fifo` }, INVALID],
      [{ MaxNumberOfMessagesPerSecond: 0 }, INVALID],
      [{ MaxNumberOfMessagesPerSecond: 501 }, INVALID],
    ] as const) {
      expect([input, (await start(input)).error]).toEqual([input, error]);
    }
    expect((await sqs("CancelMessageMoveTask", { TaskHandle: "0:dead" })).error).toBe(INVALID);
    expect(await list()).toEqual([]);
    for (let rate = 1; rate <= 12; rate++) await start({ DestinationArn: "", MaxNumberOfMessagesPerSecond: rate });
    expect(await list()).toMatchObject([{ MaxNumberOfMessagesPerSecond: 12 }]);
    expect(await list({ MaxResults: 10 })).toHaveLength(10);
  });
});

describe("a native redrive on a dead-letter queue", () => {
  test.each(["own", "moved"])("repeats its answer to a retry, after it has redriven %s letters", async (kind) => {
    await create("q", "dead");
    await native("PUT /queue/dead/settings", { max_deliveries: 1 });
    const failOwn = async (): Promise<void> => {
      await fail("dead", "own");
      await eventually(async () => (await attributesOf("dead"))["MufakatDeadLetters"] === "1", { what: "a letter" });
    };
    const redrive = () => native("POST /queue/dead/redrive", { request_id: "1:1:1" });
    if (kind === "own") await failOwn();
    else await fail("q", "moved").then(() => holds("dead", 1));
    expect(await redrive()).toMatchObject({ redriven: 1 });
    if (kind === "moved") await failOwn();
    expect(await redrive()).toMatchObject({ redriven: 1 });
  });

  test("says how far it has come and what it may wait for, if it outlasts its request", async () => {
    // The wait begins in the past, so it ends after one read.
    const clock = spyOn(performance, "now").mockReturnValue(-nodeLimits.maxMoveWaitMs);
    const moveTasks = async () => (clock.mockRestore(), [{ id: 1, moved: 6 }]);
    const records = { startMoveTask: async () => 1, moveTasks };
    const way = { queue: "dead", sources: ["q"], isSelective: false, max: 9 };
    await expect(moveBack(records as unknown as QueueRecords, way)).rejects.toThrow(/moved 6 .* a receiver .*\.$/);
  });
});
