import type { Plants } from "../plant.ts";
import {
  dropIdleMarks,
  eachOperation,
  forgetHandled,
  ignoreInReceipts,
  reverseDeliveries,
  settleWholeLanes,
  shareOneMark,
} from "../store-faults.ts";

/** Faults in stores (rules S1–S4). All nodes have the same fault. */
export const storePlants: Plants = {
  "unchecked-versions": {
    stores: true,
    rules: ["S1"],
    breaks: "a conditional write ignores its version",
    check: "S1 a transaction commits exactly if its conditions hold",
    patches: [eachOperation((each) => (each.type === "set" ? { ...each, ifVersion: undefined } : each))],
  },
  "keys-outlive-their-ttl": {
    stores: true,
    rules: ["S2", "S1"],
    breaks: "a key lasts twice as long as its TTL",
    check: "S1 a store has the live keys that were committed",
    patches: [eachOperation((each) => ("ttlMs" in each ? { ...each, ttlMs: 2 * each.ttlMs } : each))],
  },
  "double-commit": {
    stores: true,
    rules: ["S3"],
    breaks: "a second transaction can ack a worker's delivery",
    check: "S3 at most one transaction acks a message",
    patches: [forgetHandled],
  },
  "commit-of-any-attempt": {
    stores: true,
    rules: ["S3"],
    breaks: "a transaction with a stale receipt commits while the message is in flight to another consumer",
    check: "S3 a transaction acks only during the delivery",
    patches: [ignoreInReceipts("attempt", "nonce")],
  },
  "lost-effect": {
    stores: true,
    rules: ["S4"],
    breaks: "settling a lane also removes the effects that its target does not have",
    check: "S4 a committed effect is never lost",
    patches: [settleWholeLanes],
  },
  "one-mark-for-all-lanes": {
    stores: true,
    rules: ["S4"],
    breaks: "a target's shard has one mark for all slots, so it skips the older effects of another lane",
    check: "S4 a committed effect is never lost",
    patches: [shareOneMark],
  },
  "mark-ends-with-its-lane": {
    stores: true,
    rules: ["S4"],
    breaks: "a slot's mark is deleted with its lane, so a late delivery enters again",
    check: "S4 an effect enters its target once",
    patches: [dropIdleMarks],
  },
  "newest-effect-first": {
    stores: true,
    rules: ["S4"],
    breaks: "the effects of one delivery enter in reverse order",
    check: "S4 effects enter in commit order",
    patches: [reverseDeliveries],
  },
};
