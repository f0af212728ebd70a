import { afterEach, describe, expect, setSystemTime, test } from "bun:test";
import { RawJson } from "../../../src/library/client/json.ts";
import { tracesByAttempt } from "../../../src/ui/data/items/traces.ts";
import { clockTime, searchedName, shortName, visible } from "../../../src/ui/format.ts";

describe("a time", () => {
  afterEach(() => void setSystemTime());
  const at = (local: string): number => Date.parse(local);

  test.each([
    ["2027-03-05T09:00", "09:00:00"],
    ["2027-03-06T09:00", "6 Mar 09:00:00"],
    ["2028-03-05T09:00", "5 Mar 2028 09:00:00"],
    ["2026-12-31T09:00", "31 Dec 2026 09:00:00"],
  ])("%s is shown on 5 March 2027 as %s", (local, shown) => {
    setSystemTime(at("2027-03-05T12:00"));
    expect(clockTime(at(local))).toBe(shown);
  });

  test("beyond the calendar's end does not break the page", () => {
    expect(clockTime(Number.MAX_SAFE_INTEGER)).toBe("Never");
  });
});

test.each([
  ["mail", "mail"],
  ["mufakat-production-0", "mufak…ion-0"],
  ["aaaa😀bbbb😀cccc", "aaaa…cccc"],
])("the name %s is shortened to %s", (name, shown) => {
  expect(shortName(name, 10)).toBe(shown);
});

test.each([
  [" orders\t", "orders"],
  ['"user:7"', "user:7"],
  ['" padded "', " padded "],
  [visible("a\u202eb\n"), "a\u202eb\n"],
  [String.raw`caf\u00e9`, String.raw`caf\u00e9`],
])("a list that is searched for %j looks for %j", (typed, name) => {
  expect(searchedName(typed)).toBe(name);
});

test.each([
  ["every attempt has one", { attempts_made: 2 }, ["Attempt 2", "Attempt 1"]],
  ["the job has completed since", { attempts_made: 3, state: "completed" }, ["Attempt 2", "Attempt 1"]],
  [
    "older ones were dropped",
    { attempts_made: 9, options: new RawJson('{"stackTraceLimit":2}') },
    ["Attempt 9", "Attempt 8"],
  ],
  ["the last attempt has none", { attempts_made: 3, reason: "stalled" }, ["Attempt 2", "Attempt 1"]],
  ["some attempt has none", { attempts_made: 3 }, ["Attempt 3", "Attempt 2 or earlier"]],
  ["the attempts were reset", { attempts_made: 1 }, ["Attempt 1", "Before the attempts were reset"]],
] as const)("stack traces are numbered by attempt if %s", (_, facts, titles) => {
  const job = { state: "failed", reason: "b", stack: ["Error: a", "Error: b"], options: new RawJson("{}") } as const;
  expect(tracesByAttempt({ ...job, ...facts }).map(({ title }) => title)).toEqual([...titles]);
});
