import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { generateX25519Identity, identityToRecipient } from "age-encryption";
import { ControlMachine } from "../../../src/core/control/control-machine.ts";
import { backupFile } from "../../support/cluster/backup-file.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { commandEntries, exclusive, registration, threeNodes } from "../../support/cluster/node-data.ts";
import { has } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { contentOf } from "../core/locks/snapshots.ts";

const SECRET = await generateX25519Identity();
const PUBLIC = await identityToRecipient(SECRET);
const KEY_FILE = `# created: 2026-01-01T00:00:00Z\n# public key: ${PUBLIC}\n${SECRET}\n`;

/** A backup of several chunks of age, which have 64 KiB each. */
const CLEAR = (() => {
  const locks = Array.from({ length: 600 }, (_, at) => exclusive(`${"hidden".repeat(40)}-${at}`, "a"));
  const machine = new ControlMachine();
  for (const entry of commandEntries(1, 4, [registration, ...locks])) machine.apply(entry, () => {});
  return backupFile([contentOf(machine)], { index: 601, term: 4, leaseTimeMs: 6_010, configuration: threeNodes });
})();

let folder: ReturnType<typeof temporaryDirectory>;
beforeEach(() => void (folder = temporaryDirectory()));
afterEach(() => folder[Symbol.dispose]());

function file(name: string, content: string | Uint8Array): string {
  writeFileSync(join(folder.path, name), content);
  return join(folder.path, name);
}

function stage(recipients: string | Uint8Array = PUBLIC, backup: Uint8Array = CLEAR) {
  const keys = ["--recipients", file("recipients", recipients)];
  return cli(["backups", "stage", file("clear", backup), folder.path, ...keys, "--json"]);
}

const encrypted = async (recipients?: string | Uint8Array): Promise<string> =>
  JSON.parse((await stage(recipients)).stdout).file;

function restore(backup: string, key: string | Uint8Array = KEY_FILE) {
  return cli(["restore", backup, "--identity", file("key", key), "--data", join(folder.path, "data")]);
}

describe("an encrypted backup", () => {
  test("hides its content, and is restored with any of its keys, which notes its token floor", async () => {
    const backup = await encrypted(`${await identityToRecipient(await generateX25519Identity())}\n${PUBLIC}`);
    expect(CLEAR.length).toBeGreaterThan(2 * 65_536);
    expect([CLEAR, readFileSync(backup)].map((bytes) => Buffer.from(bytes).includes("hidden"))).toEqual([true, false]);
    expect(await restore(backup)).toMatchObject({ code: 0, stderr: "", stdout: expect.stringContaining("600 locks") });
    expect(existsSync(`${backup}.tokens`)).toBe(true);
  });

  test("needs its key, and the error tells a wrong one from none", async () => {
    const backup = await encrypted();
    const wrong = await restore(backup, await generateX25519Identity());
    expect(wrong).toMatchObject({ code: 65, stderr: expect.stringContaining("is encrypted for another key") });
    const none = await cli(["restore", backup, "--check"]);
    expect(none).toMatchObject({ code: 65, stderr: expect.stringContaining("give its key with --identity") });
  });

  test.each([
    ["its last byte", (bytes: Buffer) => bytes.subarray(0, -1)],
    ["its last chunk", (bytes: Buffer) => bytes.subarray(0, bytes.length - (CLEAR.length % 65_536) - 16)],
    ["half of its header", (bytes: Buffer) => bytes.subarray(0, 60)],
    ["one bit", (bytes: Buffer) => bytes.map((byte, at) => (at === 100_000 ? byte ^ 1 : byte))],
  ])("that has lost %s restores nothing", async (_, damage) => {
    const result = await restore(file("damaged", damage(readFileSync(await encrypted()))));
    expect(result).toMatchObject({ code: 65, stderr: expect.stringContaining("is damaged or cut off") });
    expect(existsSync(join(folder.path, "data"))).toBe(false);
  });

  test("is not made from a damaged backup", async () => {
    expect((await stage(PUBLIC, CLEAR.subarray(0, -1))).code).toBe(65);
    expect(readdirSync(join(folder.path, "outbox"))).toEqual([]);
  });

  test("is listed while it is in the outbox, with the time in its name", async () => {
    await encrypted();
    const { backups } = JSON.parse((await cli(["backups", "list", folder.path, "--json"])).stdout);
    expect(backups).toMatchObject([
      { name: "clear" },
      { name: expect.stringMatching(/^outbox/), taken_at: backups[0].taken_at, encrypted: true },
    ]);
  });

  test.if(has("age"))("is opened by the age command, whose files open too", async () => {
    mkdirSync(join(folder.path, "keys"));
    const key = join(folder.path, "keys/key");
    await Bun.$`age-keygen -o ${key}`.quiet();
    const recipient = await Bun.$`age-keygen -y ${key}`.text();
    expect((await Bun.$`age -d -i ${key} ${await encrypted(recipient)}`.quiet()).stdout).toEqual(Buffer.from(CLEAR));
    for (const armor of [[], ["-a"]]) {
      const theirs = (await Bun.$`age ${armor} -r ${recipient.trim()} ${file("clear", CLEAR)}`.quiet()).stdout;
      expect((await cli(["restore", file("theirs", theirs), "--check", "--identity", key])).code).toBe(0);
    }
  });
});

test("a clear backup is restored with --identity too, with a warning", async () => {
  expect(await restore(file("clear", CLEAR))).toMatchObject({
    code: 0,
    stderr: expect.stringContaining("not encrypted"),
  });
});

describe("a key file", () => {
  const windows = (text: string) => `\uFEFF${text.replaceAll("\n", " \r\n")}`;
  test.each([
    ["Notepad", (text: string) => Buffer.from(windows(text))],
    ["Windows PowerShell", (text: string) => Buffer.from(windows(text), "utf16le")],
    ["big-endian UTF-16", (text: string) => Buffer.from(windows(text), "utf16le").swap16()],
  ])("works as %s saves it", async (_, saved) => {
    const backup = await encrypted(saved(`# Ann\n\nPublic key: ${PUBLIC}\n`));
    expect((await restore(backup, saved(KEY_FILE))).code).toBe(0);
  });

  test.each([
    [KEY_FILE, "line 3 is a secret key"],
    [PUBLIC.slice(0, -1), "line 1 is not a public key of age"],
    ["# nobody\n", "has no key"],
    [`${PUBLIC}\n`.repeat(17), "has more than 16 keys"],
  ])("of recipients is refused with its fault, and without its text (%#)", async (text, fault) => {
    const { code, stdout, stderr } = await stage(text);
    expect([code, stdout + stderr]).toEqual([78, expect.stringContaining(fault)]);
    expect(stdout + stderr).not.toContain(SECRET);
  });

  test("is not printed if its text is given in place of its name", async () => {
    const { code, stderr } = await cli(["restore", await encrypted(), "--check", "--identity", KEY_FILE]);
    expect([code, stderr.includes(SECRET)]).toEqual([78, false]);
  });

  test("of an identity must not be the public key", async () => {
    expect((await restore(await encrypted(), PUBLIC)).stderr).toContain("line 1 is a public key");
  });
});
