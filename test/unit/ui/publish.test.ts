import { expect, test } from "bun:test";
import { MufakatError } from "../../../src/library/client/errors.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import { Attempts } from "../../../src/ui/data/attempts.ts";
import { typedJson } from "../../../src/ui/parts/data-field.tsx";

const refused = new MufakatError("limit", "full");
const lost = new MufakatError("outcome_unknown", "no reply", { outcome: "unknown" });

test("an action gets a new key after a refusal, and keeps it once an attempt may have taken effect", () => {
  const attempts = new Attempts(true);
  const keyAfter = (error: MufakatError): string => {
    expect([attempts.begin(), attempts.begin()]).toEqual([true, false]);
    attempts.failed(error);
    return attempts.key;
  };
  const first = attempts.key;
  const second = keyAfter(refused);
  expect([second === first, attempts.advice(true)]).toEqual([false, "Nothing was changed."]);
  expect([keyAfter(lost), keyAfter(refused)]).toEqual([second, second]);
  expect(attempts.advice(true)).toContain("happens only once");
  expect(attempts.advice(false)).toContain("check before you repeat it");
});

test.each([
  ["", "it is empty"],
  ["hello", "double quotes"],
  ["{“to”: 1}", "line 1, column 2"],
  ["[1,\n2,]", "line 2, column 3"],
  ["[".repeat(10_000), "The data "],
  [`"${"x".repeat(limits.maxBodyBytes)}"`, "larger than a request may be, 1 MiB"],
])("typed data %# is refused with its fault", (typed, fault) => {
  expect(() => typedJson(typed)).toThrow(fault);
});
