import { expect, test } from "bun:test";
import { systemClock } from "../../../../src/library/client/clock.ts";
import { Identities } from "../../../../src/library/client/ledger/identities.ts";
import { limits } from "../../../../src/core/kernel/limits.ts";

test("short-lived processes use a fraction of a node's client names", () => {
  const names = Array.from({ length: limits.maxNodeClients }, () => new Identities(systemClock).next().client);
  expect(new Set(names).size).toBeWithin(1_000, limits.maxNodeClients / 4 + 1);
});

test("timestamps rise while the clock runs backwards, and a busy client changes its name", () => {
  let wallMs = Date.UTC(2090, 0);
  const identities = new Identities({ ...systemClock, wallMs: () => wallMs-- });
  const all = Array.from({ length: 2 * limits.maxClientTimestamps }, () => identities.next());
  expect(all.every(({ timestamp }, at) => timestamp > (all[at - 1]?.timestamp ?? 0))).toBe(true);
  expect(new Set(all.map(({ client }) => client)).size).toBeGreaterThan(1);
});
