/** The commands that an operator runs on stored backups in a container without a shell. */
import { expect, test } from "bun:test";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { runCli } from "../../../src/cli/application.ts";
import { BackupWriter } from "../../../src/core/wal/backup-format.ts";
import { cli, cliContext } from "../../support/cli/cli-context.ts";
import { type CommandRun, runCommand } from "../../support/cli/run-command.ts";
import { backupHead } from "../../support/cluster/backup-file.ts";
import { defaultProgram, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { onlyWritable } from "../../support/cluster/read-only-machine.ts";
import { eventually } from "../../support/eventually.ts";
import { has } from "../../support/needs.ts";
import { seededBytes } from "../../support/seed.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";

/** Runs a line in which `"$@"` is the program. */
function shell(directory: string, line: string, program = defaultProgram()): Promise<CommandRun> {
  return runCommand(["bash", "-c", `set -o pipefail; cd "$0"; ${line}`, directory, ...program]);
}

test("list sorts by the time in the header, and skips other files", async () => {
  using folder = temporaryDirectory();
  const head = (wallMs: number): Uint8Array => new BackupWriter().head({ ...backupHead, groups: 1, wallMs });
  const files = {
    a: head(2_000),
    b: head(1_000),
    "c.partial": head(0),
    "a.tokens": "1".repeat(17),
    cut: head(0).slice(0, 20),
  };
  for (const [name, content] of Object.entries(files)) writeFileSync(join(folder.path, name), content);
  mkdirSync(join(folder.path, "lost+found"));
  const { stdout, stderr } = await cli(["backups", "list", folder.path]);
  expect(stdout).toMatch(/^name .*\nb .*\na .*\n$/);
  expect(stderr).toBe("warning: cut cannot be read: its header is damaged.\n");
  const { backups } = JSON.parse((await cli(["backups", "list", folder.path, "--json"])).stdout);
  expect(backups[0]).toEqual({ name: "b", taken_at: "1970-01-01T00:00:01.000Z", bytes: files.b.length });
  expect(await cli(["backups", "list", join(folder.path, "none")])).toMatchObject({ code: 78 });
});

test("cat gives a slow reader every byte, and fails for a lost reader, a missing file or a terminal", async () => {
  using folder = temporaryDirectory();
  const file = join(folder.path, "file");
  writeFileSync(file, seededBytes(3_000_001));
  expect(await shell(folder.path, '"$@" backups cat file | dd bs=16 | cmp - file')).toMatchObject({ code: 0 });
  expect(await shell(folder.path, '"$@" backups cat file | head -c 1')).toMatchObject({ code: 1 });
  for (const path of [folder.path, `${file}2`]) expect(await cli(["backups", "cat", path])).toMatchObject({ code: 78 });
  const terminal = { write: () => {}, isTTY: true };
  expect(await runCli(["backups", "cat", file], cliContext({ stdout: terminal, stderr: terminal }))).toBe(64);
});

test.each(["SIGTERM", "SIGINT"] as const)("wait exits with 0 on %s", async (signal) => {
  await using child = Bun.spawn([...defaultProgram(), "backups", "wait"], { stdin: "ignore", stdout: "pipe" });
  await child.stdout.getReader().read();
  child.kill(signal);
  expect(await child.exited).toBe(0);
});

test.if(has("mount namespaces"))(
  "a piped restore writes only to its volume, and one line saves its token",
  async () => {
    await using nodes = await ProcessCluster.start({ size: 1, tokens: "require" });
    await nodes.featureLevelRaised();
    const at = (name: string): string => join(nodes.directory, name);
    const backup = ["backup", at("file"), "--url", nodes.url("node1"), "--token-file", at("admin.token")];
    await eventually(async () => (await cli(backup)).code === 0, { what: "a backup" });
    await nodes.stop("node1");
    mkdirSync(at("volume/lost+found"), { recursive: true });
    const line = `cat file | "$@" restore - --data . --json | awk -F'"' '$2 == "admin_token" { print $4 > "admin.token"; ok = 1; next } 1; END { exit !ok }'`;
    const restore = () => shell(nodes.directory, line, [...onlyWritable(at("volume")), ...nodes.program]);
    expect(await restore()).toMatchObject({ code: 0, stdout: expect.not.stringContaining("mfk_") });
    // The volume is no longer empty. The failure must not overwrite the saved token.
    expect(await restore()).toMatchObject({ code: 1 });
    nodes.adminToken = readFileSync(at("admin.token"), "utf8").trim();
    nodes.startNode("node1", { "--data": at("volume") });
    await nodes.ready("node1");
    expect((await nodes.client("node1").call("POST", "/lock/a?owner=b")).status).toBe(200);
  },
);
