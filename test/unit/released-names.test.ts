import { expect, test } from "bun:test";
import { missingNames, missingStoredKeys } from "../support/releases/public-names.ts";

test("every released route, field, error code, metric, flag, setting, limit and export keeps its name", () => {
  expect(missingNames()).toEqual([]);
});

test("every key of a stored format keeps its name", () => {
  expect(missingStoredKeys()).toEqual([]);
});

test("the check finds a renamed flag and a removed command, and accepts additions", () => {
  const pinned = { "command serve": "--await-founders --id", "command up": "" };
  expect(missingNames(pinned, [["command serve", ["--await-members", "--id", "--new"]]])).toEqual([
    "command serve: --await-founders",
    "command up",
  ]);
});
