// A shop that runs only while it has a request. The same file serves on Cloudflare Workers, Deno and Bun.
import { Hono } from "hono";
import { connect, DeadLetterError } from "mufakat";
import { pushed, rateLimit } from "mufakat/hono";

const cluster = connect(); // reads MUFAKAT_URL and MUFAKAT_TOKEN
const secret = process.env.PUSH_SECRET;
const orders = cluster.queue("shop.orders");
const app = new Hono();

// A real shop takes the user from its session, and not from a header that anybody can set.
const userOf = (c) => c.req.header("X-User")?.slice(0, 100) || "anonymous";
const limit = rateLimit(cluster, { name: "shop.orders", limit: 20, windowMs: 60_000, key: userOf });

// The order is on a majority of the nodes before the visitor gets an answer. A user's orders are handled in turn.
app.post("/orders", limit, async (c) => {
  const { item } = (await c.req.json().catch(() => null)) ?? {};
  if (item === undefined) return c.json({ error: "Send JSON with an item." }, 400);
  const { id } = await orders.publish({ user: userOf(c), item }, { group: userOf(c) });
  return c.json({ id }, 202);
});

// The cache can lose a value at any time, so it holds only what can be loaded again.
const queryPrice = async (item) => ({ item, cents: 995 }); // A real shop asks its database.
app.get("/prices/:item", async (c) => {
  const item = c.req.param("item");
  return c.json(await cluster.cache(`shop.price.${item}`).getOrLoad(() => queryPrice(item), { ttlMs: 60_000 }));
});

// The cluster calls these two routes. A message can arrive twice, so a real handler records `job.id` with its work.
app.post("/hooks/order", pushed({ secret }, (order, job) => {
  if (typeof order.item !== "string") throw new DeadLetterError("The order names no item.");
  console.log(`shipped ${job.id}`);
}));

app.post("/hooks/report", pushed({ secret }, async () => {
  const { acked } = await orders.stats();
  console.log(`report: ${acked} orders so far`);
}));

export default app;
