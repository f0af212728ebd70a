// Rule M4.
import { expect, test } from "bun:test";
import type { HeldLedger } from "../../../../src/node/server/features/backup/holdings.ts";
import {
  entriesOnlyOn,
  isWhole,
  type LedgerReport,
  mayExceed,
  wholeLedger,
  withoutWholeLedger,
} from "../../../../src/node/server/features/backup/ledger-choice.ts";

const held = (changes: Partial<HeldLedger> = {}): HeldLedger => {
  return {
    chain: ["a"],
    ends: [5],
    missing: [],
    lost: [],
    isClosed: false,
    certified: 5,
    prepared: 5,
    validators: 3,
    quorum: 2,
    signs: true,
    ...changes,
  };
};
const continued = (changes: Partial<HeldLedger> = {}) => held({ chain: ["a", "b"], ends: [5, 9], ...changes });

/** @returns the nodes that have the whole ledger, or the refusal */
function choice(ledgers: LedgerReport["ledger"][]): string {
  const reports = ledgers.map((ledger, i) => ({ nodeId: `node${i + 1}`, ledger }));
  try {
    const whole = wholeLedger(reports);
    if (whole === undefined) return "no ledger";
    const sources = reports.filter(({ ledger }) => isWhole(ledger, whole)).map(({ nodeId }) => nodeId);
    return sources.length > 0 ? sources.join() : withoutWholeLedger(reports, whole).message;
  } catch (error) {
    return (error as Error).message;
  }
}

test.each<[string, LedgerReport["ledger"][], RegExp]>([
  ["no node runs one", ["none", "none"], /^no ledger$/],
  ["one node lags", [held({ certified: 2, prepared: 2 }), held(), "none"], /^node2$/],
  ["one node has missed the successor", [held({ certified: 9 }), continued(), continued()], /^node2,node3$/],
  ["one node lacks the predecessor", [continued({ missing: ["a"] }), continued()], /^node2$/],
  ["every node has lost the predecessor", [continued({ missing: ["a"] })], /^node1$/],
  ["a batch is in flight, and all nodes answer", [held({ prepared: 6 }), held()], /^node1,node2$/],
  ["one validator of three is away", [held(), held(), "away"], /^node1,node2$/],
  ["two validators of three are away", [held(), "away", "away"], /could lack .* node2 has: start that node/],
  ["the only validator is away", ["none", "away"], /could lack .* node2/],
  [
    "a node that is ahead in a closed ledger is away",
    [held({ signs: false }), held({ signs: false }), "away"],
    /could lack .* node3/,
  ],
  ["an absent node may have certified a batch", [held({ prepared: 6 }), held(), "away"], /could lack .* node3/],
  ["an absent node may have the predecessor", [...Array(2).fill(continued({ missing: ["a"] })), "away"], /node3/],
  [
    "a node is away, and the predecessor is known to be lost",
    [...Array(2).fill(continued({ missing: ["a"], lost: ["a"] })), "away"],
    /^node1,node2$/,
  ],
  ["the node runs without its keys", ["locked"], /node1 has: start that node with its --genesis/],
  [
    "only a node with the earlier genesis has the predecessor",
    [held(), continued({ missing: ["a"] })],
    /restart node1/,
  ],
  ["two nodes run unrelated ledgers", [held(), held({ chain: ["z"] })], /node1 and node2 run different ledgers/],
])("a backup's ledger when %s", (_, ledgers, expected) => {
  expect(choice(ledgers)).toMatch(expected);
});

const lagging = held({ ends: [2], certified: 2 });
test.each<[string, HeldLedger, LedgerReport["ledger"][], number[][]]>([
  ["another has them all", held(), [lagging, held()], []],
  ["the other lags", held(), [lagging, "away"], [[3, 5]]],
  ["the other lacks the last proof", held(), [held({ certified: 4 })], [[5, 5]]],
  ["no other runs the ledger", held(), ["none"], [[1, 5]]],
  ["the ledger is empty", held({ ends: [0], certified: 0 }), ["none"], []],
  ["the others cannot say what they have", held(), ["away", "locked", "none"], [[1, 5]]],
  ["the other lacks the predecessor", continued(), [continued({ missing: ["a"] })], [[1, 5]]],
  ["all lack the predecessor", continued({ missing: ["a"] }), [continued({ missing: ["a"] })], []],
  ["the other has missed the successor", continued(), [held()], [[6, 9]]],
  ["it has missed the successor", held(), [continued()], []],
])("the entries that only a leaving node has when %s", (_, node, others, expected) => {
  expect(entriesOnlyOn(node, others).map(({ from, to }) => [from, to])).toEqual(expected);
});

test("a peer of a closed ledger matters to a backup only while it is ahead", () => {
  const closed = held({ isClosed: true });
  const owns = [closed, held({ certified: 4 }), continued(), "none" as const];
  expect(owns.map((own) => mayExceed(closed, own))).toEqual([false, true, true, true]);
  expect([held(), "locked" as const, "none" as const].map((peer) => mayExceed(peer, held()))).toEqual([
    true,
    true,
    false,
  ]);
});
