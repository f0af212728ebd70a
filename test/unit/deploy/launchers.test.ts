/** Runs the package's two launchers on simulated machines, with shell scripts in place of the runtimes. */
import { afterAll, describe, expect, test } from "bun:test";
import { cpSync, mkdirSync, mkdtempSync, realpathSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { has } from "../../support/needs.ts";
import { projectRoot } from "../../support/source-files.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const LAUNCHERS = "node_modules/mufakat/deploy/npm";
const folder = temporaryDirectory();
afterAll(() => folder[Symbol.dispose]());

function writeScript(path: string, body: string): void {
  mkdirSync(dirname(path), { recursive: true });
  writeFileSync(path, `#!/bin/sh\n${body}\n`, { mode: 0o755 });
}

/** Creates an application. Each of its runtimes prints its own name and arguments, and exits with 7. */
function applicationWith(...runtimes: readonly string[]): string {
  const application = realpathSync(mkdtempSync(join(folder.path, "my app ")));
  cpSync(join(projectRoot, "deploy/npm"), join(application, LAUNCHERS), { recursive: true });
  writeScript(join(application, "node_modules/mufakat/dist/npm/main.js"), "");
  for (const name of runtimes) {
    const path = `node_modules/@oven/bun-${name}/bin/${name.startsWith("windows") ? "bun.exe" : "bun"}`;
    writeScript(join(application, path), `printf '%s\\n' ${name} "$@"; exit 7`);
  }
  return application;
}

interface Run {
  readonly code: number | null;
  readonly lines: readonly string[];
  readonly errors: string;
}

function run(application: string, command: readonly string[]): Run {
  const env = { PATH: `${application}/bin:${process.env["PATH"]}` };
  const { exitCode, stdout, stderr } = Bun.spawnSync([...command, "two words"], { cwd: application, env });
  return { code: exitCode, lines: stdout.toString().trim().split("\n"), errors: stderr.toString() };
}

describe.if(has("linux"))("mufakat", () => {
  function runOn(machine: string, application: string): Run {
    const [system, processor, rosetta] = machine.split(" ");
    writeScript(join(application, "bin/uname"), `[ "$1" = -s ] && echo ${system} || echo ${processor}`);
    writeScript(join(application, "bin/sysctl"), rosetta === undefined ? "exit 1" : "echo 1");
    return run(application, ["sh", `${LAUNCHERS}/mufakat.sh`]);
  }

  test.each([
    ["Darwin x86_64", "darwin-x64", ["darwin-aarch64"]],
    ["Darwin arm64", "darwin-aarch64", ["darwin-x64"]],
    ["Darwin arm64", "darwin-x64", []],
    ["Darwin x86_64 Rosetta", "darwin-aarch64", []],
    ["Darwin x86_64 Rosetta", "darwin-x64", []],
    ["Linux aarch64", "linux-aarch64-musl", ["linux-x64"]],
  ])("on %s runs %s", (machine, runtime, others) => {
    const { code, lines } = runOn(machine, applicationWith(runtime, ...others));
    expect([code, lines[0], lines.at(-1)]).toEqual([7, runtime, "two words"]);
  });

  test.each([
    ["FreeBSD amd64", "FreeBSD"],
    ["Linux armv7l", "armv7l"],
    ["Darwin x86_64", "@oven/bun-darwin-x64"],
  ])("on %s runs no other platform's runtime, and names %s", (machine, cause) => {
    expect(runOn(machine, applicationWith("linux-x64"))).toMatchObject({
      code: 78,
      errors: expect.stringContaining(cause),
    });
  });

  test("in Git Bash hands over to mufakat-windows", () => {
    const application = applicationWith();
    writeScript(join(application, "bin/cygpath"), 'echo "$2"');
    writeScript(join(application, "bin/node"), `printf '%s\\n' "$@"`);
    const { lines } = runOn("MINGW64_NT-10.0 x86_64", application);
    expect(lines).toEqual([join(application, LAUNCHERS, "mufakat-windows.mjs"), "two words"]);
  });
});

describe.if(has("linux"))("mufakat-windows", () => {
  function runOn(arch: string, application: string, platform = "win32"): Run {
    const machine = JSON.stringify({ platform: { value: platform }, arch: { value: arch } });
    writeFileSync(join(application, "machine.cjs"), `Object.defineProperties(process, ${machine});`);
    return run(application, ["node", "--require", "./machine.cjs", `${LAUNCHERS}/mufakat-windows.mjs`]);
  }

  test.each([
    ["x64", "windows-x64", ["windows-aarch64"]],
    ["arm64", "windows-aarch64", ["windows-x64"]],
    ["arm64", "windows-x64", []],
  ])("on %s runs %s", (arch, runtime, others) => {
    const { code, lines } = runOn(arch, applicationWith(runtime, ...others));
    expect([code, lines[0], lines.at(-1)]).toEqual([7, runtime, "two words"]);
  });

  test.each([
    ["win32", "x64", "@oven/bun-windows-x64"],
    ["win32", "ia32", "ia32"],
    ["linux", "x64", "`mufakat`"],
  ])("on %s %s without a runtime names %s", (platform, arch, cause) => {
    expect(runOn(arch, applicationWith(), platform)).toMatchObject({
      code: 78,
      errors: expect.stringContaining(cause),
    });
  });

  test("prefers the executable, and waits for its exit code after Ctrl-C", () => {
    const application = applicationWith("windows-x64");
    writeScript(join(application, "node_modules/@mufakat/windows-x64/mufakat.exe"), "kill -INT $PPID; exit 9");
    expect(runOn("x64", application).code).toBe(9);
  });
});
