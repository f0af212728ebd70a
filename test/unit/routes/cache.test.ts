import { describe, expect, test } from "bun:test";
import { deleteEntry, invalidateEntry, readEntry, writeContent, writeEntry } from "../../../src/api/cache/entries.ts";
import { type CacheBackend, CacheError } from "../../../src/node/engine/cache/cache-backend.ts";
import { CacheSurface } from "../../support/cache/cache-surface.ts";

const VERSION = expect.stringMatching(/^[\w.~-]+$/);

describe("POST /cache/:key", () => {
  test("writes any JSON and echoes it", async () => {
    const { ask } = new CacheSurface();
    const { status, body } = await ask("POST", "/cache/item:123", { data: { price: 7 } });
    expect(status).toBe(200);
    expect(writeEntry.output.parse(body)).toEqual({
      status: "data updated",
      key: "item:123",
      new_data: { price: 7 },
      cache_state: "M",
      version: VERSION,
    });
  });

  test.each(['{ "n": 12345678901234567890 }', "[1.0, 2]", '"text"', "null", " false", '{"a":1,"a":2}', '"\\u00fc ü"'])(
    "preserves %s byte for byte",
    async (sent) => {
      const { ask } = new CacheSurface();
      const written = await ask("POST", "/v1/cache/x", `{"data":${sent}}`);
      expect(written.text).toContain(`"new_data":${sent.trim()}`);
      // Through the fast path and through the router.
      for (const path of ["/v1/cache/x", "/cache/x", "/cache/%78"]) {
        expect((await ask("GET", path)).text).toStartWith(`{"key":"x","data":${sent.trim()},"source":"cache (LRU)"`);
      }
      expect((await ask("GET", "/cache/x?raw=1")).text).toBe(sent.trim());
    },
  );

  test("skips a byte order mark and still preserves large numbers", async () => {
    const { ask, app } = new CacheSurface();
    const sent = new TextEncoder().encode('\ufeff{"data":{"id":12345678901234567890}}');
    for (const path of ["/cache/x", "/cache/x?ttl=5"]) {
      expect((await ask("POST", path, sent)).text).toContain('"new_data":{"id":12345678901234567890}');
      expect((await ask("GET", "/cache/x?raw=1")).text).toBe('{"id":12345678901234567890}');
    }
    const whole = new TextEncoder().encode("\ufeff[1.0]");
    await ask("PUT", "/cache/y", whole, { "Content-Type": "application/json" });
    expect((await ask("GET", "/cache/y")).text).toStartWith('{"key":"y","data":[1.0],');
    await ask("PUT", "/cache/z", whole, { "Content-Type": "text/csv" });
    expect(new Uint8Array(await (await app.request("/cache/z")).arrayBuffer())).toEqual(whole);
  });

  test("replies the same on the fast path and the route, whether or not the node owns the value", async () => {
    const { ask, cache, http } = new CacheSurface();
    const backend: CacheBackend = cache;
    const write = cache.write.bind(cache);
    const written = { version: "v1", lineState: "M" } as const;
    const replies = [];
    for (const owns of [true, false]) {
      backend.write = (...change) => {
        const other = write(...change);
        return owns ? written : other.then(() => written);
      };
      // Only the escaped key reaches the router.
      for (const path of ["/cache/x", "/v1/cache/x", "/cache/%78"]) {
        const { status, text, headers } = await ask("POST", path, '{ "data" : [1.0, "ü"] }');
        replies.push({ status, text, type: headers.get("content-type") });
      }
    }
    expect(new Set(replies.map((reply) => JSON.stringify(reply))).size).toBe(1);
    expect(replies[0]?.text).toContain('"new_data":[1.0, "ü"]');
    expect(http.route("POST", "/cache/:key").statuses()).toEqual([[200, 6]]);
    expect((await ask("GET", "/cache/x")).text).toContain('"data":[1.0, "ü"]');
  });

  test.each([
    ["return=minimal", false],
    ['respond-async, RETURN = "minimal"; note="a, b", wait=5', false],
    ["return=minimal, return=representation", false],
    ["return=representation, return=minimal", true],
    ['note="a, return=minimal"', true],
    ["wait=5; return=minimal", true],
    ["return=minimally", true],
    ["", true],
  ])("with Prefer: %s, the reply to a write has the echo: %p", async (prefer, hasEcho) => {
    const { ask } = new CacheSurface();
    const reply = { status: "data updated", key: "x", cache_state: "M", version: VERSION };
    // Through the fast path, through its fallback, and through the router.
    for (const [path, ttl] of [["/cache/x"], ["/cache/x", 60], ["/cache/%78"]] as const) {
      const { body } = await ask("POST", path, { data: [7], ttl }, { Prefer: prefer });
      expect<object>(body).toEqual(hasEcho ? { ...reply, new_data: [7] } : reply);
    }
    expect((await ask("GET", "/cache/x", undefined, { Prefer: prefer })).body).toMatchObject({ data: [7] });
  });

  test.each(['{"data":1,"color":"red"}', '{"data":1,"__proto__":2}', "[1]", "1", "{", "", '{"data":'])(
    "rejects %p the same way on the fast path and the route",
    async (body) => {
      const { ask, cache } = new CacheSurface();
      const [plain, routed] = [await ask("POST", "/cache/x", body), await ask("POST", "/cache/%78", body)];
      expect(plain.status).toBe(400);
      expect(plain.text).toBe(routed.text);
      expect(cache.statistics().entries).toBe(0);
    },
  );

  test("expires a value after `ttl` seconds", async () => {
    const surface = new CacheSurface();
    await surface.ask("POST", "/cache/x", { data: 1, ttl: 1.5 });
    expect((await surface.ask("GET", "/cache/x")).body).toMatchObject({ data: 1, expires_in_ms: 1_500 });
    surface.nowMs = 1_500;
    expect((await surface.ask("GET", "/cache/x")).status).toBe(404);
  });

  // Rule C6.
  test("writes only if `if_version` matches", async () => {
    const { ask } = new CacheSurface();
    const first = await ask("POST", "/cache/x", { data: 1, if_version: "none" });
    const version = first.body["version"] as string;
    expect((await ask("POST", "/cache/x", { data: 2, if_version: version })).status).toBe(200);
    const late = await ask("POST", "/cache/x", { data: 3, if_version: version });
    expect(late.status).toBe(412);
    expect(late.body.error).toMatchObject({ code: "version_mismatch", details: { version: VERSION } });
    expect((await ask("GET", "/cache/x")).body["data"]).toBe(2);
    const again = await ask("POST", "/cache/x", { data: 3, if_version: "none" });
    expect(again.status).toBe(412);
    const nothing = await ask("POST", "/cache/y", { data: 3, if_version: version });
    expect(nothing.body.error.details).toEqual({ version: null });
  });
});

describe("GET /cache/:key", () => {
  test("reports the value's source and the local line state", async () => {
    const { ask } = new CacheSurface();
    const { body: written } = await ask("POST", "/cache/item:123", { data: "a" });
    const { body, headers } = await ask("GET", "/cache/item:123");
    expect(readEntry.output.parse(body)).toEqual({
      key: "item:123",
      data: "a",
      source: "cache (LRU)",
      served_by: "local",
      cache_state: "M",
      line_state: "M",
      version: written["version"] as string,
    });
    expect(headers.get("etag")).toBe(`"${String(written["version"])}"`);
    expect(headers.get("cache-control")).toBe("no-cache");
  });

  test("shows E as S to legacy clients", async () => {
    const { ask } = new CacheSurface();
    await ask("POST", "/cache/x", { data: 1 });
    await ask("POST", "/cache/invalidate/x");
    const { body } = await ask("GET", "/cache/x");
    expect(body).toMatchObject({ served_by: "home", cache_state: "S", line_state: "E" });
  });

  // Rule C6.
  test("returns 404 with the reason for a missing value", async () => {
    const { ask, cache } = new CacheSurface();
    const absent = await ask("GET", "/cache/x");
    expect(absent.status).toBe(404);
    expect(absent.body.error).toMatchObject({ code: "absent", details: { key: "x" } });
    for (const absence of ["lost", "unreachable"] as const) {
      cache.read = async () => absence;
      const { status, body } = await ask("GET", "/cache/x");
      expect([status, body.error.code]).toEqual([404, absence]);
    }
  });

  test("returns 304 if the client has the current version", async () => {
    const { ask } = new CacheSurface();
    const { body } = await ask("POST", "/cache/x", { data: 1 });
    const etag = `"${String(body["version"])}"`;
    for (const known of [etag, `W/${etag}`, `"other", ${etag}`, "*"]) {
      const { status, text, headers } = await ask("GET", "/cache/x", undefined, { "If-None-Match": known });
      expect([status, text, headers.get("etag")]).toEqual([304, "", etag]);
    }
    expect((await ask("GET", "/cache/x", undefined, { "If-None-Match": '"other"' })).status).toBe(200);
  });

  test("with If-Match is refused when the value has changed", async () => {
    const { ask } = new CacheSurface();
    const { body } = await ask("POST", "/cache/x", { data: 1 });
    const version = body["version"] as string;
    for (const [tags, expected] of [
      [`"${version}"`, 200],
      ["*", 200],
      ['"other"', 412],
      [`W/"${version}"`, 412],
      // A malformed ETag is ignored.
      ["other", 200],
    ] as const) {
      for (const path of ["/cache/x", "/cache/%78"]) {
        expect([tags, (await ask("GET", path, undefined, { "If-Match": tags })).status]).toEqual([tags, expected]);
      }
    }
    const { status } = await ask("GET", "/cache/x", undefined, { "If-Match": '"other"', "If-None-Match": "*" });
    expect(status).toBe(412);
    expect((await ask("GET", "/cache/y", undefined, { "If-Match": "*" })).status).toBe(404);
  });

  test.each([100, 5_000, 100_000])("prints a value of %i bytes according to the schema", async (size) => {
    const { ask } = new CacheSurface();
    const data = { text: "ü".repeat(size / 2), n: 1 };
    await ask("POST", '/cache/a%22b"ü', { data });
    for (const time of ["first", "again"]) {
      const { body } = await ask("GET", '/cache/a%22b"ü');
      expect([time, readEntry.output.parse(body)]).toMatchObject([time, { key: 'a"b"ü', data }]);
    }
  });

  // Rule C1.
  test("never returns an overwritten value, even from the reply cache", async () => {
    const { ask } = new CacheSurface();
    for (const data of [1, 2, 3]) {
      await ask("POST", "/cache/x", { data });
      expect((await ask("GET", "/cache/x")).body).toMatchObject({ data, line_state: "M" });
      expect((await ask("GET", "/cache/x")).body).toMatchObject({ data, line_state: "M" });
    }
    await ask("DELETE", "/cache/x");
    expect((await ask("GET", "/cache/x")).status).toBe(404);
  });

  test("counts and times local hits like other requests", async () => {
    const { ask, http } = new CacheSurface();
    await ask("POST", "/cache/x", { data: 1 });
    await ask("GET", "/cache/x");
    await ask("GET", "/cache/%78");
    await ask("GET", "/cache/y");
    expect(http.route("GET", "/cache/:key").statuses()).toEqual([
      [200, 2],
      [404, 1],
    ]);
    expect((await ask("GET", "/cache")).body).toMatchObject({
      hits: 2,
      misses: 1,
      latency: { local_hit: { count: 1 } },
    });
  });

  test("rejects cross-site requests on the fast path too", async () => {
    const { ask } = new CacheSurface();
    await ask("POST", "/cache/x", { data: 1 });
    for (const headers of [{ Origin: "http://evil.example" }, { "Sec-Fetch-Site": "cross-site" }, { Host: "evil" }]) {
      expect((await ask("GET", "/cache/x", undefined, headers)).status).toBe(403);
    }
  });
});

describe("PUT /cache/:key", () => {
  test("stores a body of any type unchanged", async () => {
    const { ask, app } = new CacheSurface();
    const bytes = Uint8Array.from({ length: 256 }, (_, i) => i);
    const plain = { "Content-Type": "image/png", "Content-Encoding": "Identity" };
    const { body } = await ask("PUT", "/cache/logo", bytes, plain);
    expect(writeContent.output.parse(body)).toEqual({
      status: "data updated",
      key: "logo",
      content_type: "image/png",
      cache_state: "M",
      version: VERSION,
    });
    for (const path of ["/cache/logo", "/cache/logo?raw=1"]) {
      const response = await app.request(path);
      expect(new Uint8Array(await response.arrayBuffer())).toEqual(bytes);
      expect(response.headers.get("content-type")).toBe("image/png");
      expect(response.headers.get("mufakat-served-by")).toBe("local");
      expect(response.headers.get("mufakat-line-state")).toBe("M");
    }
  });

  test("sandboxes cached HTML", async () => {
    const { ask } = new CacheSurface();
    await ask("PUT", "/cache/page", "<script>alert(1)</script>", { "Content-Type": "text/html" });
    const { headers } = await ask("GET", "/cache/page");
    expect(headers.get("content-security-policy")).toContain("sandbox");
    expect(headers.get("x-content-type-options")).toBe("nosniff");
  });

  test("validates a JSON body and serves it as if written by POST", async () => {
    const { ask } = new CacheSurface();
    const json = { "Content-Type": "application/json; charset=utf-8" };
    expect((await ask("PUT", "/cache/x", "{oops", json)).status).toBe(400);
    await ask("PUT", "/cache/x", '{"a": 1}', json);
    expect((await ask("GET", "/cache/x")).body).toMatchObject({ data: { a: 1 }, served_by: "local" });
  });

  test("accepts an empty body, and a TTL and conditions in headers", async () => {
    const surface = new CacheSurface();
    const { ask } = surface;
    const once = { "If-None-Match": "*", "Cache-Control": "private, max-age=60" };
    expect((await ask("PUT", "/cache/x", undefined, once)).status).toBe(200);
    expect((await ask("PUT", "/cache/x", "b", once)).status).toBe(412);
    const { text, headers } = await ask("GET", "/cache/x");
    expect([text, headers.get("mufakat-expires-in-ms")]).toEqual(["", "60000"]);
    expect((await ask("PUT", "/cache/x", "b", { "If-Match": headers.get("etag")! })).status).toBe(200);
    expect((await ask("DELETE", "/cache/x", undefined, { "If-Match": headers.get("etag")! })).status).toBe(412);
  });
});

describe("conditional headers of a write", () => {
  /** `{now}` is replaced by the current ETag, if there is a value. */
  const cases: [name: string, headers: Record<string, string>, ofValue: number, ofNone: number][] = [
    ["its tag", { "If-Match": "{now}" }, 200, 412],
    ["a list with its tag", { "If-Match": '"a b", , "0", {now}' }, 200, 412],
    ["other tags", { "If-Match": '"a", "b"' }, 412, 412],
    ["its tag as a weak one", { "If-Match": "W/{now}" }, 412, 412],
    ["its tag, weak and strong", { "If-Match": 'W/{now}, "0", {now}' }, 200, 412],
    ["any value", { "If-Match": "*" }, 200, 412],
    ["no value", { "If-None-Match": "*" }, 412, 200],
    ["not its tag", { "If-None-Match": '"a", {now}' }, 412, 200],
    ["not its tag as a weak one", { "If-None-Match": "W/{now}" }, 412, 200],
    ["not other tags", { "If-None-Match": '"a", W/"b"' }, 200, 200],
    ["any value but one", { "If-Match": "*", "If-None-Match": '"a"' }, 200, 412],
    ["any value but this one", { "If-Match": "*", "If-None-Match": "{now}" }, 412, 412],
  ];
  test.each(cases)("%s", async (_name, headers, ofValue, ofNone) => {
    for (const [method, body] of [["POST", '{"data":2}'], ["PUT", "2"], ["DELETE"]]) {
      const { ask } = new CacheSurface();
      const { body: written } = await ask("POST", "/cache/x", { data: 1 });
      const sent = (now: string) =>
        Object.fromEntries(Object.entries(headers).map(([name, tags]) => [name, tags.replaceAll("{now}", now)]));
      const now = `"${String(written["version"])}"`;
      const changed = await ask(method!, "/cache/x", body, sent(now));
      expect([method, changed.status]).toEqual([method, ofValue]);
      if (ofValue === 412) expect(changed.body.error.details).toEqual({ version: written["version"] });
      expect((await ask(method!, "/cache/y", body, sent('"other"'))).status).toBe(ofNone);
    }
  });

  test("explain the mismatch when a compressing proxy has weakened the ETag", async () => {
    const { ask } = new CacheSurface();
    const { body } = await ask("POST", "/cache/x", { data: 1 });
    const refused = await ask("DELETE", "/cache/x", undefined, { "If-Match": `W/"${String(body["version"])}"` });
    expect(refused.body.error.message).toContain("without W/");
    const other = await ask("DELETE", "/cache/x", undefined, { "If-Match": 'W/"other"' });
    expect(other.body.error.message).toBe("The value does not have the expected version.");
  });

  test("hold under concurrent writes", async () => {
    const { ask } = new CacheSurface();
    await ask("POST", "/cache/x", { data: 0 });
    const changes = Array.from({ length: 20 }, (_, data) => ask("POST", "/cache/x", { data }, { "If-Match": "*" }));
    expect((await Promise.all(changes)).map(({ status }) => status)).toEqual(changes.map(() => 200));
  });
});

describe("Cache-Control of a write", () => {
  test.each<[string, string | null]>([
    ["max-age=60", "60000"],
    ['no-cache, MAX-AGE="60"', "60000"],
    ["max-age=99999999999", "31536000000"],
    // Browsers send these to bypass HTTP caches.
    ["max-age=0", null],
    ["no-cache", null],
    ["no-store", null],
    ["s-maxage=5, x-max-age=6", null],
  ])("%s", async (control, lifeMs) => {
    const { ask } = new CacheSurface();
    expect((await ask("PUT", "/cache/x", "a", { "Cache-Control": control })).status).toBe(200);
    const { status, headers } = await ask("GET", "/cache/x", undefined, { "Cache-Control": control });
    expect([status, headers.get("mufakat-expires-in-ms")]).toEqual([200, lifeMs]);
  });
});

describe("DELETE /cache/:key and POST /cache/invalidate/:key", () => {
  test("report whether the key had a value", async () => {
    const { ask } = new CacheSurface();
    await ask("POST", "/cache/x", { data: 1 });
    expect(invalidateEntry.output.parse((await ask("POST", "/cache/invalidate/x")).body).status).toBe("invalidated");
    expect(invalidateEntry.output.parse((await ask("POST", "/cache/invalidate/x")).body).status).toBe("absent");
    expect((await ask("GET", "/cache/x")).body["data"]).toBe(1);
    expect(deleteEntry.output.parse((await ask("DELETE", "/cache/x")).body)).toEqual({ status: "deleted", key: "x" });
    expect(deleteEntry.output.parse((await ask("DELETE", "/cache/x")).body).status).toBe("absent");
  });
});

describe("a cache error", () => {
  test.each([
    ["read_only_origin", 403, "read_only_origin"],
    ["unreachable", 503, "home_unreachable"],
    ["store_unavailable", 503, "store_unavailable"],
    ["limit", 429, "limit"],
    ["outcome_unknown", 504, "outcome_unknown"],
  ] as const)("%s is a %i", async (failure, expected, code) => {
    const { ask, cache, internalErrors } = new CacheSurface();
    cache.write = () => Promise.reject(new CacheError(failure));
    const { status, body } = await ask("POST", "/cache/x", { data: 1 });
    expect([status, body.error.code]).toEqual([expected, code]);
    expect(internalErrors).toEqual([]);
  });

  test("keeps the backend's message", async () => {
    const { ask, cache } = new CacheSurface();
    cache.read = () => Promise.reject(new CacheError("store_unavailable", undefined, "redis://x is not reached."));
    expect((await ask("GET", "/cache/x")).body.detail).toBe("redis://x is not reached.");
  });
});

describe("bad input", () => {
  test.each([
    ["POST", "/cache/x", "{}", {}, "data"],
    ["POST", "/cache/x?data=1", undefined, {}, "data"],
    ["POST", "/cache/x", '{"data":1,"ttl":0}', {}, "ttl"],
    ["POST", "/cache/x", '{"data":1,"ttl":31536001}', {}, "ttl"],
    ["POST", "/cache/x", '{"data":1,"if_version":"ä"}', {}, "if_version"],
    ["POST", "/cache/x", '{"data":1,"ttl":1}', { "Cache-Control": "max-age=5" }, "ttl"],
    ["POST", `/cache/${"k".repeat(513)}`, '{"data":1}', {}, "key"],
    ["GET", `/cache/${"k".repeat(513)}`, undefined, {}, "key"],
    ["GET", "/cache/", undefined, {}, "key"],
    ["GET", "/cache/%FF", undefined, {}, "key"],
    ["GET", "/cache/x?color=red", undefined, {}, "color"],
    ["PUT", "/cache/x?content=1", "x", {}, "content"],
    ["PUT", "/cache/x", "x", { "If-Match": "a" }, "If-Match"],
    ["PUT", "/cache/x", "x", { "If-Match": '"a", *' }, "If-Match"],
    ["DELETE", "/cache/x", undefined, { "If-Match": "" }, "If-Match"],
    ["PUT", "/cache/x", "x", { "If-None-Match": '"a' }, "If-None-Match"],
    ["POST", "/cache/x", '{"data":1,"if_version":"none"}', { "If-Match": "*" }, "if_version"],
    ["PUT", "/cache/x", "x", { "Content-Range": "bytes 15-16/17" }, "Content-Range"],
    ["PUT", "/cache/x", "x", { "Cache-Control": "max-age=-5" }, "Cache-Control"],
    ["POST", "/cache/x", '{"data":1}', { "Cache-Control": "no-cache, max-age=soon" }, "Cache-Control"],
    ["PUT", "/cache/x", "x", { "Content-Encoding": "gzip" }, "Content-Encoding"],
    ["PUT", "/cache/x", "x", { "Content-Type": `text/${"x".repeat(300)}` }, "Content-Type"],
  ] as const)("%s %s %p %p is rejected with an error that names %s", async (method, path, body, headers, field) => {
    const { ask, cache } = new CacheSurface();
    const refused = await ask(method, path, body, headers);
    expect(refused.status).toBe(400);
    expect(refused.body.detail).toStartWith(`${field}: `);
    expect(cache.statistics().entries).toBe(0);
  });

  test("a value over the limit is a 413", async () => {
    const { ask } = new CacheSurface();
    expect((await ask("PUT", "/cache/x", new Uint8Array(1024 * 1024 + 1))).status).toBe(413);
  });
});

test("cache routes do not force Hono onto a slower router", async () => {
  const { app, ask } = new CacheSurface();
  await ask("POST", "/cache/%78", { data: 1 });
  expect(app.router.name).toBe("SmartRouter + RegExpRouter");
  expect((await ask("POST", "/v1/cache/invalidate/x")).body).toMatchObject({ status: "invalidated", key: "x" });
  expect((await ask("GET", "/cache/invalidate/x")).body).toMatchObject({ error: { code: "not_found" } });
});
