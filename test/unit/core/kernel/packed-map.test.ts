import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { PackedMap } from "../../../../src/core/cache/packed-map.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { variedSeed } from "../../../support/seed.ts";

const utf8 = new TextEncoder();

function valueOf(map: PackedMap, key: string): string | undefined {
  const place = map.find(key);
  if (place === 0) return undefined;
  const reader = map.readerAt(place);
  return new TextDecoder().decode(reader.raw(reader.remaining));
}

/** Replaces any existing value, like `Map.set`. */
function set(map: PackedMap, key: string, value: Uint8Array): void {
  remove(map, key);
  map.add(key, value);
}

function remove(map: PackedMap, key: string): void {
  const place = map.find(key);
  if (place !== 0) map.remove(place);
}

describe("PackedMap", () => {
  test("matches a Map under random changes with keys and values of any size", async () => {
    const key = fc.oneof(fc.nat(40).map(String), fc.constantFrom("é", "Ã©", "中文", "😀", "a".repeat(512)));
    const step = fc.record({ key, size: fc.oneof(fc.constant(-1), fc.nat(100), fc.nat(50_000)) });
    await fc.assert(
      fc.property(fc.array(step, { maxLength: 200, size: "max" }), (steps) => {
        const map = new PackedMap();
        const model = new Map<string, string>();
        for (const [i, { key: name, size }] of steps.entries()) {
          expect(valueOf(map, name)).toBe(model.get(name));
          if (size < 0) {
            remove(map, name);
            model.delete(name);
            continue;
          }
          const value = `${i} ${"x".repeat(size)}`;
          set(map, name, utf8.encode(value));
          model.set(name, value);
        }
        expect(map.size).toBe(model.size);
        for (const [name, value] of model) expect(valueOf(map, name)).toBe(value);
        expect([...map.newest()].map((place) => map.keyAt(place)).sort()).toEqual([...model.keys()].sort());
      }),
    );
  });

  test("wastes at most a sixth of its memory for any mix of sizes", () => {
    const map = new PackedMap();
    const random = new Prng(1);
    const sizes = new Map<string, number>();
    // Change the size between phases, so new values do not fit the holes left by old ones.
    for (const size of [100, 1_000, 20_000, 300]) {
      for (let i = 0; i < 6_000; i++) {
        const key = `k${random.int(3_000)}`;
        const value = new Uint8Array(size + random.int(size));
        set(map, key, value);
        sizes.set(key, value.length);
      }
      const stored = [...sizes.values()].reduce((sum, each) => sum + each, 0);
      expect(map.bytes).toBeLessThan(1.22 * (stored + 40 * sizes.size) + 300_000);
    }
  });

  test("shrinks when it is emptied", () => {
    const map = new PackedMap();
    for (let i = 0; i < 5_000; i++) map.add(String(i), new Uint8Array(500));
    expect(map.bytes).toBeGreaterThan(2_500_000);
    for (let i = 0; i < 5_000; i++) remove(map, String(i));
    expect(map.size).toBe(0);
    expect(map.bytes).toBeLessThan(300_000);
  });

  test("frees memory without waiting for the garbage collector", () => {
    const map = new PackedMap();
    for (let i = 0; i < 1_000; i++) map.add(String(i), new Uint8Array(1_000));
    const reader = map.readerAt(map.find("0"));
    const view = reader.raw(reader.remaining);
    expect(view).toHaveLength(1_000);
    for (let i = 0; i < 1_000; i++) remove(map, String(i));
    expect(view).toHaveLength(0);
  });

  test("tracks the oldest entry and updates tags in place", () => {
    const map = new PackedMap();
    for (const key of ["a", "b", "c"]) map.add(key, utf8.encode(key.repeat(10)));
    map.setTag(map.find("a"), 2 ** 32 - 1);
    expect([map.keyAt(map.oldest()), map.tagAt(map.oldest())]).toEqual(["a", 2 ** 32 - 1]);
    map.renew(map.oldest(), 7);
    expect([map.keyAt(map.oldest()), map.tagAt(map.oldest())]).toEqual(["b", 0]);
    expect([...map.newest()].map((place) => map.keyAt(place))).toEqual(["a", "c", "b"]);
    expect([map.tagAt(map.find("a")), valueOf(map, "a")]).toEqual([7, "a".repeat(10)]);
    for (const key of ["b", "c", "a"]) map.remove(map.find(key));
    expect(map.oldest()).toBe(0);
  });

  test("visits every surviving entry in an incremental scan", () => {
    const map = new PackedMap();
    const random = new Prng(variedSeed(7));
    for (let i = 0; i < 2_000; i++) map.add(`stays-${i}`, new Uint8Array(random.int(300)));
    for (let i = 0; i < 2_000; i++) map.add(`goes-${i}`, new Uint8Array(random.int(300)));
    const seen = new Set<string>();
    const position = { age: 0, offset: 0 };
    for (let round = 0; ; round++) {
      const places = map.following(position, 50);
      if (places.length === 0) break;
      for (const place of places) seen.add(map.keyAt(place));
      for (let i = 0; i < 40; i++) remove(map, `goes-${random.int(2_000)}`);
      if (round > 50) continue;
      // A large value gets its own segment, while small ones still go to the previous head.
      set(map, `comes-${round}`, new Uint8Array(40_000));
      for (let i = 0; i < 5; i++) set(map, `stays-${random.int(2_000)}`, new Uint8Array(random.int(300)));
    }
    expect([...seen].filter((key) => key.startsWith("stays-"))).toHaveLength(2_000);
  });
});
