import { expect, test } from "bun:test";
import { fingerprint } from "../../../../src/core/shard/commands.ts";

const nack = (delayMs: number, reason?: string): number =>
  fingerprint({
    type: "settle",
    queue: "q",
    receipts: [{ message: 1, attempt: 1, nonce: 7 }],
    settlement: { type: "nack", delayMs, reason },
  });

// Rule Q1.
test("a retried nack matches a first attempt whose reason was dropped before an upgrade", () => {
  expect(nack(0, "bounced")).toBe(nack(0));
  expect(nack(5, "bounced")).not.toBe(nack(0, "bounced"));
});
