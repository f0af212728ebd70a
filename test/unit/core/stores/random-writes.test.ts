/** Compares a store with a plain Map, under tiny pages and blocks and frequent snapshots. */
import { expect, test } from "bun:test";
import { limits } from "../../../../src/core/kernel/limits.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import { variedSeeds } from "../../../support/seed.ts";
import { listKeys, remove, set, StoreHarness } from "./store-harness.ts";

const TINY = { ...limits, pageBytes: 1_024, keyBlockBytes: 160, maxStoreStep: 20 };
/** Their UTF-8 order differs from JavaScript's, and the last two share a high surrogate. */
const LETTERS = ["a", "b", "\0", "é", "\ud7ff", "\uffff", "\u{10ffff}", "😀", "😁"];
const byUtf8 = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));

function word(random: Prng, min: number, max: number): string {
  return Array.from({ length: min + random.int(max - min + 1) }, () => LETTERS[random.int(LETTERS.length)]).join("");
}

function listAll(machine: ShardMachine, request: Parameters<typeof listKeys>[1] & object): string[] {
  const { keys, next } = listKeys(machine, request);
  if (next === undefined) return keys;
  return [...keys, ...listAll(machine, { ...request, ...(request.isReverse ? { before: next } : { after: next }) })];
}

test.each(variedSeeds(1, 3))("seed %d: listings, listeners and restored replicas agree with a Map", (seed) => {
  const random = new Prng(seed);
  const shard = new StoreHarness(TINY);
  const model = new Map<string, { value: string; deadlineMs: number }>();
  const copy = new Map<string, string>();
  let position = shard.listen();
  for (let turn = 0; turn < 300; turn++) {
    const isShrinking = turn % 150 >= 100;
    const operations = Array.from({ length: 1 + random.int(12) }, () => {
      const known = isShrinking ? [...model.keys()][random.int(model.size || 1)] : undefined;
      const key = known ?? word(random, 1, 4) + (random.int(20) === 0 ? "x".repeat(200) : "");
      if (isShrinking || random.int(8) === 0) return (model.delete(key), remove(key));
      const value = String(turn).repeat(random.int(30) === 0 ? 17_000 : 1);
      const ttlMs = random.int(4) === 0 ? 1 + random.int(300) : 0;
      model.set(key, { value, deadlineMs: ttlMs === 0 ? Infinity : shard.nowMs + ttlMs });
      return set(key, value, { ttlMs });
    });
    shard.commit(...operations);
    shard.pass(random.int(10));
    for (const [key, { deadlineMs }] of model) if (deadlineMs <= shard.nowMs) model.delete(key);

    const [prefix, after] = [word(random, 0, 1), word(random, 0, 2)];
    const before = random.int(2) === 0 ? word(random, 0, 2) : undefined;
    const isReverse = random.int(2) === 0;
    const wanted = [...model.keys()]
      .filter(
        (key) => key.startsWith(prefix) && byUtf8(key, after) > 0 && (before === undefined || byUtf8(key, before) < 0),
      )
      .sort(byUtf8);
    const listed = listAll(shard.machine, { prefix, after, before, isReverse, limit: 1 + random.int(50) });
    expect(isReverse ? listed.reverse() : listed).toEqual(wanted);

    const { changes, next } = shard.changes(position);
    for (const { key, value } of changes) {
      if (value === undefined) copy.delete(key);
      else copy.set(key, value);
    }
    position = next;
  }
  const values = new Map([...model].map(([key, { value }]) => [key, value]));
  expect(copy).toEqual(values);
  expect(new Map([...model.keys()].map((key) => [key, shard.read(key).value]))).toEqual(values);

  const replica = new StoreHarness(TINY);
  replica.machine = new ShardMachine(TINY);
  for (const entry of shard.log) {
    replica.machine.apply(entry, () => {});
    if (entry.index % 40 === 0) replica.machine = replica.restored();
  }
  expect(replica.machine.digest()).toBe(shard.machine.digest());

  for (const key of model.keys()) shard.commit(remove(key));
  expect(shard.machine.stores.rows.rows).toBe(0);
});

test("deleting most keys leaves few blocks", () => {
  const shard = new StoreHarness(TINY);
  const keys = Array.from({ length: 1_000 }, (_, at) => `k${1_000 + at}`);
  for (const key of keys) shard.commit(set(key, "1"));
  for (const [at, key] of keys.entries()) if (at % 8 > 0) shard.commit(remove(key));
  expect(shard.machine.stores.tables.blocks.size).toBeLessThan(30);
});
