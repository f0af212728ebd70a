import { describe, expect, test } from "bun:test";
import { encodeUtf8 } from "../../../../src/core/kernel/utf8.ts";
import { changeBytes, firstSet, readChange, refusalOfChange } from "../../../../src/core/ledger/validator-sets.ts";

const key = (byte: number): Uint8Array => new Uint8Array(32).fill(byte);
const members = (keys: Record<string, number>) => ({ nodes: Object.keys(keys), keys: Object.values(keys).map(key) });

describe("a change of validators", () => {
  const change = { replaces: 1, ...members({ a: 1, b: 2 }) };
  const text = new TextDecoder().decode(changeBytes(change));

  test("is read as it was written", () => {
    expect(readChange(changeBytes(change))).toEqual(change);
  });

  test.each([
    ["a space", text.replace(",", ", ")],
    ["a node twice", text.replace('"b"', '"a"')],
    ["a key twice", text.replaceAll("02", "01")],
    ["another field", text.replace("},{", ',"x":1},{')],
    ["a trailing line", `${text}\n`],
    ["no validator", '{"replaces_validator_set":1,"validators":[]}'],
  ])("is none with %s", (_, other) => {
    expect(readChange(encodeUtf8(other))).toBeUndefined();
  });

  test("follows only the present set, and no key returns or moves", () => {
    const sets = [firstSet(members({ a: 1, b: 2 })), { ...firstSet(members({ a: 1, b: 3 })), number: 2 }];
    const refusal = (replaces: number, keys: Record<string, number>) =>
      refusalOfChange(sets, { replaces, ...members(keys) });
    expect(refusal(2, { a: 1, b: 4 })).toBeUndefined();
    expect(refusal(2, { b: 3 })).toBeUndefined();
    expect(refusal(1, { a: 1, b: 4 })).toBe("other_set");
    expect(refusal(2, { a: 1, b: 2 })).toBe("used_key");
    expect(refusal(2, { a: 1, c: 3 })).toBe("used_key");
    expect(refusal(2, { b: 3, a: 1 })).toBe("same_set");
  });
});
