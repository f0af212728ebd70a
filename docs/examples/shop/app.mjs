// A shop that runs only while it has a request. The same file serves on Cloudflare Workers, Deno and Bun.
import { Hono } from "hono";
import { connect } from "mufakat";
import { pushed, rateLimit } from "mufakat/hono";

const cluster = connect(); // reads MUFAKAT_URL and MUFAKAT_TOKEN
const secret = process.env.PUSH_SECRET;
const orders = cluster.queue("shop.orders");
// The store has the queue's name, so that its transactions can ack the orders.
const store = cluster.store("shop.orders");
const app = new Hono();

// A real shop takes the user from its session, and not from a header that anybody can set.
const userOf = (c) => c.req.header("X-User")?.slice(0, 100) || "anonymous";
const limit = rateLimit(cluster, { name: "shop.orders", limit: 20, windowMs: 60_000, key: userOf });

// One transaction takes the item from the stock and queues the order. A user's orders are handled in turn.
app.post("/orders", limit, async (c) => {
  const { item } = (await c.req.json().catch(() => null)) ?? {};
  if (typeof item !== "string" || item.length > 100) return c.json({ error: "Send JSON with the name of an item." }, 400);
  const id = crypto.randomUUID();
  try {
    await store
      .transaction()
      .increment(`stock:${item}`, -1, { min: 0 })
      .publish(orders, { id, item }, { group: userOf(c) })
      .commit();
  } catch (error) {
    if (error.code === "out_of_range") return c.json({ error: "This item is sold out." }, 409);
    throw error;
  }
  return c.json({ id }, 202);
});

// The cache can lose a value at any time, so it holds only what can be loaded again.
const queryPrice = async (item) => ({ item, cents: 995 }); // A real shop asks its database.
app.get("/prices/:item", async (c) => {
  const item = c.req.param("item");
  return c.json(await cluster.cache(`shop.price.${item}`).getOrLoad(() => queryPrice(item), { ttlMs: 60_000 }));
});

// The cluster calls these two routes. A message can arrive twice, but only one transaction can ack it.
app.post("/hooks/order", pushed({ secret }, async (order, delivery) => {
  await store.transaction().ack(delivery).increment("shipped").commit();
  console.log(`shipped ${order.id}`);
}));

app.post("/hooks/report", pushed({ secret }, async () => {
  console.log("report:", (await store.get("shipped")) ?? 0, "orders so far");
}));

export default app;
