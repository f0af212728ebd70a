/** Runs the key by IP address from the guide to rate limits, with the forms in which proxies write an address. */
import { expect, test } from "bun:test";
import { type Context, Hono } from "hono";
import { rateLimit } from "../../../../src/library/client/hono.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { readPage } from "../../../support/docs/manual.ts";

const [recipe = ""] = /^function networkOf.*?^const key = .*?$/ms.exec(readPage("docs/guides/rate-limits.md")) ?? [];
const { key } = (await import(`data:text/javascript;base64,${btoa(`${recipe}\nexport { key };`)}`)) as {
  key: (c: Context) => string;
};

/** How many of twenty requests pass a limit of two. */
async function passed(forwardedFor: (n: number) => string | undefined): Promise<number> {
  await using cluster = memoryCluster();
  const app = new Hono()
    .use(rateLimit(cluster, { limit: 2, windowMs: 60_000, key, failOpen: false, timeoutMs: 30_000 }))
    .get("/", (c) => c.text("hello"))
    .onError((_, c) => c.text("failed", 500));
  let count = 0;
  for (let n = 1; n <= 20; n++) {
    const header = forwardedFor(n);
    if ((await app.request("/", { headers: header === undefined ? {} : { "X-Forwarded-For": header } })).ok) count++;
  }
  return count;
}

test.each<[string, (n: number) => string]>([
  ["one /64", (n) => `2001:db8:1:2:${n}:b:c:d`],
  ["one /64 whose zeros are left out", (n) => (n % 2 ? `2001:db8::${n}:1:2:3` : `2001:db8:0:0:${n}::`)],
  ["IPv6 with ports", (n) => (n % 2 ? `[2001:db8::${n}]:${50_000 + n}` : `2001:db8::${n}`)],
  ["IPv4 with ports", (n) => `192.0.2.1:${50_000 + n}`],
  ["IPv4, also mapped to IPv6", (n) => ["192.0.2.1", "::ffff:192.0.2.1", `[::ffff:192.0.2.1]:${n}`][n % 3]!],
  ["forged entries", (n) => `198.51.100.${n}, 192.0.2.1`],
])("one visitor has one limit: %s", async (_, forwardedFor) => expect(await passed(forwardedFor)).toBe(2));

test.each<[string, (n: number) => string]>([
  ["IPv4", (n) => `192.0.2.${n}:443`],
  ["mapped IPv4", (n) => `::ffff:192.0.2.${n}`],
  ["neighbouring /64s", (n) => `2001:db8:0:${n}::1`],
  ["/64s that differ after their zeros", (n) => `2001::${n}:a:b:c:d`],
])("each visitor has a limit of their own: %s", async (_, forwardedFor) => expect(await passed(forwardedFor)).toBe(20));

test("a request that has not come through the proxy fails", async () => expect(await passed(() => undefined)).toBe(0));
