import { describe, expect, test } from "bun:test";
import { BASE_LEVEL, capability } from "../../../src/core/kernel/feature-level.ts";
import { limits } from "../../../src/core/kernel/limits.ts";
import type { Caller } from "../../../src/library/client/caller.ts";
import { MufakatError } from "../../../src/library/client/errors.ts";
import { RawJson } from "../../../src/library/client/json.ts";
import { storeTroubles } from "../../../src/troubles/stores.ts";
import { indentJson } from "../../../src/ui/data/json-layout.ts";
import type { View } from "../../../src/ui/data/live.ts";
import { listKeys, saveKey, whyNoStores } from "../../../src/ui/data/stores.ts";
import { compactTypedJson } from "../../../src/ui/parts/data-field.tsx";
import { typedExpiry } from "../../../src/ui/parts/key-actions.tsx";

function callerOf(reply: (input: { after?: string }) => Promise<unknown>): Caller {
  return { call: (_: string, input: object) => reply(input) } as unknown as Caller;
}

describe("stores are available", () => {
  const viewOf = (level: number | undefined, allow?: readonly string[]) =>
    ({
      figures: { cluster: { feature_level: level && { current: level } } },
      token: { role: "reader", allow },
    }) as View;

  test.each([[undefined], [["stores:shop"]], [["stores:sh*"]]])("to a token with the grants %j", (allow) => {
    expect(whyNoStores(viewOf(capability.stores, allow), "shop")).toBeUndefined();
  });

  test("only with a grant for the store, and not with one for its queue", () => {
    expect(whyNoStores(viewOf(capability.stores, ["queues:shop", "stores:flags"]), "shop")).toContain("stores:shop");
  });

  test.each([BASE_LEVEL, undefined])("only from their feature level, and not at %p", (level) => {
    expect(whyNoStores(viewOf(level))).toContain("no stores yet");
  });
});

describe("a store's waiting effects", () => {
  const figures = { store: "shop", keys: 1, dedupe_ids: 0, bytes: 9, effects: 500 };

  test("are no concern while their targets take them", () => {
    expect(storeTroubles({ ...figures, blocked_effects: 0 })).toEqual([]);
  });

  test("lead to the store once one is blocked", () => {
    expect(storeTroubles({ ...figures, blocked_effects: 1 })).toMatchObject([
      { kind: "blocked_effects", subsystem: "stores", name: "shop" },
    ]);
  });
});

test("a listing passes over pages whose keys have all expired", async () => {
  const pages: Record<string, object> = {
    "": { entries: [], next: "a" },
    a: { entries: [], next: "b" },
    b: { entries: [{ key: "c" }], next: "c" },
  };
  const caller = callerOf(({ after = "" }) => Promise.resolve(pages[after]));
  expect(await listKeys(caller, { store: "shop", prefix: "" })).toMatchObject({ entries: [{ key: "c" }], next: "c" });
});

test("a save whose outcome is unknown is not reported as a conflict", async () => {
  const lost = new MufakatError("outcome_unknown", "no reply", { outcome: "unknown" });
  const seen = { store: "shop", key: "stock", version: "7" };
  const caller = callerOf(() => Promise.reject(lost));
  expect(await saveKey(caller, seen, new RawJson("1"), "keep").catch((error: unknown) => error)).toBe(lost);
});

describe("a typed expiry", () => {
  function expiryOf(fields: Record<string, string>): unknown {
    const form = new FormData();
    for (const [name, text] of Object.entries(fields)) form.set(name, text);
    return typedExpiry(form);
  }

  test.each([
    [{ ttl: "" }, "keep"],
    [{ ttl: "0.5" }, 0.5],
    [{ ttl: "", never: "on" }, "never"],
  ])("of %j means %p", (fields, expiry) => {
    expect(expiryOf(fields)).toBe(expiry);
  });

  test("cannot both set and remove the TTL", () => {
    expect(() => expiryOf({ ttl: "5", never: "on" })).toThrow("not both");
  });
});

describe("a typed value", () => {
  test("loses only its white space", () => {
    const typed = ' { "id": 12345678901234567890,\n "price": 1.50, "note": "a  b" }\n';
    expect(compactTypedJson(typed, "value").text).toBe('{"id":12345678901234567890,"price":1.50,"note":"a  b"}');
  });

  test("is checked before it is compacted", () => {
    expect(() => compactTypedJson("1 2", "value")).toThrow("The value is not JSON");
  });

  test("is taken although the editor's indentation makes it larger than a request", () => {
    const stored = `[${"0,".repeat(limits.maxBodyBytes / 4)}0]`;
    expect(compactTypedJson(indentJson(stored), "value").text).toBe(stored);
  });
});
