/** A request with `X-Amz-Target` is served or refused as SQS, wherever and whenever it arrives. */
import { expect, test } from "bun:test";
import { createApp } from "../../../../../routes/app.ts";
import { createRun } from "../../../../../src/node/server/plumbing/dispatch/run.ts";
import { startHttpServer } from "../../../../../src/node/server/plumbing/http/http-server.ts";
import { answerStarting } from "../../../../../src/node/server/assembly/startup/starting.ts";
import { GuardedApp } from "../../../../support/http/guarded-app.ts";

const target = (action: string) => ({ "x-amz-target": `AmazonSQS.${action}` });
const SEND = { method: "POST", headers: target("SendMessage"), body: '{"QueueUrl":"q","MessageBody":"1"}' };

async function expectRefusal(response: Response, status: number, type: string): Promise<void> {
  expect([response.status, await response.json()]).toMatchObject([status, { __type: `com.amazonaws.sqs#${type}` }]);
  expect(response.headers.get("x-amzn-query-error")).toContain(type);
}

test.each(["/queue/q", "/v1/queue/q", "/queue/ack", "/cache/q", "/lock/q", "/123/q/", "/no/such/path"])(
  "a send that is posted to %s stores only its body",
  async (path) => {
    await using node = await GuardedApp.start(false);
    await node.ask(undefined, "POST /", { QueueName: "q" }, target("CreateQueue"));
    const input = { QueueUrl: "http://localhost/queue/q/", MessageBody: "1" };
    expect((await node.ask(undefined, `POST ${path}`, input, SEND.headers)).body).toHaveProperty("MessageId");
    expect((await node.ask(undefined, "GET /queue/q/browse")).body["messages"]).toMatchObject([{ data: 1 }]);
  },
);

test.each(["GET /queue/q", "GET /cache/q", "PUT /cache/q", "DELETE /nowhere"])("%s is refused", async (line) => {
  await using node = await GuardedApp.start(false);
  const [method, path] = line.split(" ") as [string, string];
  await expectRefusal(await node.app.request(path, { method, headers: SEND.headers }), 400, "UnsupportedOperation");
});

test("a gateway, which does not serve SQS, refuses the request instead of publishing it", async () => {
  const app = createApp({ run: createRun([]), allowedHosts: [] });
  await expectRefusal(await app.request("/queue/q", SEND), 400, "UnsupportedOperation");
});

test("a starting node refuses with an error that SDKs retry", async () => {
  await expectRefusal(answerStarting(new Request("http://localhost/", SEND)), 503, "ServiceUnavailable");
});

test("a stopping node refuses with an error that SDKs retry", async () => {
  const begun = Promise.withResolvers<void>();
  const reply = Promise.withResolvers<Response>();
  const hold = () => (begun.resolve(), reply.promise);
  const server = startHttpServer({ host: "127.0.0.1", port: 0 }, hold, () => {});
  const url = `http://127.0.0.1:${server.address.port}/`;
  // This request keeps the port open.
  const held = fetch(url);
  await begun.promise;
  const stopped = server.stop(60_000);
  try {
    await expectRefusal(await fetch(url, SEND), 503, "ServiceUnavailable");
  } finally {
    reply.resolve(new Response());
    await Promise.all([held, stopped]);
  }
});

test("STS's GetCallerIdentity names the account, and its other actions are refused", async () => {
  await using node = await GuardedApp.start();
  const post = (body: string) => {
    const headers = {
      authorization: "AWS4-HMAC-SHA256 Credential=any/20270101/us-east-1/sts/aws4_request, SignedHeaders=host",
      "content-type": "application/x-www-form-urlencoded",
      "content-length": String(body.length),
    };
    return node.app.request("/", { method: "POST", headers, body });
  };
  const identity = await post("Action=GetCallerIdentity&Version=2011-06-15");
  expect([identity.status, await identity.text()]).toEqual([200, expect.stringContaining("<Account>000000000000<")]);
  expect((await post("Action=GetSessionToken&Version=2011-06-15")).status).toBe(400);
});
