/** `mufakat/next` with a Next.js that is not as it expects. integration/cache/next.test.ts covers the real one. */
import { afterEach, beforeEach, expect, type Mock, spyOn, test } from "bun:test";
import { AsyncLocalStorage } from "node:async_hooks";
import { join } from "node:path";
import { invalidate } from "../../../../src/library/next/index.ts";
import type * as Internals from "../../../../src/library/next/internals.ts";
import { TESTED_VERSIONS } from "../../../../src/library/next/internals.ts";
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
let next: typeof Internals;
let warn: Mock<typeof console.warn>;
beforeEach(async () => {
  // Each test gets its own copy of the module's state.
  next = (await import(`../../../../src/library/next/internals.ts?${++copies}`)) as typeof Internals;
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
  expect([next.buildIds("APP_PAGE"), warn.mock.calls]).toEqual([["7", "blue"], []]);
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

test("a version that loses the tags of functions gets one warning when a function runs, and still caches", () => {
  const render = { buildId: "7" };
  callFunction(render, OLDER_RENDERS);
  callFunction(render, OLDER_RENDERS);
  expect([next.buildIds()?.[0], warn.mock.calls]).toEqual(["7", [[expect.stringContaining("16.4.0 can lose")]]]);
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

test("every tag that invalidate gets counts, and other arguments get a warning", async () => {
  const calls: string[] = [];
  Reflect.set(globalThis, STORE, { invalidate: async (tags: string[]) => calls.push(tags.join("")) });
  await invalidate("a", ["b"], new Set(["c"]), 7 as never);
  await Promise.all(["d", "e"].map(invalidate));
  expect(warn).not.toHaveBeenCalled();
  await invalidate("f", { expire: 0 } as never, "g");
  expect([calls, warn.mock.calls]).toEqual([["abc7", "d", "e", "fg"], [[expect.stringContaining("only tags")]]]);
});

test("invalidate warns of a server without the handlers, and of a tag that no entry can have", async () => {
  Reflect.set(globalThis, RENDERS, { getStore: () => ({ requestStartTime: 1 }) });
  Reflect.deleteProperty(globalThis, Symbol.for("mufakat.nextHandler"));
  expect(next.usesOwnCache()).toBe(true);
  next.checkServer(context());
  expect(next.usesOwnCache()).toBe(false);
  Reflect.set(globalThis, STORE, { invalidate: async () => {} });
  await invalidate("x".repeat(257));
  expect(warn.mock.calls.join()).toContain("more than 256 characters");
});

test("an older Next.js gets a warning at the start if a route has an empty shell", () => {
  Reflect.deleteProperty(globalThis, RENDERS);
  Reflect.set(globalThis, OLDER_RENDERS, new AsyncLocalStorage());
  next.checkServer(context());
  expect(warn.mock.calls.join()).toContain("answers 500");
});
