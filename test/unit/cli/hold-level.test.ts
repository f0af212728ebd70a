import { expect, test } from "bun:test";
import { nodeConfiguration } from "../../../src/node/settings/node-configuration.ts";
import { WAYS_FORWARD } from "../../../src/core/kernel/feature-level.ts";

const holdOf = (environment: Record<string, string>) => nodeConfiguration({}, environment).configuration.holdLevel;

test("a node holds a level only if a setting names one", () => {
  expect([holdOf({}), holdOf({ MUFAKAT_HOLD_LEVEL: "17" })]).toEqual([undefined, 17]);
});

test.each(["16", "99", "0.7.0"])("a hold of %s is refused with the range", (level) => {
  expect(() => holdOf({ MUFAKAT_HOLD_LEVEL: level })).toThrow("MUFAKAT_HOLD_LEVEL must be a whole number from 17 to");
});

test("a hold below the base level is refused with the ways forward", () => {
  expect(() => holdOf({ MUFAKAT_HOLD_LEVEL: "16" })).toThrow(WAYS_FORWARD);
});
