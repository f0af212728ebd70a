import { describe, expect, test } from "bun:test";
import { relevantEvents } from "../../../src/sim/report/relevant-events.ts";
import type { TraceLine } from "../../../src/sim/report/trace.ts";

const line = (node: number, what: string, detail?: unknown): TraceLine => ({ atMs: 0, node, what, detail });
const raft = (from: number, to: number, rest: object) => line(from, `→ node${to}`, { from, to, ...rest });

const crash = line(2, "crashes (power)");
const otherCrash = line(3, "crashes (process)");
const partition = line(0, "partition", { cut: [1] });
const append = raft(1, 2, { type: "append", term: 4, prevIndex: 10, entries: [{}, {}] });
const otherAppend = raft(1, 2, { type: "append", term: 4, prevIndex: 20, entries: [{}] });
const reply = raft(2, 1, { type: "appendReply", term: 4, index: 12 });
const vote = raft(2, 1, { type: "voteReply", term: 4, granted: true });
const oldVote = raft(2, 1, { type: "voteReply", term: 3, granted: true });
const asks = line(1, "client 1 asks", { type: "acquire", lock: "lock-1" });
const asksOther = line(1, "client 2 asks", { type: "acquire", lock: "lock-10" });
const snapshot = line(2, "snapshot taken", { snapshot: { index: 12 } });
const noise = Array.from({ length: 4 }, () => line(1, "→ node3", { type: "features", level: 1 }));
const all = [
  crash,
  otherCrash,
  partition,
  append,
  otherAppend,
  reply,
  vote,
  oldVote,
  asks,
  asksOther,
  snapshot,
  ...noise,
];

const told = (message: string) => relevantEvents(all, message).slice(0, -noise.length);

describe("the events relevant to a violation", () => {
  test("include an entry's appends and replies, and the faults of the named node", () => {
    expect(told("D2: node2 acknowledges 12, durable is 9")).toEqual([crash, partition, append, reply, snapshot]);
  });

  test("include the votes of the named term", () => {
    expect(told("one vote per term: node2 votes for node1 in term 4 after node3")).toEqual([
      ...[crash, otherCrash, partition, vote],
    ]);
  });

  test("include requests for the named lock, but not for locks with that prefix", () => {
    expect(told("L2: owner-1 gets lock-1 with 5")).toEqual([crash, otherCrash, partition, asks]);
  });

  test("include deliveries of the named message only", () => {
    const receipt = (message: number) => ({ type: "settle", receipts: [{ message, attempt: 1, nonce: 7 }] });
    const [own, other] = [line(1, "consumer 1 asks", receipt(1)), line(1, "consumer 2 asks", receipt(16))];
    const found = relevantEvents(
      [own, other, ...noise],
      "U1 attempts rise: message 1 is delivered as attempt 1 after 1",
    );
    expect(found).toEqual([own, ...noise]);
  });

  test("skip a client's event that has no detail", () => {
    const bare = { ...crash, what: "client gives up", detail: undefined };
    expect(relevantEvents([bare, ...noise], "U1: message 1 is lost")).toEqual(noise);
  });

  test("always include the last events and are limited in number", () => {
    expect(relevantEvents(all, "liveness: no leader").slice(-4)).toEqual(noise);
    const many = Array.from({ length: 1_000 }, () => partition);
    expect(relevantEvents(many, "liveness: no leader")).toHaveLength(40);
  });
});
