import { bench, do_not_optimize, run, summary } from "mitata";
import type { Copy } from "../../src/core/cache/line.ts";
import { Lines } from "../../src/core/cache/lines.ts";
import { CacheHost, homeRing } from "../../src/node/engine/cache/cache-host.ts";
import { EngineCache } from "../../src/node/engine/cache/engine-cache.ts";
import { systemClock } from "../../src/node/io/clocks.ts";
import { changedRoster, emptyRoster } from "../../src/core/control/roster.ts";
import { CacheCluster } from "../../test/support/cache/cache-cluster.ts";

const value = { body: new Uint8Array(100), contentType: "application/json" };
const copy: Copy = { value, version: "111111", expiresAtMs: Number.POSITIVE_INFINITY };
/** `count` must be a power of two, so that a mask can wrap the index. */
const keysOf = (count: number): string[] => Array.from({ length: count }, (_, i) => `item:${(i * 7_919) % count}`);

/** A single-member cache whose lease outlasts the benchmark. */
function loneNode(maxEntries: number): EngineCache {
  const bounds = { maxEntries, maxBytes: 1e9 };
  const raft = {
    role: "leader",
    term: 1,
    established: true,
    leader: 1,
    configuration: { voters: [1], learners: [] },
  } as const;
  const log = { lastIndex: 0, appliedIndex: 0 };
  let roster = emptyRoster;
  const random = { identity: () => 7 };
  const host = new CacheHost(
    {
      bounds,
      clock: systemClock,
      random,
      leaseMs: 1e9,
      roster: () => roster,
      group: {
        raft: { ...raft, log, propose: () => "accepted" },
        machine: { featureLevel: 99 },
        readBarrier: (_nowMs, done) => done(0),
      },
    },
    { self: 1, wakeComponents: () => {}, send: () => {}, isConnected: () => true, peers: () => [] },
  );
  roster = changedRoster(roster, [{ type: "join", node: 1, identity: 7 }]);
  host.rosterChanged(roster);
  host.turn();
  host.tick();
  return new EngineCache(host, bounds);
}

for (const count of [1_024, 131_072]) {
  const keys = keysOf(count);
  summary(() => {
    const map = new Map(keys.map((key) => [key, copy]));
    let at = 0;
    bench(`Map.get and a clock, ${count} keys`, () => {
      at = (at + 1) & (count - 1);
      do_not_optimize(map.get(keys[at]!));
      do_not_optimize(systemClock.wallMs());
    });
    const cache = loneNode(2 * count);
    for (const key of keys) void cache.write(key, value);
    if (cache.peek(keys[0]!) === undefined) throw new Error("the cache is not serving");
    bench(`a local hit, ${count} keys`, () => {
      at = (at + 1) & (count - 1);
      return cache.peek(keys[at]!);
    });
  });
}

summary(() => {
  const keys = keysOf(65_536);
  const lines = new Lines({ maxEntries: 60_000, maxBytes: 1e9 });
  let at = 0;
  bench("insert into a full cache, with eviction", () => {
    at = (at + 1) & 65_535;
    const key = keys[at]!;
    let line = lines.get(key);
    if (line === undefined) lines.add((line = lines.blank(key, 1)));
    lines.put(line, copy);
    lines.enter(line, "S");
    while (lines.isNearlyFull) {
      const coldest = lines.coldest(() => true)!;
      lines.empty(coldest);
      lines.enter(coldest, "I");
      lines.remove(coldest);
    }
  });
  const cache = loneNode(1_000);
  bench("write by the owner", () => cache.write("item:1", value));
  const place = homeRing();
  const nodes = [1, 2, 3];
  bench("find the home of a key", () => place(keys[(at = (at + 1) & 65_535)]!, nodes));
});

summary(() => {
  const cluster = new CacheCluster(3);
  bench("write to a line with two sharers, which then read it: all three nodes", () => {
    cluster.messages.length = 0;
    cluster.write(1, "2k", "a");
    cluster.read(2, "2k");
    cluster.read(3, "2k");
  });
});

await run();
