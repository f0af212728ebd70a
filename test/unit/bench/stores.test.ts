import { describe, expect, test } from "bun:test";
import { type Order, structuredBody } from "../../../bench/load/clients/body.ts";
import { firstWrite, keyNumberOf, RandomWrites } from "../../../bench/load/drivers/store-keys.ts";
import { pageOf } from "../../../bench/load/report/comparison.ts";
import { withMeasured } from "../../../bench/load/report/files.ts";
import { outcomesOf, outcomesText } from "../../../bench/load/report/targets.ts";
import type { Result } from "../../../bench/load/rounds/rounds.ts";
import { peer, type Unit } from "../../../bench/load/rounds/workload.ts";
import { readPage } from "../../support/docs/manual.ts";

describe("random writes", () => {
  const space = { prefix: "100/", keys: 1_000, data: structuredBody(100) };
  const callers = 64;
  const random = new RandomWrites(space, callers);
  const writes = Array.from({ length: 100 * callers }, (_, at) => random.several(at % callers, 3));

  test("keep the size of their values", () => {
    const sizes = writes.flat().map(({ value }) => Buffer.byteLength(JSON.stringify(value)));
    expect(new Set(sizes)).toEqual(new Set([100]));
  });

  test("overwrite only keys that the fill has written", () => {
    const filled = new Set(Array.from({ length: space.keys }, (_, number) => firstWrite(space, number).key));
    expect(writes.flat().filter(({ key }) => !filled.has(key))).toEqual([]);
  });

  test("never give two callers the same key", () => {
    const foreign = writes.filter((own, at) => own.some(({ value }) => keyNumberOf(value)! % callers !== at % callers));
    expect(foreign).toEqual([]);
  });

  test("name each key once in a transaction", () => {
    expect(writes.filter((own) => new Set(own.map(({ key }) => key)).size < 3)).toEqual([]);
  });

  test("pass their check if the store has kept them", async () => {
    const store = new Map(writes.flat().map(({ key, value }) => [key, value]));
    await expect(random.verify(async ({ key }) => store.get(key))).resolves.toBeUndefined();
  });

  test("fail their check if the store still has the fill's values", async () => {
    const original = (value: Order): Order => firstWrite(space, keyNumberOf(value)!).value;
    await expect(random.verify(async ({ value }) => original(value))).rejects.toThrow("does not hold its last write");
  });
});

describe("a target", () => {
  const result = (name: string, ...values: number[]): Result => ({
    contender: peer(name, async () => ({ value: 1 }), { needs: [] }),
    turns: values.map((value) => ({ value, cpuSeconds: 0, residentMiB: 0 })),
  });
  const [own, etcd, nats] = [result("mufakat", 600, 1_200), result("etcd", 100, 200), result("NATS", 300, 600)];
  function line(unit: Unit, ratio: number, results: Result[]): string | undefined {
    const targets = [{ contender: "mufakat", against: ["etcd", "NATS"], ratio }];
    const outcomes = outcomesOf({ name: "writes", title: "writes", unit, contenders: [], targets }, results);
    return outcomesText(outcomes)[0]?.split("\n").at(-1);
  }

  test("of a rate is compared with the fastest rival", () => {
    expect(line("/s", 3, [own, etcd, nats])).toEndWith("| NATS | 2.00× (2.00–2.00) | at least 3× | missed |");
  });

  test("of a time is compared with the rival that takes the least", () => {
    expect(line("ms", 3, [own, etcd, nats])).toEndWith("| etcd | 6.00× (6.00–6.00) | at most 3× | missed |");
  });

  test.each([
    ["/s", 2],
    ["ms", 6],
  ] as const)("in %s is met by its own ratio", (unit, ratio) => {
    expect(line(unit, ratio, [own, etcd, nats])).toEndWith("| met |");
  });

  test("is not judged while a rival is skipped", () => {
    expect(line("/s", 3, [own, etcd])).toEndWith("| not measured |");
  });

  test("is not judged after a rival has failed", () => {
    expect(line("/s", 3, [own, etcd, { ...nats, failure: "timeout" }])).toEndWith("| not measured |");
  });
});

test("the figures of stores have their place in the manual", () => {
  expect(withMeasured(readPage(`docs/${pageOf("stores")}`), "stores", "FIGURES")).toContain("FIGURES");
});
