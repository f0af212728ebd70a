/** Checks docs/reference/limits.md against the source and against a real node. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createConnection } from "node:net";
import { limits } from "../../../src/core/kernel/limits.ts";
import { libraryLimits } from "../../../src/library/limits.ts";
import { nodeLimits } from "../../../src/node/limits.ts";
import { bearerHeaders } from "../../../src/node/server/plumbing/access/secret.ts";
import { eventually } from "../../support/eventually.ts";
import { call } from "../../support/cluster/node-client.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { WireClient } from "../../support/http/wire-client.ts";
import { peerTimings } from "../../../src/node/io/peer/options.ts";
import { limitAdvice } from "../../../src/api/errors.ts";
import { sourceFiles } from "../../support/source-files.ts";

const allLimits = { ...limits, ...nodeLimits, ...libraryLimits };
const page = readFileSync(`${import.meta.dir}/../../../docs/reference/limits.md`, "utf8");

let nodes: ProcessCluster;
let url: string;
beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1, tokens: "require" });
  url = nodes.url("node1");
  await eventually(async () => (await fetch(`${url}/readyz`)).ok, { what: "the stored admin token" });
});
afterAll(() => nodes[Symbol.asyncDispose]());

const admin = () => ({ headers: bearerHeaders(nodes.adminToken) });
const scrape = async () => (await fetch(`${url}/metrics`, admin())).text();
const hits = (name: string) => `mufakat_limit_hits_total{limit="${name}"}`;

/** Sends text on a new socket, and returns the start of the reply. */
async function sendRaw(stack: DisposableStack, text: string) {
  const socket = createConnection(nodes.node("node1").clientPort, "127.0.0.1").on("error", () => {});
  stack.defer(() => socket.destroy());
  socket.write(text);
  return { socket, reply: String(await once(socket, "data")) };
}

test("the page has every limit that the API checks or an error names", () => {
  const used = sourceFiles("src/api", "routes").flatMap(
    ({ text }) => text.match(/(?<=\b(?:limits|nodeLimits)\.)(max|min)\w+/g) ?? [],
  );
  const named = Object.keys(allLimits).filter((limit) => limitAdvice({ limit }) !== undefined);
  expect([used, named].flat()).toContainValues(["maxPermits", "maxOperationWindow"]);
  expect([...used, ...named].filter((name) => !page.includes(`| \`${name}\``))).toEqual([]);
});

test("the page has the numbers of the source", () => {
  const times = { ms: 1, s: 1000, min: 60_000, h: 3_600_000, days: 86_400_000 };
  const units: Record<string, number> = { "": 1, bytes: 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, ...times };
  const rows = [...page.matchAll(/\| ([\d,]+) ?(\w*) \|.*\| `(\w+)`/g)];
  const documented = rows.map(([, digits, unit, name]) => [name, Number(digits!.replaceAll(",", "")) * units[unit!]!]);
  expect(documented.length).toBeGreaterThan(100);
  expect({ ...allLimits, ...peerTimings }).toMatchObject(Object.fromEntries(documented));
});

test("a node has every metric of the page, and the page has every limit that a node counts", async () => {
  const series = (await scrape()).split("\n").map((line) => line.split(" ")[0]!);
  const counted = [...page.matchAll(/`(\w+)` †/g)].map(([, name]) => hits(name!));
  expect(series.filter((name) => name.startsWith("mufakat_limit_hits")).toSorted()).toEqual(counted.toSorted());
  expect(series).toContainValues(page.match(/(?<=\(`)mufakat_[^`]+/g)!);
});

test("a token with its share of requests under way can only renew and release, and others are unaffected", async () => {
  const { token } = (await call<{ token: string }>("POST", `${url}/tokens?role=writer`, admin())).body;
  const [own, other] = [nodes.client("node1", token), nodes.client("node1")];
  await own.acquire("held", { owner: "me", ttl: 600 });
  using client = await WireClient.open(url);
  client.socket.send(JSON.stringify({ version: 1, token }));
  const wait = (at: number) => [-at, "queues.receiveBatch", { queue: "empty", wait: 60 }];
  client.socket.send(JSON.stringify(Array.from({ length: limits.maxTokenRequests }, (_, at) => wait(at))));
  const error = { code: "limit", details: { limit: "maxTokenRequests" } };
  expect(await client.call("locks.inspect", { lock_name: "held" })).toMatchObject([429, { ...error, retry: true }]);
  expect(await own.acquire("new", { owner: "me" })).toMatchObject({ status: 429, body: { error } });
  expect((await other.acquire("new", { owner: "you" })).status).toBe(200);
  expect((await own.acquire("held", { owner: "me", ttl: 600 })).status).toBe(200);
  expect((await client.call("locks.release", { lock_name: "held", owner: "me" }))[0]).toBe(200);
  expect(await scrape()).toContain(`${hits("maxTokenRequests")} 2\n`);
  client.socket.close();
  await eventually(async () => (await own.inspect("held")).status === 200, { what: "a free share" });
});

test.each(["maxHelloBytes", "maxRequestFrameBytes"] as const)("a frame over %s is counted", async (name) => {
  using client = await WireClient.open(url);
  client.socket.send(" ".repeat(allLimits[name] + 1));
  await client.closed;
  expect(await scrape()).toContain(`${hits(name)} 1\n`);
});

test("surplus sockets without a token close after their reply, and those with one stay open", async () => {
  using stack = new DisposableStack();
  const get = (path: string, header = "") => sendRaw(stack, `GET ${path} HTTP/1.1\r\nHost: localhost\r\n${header}\r\n`);
  for (let count = 0; count < nodeLimits.maxAddressSockets; count++) await get("/");
  for (const [path, status] of Object.entries({ "/": 401, "/healthz": 200, "/nothing": 404 })) {
    const { socket, reply } = await get(path);
    expect(reply).toStartWith(`HTTP/1.1 ${status}`);
    await eventually(() => socket.closed, { what: `the close after ${path}` });
    expect((await get(path, `Authorization: Bearer ${nodes.adminToken}\r\n`)).reply).not.toMatch(/connection: close/i);
  }
  expect(await scrape()).not.toContain(`${hits("maxAddressSockets")} 0\n`);
});

test("the runtime refuses long headers and other protocols", async () => {
  using stack = new DisposableStack();
  const long = `GET / HTTP/1.1\r\nHost: localhost\r\nX: ${"x".repeat(16 * 1024)}\r\n\r\n`;
  expect((await sendRaw(stack, long)).reply).toStartWith("HTTP/1.1 431");
  expect((await sendRaw(stack, "hello\r\n\r\n")).reply).toStartWith("HTTP/1.1 400");
});
