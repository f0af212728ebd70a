/** The Socket.IO servers of the last release and of this version share a topic during a deployment. */
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from "bun:test";
import type * as SocketIo from "../../../src/library/socket-io/index.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { eventually } from "../../support/eventually.ts";
import { dropOut, hears, type Site, Sites } from "../../support/frameworks/socket-io.ts";
import { has } from "../../support/needs.ts";
import { currentLibrary, libraryOf } from "../../support/releases/clients.ts";
import { importFrom, lastRelease, type Release } from "../../support/releases/releases.ts";

const directions = [
  ["the last release", "this version", lastRelease, undefined],
  ["this version", "the last release", undefined, lastRelease],
] as const;

let nodes: ProcessCluster;
beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1 });
  await nodes.featureLevelRaised();
});
afterAll(() => nodes[Symbol.asyncDispose]());

describe.if(has("history")).each(directions)("a server of %s, with one of %s,", (_one, _other, first, second) => {
  let opened: AsyncDisposableStack;
  let sites: Sites;
  let one: Site;
  let other: Site;

  /** @param release undefined for this version */
  async function start(release: Release | undefined, topic: string): Promise<Site> {
    const { connect } = release ? await libraryOf(release) : currentLibrary;
    const released = release && (await importFrom<typeof SocketIo>(release, "src/library/socket-io/index.ts"));
    const client = opened.use(connect(nodes.url("node1")));
    return opened.use(new Sites(released?.createAdapter)).start(client, { connectionStateRecovery: {} }, { topic });
  }

  beforeEach(async () => {
    const topic = crypto.randomUUID();
    opened = new AsyncDisposableStack();
    [one, other] = [await start(first, topic), await start(second, topic)];
    sites = opened.use(new Sites());
    for (const { io } of [one, other]) {
      await eventually(async () => (await io.sockets.adapter.serverCount()) === 2, { what: "both servers" });
    }
  }, 600_000);
  afterEach(() => opened.disposeAsync());

  test("gives its clients the same packets in the same order", async () => {
    const [near, far] = [await sites.visit(one), await sites.visit(other)];
    for (let item = 0; item < 40; item++) (item % 3 === 0 ? one : other).io.emit("news", Buffer.from([item]));
    await eventually(() => near.news.length + far.news.length === 80, { what: "all packets" });
    expect(near.news).toEqual(far.news);
  });

  test("moves and disconnects the other's sockets", async () => {
    const visitor = await sites.visit(other);
    one.io.socketsJoin("kitchen");
    one.io.to("kitchen").emit("news", "inside");
    one.io.socketsLeave("kitchen");
    one.io.to("kitchen").emit("news", "outside");
    one.io.disconnectSockets();
    await eventually(() => visitor.socket.disconnected, { what: "the disconnection" });
    expect(visitor.news).toEqual(["inside"]);
  });

  test("collects acknowledgements", async () => {
    (await sites.visit(other)).socket.on("ask", (answer) => answer("far"));
    expect(await one.io.timeout(30_000).emitWithAck("ask")).toEqual(["far"]);
  });

  test("fetches the other's sockets in several parts", async () => {
    // The last release cannot send more than 15 kB for each socket.
    other.io.on("connection", (socket) => (socket.data = "x".repeat(second === undefined ? 16_000 : 10_000)));
    await Promise.all(Array.from({ length: 60 }, () => sites.visit(other)));
    expect(await one.io.timeout(30_000).fetchSockets()).toHaveLength(60);
  });

  test("exchanges a date as text, as the last release does", async () => {
    other.io.on("echo", (value, answer) => answer(value));
    expect(await one.io.serverSideEmitWithAck("echo", new Date(0))).toEqual([new Date(0).toISOString()]);
  });

  test("saves a session that the other restores", async () => {
    one.io.on("connection", (socket) => (socket.data = { since: new Date(0) }));
    const visitor = await sites.visit(one);
    one.io.emit("news", "first");
    await hears(visitor, "first");
    const auth = await dropOut(visitor, one);
    const witness = await sites.visit(other);
    one.io.emit("news", "missed");
    await hears(witness, "missed");
    const returned = await sites.visit(other, "/", auth);
    expect(returned.news).toEqual(["missed"]);
    expect(other.io.sockets.sockets.get(returned.socket.id!)?.data).toEqual({ since: new Date(0).toISOString() });
  });
});
