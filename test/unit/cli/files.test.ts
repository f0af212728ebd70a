/** Tests `-`, pipes, devices and symbolic links wherever a command takes a file. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { lstatSync, mkdirSync, readdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCli } from "../../../src/cli/application.ts";
import { loadCommands } from "../../../src/cli/command-tree.ts";
import { backupFile } from "../../support/cluster/backup-file.ts";
import { cli, cliContext, type CliRun } from "../../support/cli/cli-context.ts";
import { commandsUnder } from "../../support/cli/command-tree.ts";
import { sourceProgram } from "../../support/cluster/process-cluster.ts";
import { fakeNode } from "../../support/cli/fake-node.ts";
import { runCommand } from "../../support/cli/run-command.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

const commands = await loadCommands();

const folder = temporaryDirectory();
const path = (name: string): string => join(folder.path, name);
const whole = backupFile([Uint8Array.from({ length: 300_000 }, (_, i) => (i * 7) % 251)]);
const damaged = whole.with(-1, 255 - whole.at(-1)!);
const bodies: Readonly<Record<string, Uint8Array>> = { "Bearer cut": whole.slice(0, -9), "Bearer damaged": damaged };
const node = fakeNode(({ headers }) => new Response((bodies[headers.get("authorization") ?? ""] ?? whole).slice()));
const url = node.url.origin;

beforeAll(async () => {
  expect((await cli(["init", path("keys"), "--nodes", "node1=127.0.0.1:9001"])).code).toBe(0);
});

afterAll(async () => {
  await node.stop(true);
  folder[Symbol.dispose]();
});

function shell(script: string): Promise<CliRun> {
  const prelude = `set -o pipefail; cd "$0"; program=("$@"); mufakat() { "\${program[@]}" "$@"; }`;
  return runCommand(["bash", "-c", `${prelude}; export MUFAKAT_URL=${url}; ${script}`, folder.path, ...sourceProgram]);
}

const backup = (file: string, ...flags: string[]): Promise<CliRun> => cli(["backup", file, "--url", url, ...flags]);

// No test combines a path in /dev with --force, so that a bug in the command cannot replace a device.
describe("backup", () => {
  test.each(["- | cat >", "/dev/stdout >", "/dev/fd/1 | cat >"])("%s gets only the backup", async (rest) => {
    const { code, stderr } = await shell(`mufakat backup ${rest} out`);
    expect([code, stderr]).toEqual([0, expect.stringContaining(`${whole.length} bytes, cluster orders`)]);
    expect(readFileSync(path("out")).equals(whole)).toBe(true);
    expect(readdirSync(folder.path)).not.toContain("-");
  });

  test.each(["cut", "damaged"])("fails if the stream is %s, and passes on no complete file", async (token) => {
    expect((await shell(`echo ${token} | mufakat backup - --token-file - > out`)).code).toBe(65);
    expect(readFileSync(path("out")).length).toBeLessThan(whole.length);
  });

  test("refuses a terminal", async () => {
    let stderr = "";
    const stdout = { isTTY: true, write: () => expect.unreachable() };
    const context = cliContext({ stdout, stderr: { write: (text) => void (stderr += text) } });
    expect([await runCli(["backup", "-", "--url", url], context), stderr]).toEqual([
      64,
      expect.stringContaining("terminal"),
    ]);
  });

  test("writes into a named pipe, and fails if its reader goes away", async () => {
    expect((await shell("mkfifo pipe; cat pipe > out & mufakat backup pipe --force && wait")).code).toBe(0);
    expect([lstatSync(path("pipe")).isFIFO(), readFileSync(path("out")).equals(whole)]).toEqual([true, true]);
    expect((await shell("head -c 1 pipe > /dev/null & mufakat backup pipe")).code).toBe(1);
  });

  test("writes into a device", async () => {
    expect(await backup("/dev/null")).toMatchObject({ code: 0, stdout: expect.stringContaining("saved /dev/null") });
  });

  test("replaces the target of a link, also a missing one", async () => {
    symlinkSync("target", path("link"));
    expect((await backup(path("link"))).code).toBe(0);
    writeFileSync(path("target"), "older");
    expect((await backup(path("link"))).code).toBe(78);
    expect((await backup(path("link"), "--force")).code).toBe(0);
    expect([lstatSync(path("link")).isSymbolicLink(), readFileSync(path("target")).equals(whole)]).toEqual([
      true,
      true,
    ]);
  });

  test.each(["directory", "other.partial"])("leaves the directory %s alone", async (name) => {
    mkdirSync(path(name));
    const refused = await backup(path(name.replace(".partial", "")), "--force");
    expect(refused).toMatchObject({ code: 78, stderr: expect.stringContaining(`${name} is not a regular file`) });
  });
});

test("certs renew keeps a link, and init refuses a pipe in place of a key file", async () => {
  renameSync(path("keys/node1.tls.pem"), path("linked.pem"));
  symlinkSync("../linked.pem", path("keys/node1.tls.pem"));
  const before = readFileSync(path("linked.pem"), "utf8");
  expect((await cli(["certs", "renew", "--dir", path("keys")])).code).toBe(0);
  expect(lstatSync(path("keys/node1.tls.pem")).isSymbolicLink()).toBe(true);
  expect(readFileSync(path("linked.pem"), "utf8")).not.toBe(before);
  const refused = await shell(
    "mkdir new; mkfifo new/node1.secrets.json; mufakat init new --nodes node1=127.0.0.1:9001",
  );
  expect(refused).toMatchObject({ code: 78, stderr: expect.stringContaining("is not a regular file") });
});

describe("- as an input", () => {
  const serve = "mufakat serve --check --data unused --client-tls require --tokens require";
  test.each([
    ["mufakat certs show - < keys/ca.pem", "(CA)"],
    ["echo '{}' > proof; mufakat ledger verify proof --genesis - < keys/genesis.json", "not a proof"],
    ["mufakat audit verify --data . --genesis keys/genesis.json --ledger - < /dev/null", "this is empty"],
    [`echo 'cluster = "piped"' | mufakat serve --check --data unused --config -`, "piped"],
    [
      `${serve} --genesis keys/genesis.json --tls keys/node1.tls.pem --secrets - < keys/node1.secrets.json && echo fit`,
      "fit",
    ],
    [`${serve} --tls - < keys/node1.tls.pem && echo fit`, "fit"],
    [`echo nonsense | ${serve} --tls keys/node1.tls.pem --access -`, "does not hold the hash"],
  ])("%s", async (script, expected) => {
    const { stdout, stderr } = await shell(script);
    expect(stdout + stderr).toContain(expected);
  });

  test.each([
    ["status --ca - --token-file -", "--ca and --token-file"],
    ["cache set k --token-file -", "--token-file and the command's own input"],
    ["ledger verify - --genesis -", "--genesis and the command's own input"],
    ["audit verify --genesis - --ledger -", "--genesis and --ledger"],
    ["serve --check --config - --tls=-", "cannot share standard input"],
  ])("is refused twice in %s", async (line, expected) => {
    const refused = await cli(line.split(" "), { environment: { MUFAKAT_URL: url } });
    expect(refused).toMatchObject({ code: 64, stderr: expect.stringContaining(expected) });
  });

  test("counts variables", async () => {
    const { stderr } = await cli(["status", "--url", url, "--ca", "-"], { environment: { MUFAKAT_TOKEN_FILE: "-" } });
    expect(stderr).toContain("--ca and MUFAKAT_TOKEN_FILE cannot share standard input");
  });
});

test("sim --history - prints only the history on standard output", async () => {
  const { code, stdout, stderr } = await cli(["sim", "--events", "500", "--nodes", "1", "--history", "-"]);
  expect([code, stderr === ""]).toEqual([0, false]);
  for (const line of stdout.trimEnd().split("\n")) expect(JSON.parse(line)).toBeObject();
});

test("no command takes - as a directory", async () => {
  const values: Readonly<Record<string, string[]>> = {
    backup: ["file"],
    "certs issue": ["node2"],
    "certs secret": ["mufakat"],
    restore: ["file"],
    "ledger rotate": ["node2"],
    "ledger add": ["node2"],
    "ledger remove": ["node2"],
    "ledger continue": ["keys2"],
  };
  const flagged = commandsUnder(commands).flatMap(({ name, placeholders }) =>
    placeholders.flatMap(([flag, kind]) =>
      kind === "DIR" ? [[name, ...(values[name] ?? []), flag, "-"].join(" ")] : [],
    ),
  );
  for (const line of [...flagged, "init - --nodes node1=127.0.0.1:9001", "token bootstrap -", "token sqs-key -"]) {
    const { code, stderr } = await cli(line.split(" "));
    expect([line, code, stderr]).toEqual([line, 64, expect.stringContaining("needs a directory")]);
  }
});
