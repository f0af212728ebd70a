/** Hono's `withLock` keeps its lock while the route still writes a streamed body. */
import { expect, test } from "bun:test";
import { Hono } from "hono";
import { stream } from "hono/streaming";
import type { StreamingApi } from "hono/utils/stream";
import { withLock } from "../../../../src/library/client/hono.ts";
import type { Cluster, Lock } from "../../../../src/library/client/index.ts";
import { memoryCluster } from "../../../../src/testing/index.ts";
import { eventually } from "../../../support/eventually.ts";

const isHeld = async (cluster: Cluster) => (await cluster.call("locks.inspect", { lock_name: "l" })).status === "held";
const released = (cluster: Cluster) =>
  eventually(async () => !(await isHeld(cluster)), { what: "the release", intervalMs: 5 });

async function request(
  cluster: Cluster,
  write: (out: StreamingApi, lock: Lock) => Promise<unknown>,
  method = "GET",
  ttlMs?: number,
) {
  const app = new Hono().get("/", withLock(cluster, "l", { ttlMs }), (c) => {
    c.header("Content-Disposition", "attachment");
    return stream(
      c,
      async (out) => void (await write(out, c.var.lock)),
      async () => {},
    );
  });
  return app.request("/", { method });
}

test("a streamed body reaches its visitor at once, and holds the lock until its end", async () => {
  await using cluster = memoryCluster();
  const gate = Promise.withResolvers<string>();
  const response = await request(cluster, async (out) => (await out.write("first")).write(await gate.promise));
  const reader = response.body!.pipeThrough(new TextDecoderStream()).getReader();
  expect(response.headers.get("content-disposition")).toBe("attachment");
  expect((await reader.read()).value).toBe("first");
  expect(await isHeld(cluster)).toBe(true);
  gate.resolve("last");
  expect((await reader.read()).value).toBe("last");
  expect((await reader.read()).done).toBe(true);
  expect(await isHeld(cluster)).toBe(false);
});

test.each(["leaves", "does not read"])("a route finishes under its lock if the visitor %s", async (visitor) => {
  await using cluster = memoryCluster();
  const gate = Promise.withResolvers<void>();
  const wasHeld = Promise.withResolvers<boolean>();
  const response = await request(cluster, async (out) => {
    await gate.promise;
    for (const part of "abcde") await out.write(part);
    wasHeld.resolve(await isHeld(cluster));
  });
  if (visitor === "leaves") await response.body!.cancel();
  gate.resolve();
  expect(await wasHeld.promise).toBe(true);
  await released(cluster);
});

test.each(["GET", "HEAD"])("an endless stream that nobody reads after a %s ends", async (method) => {
  await using cluster = memoryCluster();
  const write = async (out: StreamingApi) => {
    while (!out.aborted) await out.write("x".repeat(100_000));
  };
  await request(cluster, write, method, 1_000);
  if (method === "GET") expect(await isHeld(cluster)).toBe(true);
  await released(cluster);
});

test("a lost lock breaks the body off, so that it does not look complete", async () => {
  await using cluster = memoryCluster();
  const gate = Promise.withResolvers<void>();
  const response = await request(cluster, async (_, { owner }) => {
    await gate.promise;
    await cluster.call("locks.release", { lock_name: "l", owner });
  });
  gate.resolve();
  expect(await response.text().catch((error: unknown) => error)).toMatchObject({ code: "lock_lost" });
});

test.each(["text", "body"] as const)(
  "the lock of a complete body from c.%s is released before the response",
  async (helper) => {
    await using cluster = memoryCluster();
    const app = new Hono().get("/", withLock(cluster, "l"), (c) =>
      (c[helper] as (text: string) => Response)("x".repeat(3_000_000)),
    );
    const response = await app.request("/");
    expect(await isHeld(cluster)).toBe(false);
    expect(await response.text()).toHaveLength(3_000_000);
  },
);

test("a large body whose visitor has left does not wait for the lock's TTL", async () => {
  await using cluster = memoryCluster();
  const write = async (out: StreamingApi) => {
    for (let mib = 0; mib < 5; mib++) await out.write(new Uint8Array(1024 * 1024));
  };
  await (await request(cluster, write, "GET", 600_000)).body!.cancel();
  await released(cluster);
});

test("a route that writes much after its visitor has left still finishes under its lock", async () => {
  await using cluster = memoryCluster();
  const wasHeld = Promise.withResolvers<boolean>();
  const gate = Promise.withResolvers<void>();
  const write = async (out: StreamingApi) => {
    await gate.promise;
    for (let mib = 0; mib < 9; mib++) await out.write(new Uint8Array(1024 * 1024));
    wasHeld.resolve(!out.aborted && (await isHeld(cluster)));
  };
  await (await request(cluster, write)).body!.cancel();
  gate.resolve();
  expect(await wasHeld.promise).toBe(true);
});
