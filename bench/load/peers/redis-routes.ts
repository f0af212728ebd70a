import { Hono } from "hono";
import { Redis } from "ioredis";

/**
 * Serves mufakat's cache routes from Redis, as a separate process. Arguments: its own port, that of Redis, and a mode.
 *
 * In mode `pipelined`, every read is a GET. Mode `tracking` uses client-side caching, with invalidations
 * on a second connection; a read can be stale until its invalidation arrives.
 */
const [port, redisPort, mode] = process.argv.slice(2);
// Redirected invalidations arrive as channel messages only in RESP2.
const options = { host: "127.0.0.1", port: Number(redisPort), protocol: 2 } as const;
const redis = new Redis({ ...options, enableAutoPipelining: true });
/**
 * The client-side cache. `undefined` marks a GET in flight; an invalidation removes the mark, so the reply is not
 * cached.
 */
const near = new Map<string, string | undefined>();

if (mode === "tracking") {
  const invalidations = new Redis(options);
  const id = await invalidations.client("ID");
  invalidations.on("message", (_channel, keys: string) => {
    for (const key of keys.split(",")) near.delete(key);
  });
  await invalidations.subscribe("__redis__:invalidate");
  await redis.call("CLIENT", "TRACKING", "ON", "REDIRECT", String(id));
}

async function read(key: string): Promise<string | null> {
  const known = near.get(key);
  if (known !== undefined) return known;
  if (mode === "tracking") near.set(key, undefined);
  const found = await redis.get(key);
  if (found !== null && near.has(key)) near.set(key, found);
  return found;
}

const app = new Hono();
app.get("/cache/:key", async (c) => {
  const key = c.req.param("key");
  const found = await read(key);
  if (found === null) return c.json({ detail: "absent" }, 404);
  return c.json({ key, data: JSON.parse(found) as unknown, source: "redis" });
});
app.post("/cache/:key", async (c) => {
  const key = c.req.param("key");
  const { data } = await c.req.json<{ data: unknown }>();
  await redis.set(key, JSON.stringify(data));
  return c.json({ status: "data updated", key });
});

Bun.serve({ hostname: "127.0.0.1", port: Number(port), fetch: app.fetch });
