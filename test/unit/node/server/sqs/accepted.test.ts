/** What SQS accepts is accepted, and reads back as it was given. */
import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { createApp } from "../../../../../routes/app.ts";
import { limits } from "../../../../../src/core/kernel/limits.ts";
import { snapshotBytes } from "../../../../../src/core/kernel/snapshot-pages.ts";
import { ShardMachine } from "../../../../../src/core/shard/shard-machine.ts";
import { nodeLimits } from "../../../../../src/node/limits.ts";
import { createRun } from "../../../../../src/node/server/plumbing/dispatch/run.ts";
import { EmbeddedQueues } from "../../../../../src/node/server/features/queues/embedded/embedded-queues.ts";
import { queueOperations } from "../../../../../src/node/server/features/queues/open.ts";
import { queueStore } from "../../../../../src/node/server/features/queues/operations/store.ts";
import { openSqs } from "../../../../../src/node/server/features/sqs/open.ts";
import { localNonce } from "../../../../support/queues/local-queues.ts";
import { LocalShard } from "../../../../support/queues/local-shard.ts";
import { postSqs } from "../../../../support/sqs/sqs-requests.ts";
import { Harness, message, small } from "../../../core/queue/harness.ts";

const ARN = "arn:aws-cn:sqs:cn-north-1:123456789012:";
const TRACE = "Root=1-5759e988-bd862e3fe1be46a994272793;Sampled=1";
const TRACED = { "x-amzn-trace-id": TRACE };
const ATTRIBUTE = { a: { DataType: "String", StringValue: "b" } };
const ATTRIBUTE_BYTES = "aStringb".length;

let app: ReturnType<typeof createApp>;
let shard: LocalShard;

async function start(hasEncryptedDisks = false): Promise<void> {
  shard = new LocalShard(1);
  const queues = new EmbeddedQueues({ shards: [shard], shardOf: () => 0, nonce: localNonce, wallMs: Date.now });
  const store = queueStore({ nodeId: "node1", queues });
  const served = openSqs({ store, clusterId: "test", hasEncryptedDisks });
  const run = createRun([served, { handlers: (register) => queueOperations(register, store) }]);
  app = createApp({ run, sqs: served.credentials, allowedHosts: [] });
  for (const QueueName of ["q", "dead"]) await sqs("CreateQueue", { QueueName });
}
beforeEach(() => start());
afterEach(() => shard.client.close());

const sqs = (action: string, input: object, headers = {}) =>
  postSqs(app, { "x-amz-target": `AmazonSQS.${action}`, ...headers }, JSON.stringify({ QueueUrl: "q", ...input }));
const set = (Attributes: object) => sqs("SetQueueAttributes", { Attributes });
const get = async (QueueUrl = "q") =>
  (await sqs("GetQueueAttributes", { QueueUrl, AttributeNames: ["All"] })).Attributes!;
const ALL = { MaxNumberOfMessages: 10, AttributeNames: ["All"], MessageAttributeNames: ["All"] };
const receive = async () => (await sqs("ReceiveMessage", ALL)).Messages ?? [];

describe("the attributes of a queue", () => {
  test.each([
    ["RedrivePolicy", { deadLetterTargetArn: `${ARN}dead`, maxReceiveCount: 5 }],
    ["RedrivePolicy", { deadLetterTargetArn: `${ARN}dead` }],
    ["RedrivePolicy", {}],
    ["RedriveAllowPolicy", { redrivePermission: "byQueue", sourceQueueArns: [`${ARN}a`, "arn:aws:sqs:eu-west-1::b"] }],
    ["RedriveAllowPolicy", { redrivePermission: "denyAll", sourceQueueArns: null }],
    ["RedriveAllowPolicy", { redrivePermission: "allowAll", sourceQueueArns: [] }],
    ["RedriveAllowPolicy", {}],
  ])("the %s %j reads back as given, until it is removed", async (name, policy) => {
    const Attributes = { [name]: JSON.stringify(policy) };
    for (let repeat = 0; repeat < 2; repeat++) {
      expect((await sqs("CreateQueue", { QueueName: "new", Attributes })).error).toBeUndefined();
    }
    await set(Attributes);
    await set({ DelaySeconds: "1" });
    await sqs("TagQueue", { Tags: { a: "b" } });
    expect([await get("new"), await get()]).toMatchObject([Attributes, Attributes]);
    await set({ [name]: "" });
    expect(await get()).not.toHaveProperty(name);
  });

  test("a redrive policy shows the count that is in force, as a number", async () => {
    const policy = (maxReceiveCount: unknown) => JSON.stringify({ deadLetterTargetArn: `${ARN}dead`, maxReceiveCount });
    await set({ RedrivePolicy: policy("5") });
    expect((await get())["RedrivePolicy"]).toBe(policy(5));
    await app.request("/queue/q/settings?max_deliveries=7", { method: "PUT" });
    expect((await get())["RedrivePolicy"]).toBe(policy(7));
    await set({ RedrivePolicy: "{}" });
    expect((await sqs("ListDeadLetterSourceQueues", { QueueUrl: "dead" }))["queueUrls"]).toEqual([]);
  });

  test("encryption is accepted only on disks that the operator calls encrypted", async () => {
    const encrypted = { SqsManagedSseEnabled: "true" };
    expect((await set(encrypted)).message).toContain("--encrypted-disks");
    await start(true);
    await set(encrypted);
    expect(await get()).toMatchObject(encrypted);
    expect((await set({ KmsMasterKeyId: "alias/aws/sqs" })).error).toBe("InvalidAttributeValue");
  });

  test("the length of a tag counts characters", async () => {
    expect((await sqs("TagQueue", { Tags: { ["😀".repeat(128)]: "😀".repeat(256) } })).error).toBeUndefined();
  });
});

describe("messages", () => {
  test.each(['"', "\n", "m"])("1 MiB of %j passes with an attribute, and one byte more does not", async (character) => {
    const MessageBody = character.repeat(limits.maxBodyBytes - ATTRIBUTE_BYTES);
    const input = { MessageBody, MessageAttributes: ATTRIBUTE };
    expect((await sqs("SendMessage", input, TRACED)).error).toBeUndefined();
    expect((await receive())[0]?.Body === MessageBody).toBe(true);
    expect((await sqs("SendMessage", { ...input, MessageBody: `${MessageBody}m` })).message).toContain("1048576");
  });

  test("a batch is measured by its bodies and attributes", async () => {
    const send = (bytes: number) => {
      const entry = { MessageBody: '"'.repeat(bytes - ATTRIBUTE_BYTES), MessageAttributes: ATTRIBUTE };
      return sqs("SendMessageBatch", { Entries: ["a", "b"].map((Id) => ({ Id, ...entry })) });
    };
    expect((await send(limits.maxBodyBytes / 2))["Successful"]).toHaveLength(2);
    expect((await send(limits.maxBodyBytes / 2 + 1)).error).toBe("BatchRequestTooLong");
  });

  test("the largest stored messages survive a snapshot, in memory and in pages", () => {
    const queues = new Harness({ ...small, maxHotBytes: limits.maxStoredBodyBytes });
    for (const delayMs of [0, 0, 1]) queues.publish("q", message("m".repeat(limits.maxStoredBodyBytes), { delayMs }));
    queues.take("q");
    const copy = new ShardMachine(queues.bounds);
    const restoration = copy.restore();
    for (const piece of snapshotBytes(queues.machine.snapshot())) restoration.take(piece);
    restoration.finish();
    expect(copy.digest()).toBe(queues.machine.digest());
  });

  test.each([
    ["größe.1ø", { DataType: "String", StringValue: "v" }],
    ["名前", { DataType: "String.é", StringValue: "v" }],
    ["raw", { DataType: "Binary", BinaryValue: Buffer.alloc(1_000_000, 1).toString("base64") }],
  ])("the attribute %s arrives", async (name, value) => {
    await sqs("SendMessage", { MessageBody: "m", MessageAttributes: { [name]: value } });
    expect(Bun.deepEquals((await receive())[0]?.MessageAttributes, { [name]: value })).toBe(true);
  });

  test("X-Amzn-Trace-Id becomes AWSTraceHeader, unless the message has its own", async () => {
    const MessageSystemAttributes = { AWSTraceHeader: { DataType: "String", StringValue: "own" } };
    expect(await sqs("SendMessage", { MessageBody: "1" }, TRACED)).not.toHaveProperty("MD5OfMessageSystemAttributes");
    const Entries = [
      { Id: "a", MessageBody: "2", MessageAttributes: ATTRIBUTE },
      { Id: "b", MessageBody: "3", MessageSystemAttributes },
    ];
    await sqs("SendMessageBatch", { Entries }, TRACED);
    await sqs(
      "SendMessage",
      { MessageBody: "4" },
      { "x-amzn-trace-id": "x".repeat(nodeLimits.maxTraceHeaderBytes + 1) },
    );
    const traces = (await receive()).map(({ Attributes }) => Attributes?.["AWSTraceHeader"]);
    expect(traces).toEqual([TRACE, TRACE, "own", undefined]);
  });

  test("a native receiver gets a JSON body unchanged, although a proxy has added a trace header", async () => {
    await sqs("SendMessage", { MessageBody: '{"n": 1.0}' }, TRACED);
    for (const path of ["/queue/q/browse", "/queue/q"]) {
      expect(await (await app.request(path)).text()).toContain('"data":{"n": 1.0}');
    }
  });
});
