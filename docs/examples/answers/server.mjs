// Streams an answer to a browser with server-sent events. Each answer is a topic, so any server can continue the stream.
// Install hono and @hono/node-server. Run `node server.mjs`, open http://127.0.0.1:3000, and reload the page while it writes.
import { readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { serve } from "@hono/node-server";
import { Hono } from "hono";
import { bodyLimit } from "hono/body-limit";
import { connect } from "mufakat";
import { streamTopic } from "mufakat/hono";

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
    for await (const token of model(question)) await topic.publish(token);
    await topic.publish("Done.", { key: "end" });
  } catch (error) {
    console.error(error);
    await topic.publish("The answer has failed. Ask again.", { key: "end" }).catch(console.error);
  }
}

const app = new Hono()
  .get("/", (c) => c.html(page))
  .post("/answers", bodyLimit({ maxSize: 10_000 }), async (c) => {
    // Whoever knows the id can read the answer. A real application also checks the user.
    const id = crypto.randomUUID();
    const question = await c.req.text();
    // The page reads from this position, so it gets a gap if the first tokens have expired.
    const { position } = await topicOf(id).publish("");
    void write(topicOf(id), question);
    return c.json({ id, position }, 201);
  })
  // If the server that writes the answer crashes, the topic never gets an end, and the stream ends as idle.
  .get("/answers/:id{[0-9a-f-]{36}}", (c) =>
    streamTopic(c, topicOf(c.req.param("id")), { endKey: "end", idleMs: Number(STALL_MS) }),
  );

serve({ hostname: "127.0.0.1", port: Number(PORT), fetch: app.fetch });
