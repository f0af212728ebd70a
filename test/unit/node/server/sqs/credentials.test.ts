import { afterEach, beforeEach, expect, test } from "bun:test";
import { chmodSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { actions } from "../../../../../src/api/sqs/actions.ts";
import { limits } from "../../../../../src/core/kernel/limits.ts";
import { nodeLimits } from "../../../../../src/node/limits.ts";
import { NO_SECURITY } from "../../../../../src/node/server/plumbing/base/configuration.ts";
import { sqsKeyOf, writeSqsKey } from "../../../../../src/node/server/features/sqs/key.ts";
import { eventually } from "../../../../support/eventually.ts";
import { GuardedApp } from "../../../../support/http/guarded-app.ts";
import { type KeyPair, signed, sqsHeaders } from "../../../../support/sqs/signer.ts";
import { postSqs, type SqsReply } from "../../../../support/sqs/sqs-requests.ts";
import { temporaryDirectory } from "../../../../support/temporary-directory.ts";
import { has } from "../../../../support/needs.ts";

const FOREIGN: KeyPair = { accessKeyId: "AKIAEXAMPLE", secretAccessKey: "secret" };
const ARN = "arn:aws:sqs:eu-west-1:000000000000:";

let node: GuardedApp;
let admin: KeyPair;
beforeEach(async () => {
  node = await GuardedApp.start();
  admin = await pairOf(node.first.text);
  await sqs(admin, "CreateQueue", { QueueName: "q" });
});
afterEach(() => node[Symbol.asyncDispose]());

async function pairOf(token: string): Promise<KeyPair> {
  const { body } = await node.ask(token, "GET /sqs/credentials");
  return { accessKeyId: String(body["access_key_id"]), secretAccessKey: String(body["secret_access_key"]) };
}

function headersOf(action: string, offsetMs: number = 0): Record<string, string> {
  return sqsHeaders(action, "localhost", node.options.clock.wallMs() + offsetMs);
}

/** @param sender a key pair, or a session token */
function sqs(sender: KeyPair | string, action: string, input: object = {}): Promise<SqsReply> {
  const body = JSON.stringify({ QueueUrl: "q", ...input });
  const headers =
    typeof sender === "string"
      ? { ...signed(headersOf(action), body, FOREIGN), "x-amz-security-token": sender }
      : signed(headersOf(action), body, sender);
  return postSqs(node.app, { ...headers, "content-length": String(body.length) }, body);
}

const FORMS = [
  ["a key pair", pairOf],
  ["a session token", async (token: string) => token],
] as const;

test.each(FORMS)("with %s, each action needs its role", async (_, senderOf) => {
  const deniedTo = async (sender: KeyPair | string, error: string): Promise<string[]> => {
    const names = Object.keys(actions);
    const replies = await Promise.all(names.map((name) => sqs(sender, name)));
    return names.filter((_name, place) => replies[place]?.error === error);
  };
  expect(await deniedTo(FOREIGN, "InvalidClientTokenId")).toHaveLength(21);
  const changes = Object.keys(actions).filter((name) => !/^(Get|List)/.test(name));
  expect(await deniedTo(await senderOf(await node.token("reader")), "AccessDenied")).toEqual(changes);
  expect(await deniedTo(await senderOf(await node.token("writer")), "AccessDenied")).toEqual([
    "PurgeQueue",
    "DeleteQueue",
  ]);
});

test.each(FORMS)("with %s, a revocation ends the wait and refuses the next request", async (_, senderOf) => {
  const token = await node.token("writer");
  const sender = await senderOf(token);
  await sqs(admin, "SetQueueAttributes", { Attributes: { ReceiveMessageWaitTimeSeconds: "20" } });
  const waiting = sqs(sender, "ReceiveMessage");
  await eventually(async () => (await node.ask(node.first.text, "GET /queue/q/stats")).body["receivers"] === 1, {
    what: "the receiver",
  });
  await node.revoke(token);
  node.gate.tick();
  expect((await waiting).message).toContain("revoked");
  expect((await sqs(sender, "ReceiveMessage")).error).toBe("InvalidClientTokenId");
});

test("grants cover the queue, the target of a redrive policy, and listings", async () => {
  const own = await pairOf(await node.token("writer", { allow: ["queues:a*"] }));
  const towards = (target: string) => ({ RedrivePolicy: JSON.stringify({ deadLetterTargetArn: ARN + target }) });
  await sqs(own, "CreateQueue", { QueueName: "a-dead" });
  await sqs(admin, "SetQueueAttributes", { Attributes: towards("a-dead") });
  expect((await sqs(own, "SendMessage", { MessageBody: "m" })).error).toBe("AccessDenied");
  expect((await sqs(own, "GetQueueUrl", { QueueName: "b" })).error).toBe("AccessDenied");
  expect((await sqs(own, "CreateQueue", { QueueName: "a", Attributes: towards("q") })).error).toBe("AccessDenied");
  expect((await sqs(own, "CreateQueue", { QueueName: "a", Attributes: towards("a-dead") })).error).toBeUndefined();
  expect((await sqs(own, "ListQueues"))["QueueUrls"]).toHaveLength(2);
  expect((await sqs(own, "ListDeadLetterSourceQueues", { QueueUrl: "a-dead" }))["queueUrls"]).toHaveLength(1);
  const { Attributes } = await sqs(own, "GetQueueAttributes", { QueueUrl: "a", AttributeNames: ["QueueArn"] });
  expect(Attributes).toEqual({ QueueArn: `${ARN}a` });
});

test("only an operator drops messages, also by a shorter retention, and the audit log records it", async () => {
  const writer = await node.token("writer");
  const keeping = (seconds: number) => ({ Attributes: { MessageRetentionPeriod: String(seconds) } });
  await node.ask(writer, "POST /queue/native", {});
  expect((await sqs(writer, "CreateQueue", { QueueName: "native", ...keeping(60) })).error).toBe("AccessDenied");
  expect((await sqs(writer, "CreateQueue", { QueueName: "new", ...keeping(60) })).error).toBeUndefined();
  expect((await sqs(writer, "SetQueueAttributes", keeping(400_000))).error).toBeUndefined();
  expect((await sqs(writer, "SetQueueAttributes", keeping(60))).error).toBe("AccessDenied");
  await sqs(admin, "SetQueueAttributes", keeping(60));
  await sqs(admin, "PurgeQueue");
  await sqs(admin, "DeleteQueue");
  expect(node.acts.filter(({ operation }) => operation.startsWith("sqs."))).toMatchObject([
    { operation: "sqs.ShortenRetention", input: { queue: "q", seconds: 60 }, result: "ok" },
    { operation: "sqs.PurgeQueue", input: { queue: "q" }, tokenId: node.first.id, address: "127.0.0.7" },
    { operation: "sqs.DeleteQueue", result: "ok" },
  ]);
});

test("a rate limit throttles sends but no deletion, and forged requests do not use it up", async () => {
  const pair = await pairOf(await node.token("writer", { rate: 2 }));
  node.nowMs = 1_000;
  for (let n = 0; n < 3; n++) await sqs({ ...pair, secretAccessKey: "guess" }, "SendMessage", { MessageBody: "m" });
  await sqs(pair, "SendMessage", { MessageBody: "m" });
  const { Messages } = await sqs(pair, "ReceiveMessage");
  expect((await sqs(pair, "SendMessage", { MessageBody: "m" })).error).toBe("RequestThrottled");
  expect((await sqs(pair, "DeleteMessage", Messages![0])).error).toBeUndefined();
});

test("a signature binds the secret, the body, the action, the host, the service and the time", async () => {
  const good = signed(headersOf("ListQueues"), "{}", admin);
  const { host: _, ...withoutHost } = headersOf("ListQueues");
  const wrong: [Record<string, string>, string?][] = [
    [signed(headersOf("ListQueues"), "{}", { ...admin, secretAccessKey: node.first.hash })],
    [good, "{ }"],
    [good, "not JSON"],
    [{ ...good, "x-amz-target": "AmazonSQS.DeleteQueue" }],
    [{ ...good, host: "127.0.0.1" }],
    [signed(withoutHost, "{}", admin)],
    [signed(headersOf("ListQueues"), "{}", admin, "s3")],
    [signed(headersOf("ListQueues", -901_000), "{}", admin)],
    [signed(headersOf("ListQueues", 901_000), "{}", admin)],
  ];
  for (const [place, [headers, body = "{}"]] of wrong.entries()) {
    expect([place, (await postSqs(node.app, headers, body)).error]).toEqual([place, "SignatureDoesNotMatch"]);
  }
  expect(node.gate.denials.get("signature")).toBe(wrong.length);
  expect(node.denials.filter(({ tokenId }) => tokenId !== undefined)).toEqual([]);
  // The second is from the day before.
  for (const headers of [good, signed(headersOf("ListQueues", -900_000), "{}", admin)]) {
    expect((await postSqs(node.app, headers, "{}")).error).toBeUndefined();
  }
});

test("a key pair works for nothing but SQS, and ends with its token", async () => {
  const headers = signed(headersOf("ListQueues"), "", admin);
  const { "x-amz-target": _, ...native } = headers;
  expect((await node.app.request("/sqs/credentials", { headers })).status).toBe(400);
  expect((await node.app.request("/sqs/credentials", { headers: native })).status).toBe(401);
  const pair = await pairOf(await node.token("reader", { lifeMs: 1_000 }));
  node.nowMs = 1_000;
  expect(await sqs(pair, "ListQueues")).toMatchObject({
    error: "InvalidClientTokenId",
    message: expect.stringContaining("expired"),
  });
});

test("bodies that never arrive under one key id are bounded, and block neither its token nor other keys", async () => {
  const other = await pairOf(await node.token("reader"));
  const headers = signed(headersOf("ListQueues"), "{}", { ...admin, secretAccessKey: "guess" });
  const streams = Array.from(
    { length: nodeLimits.maxUnverifiedBytes / limits.maxSqsRequestBytes },
    () => new TransformStream(),
  );
  const stalled = streams.map(({ readable }) => postSqs(node.app, headers, readable));
  expect((await sqs(admin, "ListQueues")).error).toBe("RequestThrottled");
  for (const sender of [other, node.first.text]) expect((await sqs(sender, "ListQueues")).error).toBeUndefined();
  await Promise.all([...streams.map(({ writable }) => writable.close()), ...stalled]);
  expect((await sqs(admin, "ListQueues")).error).toBeUndefined();
});

test("a client that hangs up within its body causes no internal error", async () => {
  const body = new ReadableStream({ pull: (stream) => stream.error(new Error("closed")) });
  const headers = signed(headersOf("ListQueues"), "{}", admin);
  const request = new Request("http://localhost/", { method: "POST", headers, body, signal: AbortSignal.abort() });
  expect((await node.app.fetch(request)).status).toBe(504);
});

test("a node that only accepts tokens takes foreign credentials as none, but still checks its own", async () => {
  await node[Symbol.asyncDispose]();
  node = await GuardedApp.start(false);
  for (const sender of [FOREIGN, "FwoGZXIvYXdz"]) expect((await sqs(sender, "ListQueues")).error).toBeUndefined();
  expect((await sqs(admin, "ListQueues")).error).toBe("InvalidClientTokenId");
});

test.if(has("posix"))(
  "a node does without a key file that is missing, empty, damaged or open to all, and never logs it",
  () => {
    using folder = temporaryDirectory();
    const sqsKeyFile = join(folder.path, "sqs.key");
    const warnings: string[] = [];
    const log = { warn: (_: object, message: string) => void warnings.push(message) };
    const read = (path = sqsKeyFile) => sqsKeyOf({ ...NO_SECURITY, tokens: "require", sqsKeyFile: path }, log);
    expect(read()).toBeUndefined();
    writeSqsKey(sqsKeyFile);
    expect(read(join(sqsKeyFile, "below"))).toBeUndefined();
    const key = readFileSync(sqsKeyFile, "utf8").trim();
    expect(read()?.fingerprint).toHaveLength(16);
    chmodSync(sqsKeyFile, 0o644);
    for (const content of [key, `${key}0`, ""]) {
      writeFileSync(sqsKeyFile, content);
      expect(read()).toBeUndefined();
    }
    expect(warnings).toEqual([expect.stringContaining("chmod 600"), expect.stringContaining("is not the sqs.key")]);
    expect(warnings.join()).not.toContain(key);
  },
);
