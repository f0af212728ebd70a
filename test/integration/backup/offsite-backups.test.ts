/** Runs the steps of the drop-in for systemd against a real node, with rclone and a folder as the other site. */
import { afterAll, beforeAll, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { cli } from "../../support/cli/cli-context.ts";
import { cleanEnvironment, ProcessCluster } from "../../support/cluster/process-cluster.ts";
import { readPage } from "../../support/docs/manual.ts";
import { has } from "../../support/needs.ts";

let nodes: ProcessCluster;
const at = (name: string) => join(nodes.directory, name);
const target = () => ["--url", nodes.url("node1"), "--ca", nodes.caFile, "--token-file", at("keys/backup.token")];

beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1, secure: true });
  await nodes.featureLevelRaised();
  for (const folder of ["backups", "scratch", "site"]) mkdirSync(at(folder));
  const secret = await generateX25519Identity();
  writeFileSync(at("secret"), secret);
  writeFileSync(at("keys/recipients.txt"), await identityToRecipient(secret));
  writeFileSync(at("keys/backup.token"), nodes.adminToken!, { mode: 0o600 });
  await cli(["queue", "publish", "q", JSON.stringify("x".repeat(200_000)), ...target()]);
});
afterAll(() => nodes[Symbol.asyncDispose]());

/** @returns the standard error of the steps, up to one that fails */
async function night(site: string): Promise<{ code: number; stderr: string }> {
  writeFileSync(at("keys/rclone.conf"), `[offsite]\ntype = alias\nremote = ${site}\n`);
  let stderr = "";
  for (const [, program, line] of readPage("deploy/mufakat-backup-offsite.conf").matchAll(/^ExecStart=(\S+) (.*)$/gm)) {
    const moved = line!.replaceAll(/\$\{CREDENTIALS_DIRECTORY\}/g, nodes.keys).replace("/var/tmp", at("scratch"));
    const command = program!.endsWith("rclone") ? ["rclone", "--retries=1"] : nodes.program;
    const child = Bun.spawn([...command, ...moved.replace("--keep 14", "--keep 2").split(" ")], {
      cwd: at("backups"),
      env: { ...cleanEnvironment(), MUFAKAT_URL: nodes.url("node1") },
      stdout: "ignore",
      stderr: "pipe",
    });
    stderr += await new Response(child.stderr).text();
    if ((await child.exited) !== 0) return { code: child.exitCode!, stderr };
  }
  return { code: 0, stderr };
}

const kept = () =>
  readdirSync(at("backups"))
    .filter((name) => name !== "outbox")
    .toSorted();
const lastBackup = async () => JSON.parse((await cli(["status", "--json", ...target()])).stdout).last_backup_at_ms;
const check = (file: string) => cli(["restore", file, "--check", "--identity", at("secret"), "--json"]);

test("one command writes an encrypted file, and keeps no clear one", async () => {
  const keys = ["--recipients", at("keys/recipients.txt")];
  const saved = JSON.parse(
    (await cli(["backup", at("scratch/a"), ...keys, "--keep", "1", "--json", ...target()])).stdout,
  );
  expect(saved).toMatchObject({ recorded: true, bytes: Bun.file(saved.file).size });
  expect(readdirSync(at("scratch"))).toEqual([expect.stringMatching(/Z\.backup\.age$/)]);
  expect(await check(saved.file)).toMatchObject({ stderr: "", stdout: expect.stringContaining('"messages": 1') });
});

test.if(has("rclone"))(
  "a backup counts, and old ones are deleted, only after its copy",
  async () => {
    await cli(["backup", at("backups/new.backup"), "--keep", "2", ...target()]);
    expect(await night(at("site"))).toEqual({ code: 0, stderr: expect.stringContaining("in clear text") });
    expect(existsSync(at("scratch/new.backup"))).toBe(false);
    const before = [kept(), await lastBackup()];

    // No folder can be made below a file.
    for (const _ of [1, 2]) expect((await night(at("secret/site"))).code).not.toBe(0);
    expect([kept(), await lastBackup()]).toEqual(before);
    expect(readdirSync(at("backups/outbox"))).toHaveLength(1);

    expect(await night(at("site"))).toEqual({ code: 0, stderr: "" });
    expect(await lastBackup()).toBeGreaterThan(before[1]);
    expect(readdirSync(at("site/mufakat-backups")).toSorted()).toEqual(kept());
    expect((await check(at(`site/mufakat-backups/${kept()[1]}`))).code).toBe(0);
  },
  180_000,
);
