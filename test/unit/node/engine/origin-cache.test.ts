import { describe, expect, test } from "bun:test";
import { type CacheMiss, CacheError, type CacheHit } from "../../../../src/node/engine/cache/cache-backend.ts";
import {
  type CacheStore,
  type NoValue,
  RefusedError,
  type StoredValue,
} from "../../../../src/node/engine/cache/cache-store.ts";
import { CacheHosts } from "../../../support/cache/cache-hosts.ts";

type Reply = StoredValue | NoValue | undefined | Error;

const FAILED = new CacheError("store_unavailable");

function value(text: string, expiresInMs: number | undefined, staleMs = 0): StoredValue {
  const body = new TextEncoder().encode(text);
  return { value: { body, contentType: "application/json" }, version: undefined, expiresInMs, staleMs };
}

/** Three nodes in front of a scripted origin. */
class Nodes {
  reply: Reply;
  asked = 0;
  readonly hosts: CacheHosts;

  constructor(reply: Reply) {
    this.reply = reply;
    const origin: CacheStore = {
      servedBy: "origin",
      load: async () => {
        this.asked++;
        if (this.reply instanceof Error) throw this.reply;
        return this.reply;
      },
    };
    this.hosts = new CacheHosts(3, { origin });
  }

  /** Reads through one node, from its local line if possible. */
  async read(node = 1, key = "x"): Promise<string> {
    const cache = this.hosts.caches[node - 1]!;
    const found = cache.peek(key) ?? (await this.hosts.answer(cache.read(key)).catch((error: Error) => error));
    return found instanceof Error ? (found as CacheError).code : textOf(found);
  }

  /** Counts the origin requests caused by `reads` reads on `node`. */
  async asks(reads: number, node = 1): Promise<number> {
    const before = this.asked;
    for (let i = 0; i < reads; i++) await this.read(node);
    return this.asked - before;
  }

  async remove(node: number): Promise<boolean> {
    return this.hosts.answer(this.hosts.caches[node - 1]!.remove("x"));
  }
}

function textOf(found: CacheHit | CacheMiss): string {
  if (typeof found === "string") return found;
  const { contentType, body } = found.value;
  expect(contentType).toBe("application/json");
  return `${new TextDecoder().decode(body)} for ${found.expiresInMs ?? "any"} ms`;
}

describe("a value from an origin", () => {
  test("is served until it expires, and then fetched again", async () => {
    const nodes = new Nodes(value("1", 1_000));
    expect(await nodes.read()).toMatch(/^1 for \d+ ms$/);
    expect(await nodes.asks(5)).toBe(0);
    nodes.reply = value("2", undefined);
    nodes.hosts.pass(1_000);
    expect(await nodes.read(2)).toBe("2 for any ms");
    nodes.hosts.pass(1e6);
    expect(await nodes.asks(5)).toBe(0);
  });

  test("is not reused if it is uncacheable", async () => {
    const nodes = new Nodes(value("1", 0));
    expect(await nodes.asks(5)).toBe(5);
    expect(await nodes.asks(5, 2)).toBe(5);
    expect(nodes.hosts.caches.map((cache) => cache.statistics().entries)).toEqual([0, 0, 0]);
  });

  test("cannot be written", async () => {
    const nodes = new Nodes(value("1", undefined));
    const change = nodes.hosts.caches[0]!.write("x", value("2", undefined).value);
    expect(await Promise.resolve(change).catch(({ code }: CacheError) => code)).toBe("read_only_origin");
  });
});

describe("a value that may be served stale while the origin fails", () => {
  async function expired(): Promise<Nodes> {
    const nodes = new Nodes(value("1", 1_000, 10_000));
    for (const node of [1, 2]) expect(await nodes.read(node)).toMatch(/^1 for [1-9]\d* ms$/);
    nodes.hosts.pass(1_000);
    return nodes;
  }

  test("is served for the stale period and no longer", async () => {
    const nodes = await expired();
    nodes.reply = FAILED;
    for (const node of [1, 2, 3]) expect(await nodes.read(node)).toBe("1 for 0 ms");
    nodes.hosts.pass(9_000);
    expect(await nodes.read()).toBe("1 for 0 ms");
    nodes.hosts.pass(1_000);
    for (const node of [1, 2, 3]) expect(await nodes.read(node)).toBe("store_unavailable");
  });

  test("is replaced on all nodes after one request to the origin", async () => {
    const nodes = await expired();
    nodes.reply = value("2", 1_000, 10_000);
    const before = nodes.asked;
    for (const node of [1, 2, 3]) expect(await nodes.read(node)).toMatch(/^2 for [1-9]\d* ms$/);
    expect(nodes.asked).toBe(before + 1);
  });

  test("is served without waiting for an origin that just failed, and replaced once it recovers", async () => {
    const nodes = await expired();
    nodes.reply = FAILED;
    expect(await nodes.asks(10)).toBe(1);
    nodes.reply = value("2", undefined);
    expect(await nodes.asks(10)).toBe(0);
    nodes.hosts.pass(1_000);
    // This read starts the refresh but does not wait for it.
    expect(await nodes.read()).toBe("1 for 0 ms");
    await nodes.hosts.answer(Bun.sleep(0));
    expect(await nodes.read()).toBe("2 for any ms");
  });

  test("is gone after a delete on any node", async () => {
    const nodes = await expired();
    nodes.reply = FAILED;
    expect(await nodes.read()).toBe("1 for 0 ms");
    expect(await nodes.remove(3)).toBe(true);
    for (const node of [1, 2, 3]) expect(await nodes.read(node)).toBe("store_unavailable");
  });

  test("is not served if the origin reports it missing or refuses it", async () => {
    for (const [reply, expected] of [
      [undefined, "absent"],
      [new RefusedError("answered 403"), "store_unavailable"],
    ] as const) {
      const nodes = await expired();
      nodes.reply = reply;
      for (const node of [1, 2, 3]) expect(await nodes.read(node)).toBe(expected);
      nodes.reply = FAILED;
      expect(await nodes.read()).toBe("store_unavailable");
    }
  });

  test("is dropped if a later reply is uncacheable", async () => {
    const nodes = await expired();
    nodes.reply = value("2", 0);
    expect(await nodes.read()).toBe("2 for 0 ms");
    nodes.reply = FAILED;
    expect(await nodes.read()).toBe("store_unavailable");
  });
});

describe("an origin that has no value", () => {
  test("is asked each time", async () => {
    expect(await new Nodes(undefined).asks(3)).toBe(3);
  });

  test("is asked once while the miss is cached, unless the key is deleted", async () => {
    const nodes = new Nodes({ absentMs: 1_000 });
    for (const node of [1, 2, 3, 1]) expect(await nodes.read(node)).toBe("absent");
    expect(nodes.asked).toBe(1);
    nodes.reply = value("1", undefined);
    expect(await nodes.remove(1)).toBe(false);
    expect(await nodes.read(2)).toBe("1 for any ms");
    const others = new Nodes({ absentMs: 1_000 });
    await others.read();
    others.reply = value("1", undefined);
    others.hosts.pass(1_000);
    expect(await others.read()).toBe("1 for any ms");
  });
});
