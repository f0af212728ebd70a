import { afterEach, beforeEach, describe, expect, mock, spyOn, test } from "bun:test";
import { Server, type Socket } from "socket.io";
import { Adapter } from "socket.io-adapter";
import type { Cluster, Topic } from "../../../../src/library/client/index.ts";
import { libraryLimits } from "../../../../src/library/limits.ts";
import { createAdapter } from "../../../../src/library/socket-io/index.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";
import { eventually } from "../../../support/eventually.ts";
import { dropOut, hears, type Site, Sites, type Visitor } from "../../../support/frameworks/socket-io.ts";

const RECOVERY = { connectionStateRecovery: {} };
const HOUR_MS = 3_600_000;
const SHORT = { timeoutMs: 1_000 };

let cluster: MemoryCluster;
let sites: Sites;
beforeEach(() => {
  cluster = memoryCluster();
  sites = new Sites();
});
afterEach(async () => {
  await sites[Symbol.asyncDispose]();
  await cluster.close();
  mock.restore();
});

/** A client whose publishes can be made to hang, and whose listener can be held up. */
function faultyClient(): { client: Cluster; faults: { isMute: boolean; held: Promise<void> | undefined } } {
  const real = cluster.connect();
  const faults = { isMute: false, held: undefined as Promise<void> | undefined };
  const topic = (name: string): Topic => {
    const handle = real.topic(name);
    return {
      ...handle,
      publish: (data, options) => (faults.isMute ? new Promise(() => {}) : handle.publish(data, options)),
      listen: (handler, options) =>
        handle.listen(async (data, event) => {
          await faults.held;
          return handler(data, event);
        }, options),
    };
  };
  return { client: { ...real, topic } as Cluster, faults };
}

async function twoSites(options: Parameters<Sites["start"]>[1] = {}): Promise<[Site, Site]> {
  const pair = [await sites.start(cluster.connect(), options), await sites.start(cluster.connect(), options)] as const;
  for (const site of pair) await counts(site, 2);
  return [...pair];
}

async function counts({ io }: Site, servers: number): Promise<void> {
  await eventually(async () => (await io.sockets.adapter.serverCount()) === servers, { what: `${servers} servers` });
}

const published = async (): Promise<number> => (await cluster.topic("socket.io").stats()).published;

const socketOf = ({ io }: Site, { socket }: Visitor): Socket => io.sockets.sockets.get(socket.id!)!;
const nested = (depth: number): unknown => JSON.parse("[".repeat(depth) + "]".repeat(depth));
const circular: Record<string, unknown> = {};
circular["self"] = circular;

/** Values that no event can hold. */
const BAD_VALUES: [string, unknown][] = [
  ["995 levels of nesting, which only the node refuses", nested(995)],
  ["100,000 levels of nesting", nested(100_000)],
  ["50,001 fields", Object.fromEntries(Array.from({ length: 50_001 }, (_, field) => [field, 0]))],
  ["800,000 bytes", "x".repeat(800_000)],
  ["a cycle", circular],
  ["a BigInt", 1n],
];
/** Values that JSON changes and MessagePack, which the Redis streams adapter uses, does not. */
const BEYOND_JSON = {
  expires: new Date(1_000),
  bytes: Buffer.from([1]),
  list: [0, { at: new Date(2_000) }],
  numbers: [Infinity, -Infinity, NaN],
  text: new Date(3_000).toISOString(),
};

describe("a broadcast", () => {
  test("reaches the clients of all servers once, in one order", async () => {
    const [one, other] = await twoSites();
    const [near, far] = [await sites.visit(one), await sites.visit(other)];
    for (let item = 0; item < 100; item++) {
      (item % 3 === 0 ? one : other).io.emit("news", item);
      if (item % 10 === 0) await new Promise(setImmediate);
    }
    await eventually(() => near.news.length >= 100 && far.news.length >= 100, { what: "all packets" });
    expect(near.news).toEqual(far.news);
    expect(new Set(near.news).size).toBe(100);
  });

  test("follows rooms, which another server can change", async () => {
    const [one, other] = await twoSites();
    const { io } = one;
    const visitor = await sites.visit(other);
    io.to("kitchen").emit("news", "before");
    io.in(visitor.socket.id!).socketsJoin("kitchen");
    io.to("kitchen").emit("news", "inside");
    io.except("kitchen").emit("news", "outside");
    io.socketsLeave("kitchen");
    io.to("kitchen").emit("news", "after");
    io.local.emit("news", "local");
    io.emit("news", "end");
    io.disconnectSockets();
    await eventually(() => visitor.socket.disconnected, { what: "the disconnection" });
    expect(visitor.news).toEqual(["inside", "end"]);
  });

  test("carries binary data, and leaves objects that resemble it alone", async () => {
    const [one, other] = await twoSites();
    const visitor = await sites.visit(other);
    const lookalikes = [{ type: "Buffer", data: [1] }, { "$bytes:": "AQ==" }, null];
    const view = new Uint8Array([0, 1, 2, 3]).subarray(1, 3);
    one.io.emit("news", { bytes: [Buffer.from([255]), view, new ArrayBuffer(1), Buffer.alloc(0)], lookalikes });
    await eventually(() => visitor.news.length > 0, { what: "the packet" });
    expect(visitor.news).toEqual([{ bytes: [[255], [1, 2], [0], []].map((bytes) => Buffer.from(bytes)), lookalikes }]);
  });

  test("collects the acknowledgements of all clients", async () => {
    const [one, other] = await twoSites();
    (await sites.visit(one)).socket.on("ask", (answer) => answer("near"));
    (await sites.visit(other)).socket.on("ask", (answer) => answer(Buffer.from("far")));
    expect(await one.io.timeout(30_000).emitWithAck("ask")).toEqual(["near", Buffer.from("far")]);
  });

  test("that is too large is reported with the limit, and reaches no client", async () => {
    const [one] = await twoSites();
    const visitor = await sites.visit(one);
    one.io.emit("news", "x".repeat(750_000));
    one.io.emit("news", "x".repeat(749_000));
    await eventually(() => visitor.news.length > 0, { what: "the smaller packet" });
    expect(visitor.news.map((item) => String(item).length)).toEqual([749_000]);
    expect(one.errors).toMatchObject([{ code: "too_large", details: { max_bytes: 750_000 } }]);
  });

  test("does not depend on the client's `stringify`", async () => {
    const site = await sites.start(cluster.connect({ stringify: (value) => JSON.stringify({ wrapped: value }) }));
    const visitor = await sites.visit(site);
    site.io.emit("news", "plain");
    await hears(visitor, "plain");
  });
});

describe.each([
  ["without recovery", {}],
  ["with recovery", RECOVERY],
])("a server %s keeps the order of a broadcast and a following", (_, options) => {
  let site: Site;
  let visitor: Visitor;
  let socket: Socket;
  beforeEach(async () => {
    site = await sites.start(cluster.connect(), options);
    visitor = await sites.visit(site);
    socket = socketOf(site, visitor);
  });

  async function allNews(): Promise<unknown[]> {
    site.io.emit("news", "end");
    await hears(visitor, "end");
    return visitor.news.slice(0, -1);
  }

  test.each<[string, () => unknown]>([
    ["socket.emit", () => socket.emit("news", 4)],
    ["local broadcast", () => site.io.local.emit("news", 4)],
    ["broadcast with an acknowledgement", () => site.io.timeout(1).emit("news", 4, () => {})],
  ])("%s", async (_, follow) => {
    site.io.emit("news", 5);
    follow();
    expect(await allNews()).toEqual([5, 4]);
  });

  test("acknowledgement", async () => {
    socket.on("ask", (answer) => {
      site.io.emit("news", 5);
      answer();
    });
    const newsAtAnswer = new Promise((resolve) => visitor.socket.emit("ask", () => resolve([...visitor.news])));
    expect(await newsAtAnswer).toEqual([5]);
  });

  test("socket.leave", async () => {
    void socket.join("kitchen");
    site.io.to("kitchen").emit("news", "inside");
    void socket.leave("kitchen");
    expect(await allNews()).toEqual(["inside"]);
  });

  test("socket.join", async () => {
    site.io.to("kitchen").emit("news", "outside");
    void socket.join("kitchen");
    expect(await allNews()).toEqual([]);
  });

  test("change of the packet's object", async () => {
    const item = { count: 1 };
    site.io.emit("news", item);
    item.count++;
    expect(await allNews()).toEqual([{ count: 1 }]);
  });

  test.each<[string, () => unknown]>([
    ["socket.disconnect()", () => socket.disconnect()],
    ["socket.disconnect(true)", () => socket.disconnect(true)],
    ["disconnectSockets", () => site.io.disconnectSockets()],
  ])("%s", async (_, disconnect) => {
    site.io.emit("news", 5);
    socket.emit("news", 4);
    disconnect();
    site.io.emit("news", "too late");
    await eventually(() => visitor.socket.disconnected, { what: "the disconnection" });
    expect(visitor.news).toEqual([5, 4]);
  });

  test("socket.emit, also for `onAnyOutgoing`", async () => {
    const seen: unknown[] = [];
    socket.onAnyOutgoing((_, item) => seen.push(item));
    site.io.emit("news", 5);
    socket.emit("news", 4);
    await hears(visitor, 4);
    expect(seen).toEqual([5, 4]);
  });

  test("socket.emit, and still the order that all servers share", async () => {
    const other = await sites.start(cluster.connect(), options);
    await counts(other, 2);
    const far = await sites.visit(other);
    for (let item = 0; item < 60; item++) {
      (item % 2 === 0 ? site : other).io.emit("news", item);
      socket.emit("news", "direct");
      socketOf(other, far).emit("news", "direct");
      if (item % 10 === 0) await new Promise(setImmediate);
    }
    await eventually(() => visitor.news.length + far.news.length === 240, { what: "all packets" });
    const broadcasts = ({ news }: Visitor): unknown[] => news.filter((item) => item !== "direct");
    expect(broadcasts(visitor)).toEqual(broadcasts(far));
  });
});

describe("a broadcast that has not returned from the cluster", () => {
  test("does not delay the clients that it is not for", async () => {
    const { client, faults } = faultyClient();
    const site = await sites.start(client);
    const visitor = await sites.visit(site);
    faults.isMute = true;
    site.io.to("garden").emit("news", "stuck");
    socketOf(site, visitor).emit("news", "direct");
    await hears(visitor, "direct");
    expect(site.errors).toEqual([]);
  });

  test.each<[string, (site: Site, socket: Socket) => unknown]>([
    ["the server", ({ io }) => io.close()],
    ["the connection", (_, socket) => socket.conn.close()],
  ])("reaches its clients before %s closes", async (_, close) => {
    const site = await sites.start(cluster.connect());
    const visitor = await sites.visit(site);
    site.io.emit("news", "bye");
    await close(site, socketOf(site, visitor));
    await eventually(() => visitor.socket.disconnected, { what: "the disconnection" });
    expect(visitor.news).toEqual(["bye"]);
  });
});

test("a server whose listener a refusal has ended reports that, and listens again", async () => {
  const real = cluster.connect();
  const ending = Promise.withResolvers<void>();
  let listens = 0;
  const topic = (name: string): Topic => ({
    ...real.topic(name),
    async listen(handler, options) {
      const listener = await real.topic(name).listen(handler, options);
      if (++listens > 1) return listener;
      return Object.create(listener, { closed: { value: ending.promise.finally(() => listener.close()) } });
    },
  });
  const site = await sites.start({ ...real, topic } as Cluster);
  await eventually(() => listens === 1, { what: "the first listener" });
  ending.reject(new Error("revoked"));
  await eventually(() => listens === 2, { what: "the second listener" });
  expect(site.errors).not.toBeEmpty();
  const visitor = await sites.visit(site);
  (await sites.start(cluster.connect())).io.emit("news", "later");
  await hears(visitor, "later");
});

test("a client that comes before its server listens misses no packet", async () => {
  const real = cluster.connect();
  const start = Promise.withResolvers<void>();
  const topic = (name: string): Topic => ({
    ...real.topic(name),
    listen: (...given) => start.promise.then(() => real.topic(name).listen(...given)),
  });
  const [late, other] = [await sites.start({ ...real, topic } as Cluster), await sites.start(cluster.connect())];
  late.io.on("connection", () => other.io.emit("news", "welcome"));
  const opened = new Promise((resolve) => late.io.engine.once("connection", (link) => link.once("data", resolve)));
  const visiting = sites.visit(late);
  await opened;
  await hears(await sites.visit(other).finally(() => other.io.emit("news", "early")), "early");
  start.resolve();
  await hears(await visiting, "welcome");
  expect(late.gaps).toBe(0);
});

test.each(["apply", "_encode"])("a Socket.IO whose Adapter lacks the private method `%s` is refused", (name) => {
  using restore = new DisposableStack();
  restore.adopt(Reflect.get(Adapter.prototype, name), (method) => void Reflect.set(Adapter.prototype, name, method));
  Reflect.set(Adapter.prototype, name, undefined);
  expect(() => createAdapter(cluster)).toThrow(`lacks \`${name}\``);
});

describe("a bad packet fails alone", () => {
  test.each(BAD_VALUES)("with %s", async (_, value) => {
    const [one, other] = await twoSites();
    const [near, far] = [await sites.visit(one), await sites.visit(other)];
    one.io.emit("news", "before");
    one.io.emit("news", value);
    socketOf(one, near).emit("news", "direct");
    one.io.emit("news", "after");
    await Promise.all([hears(near, "after"), hears(far, "after")]);
    await cluster.idle();
    expect(near.news.length).toBe(3);
    expect(far.news).toEqual(["before", "after"]);
    expect(one.errors).toHaveLength(1);
    expect(one.gaps + other.gaps).toBe(0);
  });

  test.each(BAD_VALUES)("in `fetchSockets`, if one socket's data has %s", async (_, value) => {
    const [one, other] = await twoSites();
    const [good, bad] = [await sites.visit(other), await sites.visit(other, "/", { token: "kept" })];
    socketOf(other, good).data = { user: "ann" };
    socketOf(other, bad).data = { value };
    const fetched = new Map((await one.io.fetchSockets()).map((socket) => [socket.id, socket]));
    expect(fetched.get(good.socket.id!)?.data).toEqual({ user: "ann" });
    expect(fetched.get(bad.socket.id!)?.handshake.auth).toEqual({ token: "kept" });
    expect(other.errors).toHaveLength(1);
  });

  test("without walking through all of its nesting", async () => {
    const site = await sites.start(cluster.connect());
    let levels = 0;
    const endless = (): object => ({ toJSON: () => ({ level: ++levels, inner: endless() }) });
    site.io.emit("news", endless());
    expect(levels).toBeLessThanOrEqual(1_000);
  });

  test("in `fetchSockets`, if a browser has sent a deeply nested `auth`", async () => {
    const [one, other] = await twoSites();
    socketOf(other, await sites.visit(other, "/", { deep: nested(1_500) })).data = { user: "ann" };
    expect((await one.io.fetchSockets()).map(({ data }) => data)).toEqual([{ user: "ann" }]);
  });

  test("if the client's `parse` refuses it", async () => {
    const parse = (text: string): unknown => {
      if (text.includes("__proto__")) throw new Error("Forbidden property.");
      return JSON.parse(text);
    };
    const one = await sites.start(cluster.connect({ parse }), {}, SHORT);
    const visitor = await sites.visit(one);
    one.io.emit("news", "__proto__");
    await hears(visitor, "__proto__");
    expect(one.errors).toEqual([]);
  });

  test("if another program has published it", async () => {
    const [one] = await twoSites();
    await cluster.topic("socket.io").publish({ id: 42 });
    await eventually(() => one.errors.length > 0, { what: "the error" });
    expect(await one.io.sockets.adapter.serverCount()).toBe(2);
  });
});

describe("a script", () => {
  const closings: [string, (io: Server, client: Cluster) => Promise<unknown>][] = [
    ["only its client", (_, client) => client.close()],
    ["its adapter and its client", async (io, client) => [await io.sockets.adapter.close(), await client.close()]],
    ["its client and its adapter", async (io, client) => [await client.close(), await io.sockets.adapter.close()]],
  ];

  test.each(closings)("that emits and at once closes %s loses nothing", async (_, close) => {
    const visitor = await sites.visit((await twoSites())[0]);
    const client = cluster.connect();
    const io = new Server({ adapter: createAdapter(client) });
    for (const item of [1, 2, 3]) io.emit("news", item);
    await close(io, client);
    await hears(visitor, 3);
    expect(visitor.news).toEqual([1, 2, 3]);
  });

  test.each(closings)("that has closed %s is not waited for", async (_, close) => {
    const site = await sites.start(cluster.connect(), {}, SHORT);
    const client = cluster.connect();
    const io = new Server({ adapter: createAdapter(client) });
    await counts(site, 2);
    await close(io, client);
    expect(await site.io.sockets.adapter.serverCount()).toBe(1);
    expect(site.errors).toEqual([]);
  });

  test("can still emit after `io.close`, as an asynchronous handler of `disconnect` does", async () => {
    const [one, other] = await twoSites();
    const visitor = await sites.visit(other);
    await one.io.close();
    one.io.emit("news", "left");
    await hears(visitor, "left");
    expect(await other.io.sockets.adapter.serverCount()).toBe(1);
    expect(other.errors).toEqual([]);
  });

  test("is told of a packet that it emits after closing its client", async () => {
    const client = cluster.connect();
    const site = await sites.start(client);
    await client.close();
    site.io.emit("news", "lost");
    await eventually(() => site.errors.length > 0, { what: "the error" });
    expect(site.errors).toMatchObject([{ code: "closed" }]);
  });
});

describe("a request to the servers", () => {
  test("keeps dates and infinite numbers in the data of `fetchSockets`", async () => {
    const [one, other] = await twoSites();
    socketOf(other, await sites.visit(other)).data = BEYOND_JSON;
    expect((await one.io.fetchSockets())[0]?.data).toEqual(BEYOND_JSON);
  });

  test("keeps dates and infinite numbers in `serverSideEmit` and in its answer", async () => {
    const [one, other] = await twoSites();
    other.io.on("echo", (value, answer) => answer(value));
    expect(await one.io.serverSideEmitWithAck("echo", BEYOND_JSON)).toEqual([BEYOND_JSON]);
  });

  test("fetches more sockets than one event could hold", async () => {
    const [one, other] = await twoSites();
    other.io.on("connection", (socket) => (socket.data = "x".repeat(16_000)));
    const visitors = await Promise.all(Array.from({ length: 60 }, () => sites.visit(other)));
    const fetched = await one.io.timeout(30_000).fetchSockets();
    expect(new Set(fetched.map(({ id }) => id))).toEqual(new Set(visitors.map(({ socket }) => socket.id!)));
    expect(fetched.filter(({ data }) => data.length === 16_000)).toHaveLength(60);
  });

  test("gets an answer to `serverSideEmit` from each other server", async () => {
    const [one, other] = await twoSites();
    one.io.on("ask", (_, answer) => answer("self"));
    other.io.on("ask", (number, answer) => answer(number + 1));
    expect(await one.io.serverSideEmitWithAck("ask", 1)).toEqual([2]);
  });

  test("from a server that has just started includes the others", async () => {
    const [one] = await twoSites();
    await sites.visit(one);
    expect(await (await sites.start(cluster.connect())).io.fetchSockets()).toHaveLength(1);
  });

  test("includes the servers that have started together", async () => {
    const all = await Promise.all([1, 2, 3].map(() => sites.start(cluster.connect())));
    await cluster.idle();
    for (const { io } of all) expect(await io.sockets.adapter.serverCount()).toBe(3);
  });

  test("does not wait for a server that has closed", async () => {
    const [one, other] = await twoSites();
    await other.io.close();
    expect(await one.io.sockets.adapter.serverCount()).toBe(1);
    expect(one.errors).toEqual([]);
  });

  test("reports a silent server and leaves it out, until it returns", async () => {
    const { client, faults } = faultyClient();
    const one = await sites.start(cluster.connect(), {}, SHORT);
    await sites.start(client, {}, SHORT);
    await counts(one, 2);
    faults.isMute = true;
    expect(await one.io.sockets.adapter.serverCount()).toBe(1);
    expect(one.errors).toMatchObject([{ code: "no_connection" }]);
    faults.isMute = false;
    await counts(one, 2);
  });
});

describe("namespaces", () => {
  test("cost no event", async () => {
    const [one] = await twoSites();
    const before = await published();
    for (let number = 0; number < 1_000; number++) one.io.of(`/team-${number}`);
    await cluster.idle();
    expect(await published()).toBe(before);
  });

  test("that are dynamic stay apart, and may exist on only some servers", async () => {
    const [one, other] = await twoSites({ cleanupEmptyChildNamespaces: true });
    for (const { io } of [one, other]) io.of(/^\/team-/);
    const [red, blue] = [await sites.visit(other, "/team-red"), await sites.visit(other, "/team-blue")];
    await sites.visit(one, "/team-green");
    one.io.of("/team-red").emit("news", "red");
    one.io.of("/team-blue").emit("news", "blue");
    await Promise.all([hears(red, "red"), hears(blue, "blue")]);
    expect(blue.news).toEqual(["blue"]);
    expect(await one.io.of("/team-green").fetchSockets()).toHaveLength(1);

    red.socket.disconnect();
    await eventually(async () => (await one.io.of("/team-red").adapter.serverCount()) === 1, { what: "the clean-up" });
    const returned = await sites.visit(other, "/team-red");
    one.io.of("/team-red").emit("news", "again");
    await hears(returned, "again");
  });
});

describe("an outage", () => {
  test("lets a server reach its own clients in order, and then tells the others of the gap", async () => {
    const { client, faults } = faultyClient();
    const [one, other] = [await sites.start(client, {}, SHORT), await sites.start(cluster.connect())];
    await counts(one, 2);
    const [near, far] = [await sites.visit(one), await sites.visit(other)];
    faults.isMute = true;
    for (const item of [1, 2]) one.io.emit("news", item);
    await hears(near, 2);
    expect(one.errors).toMatchObject([{ code: "no_connection" }]);
    one.io.emit("news", 3);
    faults.isMute = false;
    await eventually(() => other.gaps > 0, { what: "the gap" });
    one.io.emit("news", 4);
    await Promise.all([hears(near, 4), hears(far, 4)]);
    expect(near.news).toEqual([1, 2, 3, 4]);
    expect(far.news).toEqual([4]);
  });

  test("repeats no packet whose echo is only late", async () => {
    const { client, faults } = faultyClient();
    const site = await sites.start(client, {}, SHORT);
    const visitor = await sites.visit(site);
    const { promise, resolve } = Promise.withResolvers<void>();
    faults.held = promise;
    site.io.emit("news", 1);
    await hears(visitor, 1);
    resolve();
    await eventually(() => site.gaps > 0, { what: "the end of the outage" });
    site.io.emit("news", 2);
    await hears(visitor, 2);
    expect(visitor.news).toEqual([1, 2]);
  });

  test("that outlasts the retention is printed as a gap by default", async () => {
    const warn = spyOn(console, "warn").mockImplementation(() => {});
    const { client, faults } = faultyClient();
    const one = await sites.start(cluster.connect());
    await counts(await sites.start(client, {}, { onGap: undefined }), 2);
    const { promise, resolve } = Promise.withResolvers<void>();
    faults.held = promise;
    const visitor = await sites.visit(one);
    // A listener that is held up has already read two pages.
    for (const item of [1, 2, 3, 4]) {
      one.io.emit("news", item);
      await hears(visitor, item);
    }
    await cluster.advance(HOUR_MS);
    resolve();
    await eventually(() => warn.mock.calls.join().includes("may have missed packets"), { what: "the warning" });
  });
});

describe("connection state recovery", () => {
  /** A visitor in the room `kitchen` gets one packet, and loses its connection. @returns its `auth` */
  async function leave(site: Site, data: object = { user: "ann" }): Promise<{ pid: string; offset: string }> {
    site.io.once("connection", (socket) => {
      socket.data = data;
      void socket.join("kitchen");
      socket.emit("news", "welcome");
    });
    const visitor = await sites.visit(site);
    await hears(visitor, "welcome");
    const auth = await dropOut(visitor, site);
    await cluster.idle();
    return auth;
  }

  const isRecovered = (site: Site, visitor: Visitor): boolean => socketOf(site, visitor).recovered;
  const recovers = async (site: Site, auth: object): Promise<boolean> =>
    isRecovered(site, await sites.visit(site, "/", auth));

  test("through another server restores the session and the missed packets", async () => {
    const [one, other] = await twoSites(RECOVERY);
    const auth = await leave(one);
    one.io.emit("news", Buffer.from("all"));
    one.io.to("kitchen").emit("news", "room");
    one.io.to("garden").emit("news", "other room");
    one.io.except("kitchen").emit("news", "except");
    one.io.volatile.emit("news", "volatile");
    one.io.of("/other").emit("news", "other namespace");
    await cluster.idle();
    const visitor = await sites.visit(other, "/", auth);
    one.io.to("kitchen").emit("news", "live");
    await hears(visitor, "live");
    expect(visitor.news).toEqual([Buffer.from("all"), "room", "live"]);
    expect(other.io.sockets.sockets.get(visitor.socket.id!)).toMatchObject({ recovered: true, data: { user: "ann" } });
  });

  test("keeps dates and infinite numbers in the socket's data", async () => {
    const [one, other] = await twoSites(RECOVERY);
    const visitor = await sites.visit(other, "/", await leave(one, BEYOND_JSON));
    expect(socketOf(other, visitor).data).toEqual(BEYOND_JSON);
  });

  test("includes a packet of the new server that is still on its way to the cluster", async () => {
    const site = await sites.start(cluster.connect(), { connectionStateRecovery: { skipMiddlewares: false } });
    const auth = await leave(site);
    site.io.use((_, next) => {
      site.io.to("garden").emit("news", "other room");
      site.io.to("kitchen").emit("news", "on its way");
      next();
    });
    const visitor = await sites.visit(site, "/", auth);
    site.io.emit("news", "end");
    await hears(visitor, "end");
    expect(visitor.news).toEqual(["on its way", "end"]);
  });

  test("closes the connection if the new server has changed the client's rooms while the middleware ran", async () => {
    const site = await sites.start(cluster.connect(), { connectionStateRecovery: { skipMiddlewares: false } });
    const auth = await leave(site);
    site.io.use((_, next) => {
      site.io.in("kitchen").socketsLeave("kitchen");
      next();
    });
    const { socket } = await sites.visit(site, "/", auth);
    await eventually(() => socket.disconnected, { what: "the disconnection" });
  });

  test("delivers a packet once that was emitted just before its server closed", async () => {
    const [one, other] = await twoSites(RECOVERY);
    const visitor = await sites.visit(one);
    one.io.emit("news", "first");
    await hears(visitor, "first");
    one.io.emit("news", 2);
    await one.io.close();
    const returned = await sites.visit(other, "/", await dropOut(visitor, one));
    other.io.emit("news", "end");
    await hears(returned, "end");
    expect([...visitor.news, ...returned.news]).toEqual(["first", 2, "end"]);
  });

  test("includes the packets that arrive while the middleware runs", async () => {
    const [one, other] = await twoSites({ connectionStateRecovery: { skipMiddlewares: false } });
    const auth = await leave(one);
    const witness = await sites.visit(other);
    other.io.use((_, next) => {
      witness.socket.on("news", (item) => item === "meanwhile" && next());
      one.io.emit("news", "meanwhile");
    });
    one.io.emit("news", "missed");
    expect((await sites.visit(other, "/", auth)).news).toEqual(["missed", "meanwhile"]);
  });

  test("repeats nothing on a server that is behind the client", async () => {
    const { client, faults } = faultyClient();
    const [one, slow] = [await sites.start(cluster.connect(), RECOVERY), await sites.start(client, RECOVERY)];
    await counts(slow, 2);
    const visitor = await sites.visit(one);
    const { promise, resolve } = Promise.withResolvers<void>();
    faults.held = promise;
    one.io.emit("news", "seen");
    await hears(visitor, "seen");
    const before = await published();
    const returning = sites.visit(slow, "/", await dropOut(visitor, one));
    await eventually(async () => (await published()) === before + 2, { what: "the session and its claim" });
    resolve();
    const returned = await returning;
    one.io.emit("news", "new");
    await hears(returned, "new");
    expect(isRecovered(slow, returned)).toBe(true);
    expect(returned.news).toEqual(["new"]);
  });

  test("uses a session only once", async () => {
    const [one, other] = await twoSites(RECOVERY);
    const auth = await leave(one);
    expect(await recovers(other, auth)).toBe(true);
    expect(await recovers(one, auth)).toBe(false);
  });

  test.each([{ pid: "unknown" }, { pid: "*" }, { offset: "1" }, { offset: "mufakat:9007199254740991" }])(
    "fails with %j",
    async (wrong) => {
      const site = await sites.start(cluster.connect(), RECOVERY);
      expect(await recovers(site, { ...(await leave(site)), ...wrong })).toBe(false);
    },
  );

  test.each(["socketsJoin", "socketsLeave", "disconnectSockets"] as const)(
    "fails after the client has missed a call of %s",
    async (method) => {
      const site = await sites.start(cluster.connect(), RECOVERY);
      const auth = await leave(site);
      if (method === "disconnectSockets") site.io.in("kitchen").disconnectSockets();
      else site.io.in("kitchen")[method]("kitchen");
      expect(await recovers(site, auth)).toBe(false);
    },
  );

  test("succeeds after a change of rooms that the client has had, or that is for others", async () => {
    const site = await sites.start(cluster.connect(), RECOVERY);
    const visitor = await sites.visit(site);
    site.io.emit("news", "first");
    site.io.socketsJoin("kitchen");
    await hears(visitor, "first");
    await eventually(() => site.io.sockets.adapter.rooms.has("kitchen"), { what: "the room" });
    const auth = await dropOut(visitor, site);
    site.io.in("garden").disconnectSockets();
    expect(await recovers(site, auth)).toBe(true);
  });

  test("fails after `maxDisconnectionDuration`", async () => {
    const site = await sites.start(cluster.connect(), RECOVERY);
    const auth = await leave(site);
    await cluster.advance(121_000);
    expect(await recovers(site, auth)).toBe(false);
  });

  test("fails if the topic has dropped a packet, although it still has the session", async () => {
    const site = await sites.start(cluster.connect(), RECOVERY);
    const visitor = await sites.visit(site);
    site.io.emit("news", "first");
    await hears(visitor, "first");
    const { _lastOffset: offset } = visitor.socket as unknown as { _lastOffset: string };
    site.io.emit("news", "lost in transit");
    await hears(visitor, "lost in transit");
    await cluster.advance(HOUR_MS);
    const { pid } = await dropOut(visitor, site);
    expect(await recovers(site, { pid, offset })).toBe(false);
  });

  test("fails if a server could not publish a packet", async () => {
    const { client, faults } = faultyClient();
    const [one, mute] = [await sites.start(cluster.connect(), RECOVERY), await sites.start(client, RECOVERY, SHORT)];
    await counts(mute, 2);
    const auth = await leave(one);
    faults.isMute = true;
    mute.io.emit("news", "lost");
    faults.isMute = false;
    await eventually(() => one.gaps > 0, { what: "the gap" });
    expect(await recovers(one, auth)).toBe(false);
  });

  test("of many clients at once shares the reads, and fails only those that are too far behind", async () => {
    const client = cluster.connect();
    let reads = 0;
    const call = (name: string, ...rest: unknown[]) => {
      if (name === "topics.read") reads++;
      return (client.call as (...all: unknown[]) => unknown)(name, ...rest);
    };
    const site = await sites.start({ ...client, call } as Cluster, RECOVERY);
    const { offset: expired } = await leave(site);
    site.io.emit("news", "dropped");
    await cluster.advance(HOUR_MS);
    const auths = [];
    for (let count = 0; count < 40; count++) auths.push(await leave(site));
    auths[7]!.offset = expired;
    for (let item = 0; item < 5_000; item++) site.io.to("garden").emit("news", item);
    site.io.to("kitchen").emit("news", "missed");
    await cluster.idle();
    const { adapter } = site.io.sockets;
    const sessions = await Promise.allSettled(auths.map(({ pid, offset }) => adapter.restoreSession(pid, offset)));
    expect(sessions.flatMap(({ status }, index) => (status === "rejected" ? [index] : []))).toEqual([7]);
    expect(reads).toBeLessThan(auths.length);
  });

  test("fails if the client has missed too many packets", async () => {
    const site = await sites.start(cluster.connect(), RECOVERY);
    const auth = await leave(site);
    for (let item = 0; item <= libraryLimits.maxRecoveredPackets; item++) site.io.emit("news", item);
    expect(await recovers(site, auth)).toBe(false);
  });
});
