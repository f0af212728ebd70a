import { expect, test } from "bun:test";
import { randomId } from "../../../../src/node/server/plumbing/base/random-id.ts";

test("ids are unique and have 22 URL-safe characters", () => {
  const ids = Array.from({ length: 10_000 }, randomId);
  for (const id of ids) expect(id).toMatch(/^[A-Za-z0-9_-]{22}$/);
  expect(new Set(ids).size).toBe(ids.length);
});
