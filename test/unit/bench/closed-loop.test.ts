import { expect, test } from "bun:test";
import { summarizeLatencies } from "../../../bench/load/clients/closed-loop.ts";

test("a short turn's quantiles are exact", () => {
  expect(summarizeLatencies([10, 2, 9], 2)).toMatchObject({ value: 1.5, operations: 3, p50Ms: 9 });
});

test("a long turn counts every operation, but sorts only a sample", () => {
  let reads = 0;
  const latencies = Array.from({ length: 400_000 }, (_, i) => i / 400_000);
  const watched = new Proxy(latencies, {
    get(target, key) {
      reads++;
      return Reflect.get(target, key);
    },
  });
  const { operations, p50Ms, p99Ms } = summarizeLatencies(watched, 1);
  expect(operations).toBe(400_000);
  expect(p50Ms).toBeCloseTo(0.5, 4);
  expect(p99Ms).toBeCloseTo(0.99, 4);
  expect(reads).toBeLessThan(200_000);
});
