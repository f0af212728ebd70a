import { describe, expect, test } from "bun:test";
import type { Fields, RunRecord } from "../../torture/history.ts";
import { asClocksAllow } from "../../torture/lease-bounds.ts";
import { judge } from "../../torture/judge.ts";
import {
  ack,
  ackAll,
  bodyOf,
  configure,
  deadLetters,
  drop,
  extend,
  nack,
  publish,
  publishBatch,
  receive,
  statistics,
} from "./message-records.ts";
import { broken, historyOf, refused, unknown } from "./records.ts";

const second = (name: string, more = {}) => ({ name, attempt: 2, ...more });
const red = { group: "red" };
const stale = refused("stale_attempt", 409);

describe("the queue checks", () => {
  test("accept a correct history", () => {
    const fine = [
      ...[configure(0), publish(10, "a"), publish(20, "b", { delay: 0.1 }), publish(30, "c", {}, unknown)],
      ...[receive(40, "a"), nack(50, "a#1", 0.1), receive(160, "b"), receive(170, second("a"))],
      ...[ack(180, "a#1", stale), extend(190, "a#2", 20), ack(200, "a#2"), ackAll(210, { "b#1": "acknowledged" })],
      ...[statistics(300, { published: 3, acked: 2, dead: 1 }), deadLetters(310, ["c"])],
    ];
    expect(judge(historyOf(...fine))).toEqual([]);
  });

  test("accept either result of an unknown outcome", () => {
    const gone = { published: 1, acked: 1 };
    const lost = publish(0, "a", {}, unknown);
    expect(broken(lost, statistics(100, {}))).toEqual([]);
    expect(broken(lost, receive(50, "a"), ack(60, "a#1"), statistics(100, gone))).toEqual([]);
    expect(broken(publish(0, "a"), receive(10, "a"), ack(20, "a#1", unknown), receive(30, second("a")))).toEqual([]);
    expect(broken(publish(0, "a"), receive(10, "a"), ack(20, "a#1", unknown), statistics(100, gone))).toEqual([]);
  });
});

describe("a confirmed message", () => {
  const rule = "confirmed messages are never lost";
  const [published, taken] = [publish(0, "a"), receive(10, "a")];
  // The counters add up, so only the loss check can fail.
  const empty = statistics(100, { published: 1, purged: 1 });

  test("is acked, dead-lettered or still queued", () => {
    expect(broken(published, empty)).toEqual([rule]);
    expect(broken(published, taken, nack(20, "a#1"), empty)).toEqual([rule]);
    expect(broken(published, taken, ack(20, "a#1"), statistics(100, { published: 1, acked: 1 }))).toEqual([]);
    expect(
      broken(configure(0), published, statistics(100, { published: 1, dead: 1 }), deadLetters(110, ["a"])),
    ).toEqual([]);
    expect(broken(published, statistics(100, { published: 1, ready: 1 }))).toEqual([]);
  });

  test("exists on every node", () => {
    const kept = { published: 1, dead: 1 };
    const shown = [
      configure(0),
      published,
      statistics(100, kept),
      deadLetters(110, ["a"]),
      statistics(120, kept, "node2"),
    ];
    expect(broken(...shown)).toEqual([rule]);
    expect(broken(...shown, deadLetters(130, ["a"], {}, "node2"))).toEqual([]);
  });

  test("is not lost by the ack of an earlier delivery", () => {
    const late = [published, taken, ack(20, "a#1", unknown), receive(50, second("a")), empty];
    expect(broken(...late)).toEqual([rule]);
  });
});

describe("a message that was dropped by its id", () => {
  const gone = statistics(100, { published: 1, purged: 1 });

  test("does not count as lost and is not delivered again", () => {
    const rule = "dropped messages are never delivered";
    expect(broken(publish(0, "a"), drop(10, "a"), gone)).toEqual([]);
    expect(broken(publish(0, "a"), drop(10, "a", unknown), gone)).toEqual([]);
    expect(broken(publish(0, "a"), drop(10, "a"), receive(20, "a"))).toEqual([rule]);
    expect(broken(publish(0, "a"), drop(10, "a"), receive(12, "a"))).toEqual([]);
    const busy = refused("message_in_flight", 409);
    expect(broken(publish(0, "a"), receive(10, "a"), drop(20, "a", busy), ack(30, "a#1"))).toEqual([]);
    expect(broken(publish(0, "a"), drop(20, "a", busy), gone)).toEqual(["confirmed messages are never lost"]);
  });

  test("may be published again as a new message under its dedupe id", () => {
    const named = { dedupe_id: "a" };
    const again = publish(20, "a", named);
    const republished = { ...again, output: { ...again.output, id: "1-b" } };
    expect(broken(publish(0, "a", named), drop(10, "a"), republished, receive(30, { name: "a", id: "1-b" }))).toEqual(
      [],
    );
    expect(broken(publish(0, "a", named), republished)).toEqual(["a message exists once"]);
  });
});

describe("a delivered message", () => {
  test("matches a publish that was not refused", () => {
    const rule = "a delivery matches its publish";
    const torn = { ...bodyOf("a"), fill: "torn" };
    expect(broken(publish(0, "a"), receive(10, { name: "a", data: torn }))).toEqual([rule]);
    expect(broken(publish(0, "a"), receive(10, { name: "a", data: bodyOf("a", "another") }))).toEqual([rule]);
    expect(broken(publish(0, "a"), receive(10, { name: "a", priority: 1 }))).toEqual([rule]);
    expect(broken(receive(10, "a"))).toEqual([rule]);
    const never = "refused messages are never delivered";
    expect(broken(publish(0, "a", {}, refused("no_leader", 503)), receive(10, "a"))).toEqual([never]);
  });

  test("exists once per dedupe id", () => {
    const rule = "a message exists once";
    const named = { dedupe_id: "a" };
    const again = (changes: object) => {
      const record = publish(10, "a", named);
      return { ...record, output: { ...record.output, ...changes } };
    };
    expect(broken(publish(0, "a", named), again({ duplicate: true }))).toEqual([]);
    expect(broken(publish(0, "a", named), again({ duplicate: false }))).toEqual([rule]);
    expect(broken(publish(0, "a", named), again({ duplicate: true, id: "1-b" }))).toEqual([rule]);
    const unsure = publish(0, "a", named, unknown);
    expect(broken(unsure, receive(20, "a"), ack(30, "a#1"), receive(40, { name: "a", id: "1-b" }))).toContain(rule);
  });

  test("arrives in publish order", () => {
    const rule = "delivery is FIFO within a priority";
    expect(broken(publish(0, "a"), publish(10, "b"), receive(20, "b"), receive(30, "a"))).toEqual([rule]);
    expect(broken(publishBatch(0, ["a", "b"]), receive(20, "b"), receive(30, "a"))).toEqual([rule]);
    expect(broken(publish(0, "a"), publish(4, "b"), receive(20, "b"), receive(30, "a"))).toEqual([]);
    expect(broken(publish(0, "a"), publish(10, "b"), receive(20, "b"), receive(24, "a"))).toEqual([]);
    expect(broken(publish(0, "a"), publish(10, "b"), receive(20, "b"), receive(30, second("a")))).toEqual([]);
    const urgent = { priority: 1 };
    expect(
      broken(publish(0, "a"), publish(10, "b", urgent), receive(20, { name: "b", ...urgent }), receive(30, "a")),
    ).toEqual([]);
  });

  test("does not arrive before its delay ends", () => {
    const rule = "no delivery before the delay ends";
    expect(broken(publish(0, "a", { delay: 0.1 }), receive(90, "a"))).toEqual([rule]);
    expect(broken(publish(0, "a", { delay: 0.1 }), receive(96, "a"))).toEqual([]);
    const back = [publish(0, "a"), receive(10, "a")];
    expect(broken(...back, nack(20, "a#1", 0.1), receive(110, second("a")))).toEqual([rule]);
    expect(broken(...back, nack(20, "a#1", 0.1), receive(116, second("a")))).toEqual([]);
    // The nack dead-lettered the message, which was then redriven.
    expect(broken(...back, nack(20, "a#1", 0.1, "dead_lettered"), receive(50, second("a")))).toEqual([]);
  });
});

describe("deliveries", () => {
  const out = [publish(0, "a"), receive(10, "a")];
  const early = "no redelivery before the visibility timeout";

  test("have rising attempt numbers", () => {
    const rule = "attempts rise";
    expect(broken(...out, nack(20, "a#1"), receive(30, "a"))).toContain(rule);
    expect(broken(publish(0, "a"), receive(10, second("a")), nack(20, "a#2"), receive(30, "a"))).toContain(rule);
  });

  test("last for their visibility timeout, counted from the request", () => {
    expect(broken(...out, receive(10_000, second("a")))).toEqual([early]);
    expect(broken(...out, receive(10_006, second("a")))).toEqual([]);
    const waited = receive(0, "a", { to_us: 9_000_000 });
    expect(broken(publish(5_000, "a"), waited, receive(12_000, second("a")))).toEqual([early]);
    expect(broken(publish(5_000, "a"), waited, receive(15_000, second("a")))).toEqual([]);
  });

  test("last as extended, but may end once a settlement is sent", () => {
    expect(broken(...out, extend(9_000, "a#1", 10), receive(18_000, second("a")))).toEqual([early]);
    expect(broken(...out, extend(1_000, "a#1", 2), receive(3_000, second("a")))).toEqual([]);
    expect(broken(...out, extend(1_000, "a#1", 2, unknown), receive(3_000, second("a")))).toEqual([]);
    expect(broken(...out, extend(1_000, "a#1", 2, unknown), receive(2_000, second("a")))).toEqual([early]);
    expect(broken(...out, nack(20, "a#1"), receive(30, second("a")))).toEqual([]);
  });

  test("may end earlier if clocks ran fast", () => {
    const run: RunRecord = {
      type: "run",
      n: 1,
      format: 1,
      seed: 1,
      nodes: ["node1"],
      clients: 1,
      faults: [],
      network: "proxy",
      program: "",
      version: "",
      started_at: "",
      max_drift: 0.01,
    };
    const clocked = (atMs: number) => judge(asClocksAllow(historyOf(run, ...out, receive(atMs, second("a")))));
    expect(clocked(9_850).map(({ rule }) => rule)).toEqual([early]);
    expect(clocked(9_950)).toEqual([]);
  });

  test("are settled at most once, with the newest receipt", () => {
    const rule = "stale receipts are refused";
    const taken = [...out, receive(10_100, second("a"))];
    expect(broken(...taken, ack(10_200, "a#1"))).toEqual([rule]);
    expect(broken(...taken, nack(10_200, "a#1"))).toEqual([rule]);
    expect(broken(...taken, ackAll(10_200, { "a#1": "acknowledged" }))).toEqual([rule]);
    expect(broken(...taken, ack(10_200, "a#1", stale), ack(10_300, "a#2"))).toEqual([]);
    expect(broken(...out, ack(20, "a#1"), ack(30, "a#1"))).toEqual([rule]);
    expect(broken(...out, nack(20, "a#1"), extend(30, "a#1", 5))).toEqual([rule]);
  });

  test("do not recur after an ack", () => {
    const rule = "acked messages are never redelivered";
    expect(broken(...out, ack(20, "a#1"), receive(11_000, second("a")))).toEqual([rule]);
    // Both orders are wrong: either the ack was stale, or an acked message was redelivered.
    const overlapping = receive(10_100, second("a"), { to_us: 10_300_000 });
    expect(broken(...out, ack(10_200, "a#1"), overlapping)).toEqual([rule]);
  });

  test("have valid receipts while in flight, even across leader changes", () => {
    const rule = "a receipt is valid until its timeout";
    expect(broken(...out, ack(9_000, "a#1", stale))).toEqual([rule]);
    expect(broken(...out, ack(9_000, "a#1", refused("unknown_receipt", 404)))).toEqual([rule]);
    expect(broken(...out, ackAll(9_000, { "a#1": "stale_attempt" }))).toEqual([rule]);
    expect(broken(...out, ack(10_006, "a#1", stale))).toEqual([]);
    expect(broken(...out, ack(20, "a#1", unknown), ack(9_000, "a#1", stale))).toEqual([]);
    expect(broken(...out, ack(20, "a#1", refused("no_leader", 503)), ack(9_000, "a#1"))).toEqual([]);
  });
});

describe("messages of one group", () => {
  test("are in flight one at a time", () => {
    const rule = "one message per group is in flight";
    const both = [publish(0, "a", red), publish(10, "b", red), receive(20, { name: "a", ...red })];
    expect(broken(...both, receive(30, { name: "b", ...red }))).toEqual([rule]);
    expect(broken(...both, ack(25, "a#1"), receive(35, { name: "b", ...red }))).toEqual([]);
    expect(
      broken(publish(0, "a"), publish(10, "b", red), receive(20, "a"), receive(30, { name: "b", ...red })),
    ).toEqual([]);
  });

  test("keep their order even if a delivery fails", () => {
    const rule = "a group keeps its order";
    const failed = [
      publish(0, "a", red),
      publish(10, "b", red),
      receive(20, { name: "a", ...red }),
      nack(30, "a#1", 0.01),
    ];
    const passed = [receive(50, { name: "b", ...red }), ack(60, "b#1"), receive(70, second("a", red))];
    expect(broken(...failed, ...passed)).toEqual([rule]);
    const together = [publishBatch(0, ["a", "b"], red), receive(20, { name: "b", ...red }), ack(30, "b#1")];
    expect(broken(...together, receive(40, { name: "a", ...red }))).toEqual([rule]);
  });
});

describe("a queue's reported state", () => {
  test("adds up", () => {
    expect(broken(statistics(0, { published: 3, acked: 1, ready: 1 }))).toEqual(["a queue counts every message"]);
    expect(broken(statistics(0, { published: 4, acked: 1, ready: 1, in_flight: 1, purged: 1 }))).toEqual([]);
  });

  test("matches the clients' records", () => {
    const rule = "a queue counts every message";
    const [once, unsure] = [publish(0, "a"), publish(10, "b", {}, unknown)];
    expect(broken(once, unsure, statistics(30, { published: 1, ready: 1 }))).toEqual([]);
    expect(broken(once, unsure, statistics(30, { published: 2, ready: 2 }))).toEqual([]);
    expect(broken(once, unsure, statistics(30, { published: 3, ready: 3 }))).toEqual([rule]);
    expect(broken(once, receive(10, "a"), ack(20, "a#1"), statistics(30, { published: 1, ready: 1 }))).toEqual([rule]);
  });

  test("is the same on all nodes in the end", () => {
    const rule = "all nodes show the same queue";
    const acked = [publish(0, "a"), receive(10, "a"), ack(20, "a#1")];
    const [one, other] = [statistics(30, { published: 1, acked: 1 }), { published: 1, acked: 1, delivered: 1 }];
    expect(broken(...acked, one, statistics(40, other, "node2"))).toEqual([rule]);
    expect(broken(...acked.slice(0, 2), one, ack(40, "a#1"), statistics(50, other, "node2"))).toEqual([]);
  });

  test("gives a reason for each dead letter", () => {
    const rule = "a dead letter has a valid reason";
    const dying = (said: object, letter: Fields) =>
      broken(configure(0), publish(10, "a", said), deadLetters(50, ["a"], letter));
    expect(dying({}, {})).toEqual([]);
    expect(dying({}, { failures: 3 })).toEqual([rule]);
    expect(dying({}, { failures: 0, dead_reason: "expired" })).toEqual([rule]);
    expect(dying({ expires: 1 }, { failures: 0, dead_reason: "expired" })).toEqual([]);
    const failing = [configure(0), publish(10, "a"), receive(20, "a"), nack(30, "a#1", undefined, "returned", "why")];
    expect(broken(...failing, deadLetters(50, ["a"], { reason: "why" }))).toEqual([]);
    expect(broken(...failing, deadLetters(50, ["a"], { reason: "because" }))).toEqual([rule]);
  });
});
