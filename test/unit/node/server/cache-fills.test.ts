import { describe, expect, test } from "bun:test";
import { type CachedValue, CacheError } from "../../../../src/node/engine/cache/cache-backend.ts";
import type { CacheStore, StoredValue } from "../../../../src/node/engine/cache/cache-store.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { cacheBacking } from "../../../../src/node/server/features/cache/backing.ts";
import { CacheApi, type CacheApiDependencies } from "../../../../src/node/server/features/cache/cache-api.ts";
import { randomId } from "../../../../src/node/server/plumbing/base/random-id.ts";
import { CacheHosts } from "../../../support/cache/cache-hosts.ts";

const LEASE_MS = 60_000;
const request = { newToken: randomId, leaseMs: LEASE_MS, waitMs: 0 };
const json = (value: number): CachedValue => ({ body: Buffer.from(String(value)), contentType: "application/json" });

/** Three nodes that run the real coherence protocol. */
function start(options: ConstructorParameters<typeof CacheHosts>[1] = {}, apiOptions?: CacheApiDependencies) {
  const hosts = new CacheHosts(3, options);
  const nodes = hosts.caches.map((cache) => new CacheApi(cache, undefined, apiOptions));
  const on = <Result>(node: number, work: (api: CacheApi) => Result | Promise<Result>) =>
    hosts.answer(work(nodes[node]!));
  const begin = (node: number) => on(node, ({ fills }) => fills.begin("k", request));
  const grant = async (node: number): Promise<string> => {
    const begun = await begin(node);
    if (begun.type !== "granted") throw new Error(`expected a token, got ${begun.type}`);
    return begun.token;
  };
  const fill = async (node: number, token: string) =>
    (await on(node, ({ fills }) => fills.complete("k", token, json(1), undefined))) !== undefined;
  return { hosts, nodes, on, begin, grant, fill };
}

function mapStore(values: Map<string, StoredValue>): CacheStore {
  return {
    servedBy: "store",
    load: async (key) => values.get(key),
    save: async (key, value, version) => {
      if (value === undefined) values.delete(key);
      else values.set(key, { value, version, expiresInMs: undefined });
      return "saved";
    },
  };
}

describe("a fill token", () => {
  test("goes to one of many concurrent requests, and works once through any node", async () => {
    const { hosts, nodes, begin, fill } = start();
    const all = await hosts.answer(Promise.all([...nodes, ...nodes].map(({ fills }) => fills.begin("k", request))));
    const tokens = all.flatMap((begun) => (begun.type === "granted" ? [begun.token] : []));
    expect(tokens).toHaveLength(1);
    expect([await fill(2, "another"), await fill(2, tokens[0]!), await fill(1, tokens[0]!)]).toEqual([
      false,
      true,
      false,
    ]);
    expect((await begin(0)).type).toBe("found");
  });

  test("stays void after a delete, even when the next fill has begun", async () => {
    const { on, grant, fill } = start();
    const first = await grant(0);
    await on(1, ({ backend }) => backend.remove("k"));
    const second = await grant(2);
    expect(await on(0, ({ fills }) => fills.extend("k", first, LEASE_MS))).toBe(false);
    expect(await on(0, ({ fills }) => fills.cancel("k", first))).toBe(false);
    expect([await fill(0, first), await fill(0, second)]).toEqual([false, true]);
  });

  test("expires unless it is extended", async () => {
    const { hosts, on, begin, grant, fill } = start();
    const token = await grant(0);
    for (const node of [0, 1, 2]) {
      expect(await on(node, ({ fills }) => fills.extend("k", token, 1_000))).toBe(true);
      hosts.pass(600);
    }
    expect((await begin(1)).type).toBe("loading");
    hosts.pass(600);
    expect(await fill(0, token)).toBe(false);
    expect((await begin(1)).type).toBe("granted");
  });

  test("survives an extension that races with its use", async () => {
    const { nodes, grant, fill } = start();
    const token = await grant(0);
    const extended = nodes[0]!.fills.extend("k", token, LEASE_MS);
    expect([await fill(0, token), await extended]).toEqual([true, true]);
  });

  test("is returned if its client disconnects before the grant", async () => {
    const { on, begin } = start();
    const client = new AbortController();
    const newToken = () => (client.abort(), randomId());
    await on(0, ({ fills }) => fills.begin("k", { ...request, newToken, signal: client.signal }));
    expect((await begin(1)).type).toBe("granted");
  });

  test("is refused if the cache has a read-only origin", async () => {
    const { begin } = start({ origin: { servedBy: "origin", load: async () => undefined } }, { isReadOnly: true });
    expect(await begin(0).catch((error: unknown) => error)).toMatchObject({ code: "read_only_origin" });
  });
});

test("a hit that turns out as a miss never lowers the counter", async () => {
  const { nodes, on } = start();
  const { backend } = nodes[0]!;
  const key = "pages:~key:k";
  const { version } = await on(0, () => backend.write(key, json(1)));
  backend.peek(key);
  expect(backend.statistics()).toMatchObject({ hits: 1, misses: 0 });
  await on(0, () => backend.remove(key, { condition: { version } }));
  expect(backend.statistics()).toMatchObject({ hits: 1, misses: 1 });
  await on(0, () => backend.write(key, json(2)));
  for (let n = 0; n < 2; n++) backend.peek(key);
  expect(backend.statistics()).toMatchObject({ hits: 2, misses: 1 });
});

describe.each([0, 1, 2])("during a fill, node %d", (node) => {
  test("reports and counts a miss", async () => {
    const { nodes, on, grant } = start();
    await grant(0);
    const { backend } = nodes[node]!;
    const before = backend.statistics().misses;
    for (let read = 0; read < 2; read++) expect(await on(node, () => backend.read("k"))).toBe("absent");
    expect(backend.peek("k")).toBeUndefined();
    expect(await backend.invalidate("k")).toBe(false);
    expect(backend.statistics()).toMatchObject({ hits: 0, misses: before + 2 });
  });

  test("treats the key as absent in deletes and conditions", async () => {
    const { on, grant, fill } = start();
    for (const condition of [undefined, "none"] as const) {
      await grant(0);
      expect(await on(node, ({ backend }) => backend.remove("k", { condition }))).toBe(false);
    }
    const token = await grant(0);
    const wrong = on(node, ({ backend }) => backend.write("k", json(2), { condition: { version: "0" } }));
    expect(await wrong.catch((error: unknown) => error)).toMatchObject({
      code: "version_mismatch",
      current: undefined,
    });
    await on(node, ({ backend }) => backend.write("k", json(2), { condition: "none" }));
    expect(await fill(0, token)).toBe(false);
  });

  test("writes only the loaded value to the store", async () => {
    const values = new Map<string, StoredValue>();
    const { on, grant, fill } = start({ backing: cacheBacking(mapStore(values)) });
    const token = await grant(0);
    await on(node, ({ fills }) => fills.extend("k", token, LEASE_MS));
    expect(values.size).toBe(0);
    expect(await fill(node, token)).toBe(true);
    expect(values.get("k")?.value).toEqual(json(1));
  });
});

test("no fill succeeds after a later change, under concurrency, evictions and partitions", async () => {
  const seen = { stored: 0, refused: 0 };
  for (let seed = 1; seed <= 40; seed++) {
    const random = new Prng(seed);
    const backing = seed % 2 === 0 ? cacheBacking(mapStore(new Map())) : undefined;
    const { hosts, nodes } = start({ backing, bounds: { maxEntries: 4, maxBytes: 100_000 } });
    const tokens: string[] = [];
    /** The first `voided` tokens were granted before the start of a change that has completed. */
    let voided = 0;
    const act = async ({ backend, fills }: CacheApi, choice: number): Promise<void> => {
      const granted = tokens.length;
      const place = granted - 1 - random.int(2);
      const token = tokens[place] ?? "none";
      if (choice < 3) {
        const begun = await fills.begin("k", request);
        if (begun.type === "granted") tokens.push(begun.token);
      } else if (choice < 6) {
        const isVoid = place < voided;
        const written = await fills.complete("k", token, json(1), undefined);
        if (isVoid) expect(written, `seed ${seed}`).toBeUndefined();
        seen[written === undefined ? "refused" : "stored"]++;
      } else if (choice < 9) {
        await (choice === 6 ? backend.write("k", json(2)) : backend.remove("k"));
        voided = Math.max(voided, granted);
      } else if (choice === 9) await fills.extend("k", token, LEASE_MS);
      else await backend.write(`other${random.int(20)}`, json(3));
    };
    for (let round = 0; round < 60; round++) {
      if (round % 20 === 10) hosts.silent.add(2 + random.int(2));
      const acts = [0, 1].map(() => act(nodes[random.int(3)]!, random.int(12)));
      for (const end of await hosts.answer(Promise.allSettled(acts))) {
        if (end.status === "rejected" && !(end.reason instanceof CacheError)) throw end.reason;
      }
      hosts.silent.clear();
    }
  }
  expect(seen.stored).toBeGreaterThan(30);
  expect(seen.refused).toBeGreaterThan(30);
});
