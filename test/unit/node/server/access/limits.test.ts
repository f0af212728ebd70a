import { describe, expect, spyOn, test } from "bun:test";
import { limits } from "../../../../../src/core/kernel/limits.ts";
import { nodeLimits } from "../../../../../src/node/limits.ts";
import { AddressRate, FairPool, TokenlessSockets } from "../../../../../src/node/server/plumbing/access/addresses.ts";
import { generateToken } from "../../../../../src/node/server/plumbing/access/secret.ts";
import { SocketBudget } from "../../../../../src/node/server/plumbing/dispatch/socket-budget.ts";
import { GroupError } from "../../../../../src/node/server/plumbing/groups/control-group.ts";
import type { AcceptSocket } from "../../../../../src/node/server/plumbing/http/request-controls.ts";
import { eventually } from "../../../../support/eventually.ts";
import { GuardedApp } from "../../../../support/http/guarded-app.ts";

const times = <Value>(length: number, make: (at: number) => Value): Value[] =>
  Array.from({ length }, (_, at) => make(at));
const refusal = (limit: string) => ({ status: 429, body: { error: { code: "limit", details: { limit } } } });

/** Opens a connection over a socket in memory, and sends the hello if there is a token. */
async function open(node: GuardedApp, token?: string, remoteAddress = "127.0.0.7", isReading = true) {
  const upgraded = Promise.withResolvers<AcceptSocket>();
  const upgrade = (_request: Request, _protocol: string, accept: AcceptSocket) => (upgraded.resolve(accept), true);
  await node.app.request("/connect", { headers: { "sec-websocket-protocol": "mufakat.v1" } }, { upgrade });
  const seen = { frame: {}, code: 0 };
  const handler = (await upgraded.promise)({
    remoteAddress,
    send: (text) => ((seen.frame = JSON.parse(String(text)) as object), isReading ? text.length : -1),
    close: (code) => (seen.code = code),
  });
  if (token !== undefined) handler.received(JSON.stringify({ version: 1, token }));
  return { seen, handler, [Symbol.dispose]: () => handler.closed(1000) };
}

describe("the bookkeeping by address", () => {
  test("gives addresses beyond its table one shared rate", () => {
    const rate = new AddressRate(1);
    const allowed = times(nodeLimits.maxRatedAddresses + 10, (at) => rate.spend(`a${at}`, 0));
    expect(allowed.filter(Boolean)).toHaveLength(nodeLimits.maxRatedAddresses + 1);
    expect([rate.spend("a0", 999), rate.spend("a0", 1000)]).toEqual([false, true]);
  });

  test("displaces the oldest member of the busiest address", () => {
    const pool = new FairPool<number>(3);
    expect(["a", "b", "b", "c", "d"].map((address, at) => pool.add(at, address) ?? -1)).toEqual([-1, -1, -1, 1, 0]);
    pool.delete(4);
    expect(pool.add(5, "e")).toBeUndefined();
  });

  test("keeps a bounded number of sockets, and forgets those that must have closed", () => {
    const sockets = new TokenlessSockets();
    const kept = (address: (at: number) => string, nowMs: number) =>
      times(2000, (at) => sockets.keep(address(at), at + nowMs, nowMs)).filter(Boolean).length;
    expect(kept(() => "a", 0)).toBe(nodeLimits.maxAddressSockets);
    expect(kept(String, 0)).toBe(nodeLimits.maxTokenlessSockets - nodeLimits.maxAddressSockets);
    expect(sockets.keep("a", 0, 200_000)).toBe(true);
    expect(kept(() => "a", 300_000)).toBe(nodeLimits.maxAddressSockets - 1);
  });
});

describe("a client without a valid token", () => {
  test("uses up only its address's lookups, and valid tokens from that address still pass", async () => {
    await using node = await GuardedApp.start();
    const [valid, unknown] = [await node.token("reader"), generateToken().text];
    const statuses = await Promise.all(times(nodeLimits.maxAddressLookups, () => node.status(unknown, "GET /")));
    expect(new Set(statuses)).toEqual(new Set([401]));
    expect(await node.ask(unknown, "GET /")).toMatchObject(refusal("maxAddressLookups"));
    expect(await node.status(valid, "GET /")).toBe(200);
    using elsewhere = await open(node, unknown, "127.0.0.8");
    expect(await eventually(() => elsewhere.seen.code || false, { what: "the refusal" })).toBe(4401);
    node.nowMs += 1000;
    expect(await node.status(unknown, "GET /")).toBe(401);
  });

  test("gets the documentation at a limited rate, and health checks at any", async () => {
    await using node = await GuardedApp.start();
    await Promise.all(times(nodeLimits.maxAddressPageRequests, () => node.status(undefined, "GET /docs")));
    expect(await node.ask(undefined, "GET /openapi.json")).toMatchObject(refusal("maxAddressPageRequests"));
    expect(await node.status(undefined, "GET /healthz")).toBe(200);
    expect(await node.status(await node.token("reader"), "GET /docs")).toBe(200);
  });

  test("cannot make a health check wait for a body", async () => {
    await using node = await GuardedApp.start();
    expect((await node.app.request("/healthz", { method: "OPTIONS", body: new ReadableStream() })).status).toBe(200);
  });

  test.each([
    [true, [1, 2]],
    [false, []],
  ])("loses silent connections to newer ones if tokens are required: %p", async (isRequired, displaced) => {
    await using node = await GuardedApp.start(isRequired);
    using stack = new DisposableStack();
    const silent = [stack.use(await open(node, undefined, "127.0.0.8"))];
    while (silent.length <= nodeLimits.maxGreetingConnections) silent.push(stack.use(await open(node)));
    using valid = await open(node, await node.token("reader"));
    expect(valid.seen).toMatchObject({ code: 0, frame: { type: "welcome" } });
    expect(silent.flatMap(({ seen }, at) => (seen.code === 4429 ? [at] : []))).toEqual([...displaced]);
  });
});

describe("one token", () => {
  test("is refused beyond its connections, until one closes", async () => {
    await using node = await GuardedApp.start();
    const token = await node.token("reader");
    node.gate.quotaOf(token)!.connections = limits.maxTokenConnections - 1;
    using last = await open(node, token);
    using refused = await open(node, token);
    using other = await open(node, await node.token("reader"));
    expect(refused.seen.frame).toMatchObject({ status: 429, error: { details: { limit: "maxTokenConnections" } } });
    last.handler.closed(1000);
    using next = await open(node, token);
    expect([last, refused, other, next].map(({ seen }) => seen.code)).toEqual([0, 4429, 0, 0]);
    expect(node.gate.quotaOf(token)!.connections).toBe(limits.maxTokenConnections);
  });

  test("is checked once per tick however many connections it has, and its revocation closes them all", async () => {
    await using node = await GuardedApp.start();
    const token = await node.token("reader");
    const idle = await Promise.all(times(20, () => open(node, token)));
    const checks = spyOn(node.gate.store, "isExpired");
    node.gate.tick();
    expect(checks).toHaveBeenCalledTimes(1);
    await node.revoke(token);
    node.gate.tick();
    await eventually(() => idle.every(({ seen }) => seen.code === 4401), { what: "the closes" });
    expect(node.gate.watches.size).toBe(0);
  });

  test("has one allowance for the frames that its connections hold back", async () => {
    await using node = await GuardedApp.start();
    const token = await node.token("reader");
    const frame = "[]".padEnd(limits.maxTokenHeldBackBytes / 32);
    const stalled = await Promise.all(times(33, () => open(node, token, undefined, false)));
    for (const { handler } of stalled) handler.received(frame);
    expect(stalled.findIndex(({ seen }) => seen.code === 4429)).toBe(32);
    stalled[0]!.handler.drained();
    for (const { handler } of stalled) handler.closed(1000);
    expect(node.gate.quotaOf(token)).toMatchObject({ heldBackBytes: 0, connections: 0 });
  });

  test("has a bounded reserve, and refused requests leave its count unchanged", async () => {
    await using node = await GuardedApp.start();
    const token = await node.token("writer");
    const share = node.gate.quotaOf(token)!;
    const full = (share.requests = limits.maxTokenRequests + limits.reservedTokenRequests);
    expect(await node.ask(token, "DELETE /lock/a?owner=me")).toMatchObject(refusal("maxTokenRequests"));
    expect(await node.ask(token, "GET /cache/a")).toMatchObject(refusal("maxTokenRequests"));
    expect(await node.ask(token, "POST /cache/a", { data: 1 })).toMatchObject(refusal("maxTokenRequests"));
    expect(share.requests).toBe(full);
  });

  test("cannot fill any of the node's pools of requests", () => {
    expect(limits.maxTokenRequests).toBeLessThan(Math.min(nodeLimits.maxLedgerRequests, nodeLimits.maxObservers));
    expect(limits.maxTokenRequests * limits.maxNodes).toBeLessThan(limits.maxReceivers);
    expect(limits.maxTokenRequests + limits.reservedTokenRequests).toBeLessThan(
      nodeLimits.maxOutstandingOperations * 0.9,
    );
  });
});

test("a node without descriptors closes the socket of an acquire that a token's rate has refused", async () => {
  await using node = await GuardedApp.start(
    true,
    new SocketBudget(1_024, () => 1_024, "node1", { debug() {}, info() {}, warn() {}, error() {} }),
  );
  const token = await node.token("writer", { rate: 1 });
  await node.ask(token, "GET /locks");
  // The real control group refuses an acquire like this unless it is a renewal.
  spyOn(node.group, "submit").mockImplementation((_, options) =>
    Promise.reject(new GroupError("limit", options?.overload)),
  );
  const request = { method: "POST", headers: { authorization: `Bearer ${token}` } };
  const socketOf = () => ({ address: "127.0.0.7", port: 5_000 });
  const response = await node.app.request("/lock/orders?timeout=5", request, { socketOf });
  expect(await response.json()).toMatchObject(refusal("tokenRate").body);
  expect(response.headers.get("connection")).toBe("close");
});
