/** Speaks the protocol of docs/reference/connection.md to real nodes, as a client in another language would. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { connect } from "../../../src/library/client/index.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { nodeLimits } from "../../../src/node/limits.ts";
import { answered } from "../../support/answered.ts";
import { success } from "../../support/cluster/node-client.ts";
import { readPage } from "../../support/docs/manual.ts";
import { eventually } from "../../support/eventually.ts";
import { ProcessCluster, SLOW_HEARTBEATS } from "../../support/cluster/process-cluster.ts";
import { TcpProxy } from "../../support/cluster/tcp-proxy.ts";
import { binaryFrame, unreadSocket, WireClient } from "../../support/http/wire-client.ts";

let nodes: ProcessCluster;
let observer: WireClient;
beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 3 });
  await nodes.featureLevelRaised();
  observer = await WireClient.greet(nodes.url("node3"));
});
afterAll(() => nodes[Symbol.asyncDispose]());

const greet = (id = "node1") => WireClient.greet(nodes.url(id));

async function untilLock(lock_name: string, owners: string[], waiters: string[]) {
  const matches = async () => {
    const [, lock] = await observer.call("locks.inspect", { lock_name });
    expect(lock).toMatchObject({ owners, waiters: waiters.map((owner) => [owner, "exclusive"]) });
    return true;
  };
  await eventually(matches, { what: `${lock_name} held by ${owners.join()} before ${waiters.join()}` });
}

async function metric(id: string, name: string): Promise<number> {
  return ((await (await fetch(`${nodes.url(id)}/metrics?format=json`)).json()) as Record<string, number>)[name]!;
}

describe.concurrent("the connection", () => {
  test("answers the short form of a cache read, and repeats a reply only until the value changes", async () => {
    using client = await greet();
    const key = "short";
    const value = (given: unknown = key) => client.call("cache.value", given as never);
    expect(await value()).toEqual([200, {}]);
    for (const [data, ttl] of [[1], [null], ["é".repeat(2_000)], [{ a: 2 }, 60]] as const) {
      // The tests beside this one can stall the node for so long that it refuses a write as late.
      const write = async () => (await observer.call("cache.write", { key, data, ttl }))[0] === 200;
      await eventually(write, { what: "the write" });
      // The first read fetches the line, the second prints its reply, and the third repeats that.
      for (let read = 0; read < 3; read++) {
        expect(await value()).toEqual([200, { data }]);
        expect(await client.call("cache.read", { key })).toMatchObject([200, { key, data, line_state: "S" }]);
      }
    }
    const content = { type: "a/b", base64: "AA==" };
    await observer.call("cache.writeContent", { key, content });
    expect(await value()).toEqual([200, { content }]);
    for (const bad of [{ key }, "", "..", null]) expect(await value(bad)).toMatchObject([400, { code: "bad_request" }]);

    await using cluster = connect(nodes.url("node1"));
    expect(
      await cluster
        .cache(key)
        .get()
        .catch((error: unknown) => error),
    ).toMatchObject({ code: "bad_reply" });
    await cluster.cache(key).set(null);
    expect(await cluster.cache(key).get()).toBeNull();
    await cluster.cache(key).delete();
    expect(await cluster.cache(key).get()).toBeUndefined();
  });

  test("leaves the echo out of the reply to an operation's minimal form", async () => {
    using client = await greet();
    const [, written] = await client.call("cache.write.minimal", { key: "minimal", data: [7] });
    expect(written).toMatchObject({ status: "data updated", version: expect.any(String) });
    expect(written).not.toHaveProperty("new_data");
    await client.call("queues.publish", { queue: "minimal", data: [7] });
    const [, received] = await client.call("queues.receive.minimal", { queue: "minimal" });
    expect(received).toMatchObject({ data: [7] });
    expect(received).not.toHaveProperty("message");
  });

  test("begins with a welcome that lists abilities, members and groups", async () => {
    using client = await greet();
    expect(client.socket.protocol).toBe("mufakat.v1");
    expect(client.announcements[0]).toMatchObject({
      type: "welcome",
      node_id: "node1",
      version: expect.any(String),
      members: { length: 3 },
      groups: { length: 9 },
      abilities: expect.arrayContaining(["locks.acquire", "queues.subscribe", "cache.read"]),
    });
  });

  test("lacks exactly the operations that its page names", async () => {
    using client = await greet();
    const { abilities } = client.announcements[0] as unknown as { abilities: string[] };
    const described = [...readPage("docs/openapi.json").matchAll(/"operationId": "(.+)"/g)].map(([, name]) => name!);
    const sentence = /Only HTTP has (.+?)\. For/s.exec(readPage("docs/reference/connection.md"))![1]!;
    const named = [...sentence.matchAll(/`(.+?)`/g)].map(([, name]) => name!);
    expect(described.filter((name) => !abilities.includes(name)).toSorted()).toEqual(named.toSorted());
  });

  test("renews an expired hold with a new token, and acquires again if a release came first", async () => {
    using client = await greet();
    const hold = { lock_name: "renewed", owner: "me" };
    const acquire = async (ttl: number) =>
      ((await client.call("locks.acquire", { ...hold, ttl }))[1] as { fencing_token: number }).fencing_token;
    const first = await acquire(0.1);
    await untilLock("renewed", [], []);
    const second = await acquire(60);
    expect(second).toBeGreaterThan(first);
    expect(await acquire(60)).toBe(second);
    await client.call("locks.release", hold);
    expect(await acquire(60)).toBeGreaterThan(second);
  });

  test("answers the requests of one frame in one frame", async () => {
    using client = await greet();
    client.socket.send(JSON.stringify(Array.from({ length: 50 }, (_, id) => [id, "node.health"])));
    await client.reply(49);
    expect(client.replyFrames).toBe(1);
  });

  test("refuses a foreign origin, a missing subprotocol and a token in the URL", async () => {
    const upgrade = {
      connection: "upgrade",
      upgrade: "websocket",
      "sec-websocket-version": "13",
      "sec-websocket-key": "AAAAAAAAAAAAAAAAAAAAAA==",
    };
    const offer = { ...upgrade, "sec-websocket-protocol": "mufakat.v1" };
    const status = async (query: string, headers: HeadersInit) =>
      (await fetch(`${nodes.url("node1")}/connect${query}`, { headers })).status;
    expect(await status("", { ...offer, origin: "http://elsewhere.example" })).toBe(403);
    expect([await status("", upgrade), await status("", {}), await status("?token=a", offer)]).toEqual([400, 400, 400]);
  });

  test.each([
    ["is missing", undefined, 4408],
    ["has another version", '{"version":2}', 4400],
    ["has an unknown field", '{"version":1,"colour":1}', 4400],
    ["is too long", JSON.stringify({ version: 1, token: "é".repeat(3000) }), 1009],
  ])("closes if the hello %s", async (_, frame, code) => {
    using client = await WireClient.open(nodes.url("node1"));
    if (frame !== undefined) client.socket.send(frame);
    expect(await client.closed).toBe(code);
  });

  test.each([
    ["is not JSON", "[[1,", 4400],
    ["has a request without an id", '[[1,"locks.acquire",{"lock_name":"malformed"}],["node.health"]]', 4400],
    ["repeats an id", '[[1,"node.health"],[1,"node.health"]]', 4400],
    ["is binary and has no trailer", new Uint8Array(3), 1003],
    ["is binary and not JSON", binaryFrame("[[1,"), 4400],
    ["is too long", `[${" ".repeat(limits.maxRequestFrameBytes)}]`, 1009],
  ])("closes on a frame that %s", async (_, frame, code) => {
    using client = await greet();
    client.socket.send(frame);
    expect(await client.closed).toBe(code);
    expect(await observer.call("locks.inspect", { lock_name: "malformed" })).toMatchObject([200, { owners: [] }]);
  });

  test("sends a large body in a binary frame, but only to a client that has sent one", async () => {
    using client = await greet();
    const data = "é".repeat(500);
    for (let i = 0; i < 2; i++) await client.call("queues.publish", { queue: "binary", data });
    expect(await client.call("queues.receiveBatch", { queue: "binary", max: 1 })).toMatchObject([
      200,
      { messages: [{ data }] },
    ]);
    client.socket.send(binaryFrame('[[99,"queues.receiveBatch",{"queue":"binary","max":1}]]'));
    const frame = await eventually(() => client.binaryFrames[0], { what: "the binary reply" });
    const [start, end, count, jsonBytes] = [16, 12, 8, 4].map((back) => frame.readUInt32LE(frame.length - back));
    expect(count).toBe(1);
    expect(frame.toString("utf8", start, end)).toBe(`"${data}"`);
    expect(JSON.parse(frame.toString("utf8", 0, jsonBytes))).toMatchObject([[99, 200, { messages: [{ data }] }]]);
  });

  test("answers a bad request with an error and stays open", async () => {
    using client = await greet();
    const bad = [400, { code: "bad_request", outcome: "definite", retry: false }];
    expect(await client.call("locks.steal", {})).toMatchObject([404, { code: "not_found" }]);
    expect(await client.call("locks.list", [])).toMatchObject(bad);
    expect(await client.call("locks.list", {}, { colour: 1 })).toMatchObject(bad);
    expect(
      await client.call("cache.writeContent", { key: "k", content: { type: "a\r\nb: c", base64: "" } }),
    ).toMatchObject(bad);
    expect(await client.call("cache.writeContent", { key: "k", content: { type: "a/b", base64: "!" } })).toMatchObject(
      bad,
    );
    expect(await client.call("node.health", {})).toEqual([200, { status: "ok" }]);
  });

  test("ends a wait at its timeoutMs", async () => {
    using client = await greet();
    await client.call("locks.acquire", { lock_name: "timed", owner: "a", ttl: 600 });
    const reply = await client.call("locks.acquire", { lock_name: "timed", timeout: 60 }, { timeoutMs: 100 });
    expect(reply).toMatchObject([504, { outcome: "unknown" }]);
    await untilLock("timed", ["a"], []);
  });

  test("keeps a waiter's place after a break for a retry through another node", async () => {
    const acquire = (owner: string) => ({ lock_name: "place", owner, timeout: 60, ttl: 600 });
    using broken = await greet();
    using second = await greet("node2");
    await observer.call("locks.acquire", acquire("a"));
    broken.send("locks.acquire", acquire("b"));
    broken.send("locks.acquire", acquire("gone"));
    await untilLock("place", ["a"], ["b", "gone"]);
    second.send("locks.acquire", acquire("c"));
    await untilLock("place", ["a"], ["b", "gone", "c"]);
    broken.socket.close(4000);
    await broken.closed;
    second.send("locks.acquire", acquire("b"));
    await untilLock("place", ["a"], ["b", "c"]);
  });

  test("takes back a grant that was made after the break", async () => {
    using broken = await greet();
    await observer.call("locks.acquire", { lock_name: "unheard", owner: "a" });
    broken.send("locks.acquire", { lock_name: "unheard", owner: "b", timeout: 60, ttl: 600 });
    await untilLock("unheard", ["a"], ["b"]);
    broken.socket.close(4000);
    await broken.closed;
    await observer.call("locks.release", { lock_name: "unheard", owner: "a" });
    await untilLock("unheard", [], []);
  });

  test("cancels a standing receive before it takes a message", async () => {
    const broken = await greet();
    broken.send("queues.subscribe", { queue: "standing", subscription: 1, epoch: 1, credit: 1, wait: 60 });
    await eventually(async () => (await metric("node1", "queue_receivers")) === 1, { what: "the receiver" });
    broken[Symbol.dispose]();
    await eventually(async () => (await metric("node1", "queue_receivers")) === 0, { what: "its cancellation" });
    await observer.call("queues.publish", { queue: "standing", data: 1 });
    expect(await observer.call("queues.receive", { queue: "standing" })).toMatchObject([200, { attempt: 1 }]);
  });

  test("waits for a slow reader, and closes one that stalls", async () => {
    await observer.call("cache.write", { key: "large", data: "x".repeat(1_000_000) });
    const reads = JSON.stringify(Array.from({ length: 40 }, (_, id) => [id, "cache.read", { key: "large" }]));
    const slow = await unreadSocket(nodes.url("node3"), reads);
    const stalled = await unreadSocket(nodes.url("node3"), reads);
    const page = async () => (await fetch(`${nodes.url("node3")}/metrics`)).text();
    await eventually(async () => (await page()).includes('"cache.read",transport="connection",status="200"} 80'), {
      what: "the reads",
    });
    slow.resume();
    await eventually(() => slow.bytesRead > 40_000_000, { what: "every reply" });
    const isClosed = async () => (await metric("node3", "connections_rejected_total")) === 1;
    await eventually(isClosed, { what: "the close", intervalMs: 250 });
    slow.destroy();
    stalled.destroy();
  });

  test("is left by the client when it is half-open, and a publish still executes once", async () => {
    const proxy = new TcpProxy("127.0.0.1", nodes.node("node1").clientPort);
    await using cluster = connect([`127.0.0.1:${proxy.port}`], { followLeaders: false });
    await cluster.status();
    proxy.blockDirection("fromTarget");
    await cluster.call("queues.publish", { queue: "half-open", data: 1 });
    expect(await cluster.call("queues.stats", { queue: "half-open" })).toMatchObject({ ready: 1 });
    proxy.close();
  });
});

test("too many requests under way are refused, but releases are not", async () => {
  using client = await greet();
  const [, grant] = await client.call("locks.acquire", { lock_name: "crowded", owner: "a" });
  // Without its token the release would be late if the frame stalls a slow machine.
  const release = {
    lock_name: "crowded",
    owner: "a",
    fencing_token: (grant as { fencing_token: number }).fencing_token,
  };
  const checks = Array.from({ length: nodeLimits.maxConnectionRequests * 0.9 }, (_, at) => [100 + at, "node.health"]);
  client.socket.send(JSON.stringify([...checks, [50, "node.health"], [51, "locks.release", release]]));
  expect(await client.reply(50)).toMatchObject([429, { retry: true, details: { limit: "maxConnectionRequests" } }]);
  expect(await client.reply(51)).toMatchObject([200, { status: "released" }]);
});

test("a new leader is announced, and the client follows it", async () => {
  const [next = "", other = ""] = nodes.others(await nodes.leader());
  await using cluster = connect(nodes.url(other));
  await cluster.call("cluster.transfer", { to: next });
  await eventually(() => observer.announcements.at(-1)?.groups[0]?.leader === next, { what: "the announcement" });
  await eventually(async () => (await cluster.call("locks.list", {})).node_id === next, {
    what: "the client to follow",
  });
});

test("a stopping node closes with 1001, and the client's waiter continues elsewhere", async () => {
  using idle = await greet();
  await using cluster = connect(nodes.url("node1"), { followLeaders: false });
  await observer.call("locks.acquire", { lock_name: "stopping", owner: "a", ttl: 600 });
  const waiting = cluster.call(
    "locks.acquire",
    { lock_name: "stopping", owner: "b", timeout: 60 },
    { repeatable: true },
  );
  await untilLock("stopping", ["a"], ["b"]);
  expect(await nodes.stop("node1")).toBe(0);
  expect(await idle.closed).toBe(1001);
  await observer.call("locks.release", { lock_name: "stopping", owner: "a" });
  expect(await waiting).toMatchObject({ owner: "b" });
});

test("no write fails because it crosses the close of a stopping node", async () => {
  await using own = await ProcessCluster.start({ size: 3, flags: SLOW_HEARTBEATS });
  await own.featureLevelRaised();
  let stopped: Promise<unknown> | undefined;
  /** Stands for a network on which a write is still travelling when its node closes the connection. */
  class SlowSocket extends WebSocket {
    override send(text: string): void {
      if (stopped !== undefined || !text.includes("cache.write")) return super.send(text);
      // The client may have moved on from a node that was not ready.
      stopped = own.stop(own.ids.find((id) => new URL(own.url(id)).port === new URL(this.url).port)!);
    }
  }
  await using cluster = connect(own.url("node1"), { followLeaders: false, WebSocket: SlowSocket });
  await cluster.cache("crossing").get();
  await cluster.cache("crossing").set(1);
  expect(await stopped).toBe(0);
  expect(await cluster.cache("crossing").get()).toBe(1);
});

// Rule L7. The node exits before the time is over for which such a waiter keeps its place.
test("a stopping node cancels the waiter and returns the grant of a connection that has just broken", async () => {
  // A stopping node does not wait for an election, which a stall of a busy machine could cause.
  await using cluster = await ProcessCluster.start({ size: 3, flags: ["--election-timeout-ms", "3000"] });
  const other = cluster.client("node2");
  {
    using broken = await WireClient.greet(cluster.url("node1"));
    for (const lock_name of ["awaited", "granted"]) {
      success(await answered(() => other.acquire(lock_name, { owner: "a", ttl: 600 })));
      broken.send("locks.acquire", { lock_name, owner: "gone", ttl: 600, timeout: 50 });
      await eventually(async () => (await other.inspect(lock_name)).body.waiters.length === 1, { what: "the waiter" });
    }
  }
  const hasNoticed = async () => (await cluster.client("node1").metrics()).includes("\nmufakat_connections 0\n");
  await eventually(hasNoticed, { what: "the node to notice the broken connection" });
  await answered(() => other.release("granted", { owner: "a" }));
  expect(await cluster.stop("node1")).toBe(0);

  await answered(() => other.release("awaited", { owner: "a" }));
  expect(success(await answered(() => other.locks())).locks).toEqual({});
});
