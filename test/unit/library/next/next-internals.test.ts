/** `mufakat/next` with a Next.js that is not as it expects. integration/cache/next.test.ts covers the real one. */
import { afterEach, beforeEach, describe, expect, type Mock, spyOn, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { join } from "node:path";
import { invalidate, withCache } from "../../../../src/library/next/index.ts";
import type * as Internals from "../../../../src/library/next/internals.ts";
import { TESTED_VERSIONS } from "../../../../src/library/next/internals.ts";
import { deps } from "../../../../src/library/next/shared-store.ts";
import { LOCKED_PROJECTS, readJson } from "../../../support/consumer-projects.ts";

const RENDERS = Symbol.for("@next/work-async-storage@16.5.3");
const OLDER_RENDERS = Symbol.for("@next/work-async-storage@16.4.0");
const STORE = Symbol.for("mufakat.nextStore");
const emptyShell = { routeRegex: "^/p/[^/]+$", fallback: null, remainingPrerenderableParams: ["id"] };
const FILES = {
  BUILD_ID: 7,
  "prerender-manifest.json": {
    routes: { "/p/new": { srcRoute: "/p/new" } },
    dynamicRoutes: { "/p/[id]": emptyShell, "/q/[id]": { ...emptyShell, routeRegex: "^/q/", fallback: "/q/[id]" } },
    notFoundRoutes: ["/", "/index/a"],
  },
  "required-server-files.json": { config: { partialPrefetching: true, deploymentId: "blue" } },
  "server/preview-props.json": { previewModeId: "secret" },
};

function context(changed: object = {}): Internals.HandlerContext {
  const files: Record<string, unknown> = { ...FILES, ...changed };
  const readFileSync = (path: string): string => JSON.stringify(files[path.replace("server/../", "")]);
  return { fs: { readFileSync }, serverDistDir: "server", _requestHeaders: {} };
}

function callFunction(render: object, renders: symbol = RENDERS): void {
  Reflect.deleteProperty(globalThis, RENDERS);
  Reflect.set(globalThis, renders, { getStore: () => ({ requestStartTime: 1, ...render }) });
  next.renderOfFunction();
}

let copies = 0;
/** Returns a copy of the module with a state of its own. */
const freshInternals = (): Promise<typeof Internals> =>
  import(`../../../../src/library/next/internals.ts?${++copies}`) as Promise<typeof Internals>;
let next: typeof Internals;
let warn: Mock<typeof console.warn>;
beforeEach(async () => {
  next = await freshInternals();
  warn = spyOn(console, "warn").mockImplementation(() => {});
  Reflect.set(globalThis, RENDERS, new AsyncLocalStorage());
});
afterEach(() => {
  warn.mockRestore();
  for (const symbol of [RENDERS, OLDER_RENDERS, STORE]) Reflect.deleteProperty(globalThis, symbol);
});

test("keys name the build, even if the image optimizer comes first", () => {
  next.checkServer({ serverDistDir: "server", _requestHeaders: {} });
  expect(next.buildIds("IMAGE")).toBeUndefined();
  next.checkServer(context());
  expect(next.buildIds("APP_PAGE")).toEqual(expect.arrayContaining(["7", "blue"]));
  expect(warn).not.toHaveBeenCalled();
});

test("applications with one deploymentId have different keys, which do not show their secrets", async () => {
  const serverFiles = { ...FILES["required-server-files.json"], appDir: "/blog" };
  const keys = [];
  for (const changed of [
    {},
    {},
    { "server/preview-props.json": { previewModeId: "other secret" } },
    { "required-server-files.json": serverFiles },
  ]) {
    const server = await freshInternals();
    server.checkServer(context(changed));
    keys.push(JSON.stringify(server.buildIds("APP_PAGE")));
  }
  expect(keys[0]).toBe(keys[1]!);
  expect(new Set(keys).size).toBe(3);
  expect(keys.join()).not.toContain("secret");
});

test.each<[string, () => unknown]>([
  ["a manifest lacks a field", () => next.checkServer(context({ "server/preview-props.json": {} }))],
  ["its build cannot be read", () => next.checkServer(context({ BUILD_ID: undefined }))],
  ["does not pass the headers", () => next.checkServer({ ...context(), _requestHeaders: undefined })],
  ["has not set __NEXT_DEV_SERVER", () => next.checkServer({ ...context(), dev: true })],
  ["does not tell its requests apart", () => Reflect.deleteProperty(globalThis, RENDERS)],
  ["does not tell which request", () => next.renderOfFunction()],
  [
    "does not tell who asks",
    () => {
      callFunction({});
      next.isNested();
    },
  ],
  ["can lose the tags", () => callFunction({}, OLDER_RENDERS)],
  ["does not let a handler watch", () => next.pathsSharingCall("key")],
  [
    "does not list a running call",
    () => {
      next.checkServer(context());
      const renders = Reflect.get(globalThis, RENDERS) as AsyncLocalStorage<object>;
      renders.run({ requestStartTime: 1 }, () => next.pathsSharingCall("key")!());
    },
  ],
  ["does not keep the tags of a call", () => next.tagsOfCall(Promise.resolve({}))],
  ["does not name its build", () => next.buildIds("APP_PAGE")],
  ["does not list the tags", () => next.tagsOfPage({ kind: "APP_PAGE", headers: {} })],
  ["does not let a handler add a tag", () => next.addTag(Object.freeze([]) as never, "x")],
])('caching is turned off with "%s"', async (cause, breakAssumption) => {
  await breakAssumption();
  next.checkServer(context());
  expect([next.buildIds(), warn.mock.calls]).toEqual([undefined, [[expect.stringContaining(cause)]]]);
});

test.each<[string, () => Promise<unknown>]>([
  ["has failed", () => Promise.reject(new Error("down"))],
  ["a prerender has left out", async () => ({ type: "prerender-dynamic" })],
])("a call that %s has no tags, and leaves caching on", async (_, result) => {
  expect(await next.tagsOfCall(result())).toEqual([]);
  expect(warn).not.toHaveBeenCalled();
});

describe("withCache", () => {
  const original = { ...deps };
  const wrap = (version: string, ...args: unknown[]) => {
    Object.assign(deps, { pathOf: String, nextVersion: () => version });
    return () => (withCache as (...given: unknown[]) => unknown)(...args);
  };
  afterEach(() => void Object.assign(deps, { pathOf: undefined, nextVersion: undefined }, original));

  test.each([{ cacheComponents: true }, { experimental: { useCache: true } }])(
    "refuses %j on a version that loses the tags of functions",
    (config) => {
      expect(wrap("16.5.2", config)).toThrow("16.5.3");
      expect(wrap("16.5.3", config)).not.toThrow();
    },
  );

  test("passes on the options of Next.js, also on its oldest version", () => {
    expect(wrap("16.4.0", { output: "standalone", future: 1 })()).toMatchObject({ output: "standalone", future: 1 });
  });

  test("names the variable for an option of the client, and refuses a second argument", () => {
    expect(wrap("16.5.3", { namespace: "shop" })).toThrow("MUFAKAT_NEXT_NAMESPACE");
    expect(wrap("16.5.3", {}, { namespace: "shop" })).toThrow("MUFAKAT_NEXT_NAMESPACE");
  });
});

test("only a minor version beyond the tested ones gets a warning", () => {
  const [oldest, newest] = ["next-oldest", "next"].map(
    (name) =>
      readJson<{ dependencies: { next: string } }>(join(LOCKED_PROJECTS, name), "package.json").dependencies.next,
  );
  expect(oldest).toStartWith(`${TESTED_VERSIONS.oldest}.`);
  expect(newest).toStartWith(`${TESTED_VERSIONS.newest}.`);
  for (const version of [oldest!, `${newest}9`, "100.0.0-canary.1"]) next.warnIfUntested(version);
  expect(warn.mock.calls).toEqual([[expect.stringContaining("not tested with Next.js 100.0.0")]]);
});

test.each([true, false])("a miss counts as expired only where Next.js needs it (partialPrefetching: %p)", (isOn) => {
  next.checkServer(context({ "required-server-files.json": { config: { partialPrefetching: isOn } } }));
  const expired = (kind: string, ...paths: string[]): string[] =>
    paths.filter((path) => next.mustExpire(`/route-cache/${kind}/abc/$${path}`, kind));
  expect(expired("APP_PAGE", "/p/1", "/p/new", "/q/1", "/index")).toEqual(isOn ? ["/p/1"] : []);
  expect(expired("PAGES", "/index", "/index/index/a", "/a", "/p/1")).toEqual(["/index", "/index/index/a"]);
});

describe("invalidate", () => {
  const calls: string[] = [];
  beforeEach(() => {
    calls.length = 0;
    Reflect.set(globalThis, STORE, { invalidate: async (tags: string[]) => calls.push(tags.join("")) });
  });

  test("sends every tag that it gets", async () => {
    await invalidate("a", ["b"], new Set(["c"]), 7 as never);
    await Promise.all(["d", "e"].map(invalidate));
    expect(calls).toEqual(["abc7", "d", "e"]);
  });

  test.each([
    ["options", { expire: 0 }, "only tags"],
    ["a tag that no entry can have", "x".repeat(257), "256 characters"],
  ])("refuses %s before it sends anything", async (_, argument, cause) => {
    await expect(invalidate("a", argument as never)).rejects.toThrow(cause);
    expect(calls).toEqual([]);
  });

  test("is refused on a server without the handlers", () => {
    Reflect.deleteProperty(globalThis, Symbol.for("mufakat.nextHandler"));
    using _ = spyOn(Reflect.get(globalThis, RENDERS) as AsyncLocalStorage<object>, "getStore").mockReturnValue({
      requestStartTime: 1,
    });
    expect(next.requireHandlers).toThrow("withCache");
    next.checkServer(context());
    expect(next.requireHandlers).not.toThrow();
  });
});
