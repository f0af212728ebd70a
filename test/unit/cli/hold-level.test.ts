import { expect, test } from "bun:test";
import { nodeConfiguration } from "../../../src/node/settings/node-configuration.ts";

const holdOf = (environment: Record<string, string>) => nodeConfiguration({}, environment).configuration.holdLevel;

test("a node holds a level only if a setting names one", () => {
  expect([holdOf({}), holdOf({ MUFAKAT_HOLD_LEVEL: "6" })]).toEqual([undefined, 6]);
});

test.each(["4", "99", "0.2.0"])("a hold of %s is refused with the range", (level) => {
  expect(() => holdOf({ MUFAKAT_HOLD_LEVEL: level })).toThrow("MUFAKAT_HOLD_LEVEL must be a whole number from 5 to");
});

test("a hold below the level of tokens is refused if the node requires tokens", () => {
  const tokens = { MUFAKAT_TOKENS: "require", MUFAKAT_ACCESS: "access.json" };
  expect(() => holdOf({ MUFAKAT_HOLD_LEVEL: "6", ...tokens })).toThrow("need feature level 7");
});
