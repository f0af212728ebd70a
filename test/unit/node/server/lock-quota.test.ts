import { expect, test } from "bun:test";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { LockQuota } from "../../../../src/node/server/plumbing/groups/lock-quota.ts";

const SHARE = nodeLimits.reservedLockRecords;

// Rule D12.
test("locks may grow by their share in each shortage, however many there were before", () => {
  const share = new LockQuota();
  share.follow(true, 500_000);
  share.follow(true, 500_000 + SHARE - 1);
  expect(share.hasRoom(500_000 + SHARE - 1)).toBe(true);
  expect(share.hasRoom(500_000 + SHARE)).toBe(false);
  share.follow(false, 700_000);
  expect(share.hasRoom(700_000)).toBe(true);
  expect(share.hasRoom(700_000 + SHARE)).toBe(false);
});
