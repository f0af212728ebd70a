import { expect, test } from "bun:test";
import { programName } from "../../../src/cli/support/streams/output.ts";

test.each([
  ["sh", ["bun", "/app/src/main.ts"], "npm run mufakat --"],
  ["sh", ["bun", "/app/node_modules/mufakat/dist/npm/main.js"], "npx mufakat"],
  ["sh", ["/my tools/mufakat"], "'/my tools/mufakat'"],
  ["powershell", ["bun.exe", "C:\\app\\src\\main.ts"], "npm.cmd run mufakat --"],
  [
    "powershell",
    ["bun.exe", "C:\\app\\node_modules\\mufakat\\dist\\npm\\main.js"],
    "npx.cmd --no-install mufakat-windows",
  ],
  ["powershell", ["C:\\Ayu's $tools\\mufakat.exe"], "& 'C:\\Ayu''s $tools\\mufakat.exe'"],
] as const)("in %s, a user runs %j as %s", (shell, selfCommand, typed) => {
  expect(programName({ selfCommand, environment: {} }, shell)).toBe(typed);
});

test("a user of Bun is not sent to npm", () => {
  const environment = { npm_config_user_agent: "bun/1.4.5 npm/? node/v24.3.0 linux x64" };
  expect(programName({ selfCommand: ["bun", "/app/src/main.ts"], environment })).toBe("bun run mufakat");
});
