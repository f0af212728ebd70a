/** The client prints a warning where it goes on after a failure. */
import { afterEach, beforeEach, describe, expect, mock, spyOn, test } from "bun:test";
import { Hono } from "hono";
import { limits } from "../../../../src/library/client/api/limits.ts";
import { sleep } from "../../../../src/library/client/clock.ts";
import { cached, rateLimit } from "../../../../src/library/client/hono.ts";
import { connect, MufakatError, type Transport } from "../../../../src/library/client/index.ts";
import { readVariables } from "../../../../src/library/client/node/variables.ts";
import { tlsFailure } from "../../../../src/library/client/tls.ts";
import { forgetWarnings, warnOnce } from "../../../../src/library/client/warnings.ts";
import { scripted } from "../../../support/client/scripted-nodes.ts";

const { env } = process;
const printed: string[] = [];
beforeEach(() => {
  printed.length = 0;
  forgetWarnings();
  process.env = {};
  spyOn(console, "warn").mockImplementation((text: string) => void printed.push(text));
});
afterEach(() => {
  process.env = env;
  forgetWarnings();
  mock.restore();
});

/** Checks the warnings since the last check. */
function expectWarnings(...parts: string[]): void {
  expect(printed.join()).not.toContain("secret");
  expect(printed.splice(0)).toEqual(parts.map((part) => expect.stringContaining(part)));
}

const unreachable = () => scripted({ a: "down", b: "down", c: "down" });
const key = () => "secret";

function failingAt(operation: string) {
  const error = new MufakatError("store_unavailable", 'The key "secret" has failed.', { retryable: true });
  const world = scripted(
    { a: "ok", b: "ok", c: "ok" },
    { trace: (name, call) => (name === operation ? Promise.reject(error) : call()) },
  );
  world.outputs["cache.beginFill"] = { status: "granted", fill_token: "t" };
  world.outputs["locks.acquire"] = { fencing_token: 1 };
  return world;
}

describe("a failure that the program survives", () => {
  test.each(["rateLimit", "cached"])("is printed once by %s(), without the key", async (name) => {
    const { cluster, end } = unreachable();
    const middleware =
      name === "cached"
        ? cached(cluster, { ttlMs: 1_000, key })
        : rateLimit(cluster, { limit: 9, windowMs: 1_000, key });
    const app = new Hono().get("/", middleware, (c) => c.text("hi"));
    for (const _ of [1, 2]) expect(await end(Promise.resolve(app.request("/")))).toMatchObject({ status: 200 });
    expect(printed[0]).toContain("no_connection at http://a:1");
    expectWarnings(`${name}()`);
  });

  test("is printed by a call that fails open, unless onFailOpen receives it", async () => {
    const { cluster, end } = unreachable();
    const heard = { failOpen: true, onFailOpen() {} };
    await end(cluster.cache("secret").getOrLoad(() => 1, heard));
    await end(cluster.cacheNamespace("n").getOrLoad("secret", () => 1, heard));
    expectWarnings();
    expect(await end(cluster.cache("secret").getOrLoad(() => 1, { failOpen: true }))).toBe(1);
    expectWarnings("without the cache: no_connection");
  });

  test("is printed by a namespace that fails open", async () => {
    const { cluster, end } = scripted({ a: "store_unavailable", b: "store_unavailable", c: "store_unavailable" });
    expect(await end(cluster.cacheNamespace("n").get("secret", { failOpen: true }))).toBeUndefined();
    expectWarnings("without the cache: store_unavailable");
  });

  test("is printed if a loaded value is not stored", async () => {
    const { cluster, end } = failingAt("cache.completeFill");
    for (const value of [1, 2]) expect(await end(cluster.cache("k").getOrLoad(() => value))).toBe(value);
    expectWarnings("could not store a loaded value");
  });

  test("is printed if a lock is not released", async () => {
    const { cluster, end } = failingAt("locks.release");
    expect(await end(cluster.lock("l").then((lock) => lock.release()))).toBe(true);
    expectWarnings("blocks others until its ttlMs");
  });

  test("is printed by leaders()", async () => {
    const { cluster, clock, end } = unreachable();
    const next = cluster.election("e").leaders()[Symbol.asyncIterator]().next();
    await end(sleep(clock, 40_000));
    await end(Promise.all([cluster.close(), next]));
    expectWarnings("leaders()");
  });
});

describe("a given address", () => {
  test("of another cluster is named, but not an advertised one or that of a recreated cluster", async () => {
    const use = async ({ cluster, end }: ReturnType<typeof scripted>): Promise<void> => {
      for (const _ of [1, 2]) await end(cluster.call("locks.inspect", { lock_name: "l" }));
    };
    await use(scripted({ a: "ok", b: "ok", c: "foreign" }, { followLeaders: true }));
    const recreated = scripted({ a: "ok", b: "ok", c: "ok" }, { onClusterReplaced() {} }, "a:1,b:1,c:1");
    for (const behaviour of ["ok", "wiped", "recreated"] as const) {
      recreated.become(behaviour);
      await use(recreated);
    }
    expectWarnings();
    await use(scripted({ a: "ok", b: "ok", c: "foreign" }, { followLeaders: true }, "a:1,c:1"));
    expectWarnings("http://c:1 belongs to another cluster");
  });

  test("with a bad certificate is named if another one works", async () => {
    const transport: Transport = async (url) => {
      if (url.endsWith(":1")) throw tlsFailure(url, "CERT_HAS_EXPIRED")!;
      const view = { cluster_id: "ours", node_id: "b", members: [], groups: [] };
      return { view, close() {}, send: ({ resolve }) => (queueMicrotask(() => resolve({})), () => {}) };
    };
    await using alone = connect("https://127.0.0.1:1", { transport });
    await alone.status().catch(() => {});
    expectWarnings();
    await using cluster = connect("https://127.0.0.1:1,https://127.0.0.1:2", { transport });
    await cluster.status();
    expectWarnings("certificate has expired");
  });
});

describe("connect", () => {
  test("names an empty token file", () => {
    process.env = { MUFAKAT_URL: "127.0.0.1:1", MUFAKAT_TOKEN_FILE: "/dev/null" };
    readVariables();
    expectWarnings("MUFAKAT_TOKEN_FILE is empty");
  });
});

test.each([
  [{ Vary: "Origin", "Cache-Control": "private" }, 1, []],
  [{ Vary: "*" }, 1, []],
  [{ Vary: "Origin" }, 1, ['"origin"']],
  [{ "Content-Encoding": "br" }, 1, ['"accept-encoding"']],
  [{}, 600_000, ["512 KiB"]],
])("cached() explains a response with %j and %d bytes by %j", async (headers, bytes, parts) => {
  const { cluster, outputs, end } = scripted({ a: "ok", b: "ok", c: "ok" });
  outputs["cache.beginFill"] = { status: "granted", fill_token: "t" };
  const middleware = cached(cluster, { ttlMs: 1_000, waitMs: 60_000, key });
  const app = new Hono().get("/", middleware, (c) => c.text("x".repeat(bytes), 200, headers));
  await end(Promise.resolve(app.request("/")));
  expectWarnings(...parts);
});

test("the last warning says that no more follow", () => {
  for (let count = 0; count < 2 * limits.maxClientWarnings; count++) warnOnce(String(count));
  expect(printed.slice(limits.maxClientWarnings)).toEqual([expect.stringContaining("further warnings")]);
});
