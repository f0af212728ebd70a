import { Hono } from "hono";
import { connect } from "mufakat";
import { cached, withLock } from "mufakat/hono";

const cluster = connect();
const app = new Hono()
  .post("/pay", withLock(cluster, "till"), (c) => c.text(`paid under ${c.var.lock.name}`))
  .get("/offer", cached(cluster, { ttlMs: 600_000 }), (c) => c.text(crypto.randomUUID()));

const send = async (method, path) => (await app.request(path, { method })).text();
console.log(await send("POST", "/pay")); // prints: paid under till
console.log((await send("GET", "/offer")) === (await send("GET", "/offer"))); // prints: true
await cluster.close();
