import { describe, expect, test } from "bun:test";
import { runCacheBatch } from "../../../src/api/cache/batch.ts";
import { cacheStatistics } from "../../../src/api/cache/statistics.ts";
import { CacheSurface } from "../../support/cache/cache-surface.ts";

describe("POST /cache", () => {
  test("runs steps on one key in order and isolates failures", async () => {
    const { ask } = new CacheSurface();
    await ask("PUT", "/cache/logo", Uint8Array.of(1, 2, 255), { "Content-Type": "image/png" });
    const { status, body, text } = await ask(
      "POST",
      "/cache",
      `{"operations": [
        {"op": "set", "key": "a", "data": 12345678901234567890, "ttl": 60},
        {"op": "get", "key": "a"},
        {"op": "set", "key": "a", "data": 2, "if_version": "none"},
        {"op": "delete", "key": "a"},
        {"op": "get", "key": "a"},
        {"op": "get", "key": "logo"}
      ]}`,
    );
    expect(status).toBe(200);
    expect(text).toContain('"data":12345678901234567890');
    expect(runCacheBatch.output.parse(body).results).toMatchObject([
      { status: "data updated", key: "a", cache_state: "M" },
      { status: "found", key: "a", served_by: "local", expires_in_ms: 60_000 },
      { status: "failed", key: "a", error: { code: "version_mismatch", details: { version: expect.any(String) } } },
      { status: "deleted", key: "a" },
      { status: "failed", key: "a", error: { code: "absent" } },
      { status: "found", key: "logo", content: { type: "image/png", base64: "AQL/" } },
    ]);
  });

  test("returns at most 16 MiB of values", async () => {
    const { ask } = new CacheSurface({ maxBytes: 2 ** 22 });
    await ask("PUT", "/cache/big", new Uint8Array(1_000_000), { "Content-Type": "x/y" });
    const operations = Array.from({ length: 20 }, () => ({ op: "get", key: "big" }));
    const results = runCacheBatch.output.parse((await ask("POST", "/cache", { operations })).body).results;
    expect(results.map((result) => result.status)).toEqual([
      ...Array.from({ length: 16 }, () => "found" as const),
      ...Array.from({ length: 4 }, () => "failed" as const),
    ]);
    expect(results.at(-1)).toMatchObject({ error: { code: "limit", details: { limit: "maxCacheReplyBytes" } } });
  });

  test.each([
    "{}",
    '{"operations":[]}',
    '{"operations":[{"op":"drop","key":"a"}]}',
    '{"operations":[{"op":"set","key":"a"}]}',
    `{"operations":[${Array.from({ length: 1001 }, () => '{"op":"get","key":"a"}').join(",")}]}`,
  ])("refuses %s", async (body) => {
    const refused = await new CacheSurface().ask("POST", "/cache", body);
    expect([refused.status, refused.body.error.code]).toEqual([400, "bad_request"]);
  });
});

describe("GET /cache", () => {
  test("reports the cache's size and counters", async () => {
    const { ask } = new CacheSurface({ maxEntries: 2 });
    for (const key of ["a", "b", "c"]) await ask("POST", `/cache/${key}`, { data: key });
    await ask("GET", "/cache/c");
    await ask("GET", "/cache/a");
    const { body } = await ask("GET", "/cache");
    expect(cacheStatistics.output.parse(body)).toMatchObject({
      node: "node1",
      hits: 1,
      misses: 1,
      evictions: 1,
      entries: 2,
      max_entries: 2,
      states: { M: 2, E: 0, S: 0, I: 0 },
      has_lease: true,
      latency: { local_hit: { count: 1 }, remote_fill: { count: 0, mean_ms: null } },
    });
  });
});
