import { expect, test } from "bun:test";
import type { Fields, OperationRecord, SqsOperationName } from "../../torture/history.ts";
import { broken, type Changes, operation } from "./records.ts";

function sqs(name: SqsOperationName, atMs: number, input: Fields, output: Fields, changes?: Changes): OperationRecord {
  const { status: _, ...record } = operation(name, atMs, { queue: "q", ...input }, output, changes);
  return record;
}

const send = (group?: string) => sqs("sqs.send", 0, { bodies: ["a", "b"], group }, { ids: ["a", "b"] });
const remove = (atMs: number, handle: string) => sqs("sqs.delete", atMs, { handle }, {});

/** A handle such as "a2" names the body and the count. The visibility timeout is one second. */
function receive(atMs: number, handles: readonly string[], queue = "q"): OperationRecord {
  const deliveries = handles.map((handle) => ({ id: handle[0], body: handle[0], handle, count: Number(handle[1]) }));
  return sqs("sqs.receive", atMs, { queue, visibility: 1 }, { deliveries });
}

const both = [send("g"), receive(10, ["a1", "b1"]), remove(20, "a1")];
const inTurn = (first: string, second: string) => [
  receive(10, [first]),
  remove(20, first),
  receive(30, [second]),
  remove(40, second),
];

test.each<[string, OperationRecord[]]>([
  ["", [...both, remove(2_000, "b1"), receive(3_000, ["b4"], "dead"), remove(3_010, "b4")]],
  ["", [send(), ...inTurn("b1", "a1")]],
  ["a FIFO group keeps its order", [send("g"), ...inTurn("b1", "a1")]],
  ["a FIFO group keeps its order", [send("g"), receive(10, ["b1", "a1"]), remove(20, "a1"), remove(30, "b1")]],
  ["SQS loses no message", both],
  ["SQS loses no message", [...both, receive(2_000, ["b2"]), remove(2_010, "b1")]],
  ["SQS delivers only what was sent", [receive(10, ["c1"])]],
  [
    "a message that was deleted in time stays deleted",
    [...both, remove(30, "b1"), receive(40, ["b2"]), remove(50, "b2")],
  ],
  [
    "a delivery hides its message and its group",
    [send("g"), receive(10, ["a1"]), receive(20, ["b1"]), remove(30, "a1"), remove(40, "b1")],
  ],
  ["a dead letter has used up its receives", [...both, receive(2_000, ["b2"], "dead"), remove(2_010, "b2")]],
  ["an SQS message has one id and one delivery for each count", [...both, receive(2_000, ["b1"]), remove(2_010, "b1")]],
  ["SQS accepts a correct request", [sqs("sqs.receive", 0, {}, {}, { outcome: "error", code: "QueueDoesNotExist" })]],
])("the SQS check of history %# finds: %s", (rule, history) => {
  expect(broken(...history).join()).toBe(rule);
});
