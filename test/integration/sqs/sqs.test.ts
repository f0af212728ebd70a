/** The AWS SDK for JavaScript and sqs-consumer against real nodes, with TLS and tokens. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { readdirSync, readFileSync, statSync } from "node:fs";
import { Agent } from "node:https";
import { join } from "node:path";
import * as aws from "@aws-sdk/client-sqs";
import { Consumer } from "sqs-consumer";
import { connect } from "../../../src/library/client/connect.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { MockCollector } from "../../support/telemetry/mock-collector.ts";
import { deadLetter } from "../../support/telemetry/sample-data.ts";

process.env["AWS_EC2_METADATA_DISABLED"] = "true";

interface Credentials {
  readonly accessKeyId: string;
  readonly secretAccessKey: string;
  readonly sessionToken?: string;
}

const collector = new MockCollector();
let nodes: ProcessCluster;
let pair: Credentials;
let sqs: aws.SQS;

beforeAll(async () => {
  const environment = () => ({ OTEL_EXPORTER_OTLP_ENDPOINT: collector.url, OTEL_BSP_SCHEDULE_DELAY: "100" });
  const flags = [...SLOW_HEARTBEATS, "--log-level", "debug"];
  nodes = await ProcessCluster.start({ size: 2, secure: true, flags, environment });
  for (const id of nodes.ids) await nodes.ready(id);
  pair = await credentialsOf(nodes.adminToken!);
  sqs = client("node2", pair);
}, 120_000);

afterAll(async () => {
  await nodes[Symbol.asyncDispose]();
  await collector[Symbol.asyncDispose]();
});

function mufakat(line: string, token: string = nodes.adminToken!) {
  const environment = { MUFAKAT_URL: nodes.url("node1"), MUFAKAT_CA: nodes.caFile, MUFAKAT_TOKEN: token };
  return cli(line.split(" "), { environment });
}

async function credentialsOf(token: string, flag: string = ""): Promise<Credentials> {
  const { stdout, stderr } = await mufakat(`token env${flag}`, token);
  expect(stderr).toBe("");
  const value = (name: string): string => new RegExp(`^export AWS_${name}=(.*)$`, "m").exec(stdout)?.[1] ?? "";
  const own = { accessKeyId: value("ACCESS_KEY_ID"), secretAccessKey: value("SECRET_ACCESS_KEY") };
  return stdout.includes("unset AWS_SESSION_TOKEN") ? own : { ...own, sessionToken: value("SESSION_TOKEN") };
}

function client(id: string, credentials: Credentials, more: aws.SQSClientConfig = {}): aws.SQS {
  const requestHandler = { httpsAgent: new Agent({ ca: nodes.ca, keepAlive: true }) };
  return new aws.SQS({
    endpoint: nodes.url(id),
    region: "eu-west-1",
    credentials: { ...credentials },
    requestHandler,
    ...more,
  });
}

async function create(QueueName: string, Attributes: Record<string, string> = {}): Promise<string> {
  return (await sqs.createQueue({ QueueName, Attributes })).QueueUrl!;
}

const failureOf = (request: Promise<unknown>): Promise<unknown> => request.catch((error: unknown) => error);

test("sqs-consumer works through a batch, and a message that keeps failing moves to its dead-letter queue", async () => {
  const dead = await create("dead");
  const { Attributes } = await sqs.getQueueAttributes({ QueueUrl: dead, AttributeNames: ["QueueArn"] });
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: Attributes!.QueueArn, maxReceiveCount: 2 });
  const QueueUrl = await create("work", { RedrivePolicy });
  const MessageAttributes = { raw: { DataType: "Binary", BinaryValue: Uint8Array.of(0, 255) } };
  const Entries = ["good", "é😀", "poison"].map((MessageBody, n) => ({ Id: `${n}`, MessageBody, MessageAttributes }));
  const { Successful } = await sqs.sendMessageBatch({ QueueUrl, Entries });
  const handled: unknown[] = [];
  const consumer = Consumer.create({
    sqs,
    queueUrl: QueueUrl,
    batchSize: 10,
    terminateVisibilityTimeout: true,
    async handleMessage(message) {
      handled.push(message.Body);
      if (message.Body === "poison") throw new Error("cannot handle it");
      return message;
    },
  });
  for (const event of ["error", "processing_error"] as const) consumer.on(event, () => {});
  consumer.start();
  const all = { MessageSystemAttributeNames: ["All" as const], MessageAttributeNames: ["All"], WaitTimeSeconds: 20 };
  const { Messages } = await sqs
    .receiveMessage({ QueueUrl: dead, ...all })
    .finally(() => consumer.stop({ abort: true }));
  expect(handled).toEqual(["good", "é😀", "poison", "poison"]);
  const source = "arn:aws:sqs:eu-west-1:000000000000:work";
  expect(Messages).toMatchObject([
    {
      MessageId: Successful![2]!.MessageId,
      MessageAttributes,
      Attributes: { ApproximateReceiveCount: "3", DeadLetterQueueSourceArn: source },
    },
  ]);
});

// Rule U10.
test.each(["fair", "fair.fifo"])(
  "a message that sqs-consumer keeps releasing delays none of 1,000 in %s",
  async (name) => {
    const QueueUrl = await create(name, { FifoQueue: String(name.endsWith(".fifo")) });
    const entry = (Id: string, MessageGroupId: string) => ({
      Id,
      MessageBody: Id,
      MessageDeduplicationId: Id,
      MessageGroupId,
    });
    const good = Array.from({ length: 1_000 }, (_, n) => entry(`m${n}`, `g${n % 20}`));
    const all = [entry("poison", "bad"), ...good];
    for (let at = 0; at < all.length; at += 10)
      await sqs.sendMessageBatch({ QueueUrl, Entries: all.slice(at, at + 10) });
    const handled: unknown[] = [];
    const enough = Promise.withResolvers<unknown[]>();
    const consumer = Consumer.create({
      sqs,
      queueUrl: QueueUrl,
      terminateVisibilityTimeout: true,
      async handleMessage(message) {
        if (handled.push(message.Body) === all.length + 2) enough.resolve([...handled]);
        if (message.Body === "poison") throw new Error("cannot handle it");
        return message;
      },
    });
    consumer.on("error", enough.reject);
    consumer.start();
    const deliveries = await enough.promise.finally(() => consumer.stop({ abort: true }));
    expect(deliveries).toEqual([...all.map(({ Id }) => Id), "poison", "poison"]);
  },
  120_000,
);

/** Creates queues that share the dead-letter queue, and fails one message of each with the reason "no stock". */
async function failInto(dead: string, ...sources: string[]): Promise<void> {
  await create(dead);
  const policy = { deadLetterTargetArn: `arn:aws:sqs:eu-west-1:000000000000:${dead}`, maxReceiveCount: 1 };
  await using cluster = connect(nodes.url("node1"), nodes.credentials);
  for (const queue of sources) {
    const QueueUrl = await create(queue, { RedrivePolicy: JSON.stringify(policy) });
    await sqs.sendMessage({ QueueUrl, MessageBody: queue });
    await deadLetter(cluster, queue, 1, "no stock");
    await untilStatistics(queue, { moved: 1 });
  }
}

async function untilStatistics(queue: string, wanted: object): Promise<void> {
  let seen = "";
  const matches = async () => {
    seen = (await mufakat(`queue stats ${queue} --json`)).stdout;
    return Bun.deepMatch(wanted, JSON.parse(seen || "{}"));
  };
  await eventually(matches, { what: () => `${JSON.stringify(wanted)} in ${seen}` });
}

test("the commands show a queue's retention, kind, dead-letter queue and moves", async () => {
  await failInto("shown-dead", "shown");
  await create("shown.fifo", { FifoQueue: "true" });
  const shown = async (line: string) => (await mufakat(`queue ${line}`)).stdout;
  expect(await shown("settings shown")).toMatch(/retention_ms +345600000\ndead_letter_queue +shown-dead\n/);
  expect(await shown("settings shown-dead")).toMatch(/source_queues +shown\n/);
  expect(await shown("stats shown")).toMatch(/purged +0\nmoved +1\n/);
  expect(await shown("ls --prefix shown")).toMatch(/SQS, dead letters go to shown-dead.*shown.fifo.*SQS FIFO/s);
  expect(await shown("peek shown-dead")).toContain("no stock");
});

test("`queue show` with a MessageId says which id it needs", async () => {
  const { MessageId } = await sqs.sendMessage({ QueueUrl: await create("ids"), MessageBody: "m" });
  expect((await mufakat(`queue show ids ${MessageId}`)).stderr).toContain("native id");
});

test("`queue redrive` moves back the dead letters of one source, or all of a dead-letter queue", async () => {
  await failInto("parked", "back-a", "back-b", "back-c");
  expect((await mufakat("queue redrive back-b")).stdout).toBe("moved 1 dead letters from parked back to back-b\n");
  await untilStatistics("back-b", { ready: 1 });
  await untilStatistics("parked", { ready: 2, in_flight: 0 });
  expect((await mufakat("queue redrive parked")).stdout).toStartWith("moved 2 dead letters");
  for (const Body of ["back-a", "back-b", "back-c"]) {
    const { Messages } = await sqs.receiveMessage({ QueueUrl: await create(Body), WaitTimeSeconds: 20 });
    expect(Messages).toMatchObject([{ Body }]);
  }
});

test("`queue redrive` says what stays in a dead-letter queue, and its task fails", async () => {
  await failInto("mixed", "mixed-a");
  await sqs.sendMessage({ QueueUrl: await create("mixed"), MessageBody: "sent directly" });
  const { stdout } = await mufakat("queue redrive mixed");
  const { Results } = await sqs.listMessageMoveTasks({ SourceArn: "arn:aws:sqs:us-east-1:000000000000:mixed" });
  expect([stdout, Results?.[0]?.Status]).toEqual([expect.stringMatching(/^moved 1 .*\n1 stay in mixed: /), "FAILED"]);
});

test("a repeated redrive with the same key moves no further message", async () => {
  await failInto("twice", "twice-a", "twice-b");
  await using cluster = connect(nodes.url("node2"), nodes.credentials);
  for (let attempt = 0; attempt < 2; attempt++) {
    const reply = await cluster.call("queues.redrive", { queue: "twice", max: 1 }, { idempotencyKey: "same" });
    expect(reply.redriven).toBe(1);
  }
  await untilStatistics("twice", { ready: 1, moved: 1 });
  expect(await cluster.queue("twice").redrive()).toBe(1);
});

test("`queue redrive` needs a grant for both queues", async () => {
  await failInto("kept-dead", "kept");
  for (const queue of ["kept", "kept-dead"]) {
    const token = (await mufakat(`token create --role writer --allow queues:${queue}`)).stdout.trim();
    expect((await mufakat(`queue redrive ${queue}`, token)).stderr).toContain("grant");
    expect((await mufakat(`queue settings ${queue}`, token)).stdout).toMatch(/source_queues +none/);
  }
  await untilStatistics("kept-dead", { ready: 1 });
});

test("the native client and the SDK exchange messages through one queue", async () => {
  const QueueUrl = await create("shared");
  await using cluster = connect(nodes.url("node1"), nodes.credentials);
  const queue = cluster.queue("shared");
  const session = client("node1", await credentialsOf(nodes.adminToken!, " --session"));
  await session.sendMessage({ QueueUrl, MessageBody: '{"from":"sqs"}' });
  const worked = Promise.withResolvers<unknown>();
  const worker = queue.work(worked.resolve);
  expect(await worked.promise).toEqual({ from: "sqs" });
  await worker.stop();
  await queue.publish({ from: "native" });
  expect((await sqs.receiveMessage({ QueueUrl, WaitTimeSeconds: 20 })).Messages).toMatchObject([
    { Body: '{"from":"native"}' },
  ]);
});

test("the largest message, signed and posted to another server's form of the queue's URL, arrives whole", async () => {
  const QueueUrl = await create("large");
  const MessageBody = '"'.repeat(2 ** 20 - "aStringb".length);
  const MessageAttributes = { a: { DataType: "String", StringValue: "b" } };
  const sender = client("node1", pair, { endpoint: `${nodes.url("node1")}/queue/large` });
  await sender.sendMessage({ QueueUrl, MessageBody, MessageAttributes });
  const { Messages } = await sqs.receiveMessage({ QueueUrl, WaitTimeSeconds: 20 });
  expect(Messages?.[0]?.Body === MessageBody).toBe(true);
});

test("the SDK throws its own exceptions, and corrects its clock after an expired signature", async () => {
  const QueueUrl = await create("faults");
  const typed: [Promise<unknown>, unknown][] = [
    [failureOf(sqs.getQueueUrl({ QueueName: "absent" })), aws.QueueDoesNotExist],
    [failureOf(create("faults", { DelaySeconds: "1" })), aws.QueueNameExists],
    [failureOf(create("other", { Colour: "red" })), aws.InvalidAttributeName],
    [failureOf(sqs.deleteMessage({ QueueUrl, ReceiptHandle: "forged" })), aws.ReceiptHandleIsInvalid],
    [failureOf(sqs.sendMessageBatch({ QueueUrl, Entries: [] })), aws.EmptyBatchRequest],
    [failureOf(sqs.removePermission({ QueueUrl, Label: "l" })), aws.UnsupportedOperation],
  ];
  for (const [failure, type] of typed) expect(await failure).toBeInstanceOf(type);
  const forger = client("node1", { ...pair, secretAccessKey: "guess" }, { maxAttempts: 1 });
  expect(await failureOf(forger.listQueues())).toHaveProperty("name", "SignatureDoesNotMatch");
  const late = client("node1", pair, { systemClockOffset: -3_600_000 });
  expect(await failureOf(late.listQueues())).toHaveProperty("message", expect.stringContaining("Signature expired"));
  expect((await late.listQueues({ QueueNamePrefix: "faults" })).QueueUrls).toHaveLength(1);
});

test("a new token's key pair works on another node at once, within its grants, until it is revoked", async () => {
  const token = (await mufakat("token create --role operator --allow queues:own")).stdout.trim();
  const own = client("node2", await credentialsOf(token));
  await own.purgeQueue({ QueueUrl: (await own.createQueue({ QueueName: "own" })).QueueUrl });
  expect(await failureOf(own.createQueue({ QueueName: "foreign" }))).toHaveProperty("name", "AccessDenied");
  await mufakat(`token revoke ${token.split("_")[1]}`);
  expect(await failureOf(own.listQueues())).toHaveProperty("name", "InvalidClientTokenId");
});

test("requests have spans, metrics and audit lines, and no secret reaches those, a log or a backup", async () => {
  await collector.span({ name: "sqs.PurgeQueue" });
  const metrics = await (
    await fetch(`${nodes.url("node2")}/metrics`, {
      headers: { authorization: `Bearer ${nodes.adminToken}` },
      tls: { ca: nodes.ca },
    })
  ).text();
  expect(metrics).toMatch(/^mufakat_http_requests_total\{.*"\/sqs\/CreateQueue".*"200"\} \d/m);
  expect(metrics).not.toMatch(/^mufakat_http_requests_total\{.*"\/sqs\/.*"5\d\d"/m);
  const backup = join(nodes.node("node1").dataDirectory, "backup");
  expect((await mufakat(`backup ${backup}`)).code).toBe(0);
  const stored = nodes.nodes
    .flatMap(({ dataDirectory: top }) => readdirSync(top, { recursive: true }).map((name) => join(top, String(name))))
    .filter((path) => /audit|backup/.test(path) && statSync(path).isFile())
    .map((path) => readFileSync(path, "latin1"));
  const everything = [...stored, metrics, collector.received, ...nodes.nodes.map(({ output }) => output)].join();
  expect(stored.join()).toContain("sqs.PurgeQueue");
  const key = readFileSync(join(nodes.directory, "sqs.key"), "utf8").trim();
  const secrets = [key, pair.secretAccessKey, nodes.adminToken!, "Signature="];
  expect(secrets.filter((secret) => everything.includes(secret))).toEqual([]);
});

test("nodes with different keys warn, and issue no secret, but take session tokens", async () => {
  const folder = join(nodes.directory, "other");
  const made = JSON.parse((await mufakat(`token sqs-key ${folder} --json`)).stdout) as Record<string, string>;
  expect((await mufakat(`token sqs-key ${folder}`)).stdout).toContain(made["fingerprint"]!);
  await nodes.kill("node2");
  nodes.startNode("node2", { "--sqs-key": made["sqs_key"]!, "--sqs-url": "https://queues.example/" });
  await nodes.ready("node2");
  const warning = `node2 has the SQS key ${made["fingerprint"]}`;
  await eventually(() => nodes.node("node1").output.includes(warning), { what: () => nodes.outputs() });
  await eventually(async () => (await mufakat("token env")).stderr.includes(warning), { what: "the refusal" });
  const session = client("node2", { ...pair, sessionToken: nodes.adminToken! }, { maxAttempts: 10 });
  expect((await session.getQueueUrl({ QueueName: "work" })).QueueUrl).toBe("https://queues.example/000000000000/work");
});
