// Streams an answer to a browser with server-sent events. Each answer is a topic, so any server can continue the stream.
// Install hono and @hono/node-server. Run `node server.mjs`, open http://127.0.0.1:3000, and reload the page while it writes.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { serve } from "@hono/node-server";
import { Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { streamSSE } from "hono/streaming";
import { connect } from "mufakat";

const { PORT = "3000", STALL_MS = "60000" } = process.env;
const page = readFileSync(new URL("page.html", import.meta.url), "utf8");
const cluster = connect();
const topicOf = (id) => cluster.topic(`answer.${id}`);

/** Stands in for a language model. */
async function* model(question) {
  const answer = `You asked: ${question}\nThis answer is slow, so you have time to reload the page, or to open it on another server.`;
  for (const token of answer.split(/(?= )/)) yield await sleep(200, token);
}

async function write(topic, question) {
  try {
    for await (const token of model(question)) await topic.publish(token, { key: "token" });
    await topic.publish("complete", { key: "end" });
  } catch (error) {
    console.error(error);
    await topic.publish("failed", { key: "end" }).catch(console.error);
  }
}

/** Sends the tokens after `lastId`, or else all of them. Returns why the answer has ended, or nothing if the browser has left. */
async function relay(topic, lastId, stream) {
  let end;
  const ended = new Promise((resolve) => (end = resolve));
  stream.onAbort(() => end());
  // A topic vanishes five minutes after its last event.
  if ((await topic.stats()).events === 0) return "unknown";

  const stop = new AbortController();
  const finish = (reason) => {
    stop.abort();
    end(reason);
  };
  // If the server that writes the answer crashes, the topic never gets an end.
  const stall = setTimeout(finish, Number(STALL_MS), "stalled");
  // Most proxies close a silent connection.
  const ping = setInterval(() => stream.write(":\n\n"), 5_000);
  let hasBeginning = Boolean(lastId);
  const onEvent = async (data, { key, position }) => {
    stall.refresh();
    hasBeginning ||= key === "begin";
    if (!hasBeginning) finish("gap");
    else if (key === "end") finish(data);
    // As JSON, a token keeps its line breaks. The browser sends the last id back when it reconnects.
    else if (key === "token") await stream.writeSSE({ id: String(position), data: JSON.stringify(data) });
  };
  try {
    await topic.listen(onEvent, {
      after: lastId || "start",
      signal: stop.signal,
      onGap: () => finish("gap"),
      // An outage has no event. If a token cannot be sent, the stream closes, and the browser resumes before that token.
      onError: (_error, event) => event && finish(),
    });
    return await ended;
  } finally {
    stop.abort();
    clearTimeout(stall);
    clearInterval(ping);
  }
}

const app = new Hono()
  .get("/", (c) => c.html(page))
  .post("/answers", bodyLimit({ maxSize: 10_000 }), async (c) => {
    // Whoever knows the id can read the answer. A real application also checks the user.
    const id = crypto.randomUUID();
    const question = await c.req.text();
    // This event makes the answer known before its first token, and shows a reader that no token has expired.
    await topicOf(id).publish("", { key: "begin" });
    void write(topicOf(id), question);
    return c.json({ id }, 201);
  })
  .get("/answers/:id{[0-9a-f-]{36}}", (c) => {
    const lastId = c.req.header("Last-Event-ID") ?? "";
    if (!/^\d{0,16}$/.test(lastId)) return c.text("Last-Event-ID must be the id of an event.", 400);
    // If the cluster is down, the stream closes without an `end`, and the browser tries again.
    return streamSSE(c, async (stream) => {
      const reason = await relay(topicOf(c.req.param("id")), lastId, stream);
      if (reason) await stream.writeSSE({ event: "end", data: reason });
    });
  });

serve({ hostname: "127.0.0.1", port: Number(PORT), fetch: app.fetch });
