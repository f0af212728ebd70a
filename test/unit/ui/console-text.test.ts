import { describe, expect, test } from "bun:test";
import * as fc from "fast-check";
import { RawJson } from "../../../src/library/client/json.ts";
import { unwrap } from "../../../src/ui/data/items/messages.ts";
import { parseQuery } from "../../../src/ui/data/items/query.ts";
import { compactJson, indentJson } from "../../../src/ui/data/json-layout.ts";
import { linkTo, placeOf } from "../../../src/ui/data/place.ts";
import { isGranted } from "../../../src/ui/data/rights.ts";
import { mergeReplies } from "../../../src/ui/data/time-series.ts";
import { visibleLines } from "../../../src/ui/format.ts";

const NOW_MS = Date.UTC(2027, 0, 31);
const SEEDED = { seed: 106, numRuns: 300 };

describe("the search box", () => {
  test.each([
    ["  ani@example.com ", { anywhere: "ani@example.com" }],
    ["Error: timed out", { anywhere: "Error: timed out" }],
    ["error: timed out", { anywhere: "error: timed out" }],
    ['"id":7', { anywhere: '"id":7' }],
    ["https://example.com/?id=7", { anywhere: "https://example.com/?id=7" }],
    ['"name:send"', { anywhere: "name:send" }],
    ["data.customer.id=7", { field: "customer.id", value: "7" }],
    ['name:send ani error:"timed out"', { name: "send", anywhere: "ani", error: "timed out" }],
    ["error:“timed out”", { error: "timed out" }],
    ["id:repeat:daily:17", { id: "repeat:daily:17" }],
    ["since:1h30m", { since_ms: NOW_MS - 5_400_000 }],
    ["until:2027-01-31T07:00+07:00", { until_ms: NOW_MS }],
    ['"note": "see id:7"', { anywhere: '"note": "see id:7"' }],
    ["…of an excerpt…", { anywhere: "of an excerpt" }],
    ["", {}],
  ])("reads %j", (text, conditions) => {
    expect(parseQuery(text, "job", NOW_MS)).toEqual({ conditions });
  });

  test.each([
    ["since:yesterday", "since:"],
    ["since:5", "since:"],
    ["since:2027-13-45", "since:"],
    ["since:1h until:2h", "before"],
    ["name:a name:b", "only one name"],
    ["data.a:1 data.b:2", "only one data"],
    ["é".repeat(600), "1024 bytes"],
  ])("refuses %j", (text, cause) => {
    expect(parseQuery(text, "job", NOW_MS)).toEqual({ fault: expect.stringContaining(cause) });
  });

  test.each([
    ["#order-41", { id: "order-41" }],
    ["send mail #order-41", { name: "send mail", id: "order-41" }],
  ])("takes %j for a job's title, or else for text", (text, named) => {
    expect(parseQuery(text, "job", NOW_MS)).toEqual({ named, conditions: { anywhere: text } });
  });

  test("says that messages have no name", () => {
    expect(parseQuery("name:send", "message", NOW_MS)).toEqual({ fault: expect.stringContaining("data.name") });
  });
});

describe("the layout of JSON", () => {
  test("is that of JSON.stringify", async () => {
    const property = fc.property(fc.jsonValue({ maxDepth: 5 }), (value) => {
      expect(indentJson(JSON.stringify(value))).toBe(JSON.stringify(value, null, 2));
      expect(compactJson(JSON.stringify(value, null, "\t"))).toBe(JSON.stringify(value));
    });
    await fc.assert(property, SEEDED);
  });

  test("keeps large integers, escapes and repeated names", () => {
    const json = String.raw`{"a":12345678901234567890,"a":1.0,"b":"\u00e9 \" [ ] \\","c":[]}`;
    expect(compactJson(indentJson(json))).toBe(json);
  });

  test("stays in proportion to deeply nested data", () => {
    expect(indentJson("[".repeat(5_000) + "]".repeat(5_000)).length).toBeLessThan(500_000);
  });
});

test("a link keeps any queue, id, search and error", async () => {
  const text = fc.string({ unit: "grapheme" });
  const places = fc.record({ page: fc.constant("jobs"), name: text, id: text, state: text, q: text, error: text });
  await fc.assert(
    fc.property(places, (place) => {
      expect(placeOf(new URL(linkTo(place), "http://localhost").hash)).toEqual(place);
    }),
    SEEDED,
  );
});

test("a stack trace keeps its lines, and its control characters are spelled out", () => {
  expect(visibleLines("\u001b[31mError\r\n\tat x\u202e")).toBe("\\u001b[31mError\n\tat x\\u202e");
});

test.each([
  ["jobs", undefined, true],
  ["jobs", "bull:mail-eu", true],
  ["jobs", "bull:billing", false],
  ["queues", "orders-2", false],
  ["locks", undefined, false],
] as const)("a restricted token's grant for %s %s is %p", (subsystem, name, isAllowed) => {
  const token = { label: "t", role: "reader", allow: ["jobs:bull:mail*", "queues:orders"] } as const;
  expect(isGranted(token, subsystem, name)).toBe(isAllowed);
});

describe("a queue's history", () => {
  const MINUTE_MS = 60_000;
  const reply = (...points: [minutesAgo: number, added: number, partial?: true][]) => ({
    queue: "q",
    node_id: "node1",
    now_ms: NOW_MS + 20_000,
    step_ms: MINUTE_MS,
    beyond_limit: false,
    points: points.map(([ago, added, partial]) => ({
      at_ms: NOW_MS - ago * MINUTE_MS,
      added,
      completed: 0,
      failed: 0,
      depth: 0,
      oldest_wait_ms: 0,
      ...(partial && { partial }),
    })),
  });
  const added = (...replies: ReturnType<typeof reply>[]) =>
    mergeReplies(replies, "hour").slots.map((slot) => slot.added);

  test("has a gap where no node has a bucket", () => {
    expect(added(reply([3, 7], [0, 8]), reply([3, 7]))).toEqual([7, undefined, undefined, 8]);
  });

  test("fills one node's restart from another node", () => {
    expect(added(reply([3, 7], [2, 1, true], [0, 8]), reply([3, 6], [2, 5], [1, 4], [0, 9]))).toEqual([7, 5, 4, 8]);
  });

  test("takes a step that no node has in full from the node that missed least of it", () => {
    expect(added(reply([1, 60], [0, 10, true]), reply([1, 60], [0, 55, true]))).toEqual([60, 55]);
  });

  test("does not count again what a restarted node has carried into the next step", () => {
    expect(added(reply([1, 40, true], [0, 80, true]), reply([1, 60], [0, 30, true]))).toEqual([60, 60]);
  });

  test("does not count again what a node has carried over a whole step", () => {
    const restarted = reply([2, 50, true], [0, 130, true]);
    expect(added(restarted, reply([2, 60], [1, 60], [0, 30, true]))).toEqual([60, 60, 60]);
  });

  test("keeps the carried counts that no other node has recorded", () => {
    expect(added(reply([1, 40, true], [0, 80, true]))).toEqual([40, 80]);
  });

  test("keeps the counts of a node that was away for too long to carry any", () => {
    const others = reply([3, 60], [2, 60], [1, 60], [0, 10, true]);
    expect(added(reply([3, 50, true], [0, 40, true]), others)).toEqual([60, 60, 60, 40]);
  });

  test("ends in a gap if the nodes have stopped recording", () => {
    expect(added(reply([3, 7]))).toEqual([7, undefined, undefined]);
  });

  test("is not stretched by a node with a wrong clock", () => {
    expect(added(reply([0, 8]), reply([900, 1], [-900, 1]))).toEqual([8]);
  });

  test("is empty before the first sample", () => {
    expect(added(reply())).toEqual([]);
  });
});

test.each([
  ['{"id":7}', { data: '{"id":7}' }],
  ['{"$sqs":1,"body":"plain"}', { data: '"plain"' }],
  ['{"$sqs":1,"body":"{\\"id\\":7}","sender":"a"}', { data: '{"id":7}', attributes: '{"sender":"a"}' }],
])("a message %s is shown without the envelope of SQS", (text, shown) => {
  expect(unwrap({ data: new RawJson(text) })).toEqual(shown);
});
