import { describe, expect, test } from "bun:test";
import { Prng } from "../../../src/core/kernel/prng.ts";
import type { CensusRecord, Fields, HistoryRecord, ItemOperationName, OperationRecord } from "../../torture/history.ts";
import { broken, type Changes, operation } from "./records.ts";

const LOST = "confirmed items are never lost";
const REMOVED = "a removed item stays removed";
const ONE_MOMENT = "a backup is one moment";
const STRANGER = "every item was put in its place";
const unknown: Changes = { outcome: "unknown" };
const refused: Changes = { outcome: "error" };

/** Builds the record of an operation that takes 5 ms. The first letter of an item's name is its place. */
function item(name: ItemOperationName, atMs: number, input: Fields, output: Fields = {}, changes?: Changes) {
  const { status: _, ...record } = operation(name, atMs, input, output, changes);
  return record satisfies OperationRecord;
}

const named = (names: string) => ({ place: names[0], items: names.split(" ") });
const put = (atMs: number, names: string, changes?: Changes) => item("items.put", atMs, named(names), {}, changes);
const remove = (by: string, atMs: number, name: string, changes?: Changes, handle?: string) =>
  item("items.remove", atMs, { ...named(name), by, handle }, {}, changes);
const ack = (atMs: number, name: string, changes?: Changes) => remove("ack", atMs, name, changes);
const nack = (atMs: number, name: string) => item("items.return", atMs, named(name));
/** Builds the record of a delivery, whose handle is its time in ms. */
const take = (atMs: number, name: string, by = "receive") =>
  item("items.take", atMs, { place: name[0], by }, { items: [name], handles: [String(atMs)] });
const list = (atMs: number, names: string, changes?: Changes) =>
  item("items.take", atMs, { place: "a", by: "browse" }, { items: names.split(" ").filter(Boolean) }, changes);
const clear = (atMs: number, purged: number, changes?: Changes) =>
  item("items.clear", atMs, { place: "a" }, { purged }, changes);

function census(names: string, atMs = 9_000): CensusRecord {
  const places = Object.groupBy(names.split(" ").filter(Boolean), (name) => name[0]!) as CensusRecord["places"];
  return { type: "census", n: 0, from_us: atMs * 1_000, to_us: atMs * 1_000, places };
}

/** The census after restoring a backup that was taken from 100 to 200 ms. */
function restored(names: string): CensusRecord {
  return { ...census(names, 1_000), backup: { node: "node1", from_us: 100_000, to_us: 200_000 } };
}

type Case = [behaviour: string, rule: string, history: HistoryRecord[]];
const finds = (_: string, rule: string, history: HistoryRecord[]) => expect(broken(...history).join()).toBe(rule);

describe("the account at the end", () => {
  const sqsDelete = remove("DeleteMessage", 10, "a1");
  test.each<Case>([
    ["accepts items that are there or acked", "", [put(0, "a1 a2"), ack(10, "a1"), census("a2")]],
    ["accepts an ack that returns before its put", "", [ack(1, "a1"), put(0, "a1"), census("")]],
    ["accepts either result of an unknown put", "", [put(0, "a1", unknown), put(0, "a2", unknown), census("a2")]],
    [
      "accepts either result of an unknown ack",
      "",
      [put(0, "a1 a2"), ack(9, "a1", unknown), ack(9, "a2", unknown), census("a1")],
    ],
    ["accepts an SQS deletion without effect", "", [put(0, "a1"), sqsDelete, census("a1")]],
    ["accepts an item that was nacked", "", [put(0, "a1"), nack(10, "a1"), census("a1")]],
    ["finds a lost item that was nacked", LOST, [put(0, "a1"), nack(10, "a1"), census("")]],
    ["finds a lost item", LOST, [put(0, "a1"), census("")]],
    ["finds a lost item whose ack was refused", LOST, [put(0, "a1"), ack(10, "a1", refused), census("")]],
    ["finds a lost item that only a consumer has seen", LOST, [put(0, "a1", unknown), take(10, "a1"), census("")]],
    ["finds half of a batch", LOST, [put(0, "a1 a2", unknown), census("a1")]],
    ["finds an acked item", REMOVED, [put(0, "a1"), ack(10, "a1"), census("a1")]],
    ["finds a refused item", STRANGER, [put(0, "a1", refused), census("a1")]],
    ["finds the delivery of an item that no client put", STRANGER, [take(0, "a1"), census("")]],
  ])("%s", finds);
});

describe("the account of an item that is delivered again", () => {
  const taken = [put(0, "a1"), take(10, "a1")];
  const sqsTaken = [put(0, "a1"), take(10, "a1", "ReceiveMessage")];
  const sqsAgain = take(100, "a1", "ReceiveMessage");
  const sqsDelete = (atMs: number, handle: string) => remove("DeleteMessage", atMs, "a1", {}, handle);
  const lateRun = take(100, "a1", "worker");
  const end = census("");
  test.each<Case>([
    ["finds a delivery after an ack", REMOVED, [...taken, ack(20, "a1"), take(100, "a1"), ack(110, "a1"), end]],
    ["finds a dead letter after its drop", REMOVED, [...taken, remove("drop", 20, "a1"), take(99, "a1", "dead"), end]],
    ["accepts a listing that overlaps the drop", "", [...taken, remove("drop", 20, "a1"), take(24, "a1", "dead"), end]],
    ["accepts it after an unknown ack", "", [...taken, ack(20, "a1", unknown), take(100, "a1"), ack(110, "a1"), end]],
    ["accepts it after an SQS deletion", "", [...sqsTaken, sqsDelete(20, "10"), sqsAgain, sqsDelete(110, "100"), end]],
    ["accepts the late start of a claimed job", "", [put(0, "a1"), remove("complete", 20, "a1"), lateRun, end]],
    [
      "accepts it after a restore that discards the ack",
      "",
      [...taken, ack(300, "a1"), restored("a1"), take(2_000, "a1"), ack(2_010, "a1"), end],
    ],
    ["lets no earlier ack excuse its loss", LOST, [...taken, ack(20, "a1", unknown), take(100, "a1"), end]],
    ["lets no earlier SQS deletion excuse its loss", LOST, [...sqsTaken, sqsDelete(20, "10"), sqsAgain, end]],
    ["lets no outdated handle excuse its loss", LOST, [...sqsTaken, sqsAgain, sqsDelete(110, "10"), end]],
    [
      "accepts the handle of either of two overlapping deliveries",
      "",
      [...sqsTaken, take(12, "a1", "ReceiveMessage"), sqsDelete(20, "10"), end],
    ],
    [
      "accepts a late drop, which needs no handle",
      "",
      [...taken, remove("drop", 20, "a1", unknown), take(99, "a1"), end],
    ],
    [
      "accepts an unknown completion before the late start of a job",
      "",
      [put(0, "a1"), remove("complete", 20, "a1", unknown), lateRun, end],
    ],
  ])("%s", finds);
});

describe("the account of a queue that is listed, because its deletion counts nothing", () => {
  const wipe = (atMs: number, changes?: Changes) => item("items.clear", atMs, { place: "a" }, {}, changes);
  const end = [wipe(100), census("")];
  test.each<Case>([
    ["accepts a whole listing", "", [put(0, "a1 a2"), list(50, "a1 a2"), ...end]],
    ["accepts either result of an overlapping put", "", [put(48, "a1"), put(52, "a2"), list(50, "a2"), ...end]],
    ["accepts that an unknown put is missing", "", [put(0, "a1", unknown), list(50, ""), ...end]],
    ["accepts an overlapping deletion", "", [put(0, "a1"), list(50, ""), wipe(54), ...end]],
    ["accepts a late deletion", "", [wipe(0, unknown), put(10, "a1"), list(50, ""), ...end]],
    ["accepts a listing that failed", "", [put(0, "a1"), list(50, "", unknown), ...end]],
    ["finds a lost item", LOST, [put(0, "a1 a2"), list(50, "a2"), ...end]],
    ["finds a lost item of the new queue", LOST, [wipe(0), put(10, "a1"), list(50, ""), ...end]],
    [
      "finds a lost item of a restored queue",
      LOST,
      [put(0, "a1"), restored("a1"), list(2e3, ""), wipe(3e3), census("")],
    ],
    ["finds an item of the old queue", REMOVED, [put(0, "a1"), wipe(10), list(50, "a1"), ...end]],
  ])("%s", finds);
});

describe("the account of a queue that is deleted and created again", () => {
  test.each<Case>([
    ["accepts that only the new items remain", "", [put(0, "a1 a2"), clear(10, 2), put(20, "a3"), census("a3")]],
    ["accepts either order of an overlap", "", [put(8, "a1"), put(9, "a2"), clear(10, 1), census("a2")]],
    ["accepts a late deletion", "", [clear(0, 0, unknown), put(10, "a1"), clear(20, 0), census("")]],
    ["accepts either of two deletions", "", [put(0, "a1"), clear(10, 0), clear(11, 1), census("")]],
    ["finds a lost new item", LOST, [clear(10, 0), put(20, "a1"), census("")]],
    ["finds a loss that a later deletion would hide", LOST, [put(0, "a1 a2"), clear(10, 1), census("")]],
    ["finds a loss in another queue", LOST, [put(0, "b1"), clear(10, 0), census("")]],
    ["finds an old item", REMOVED, [put(0, "a1"), clear(10, 1), census("a1")]],
  ])("%s", finds);
});

describe("the account across a restore", () => {
  const handOn = [put(0, "a1"), put(110, "b1"), ack(120, "a1")];
  test.each<Case>([
    ["accepts the moment before a hand-over", "", [...handOn, restored("a1")]],
    ["accepts the moment within it", "", [...handOn, restored("a1 b1")]],
    ["accepts the moment after it", "", [...handOn, restored("b1")]],
    ["accepts either of two concurrent puts", "", [put(110, "a1"), put(112, "b1"), restored("b1")]],
    ["accepts that later changes are gone", "", [put(0, "a1"), put(300, "b1"), ack(310, "a1"), restored("a1")]],
    ["finds work that is in neither queue", ONE_MOMENT, [...handOn, restored("")]],
    ["finds it two hand-overs later", ONE_MOMENT, [...handOn, put(130, "c1"), ack(140, "b1"), restored("")]],
    ["finds it if the work was finished after the backup", ONE_MOMENT, [...handOn, ack(300, "b1"), restored("")]],
    ["finds a put without an earlier one", ONE_MOMENT, [put(110, "a1"), put(120, "b1"), restored("b1")]],
    ["finds a put without an earlier ack", ONE_MOMENT, [...handOn, put(130, "c1"), restored("a1 b1 c1")]],
    [
      "finds a deletion without an earlier put",
      ONE_MOMENT,
      [put(0, "a1"), put(110, "b1"), clear(120, 1), restored("")],
    ],
    ["finds that an item from before the backup is missing", LOST, [put(0, "a1"), ack(300, "a1"), restored("")]],
    ["finds that an ack from before the backup is missing", REMOVED, [put(0, "a1"), ack(10, "a1"), restored("a1")]],
    ["continues with the restored items", "", [...handOn, restored("a1"), ack(2_000, "a1"), census("")]],
    ["lets no discarded ack excuse a later loss", LOST, [...handOn, restored("a1"), census("")]],
    ["finds a discarded item that returns", STRANGER, [...handOn, restored("a1"), census("a1 b1")]],
  ])("%s", finds);

  test("accepts one cut through concurrent hand-overs, and finds each loss of work under two cuts", () => {
    let losses = 0;
    for (let seed = 0; seed < 200; seed++) {
      const prng = new Prng(seed);
      // Each worker moves one item between two queues. A request takes effect 2 ms after it begins.
      const workers = Array.from({ length: 3 }, (_, worker) => {
        const name = (step: number) => `${"ab"[step % 2]}${worker}-${step}`;
        let atMs = 80;
        const next = () => (atMs += 6 + prng.int(10));
        const steps = Array.from({ length: 8 }, (_, i) => [put(next(), name(i + 1)), ack(next(), name(i))]);
        return [put(0, name(0)), ...steps.flat()];
      });
      const namesAt = (records: readonly OperationRecord[], cuts: Readonly<Record<string, number>>) => {
        const done = records.filter(({ from_us, input }) => from_us / 1_000 + 2 < cuts[String(input["place"])]!);
        const names = done.flatMap(({ input }) => input["items"] as string[]);
        return names.filter((name) => names.indexOf(name) === names.lastIndexOf(name));
      };
      const all = workers.flat();
      const a = 100 + prng.int(100);
      const b = 100 + prng.int(100);
      expect(broken(...all, restored(namesAt(all, { a, b: a }).join(" "))), `seed ${seed}`).toEqual([]);
      if (workers.every((records) => namesAt(records, { a, b }).length > 0)) continue;
      losses++;
      expect(broken(...all, restored(namesAt(all, { a, b }).join(" "))), `seed ${seed}`).toEqual([ONE_MOMENT]);
    }
    expect(losses).toBeGreaterThan(20);
  });
});
