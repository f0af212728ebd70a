import { Hono } from "hono";

/** The baseline for the cache: a Hono route that returns a constant. Arguments: its port, and the reply's JSON. */
const [port, json = "{}"] = process.argv.slice(2);
const reply = JSON.parse(json) as object;
const app = new Hono().get("/cache/:key", (c) => c.json(reply));
Bun.serve({ hostname: "127.0.0.1", port: Number(port), fetch: app.fetch });
