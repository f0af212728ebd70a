/** How long loads hold their keys and entries last, on the in-memory cluster's clock. */
import { afterEach, beforeEach, describe, expect, type Mock, spyOn, test } from "bun:test";
import { forgetWarnings } from "../../../../src/library/client/warnings.ts";
import { type MemoryCluster, memoryCluster } from "../../../../src/testing/index.ts";

const DAY_MS = 86_400_000;
let cluster: MemoryCluster;
let warn: Mock<typeof console.warn>;
beforeEach(() => {
  forgetWarnings();
  warn = spyOn(console, "warn").mockImplementation(() => {});
  cluster = memoryCluster();
});
afterEach(() => (warn.mockRestore(), cluster.close()));

describe("a slow loader", () => {
  async function loadFor(ms: number) {
    const [started, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<string>()];
    const result = cluster.cache("k").getOrLoad(() => (started.resolve(), ended.promise));
    await started.promise;
    // A longer step would skip the extensions of the fill token.
    for (let left = ms; left > 0; left -= 1_000) await cluster.advance(1_000);
    return () => (ended.resolve("slow"), result);
  }

  test("gives its key up after ten minutes, and its caller still gets the value", async () => {
    const end = await loadFor(605_000);
    expect(await cluster.cache("k").getOrLoad(() => "next", { waitMs: 0 })).toBe("next");
    expect(await end()).toBe("slow");
    expect(await cluster.cache("k").get()).toBe("next");
    expect(warn.mock.calls.join()).toContain("not stored");
  });

  test("stores its value after a minute and a half", async () => {
    const end = await loadFor(90_000);
    await end();
    expect(await cluster.cache("k").get()).toBe("slow");
  });
});

describe("an entry with tags", () => {
  test.each([30, 365])("lasts for its TTL of %d days", async (days) => {
    const pages = cluster.cacheNamespace("pages");
    const ttlMs = days * DAY_MS;
    await pages.invalidate("invalidated");
    await pages.set("short", 0, { tags: "shared" });
    await pages.set("set", 1, { ttlMs, tags: ["new", "shared", "invalidated"] });
    await pages.getOrLoad("loaded", (_, addTags) => (addTags("added"), 2), { ttlMs, tags: "given" });
    await pages.set("short", 0, { tags: "shared" });
    await cluster.advance(ttlMs - 60_000);
    expect([await pages.get("set"), await pages.get("loaded")]).toEqual([1, 2]);
    await pages.invalidate("added");
    expect(await pages.get("loaded")).toBeUndefined();
  });

  test.each([
    ["late", undefined],
    ["known", 1],
  ])("after the tag %p was added too late, is %p", async (tag, expected) => {
    const pages = cluster.cacheNamespace("pages");
    let addLater = (_tag: string): void => {};
    await pages.getOrLoad("k", (_, addTags) => ((addLater = addTags), 1), { tags: "known" });
    addLater(tag);
    await cluster.advance(1);
    expect(await pages.get("k")).toBe(expected);
  });
});
