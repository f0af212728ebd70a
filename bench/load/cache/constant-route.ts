import { Hono } from "hono";

/** The baseline for the cache: a Hono route that returns the JSON given as its argument. Prints its port. */
const reply = JSON.parse(process.argv[2] ?? "{}") as object;
const app = new Hono().on(["GET", "POST"], "/cache/:key", (c) => c.json(reply));
console.log(Bun.serve({ hostname: "127.0.0.1", port: 0, fetch: app.fetch }).port);
