import { expect, test } from "bun:test";
import * as fc from "fast-check";
import { ChurnMap, ChurnSet } from "../../../../src/core/kernel/churn.ts";

test("a ChurnMap keeps the contents and order of a Map over many renewals", async () => {
  const [ours, model] = [new ChurnMap<number, number>(), new Map<number, number>()];
  const steps = await fc.sample(fc.tuple(fc.boolean(), fc.nat(100)), { numRuns: 20_000 });
  for (const [step, [isSet, key]] of steps.entries()) {
    expect([ours.has(key), ours.get(key), ours.size]).toEqual([model.has(key), model.get(key), model.size]);
    if (isSet) for (const map of [ours, model]) map.set(key, step);
    else expect(ours.delete(key)).toBe(model.delete(key));
    if (step % 100 === 0) expect([...ours.entries()]).toEqual([...model]);
  }
});

test("an iterator sees additions and deletions, however many there are", () => {
  const visit = (set: Set<number> | ChurnSet<number>) => {
    const seen = [];
    for (const element of [0, 1, 2, 3]) set.add(element);
    for (const element of set) {
      seen.push(element);
      for (const gone of [element, element + 1]) {
        set.delete(gone);
        if (gone < 5_000) set.add(gone + 4);
      }
    }
    return seen;
  };
  expect(visit(new ChurnSet())).toEqual(visit(new Set()));
});
