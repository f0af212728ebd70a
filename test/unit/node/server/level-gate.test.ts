import { expect, test } from "bun:test";
import { LevelGate } from "../../../../src/node/server/plumbing/groups/level-gate.ts";

test("requests wait in order for a level that is about to rise, and later ones do not wait", async () => {
  let reads = 0;
  let isKnown = false;
  const gate = new LevelGate(
    { isKnown: () => isKnown, confirm: async () => ++reads === 3, isBlocked: () => false },
    Infinity,
  );
  const first = gate.pass();
  isKnown = true;
  expect(gate.pass()).toBe(first!);
  await first;
  expect([gate.pass(), reads]).toEqual([undefined, 3]);
});

test.each([
  ["an older node", true, Infinity, "upgrade them"],
  ["a missing node", false, 0, "missing nodes"],
])("%s causes a refusal, which is not remembered", async (_, isBlocked, timeoutMs, remedy) => {
  let hasRisen = false;
  const gate = new LevelGate(
    { isKnown: () => false, confirm: async () => hasRisen, isBlocked: () => isBlocked },
    timeoutMs,
  );
  await expect(gate.pass()).rejects.toMatchObject({ code: "feature_level", message: expect.stringContaining(remedy) });
  hasRisen = true;
  await expect(gate.pass()).resolves.toBeUndefined();
});
