/** `streamTopic`, as a browser sees it. */
import { expect, test } from "bun:test";
import { Hono } from "hono";
import { refusalError } from "../../../../src/library/client/errors.ts";
import { streamTopic, type StreamTopicOptions } from "../../../../src/library/client/hono.ts";
import { type Cluster, type Listener, RawJson, type Topic } from "../../../../src/library/client/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";

interface Received {
  readonly event: string;
  readonly id: string | undefined;
  readonly data: unknown;
}

/** A server for the topic `t`. `listeners` has those that it has started. */
function serve(cluster: Cluster, options?: StreamTopicOptions, listen?: Topic["listen"]) {
  const topic = cluster.topic("t");
  const listeners: Listener[] = [];
  listen ??= async (...given) => listeners[listeners.push(await topic.listen(...given)) - 1]!;
  const app = new Hono()
    .get("/", (c) => streamTopic(c, { ...topic, listen }, options))
    .onError((error, c) => c.text(error.message, 500));
  const open = async (lastId?: string) => app.request("/", { headers: lastId ? { "Last-Event-ID": lastId } : {} });
  return { app, open, topic, listeners };
}

async function* eventsOf({ body }: Response): AsyncGenerator<Received> {
  let text = "";
  for await (const chunk of body!.pipeThrough(new TextDecoderStream())) {
    const blocks = (text + chunk).split("\n\n");
    text = blocks.pop()!;
    for (const block of blocks) {
      const field = (name: string) => new RegExp(`^${name}: (.*)$`, "m").exec(block)?.[1];
      if (field("data") === undefined) continue;
      yield { event: field("event") ?? "message", id: field("id"), data: JSON.parse(field("data")!) };
    }
  }
}

/** The events up to the stream's end or the count, without heartbeats. */
async function take(response: Response, count = Infinity): Promise<Received[]> {
  const taken: Received[] = [];
  for await (const each of eventsOf(response)) if (each.event !== "heartbeat" && taken.push(each) === count) break;
  return taken;
}

test("a browser gets the new events with its keys, each on one line", async () => {
  await using cluster = memoryCluster();
  const { open, topic } = serve(cluster, { keys: ["k"] });
  await topic.publish("old", { key: "k" });
  const response = await open();
  await topic.publish("other");
  const { position } = await topic.publish(new RawJson('[\r\n"a\\n\\nid: 1"\n\n]'), { key: "k" });
  const data = { position, key: "k", publishedAtMs: expect.any(Number), data: ["a\n\nid: 1"] };
  expect(response.headers.get("content-type")).toBe("text/event-stream");
  expect(await take(response, 1)).toEqual([{ event: "message", id: String(position), data }]);
});

test("a browser resumes by the query, and the header of a later reconnect overrides that", async () => {
  await using cluster = memoryCluster();
  const { app, topic } = serve(cluster, { after: "start" });
  const [one, two] = await topic.publishBatch([1, 2, 3].map((data) => ({ data })));
  const path = `/?lastEventId=${one!.position}`;
  const headers = { "Last-Event-ID": String(two!.position) };
  expect(await take(await app.request("/?lastEventId="), 1)).toMatchObject([{ data: { data: 1 } }]);
  expect(await take(await app.request(path), 1)).toMatchObject([{ data: { data: 2 } }]);
  expect(await take(await app.request(path, { headers }), 1)).toMatchObject([{ data: { data: 3 } }]);
});

test("a browser cannot go back before the position that the route has set", async () => {
  await using cluster = memoryCluster();
  const [first] = await cluster.topic("t").publishBatch([{ data: "hidden" }, { data: "shown" }]);
  const { open } = serve(cluster, { after: first!.position });
  expect(await take(await open("0"), 1)).toMatchObject([{ data: { data: "shown" } }]);
});

test("a browser that reconnects before its first event misses nothing", async () => {
  await using cluster = memoryCluster();
  const { open, topic } = serve(cluster);
  const events = eventsOf(await open());
  const heartbeat = (await events.next()).value as Received;
  await events.return(undefined);
  await topic.publish("meanwhile");
  expect(await take(await open(heartbeat.id), 1)).toMatchObject([{ data: { data: "meanwhile" } }]);
});

test("heartbeats carry a position that passes the events which the keys skip", async () => {
  await using cluster = memoryCluster();
  const { open, topic } = serve(cluster, { keys: ["k"], heartbeatMs: 1 });
  const response = await open();
  const { position } = await topic.publish("skipped");
  await cluster.advance(60_000);
  let last: Received | undefined;
  for await (last of eventsOf(response)) if (Number(last.id) >= position) break;
  expect(last?.event).toBe("heartbeat");
});

test("the event with endKey ends the stream, and a reconnect is told to stop", async () => {
  await using cluster = memoryCluster();
  const { open, topic } = serve(cluster, { keys: ["k"], endKey: "last" });
  const response = await open();
  await topic.publishBatch(["k", "last", "k"].map((key) => ({ data: key, key })));
  const events = await take(response);
  expect(events).toMatchObject([{ event: "message" }, { event: "end", data: { data: "last" } }]);
  expect((await open(events[1]!.id)).status).toBe(204);
});

test("a stream without events ends after idleMs", async () => {
  await using cluster = memoryCluster();
  const response = await serve(cluster, { idleMs: 3_600_000 }).open();
  await cluster.advance(3_600_000);
  expect(await take(response)).toMatchObject([{ event: "idle" }]);
});

test("a slow browser holds no events, and gets a gap where the topic has dropped some", async () => {
  await using cluster = memoryCluster();
  const { open, topic } = serve(cluster, { endKey: "last" });
  await topic.configure({ maxBytes: 65_536 });
  const response = await open();
  for (let count = 0; count < 20; count++) await topic.publish("x".repeat(70_000));
  await topic.publish("", { key: "last" });
  const types = (await take(response)).map(({ event }) => event);
  expect(types.length).toBeLessThan(10);
  expect(types.slice(-2)).toEqual(["gap", "end"]);
});

test("the listener of a browser that has stopped reading ends", async () => {
  await using cluster = memoryCluster();
  const { open, topic, listeners } = serve(cluster, { heartbeatMs: 1 });
  await open();
  await topic.publish("x".repeat(70_000));
  expect(await listeners[0]!.closed).toBeUndefined();
});

test.each(["cancels the body", "aborts the request"])("the listener of a browser that %s ends", async (way) => {
  await using cluster = memoryCluster();
  const { app, listeners } = serve(cluster);
  const leave = new AbortController();
  const response = await app.request("/", { signal: leave.signal });
  if (way === "cancels the body") await response.body!.cancel();
  else leave.abort();
  expect(await listeners[0]!.closed).toBeUndefined();
});

test("an event that the client's parse refuses is sent like any other", async () => {
  await using cluster = memoryCluster({ parse: () => JSON.parse("invalid") });
  const { open, topic } = serve(cluster, { after: "start" });
  await topic.publish(1);
  expect(await take(await open(), 1)).toMatchObject([{ data: { data: 1 } }]);
});

test("HEAD starts no listener", async () => {
  await using cluster = memoryCluster();
  const { app, listeners } = serve(cluster);
  await app.request("/", { method: "HEAD" });
  expect(listeners).toEqual([]);
});

test("closing the client ends its streams", async () => {
  await using cluster = memoryCluster();
  const client = cluster.connect();
  const response = await serve(client).open();
  await client.close();
  expect(await take(response)).toEqual([]);
});

test.each([
  ["no_leader", 503, 200],
  ["unauthorized", 401, 500],
] as const)("the error %s (%d) gives the status %d", async (code, status, expected) => {
  await using cluster = memoryCluster();
  const { open } = serve(cluster, {}, () =>
    Promise.reject(refusalError("http://node", status, { code, message: code })),
  );
  const response = await open();
  expect(response.status).toBe(expected);
  expect(await response.text()).not.toContain("data:");
});

test.each(["start", "-1", "1e3", "9".repeat(17)])("the id %s is refused", async (id) => {
  await using cluster = memoryCluster();
  expect((await serve(cluster).open(id)).status).toBe(400);
});

test("an unknown option is an error", async () => {
  await using cluster = memoryCluster();
  expect((await serve(cluster, { key: "k" } as object).open()).status).toBe(500);
});
