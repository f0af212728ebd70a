import { expect, test } from "bun:test";
import { randomId } from "../../../../src/node/server/plumbing/base/random-id.ts";

test("ids are unique and have 22 URL-safe characters", () => {
  const ids = Array.from({ length: 10_000 }, randomId);
  for (const id of ids) expect(id).toMatch(/^[A-Za-z0-9_-]{22}$/);
  expect(new Set(ids).size).toBe(ids.length);
});

test("characters are uniformly distributed at every position", () => {
  const counts = Array.from({ length: 22 }, () => new Map<string, number>());
  for (let i = 0; i < 64 * 500; i++) {
    const id = randomId();
    for (const [place, count] of counts.entries()) {
      const character = id.charAt(place);
      count.set(character, (count.get(character) ?? 0) + 1);
    }
  }
  for (const count of counts) {
    expect(count.size).toBe(64);
    // The mean is 500 and the standard deviation 22, so this allows seven standard deviations.
    for (const n of count.values()) expect(Math.abs(n - 500)).toBeLessThan(160);
  }
});
