import { expect, test } from "bun:test";
import type { HistoryRecord } from "../../torture/history.ts";
import { checkPushConcurrency, checkPushGroups, checkPushLoss } from "../../torture/checks/pushes.ts";
import { evidenceOf } from "../../torture/judge.ts";

const published = (number: number, group?: string) => ({ event: "published", number, group, from_us: 0, to_us: 0 });
const request = (number: number, from_us: number, to_us: number, group?: string, status = 204) => ({
  event: "request",
  number,
  group,
  from_us,
  to_us,
  status,
  concurrency: 2,
  timeout_us: 100,
});

test.each([
  ["a message that is handled on its retry", [published(1), request(1, 1, 2, undefined, 500), request(1, 3, 4)], []],
  ["a message that only failed", [published(1), request(1, 1, 2, undefined, 500)], ["is missing"]],
  ["three requests at once", [request(1, 1, 9), request(2, 2, 9), request(3, 3, 9)], ["one too many"]],
  ["a third request beside one that is too late", [request(1, 1, 200), request(2, 2, 9), request(3, 3, 9)], []],
  ["a group in order", [published(1, "g"), published(2, "g"), request(1, 1, 2, "g"), request(2, 3, 4, "g")], []],
  [
    "a group out of order",
    [published(1, "g"), published(2, "g"), request(2, 1, 2, "g"), request(1, 3, 4, "g")],
    ["overtakes 1"],
  ],
  ["a message of a group twice at once", [request(1, 1, 5, "g"), request(1, 2, 6, "g")], ["overlaps"]],
])("the judge on %s", (_, events, found) => {
  const records = [...events.map((event, n) => ({ type: "push", queue: "q", n, ...event })), { type: "end" }];
  const evidence = evidenceOf(records as HistoryRecord[]);
  const violations = [checkPushLoss, checkPushConcurrency, checkPushGroups].flatMap((check) => check(evidence));
  expect(violations.map(({ what }) => what)).toEqual(found.map((words) => expect.stringContaining(words)));
});
