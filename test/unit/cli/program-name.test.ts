import { expect, test } from "bun:test";
import { programName } from "../../../src/cli/support/streams/output.ts";

test.each([
  ["sh", ["bun", "/app/src/main.ts"], "npm run mufakat --"],
  ["sh", ["bun", "/app/node_modules/mufakat/dist/npm/main.js"], "npx mufakat"],
  ["sh", ["/my tools/mufakat"], "'/my tools/mufakat'"],
  ["powershell", ["bun.exe", "C:\\app\\src\\main.ts"], "npm.cmd run mufakat --"],
  ["powershell", ["bun.exe", "C:\\app\\node_modules\\mufakat\\dist\\npm\\main.js"], "npx.cmd mufakat-windows"],
  ["powershell", ["C:\\Ayu's $tools\\mufakat.exe"], "& 'C:\\Ayu''s $tools\\mufakat.exe'"],
] as const)("in %s, a user runs %j as %s", (shell, selfCommand, typed) => {
  expect(programName(selfCommand, shell)).toBe(typed);
});
