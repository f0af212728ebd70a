import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { type IncomingMessage, request, type RequestOptions } from "node:http";
import { json } from "node:stream/consumers";
import { adaptReply } from "../../../routes/http/old-clients.ts";
import { toJsonText } from "../../../src/api/json-text.ts";
import { appOver } from "../../support/http/app.ts";
import { LocalControlGroup } from "../../support/engine/local-control-group.ts";
import { localQueues } from "../../support/queues/local-queues.ts";
import { call } from "../../support/cluster/node-client.ts";

const { app } = appOver(new LocalControlGroup(), undefined, localQueues());
const server = Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: (given) => app.fetch(given) });
const url = `http://127.0.0.1:${server.port}`;
afterAll(() => server.stop(true));

beforeAll(async () => {
  await call("PUT", `${url}/queue/q/settings`, { body: { max_deliveries: 1 } });
  await call("POST", `${url}/queue/q`, { body: 1 });
  const { ack_token } = (await call<{ ack_token: string }>("GET", `${url}/queue/q?wait=10`)).body;
  await call("POST", `${url}/queue/nack`, { body: { ack_token, reason: "busy" } });
});

const accept = { accept: "application/json" };
/** How the commands of 0.1.0 call `node:http`. */
const FIRST_RELEASE = { agent: false, headers: accept };
const STATUS = "/cluster?consistency=local";
const BROWSE = "/queue/q/browse?state=dead";

/** Whether the reply has the fields that came after 0.1.0. A shortened reply must say so in a header. */
async function isWhole(target: string, options: RequestOptions): Promise<boolean> {
  const response = await new Promise<IncomingMessage>((resolve, reject) => {
    request(url + target, options, resolve)
      .on("error", reject)
      .end();
  });
  expect(response.statusCode).toBe(200);
  const hasNewFields = /"in_sync"|"reason":"busy"/.test(JSON.stringify(await json(response)));
  expect(response.headers["mufakat-reply-version"]).toBe(hasNewFields ? undefined : "0.1.0");
  return hasNewFields;
}

describe.each([STATUS, BROWSE])("the reply to %s", (target) => {
  test("has no newer fields for the commands of 0.1.0, which would reject them", async () => {
    expect(await isWhole(target, FIRST_RELEASE)).toBe(false);
  });

  test("has none either if a proxy forwards their request on a connection that it keeps", async () => {
    expect(await isWhole(target, { headers: { ...accept, "x-forwarded-for": "192.0.2.1" } })).toBe(false);
  });

  test.each<[string, RequestOptions]>([
    ["node:http that asks for JSON", { headers: accept }],
    ["a client without Accept", { agent: false }],
    ["a client with a User-Agent", { agent: false, headers: { ...accept, "user-agent": "curl/8.0" } }],
    ["a client with a token", { agent: false, headers: { ...accept, authorization: "Bearer any" } }],
  ])("is whole for %s", async (_client, options) => {
    expect(await isWhole(target, options)).toBe(true);
  });

  test("is whole for a client that sends no Connection header", async () => {
    expect(await (await app.request(target, { headers: accept })).text()).toMatch(/"in_sync"|"reason":"busy"/);
  });
});

test.each(["/queue/q/dead", "/cluster", `/v1${STATUS}`, `/v1${BROWSE}`])(
  "the reply to %s is whole for every client, since no command of 0.1.0 sends that request",
  async (target) => {
    expect(await isWhole(target, FIRST_RELEASE)).toBe(true);
  },
);

test("user data and maps by node reach the commands of 0.1.0 unchanged", () => {
  const old = new Request(url, { headers: { ...accept, connection: "close" } });
  const data = toJsonText({ new: 1 });
  const batch = { results: [{ key: "k", data, since: 1 }] };
  expect(adaptReply("cache.batch", batch, old)?.output).toEqual({ results: [{ key: "k", data }] });
  const nodes = { suspicions: { node1: { mute: 3 } } };
  expect(adaptReply("ledger.status", nodes, old)?.output).toEqual(nodes);
});

describe("the commands of 0.2.0", () => {
  const from = (agent: string) => new Request(url, { headers: { "user-agent": agent } });
  const locks = (state: object) => ({ locks: { constructor: state }, lock_table: { constructor: state } });

  test.each([
    ["locks.list", locks({ status: "held", election: true }), locks({ status: "held" })],
    ["queues.list", { queues: [{ queue: "q", max_bytes: 9, fifo: true, push: "ok" }] }, { queues: [{ queue: "q" }] }],
    ["queues.redrive", { redriven: 1, dead_letter_queue: "d" }, { redriven: 1 }],
    [
      "schedules.list",
      { schedules: [{ cron: "@daily", overlap: "skip", skipped: 0 }] },
      { schedules: [{ cron: "@daily" }] },
    ],
  ])("get %s without its later fields", (operation, whole, known) => {
    expect(adaptReply(operation, whole, from("mufakat/0.2.0"))).toEqual({ output: known });
  });

  test("are told apart from those of 0.20.0", () => {
    expect(adaptReply("locks.list", locks({}), from("mufakat/0.20.0"))).toBeUndefined();
  });
});
