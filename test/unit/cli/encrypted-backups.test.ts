import { afterEach, beforeEach, describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  armor as ageArmor,
  Encrypter,
  generateHybridIdentity,
  generateX25519Identity,
  identityToRecipient,
} from "age-encryption";
import { backupFile } from "../../support/cluster/backup-file.ts";
import { cli, type CliRun } from "../../support/cli/cli-context.ts";
import { fakeNode } from "../../support/cli/fake-node.ts";
import { commandEntries, exclusive, registration, threeNodes, servedMachine } from "../../support/cluster/node-data.ts";
import { has } from "../../support/needs.ts";
import { temporaryDirectory } from "../../support/temporary-directory.ts";
import { contentOf } from "../core/locks/snapshots.ts";

const SECRET = await generateX25519Identity();
const PUBLIC = await identityToRecipient(SECRET);
const KEY_FILE = `# created: 2026-01-01T00:00:00Z\n# public key: ${PUBLIC}\n${SECRET}\n`;

/** A backup of several chunks of age, which have 64 KiB each. */
const CLEAR = (() => {
  const locks = Array.from({ length: 600 }, (_, at) => exclusive(`${"hidden".repeat(40)}-${at}`, "a"));
  const machine = servedMachine();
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

test("a clear backup is refused with --identity, so that a rehearsal notices it", async () => {
  expect(await restore(file("clear", CLEAR))).toMatchObject({
    code: 65,
    stderr: expect.stringContaining("not encrypted"),
  });
  expect(existsSync(join(folder.path, "data"))).toBe(false);
});

describe("a key file", () => {
  test("works as Notepad saves it", async () => {
    const saved = (text: string) => `\uFEFF${text.replaceAll("\n", " \r\n")}`;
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

/** The text of an error or a warning, without the path, in which a word could occur by chance. */
const said = ({ stdout, stderr }: CliRun): string => (stdout + stderr).replaceAll(folder.path, "");

const checkWith = async (key: string | Uint8Array): Promise<CliRun> =>
  cli(["restore", await encrypted(), "--check", "--identity", file("key", key)]);

const protectedKey = await (() => {
  const encrypter = new Encrypter();
  encrypter.setPassphrase("sesame");
  encrypter.setScryptWorkFactor(4);
  return encrypter.encrypt(KEY_FILE);
})();

describe.each([
  ["--identity", checkWith],
  ["--recipients", stage],
])("the file of %s", (_, run) => {
  const pem = (label: string) => `-----BEGIN ${label}-----\n${"QUJD\n".repeat(40)}-----END ${label}-----\n`;
  test.each<[string, string | Uint8Array, string]>([
    ["has a passphrase", protectedKey, "passphrase"],
    ["has a passphrase and armor", ageArmor.encode(protectedKey), "passphrase"],
    ["is a secret SSH key", pem("OPENSSH PRIVATE KEY"), "SSH"],
    ["is encrypted with PGP", pem("PGP MESSAGE"), "PGP"],
    ["has a public SSH key", "ssh-ed25519 QUJD ann@laptop", "SSH"],
  ])("is refused with its true cause if it %s", async (__, content, cause) => {
    const result = await run(content);
    expect(result.code).toBe(78);
    expect(said(result)).toContain(cause);
    // Saving a binary file as text destroys it.
    expect(said(result)).not.toContain("UTF-8");
  });

  test.each([
    ["UTF-16", Buffer.from(`\uFEFF${KEY_FILE}`, "utf16le")],
    ["binary", Uint8Array.of(0x8c, 0x0d, 4, 9, 3, 2, 0xff)],
  ])("is refused if it is %s, with advice that leaves the file intact", async (__, content) => {
    const result = await run(content);
    expect(result.code).toBe(78);
    expect(said(result)).toContain("save a copy as UTF-8");
  });

  test("is not said to have a passphrase if it is encrypted for a key", async () => {
    const encrypter = new Encrypter();
    encrypter.addRecipient(PUBLIC);
    expect(said(await run(await encrypter.encrypt(KEY_FILE)))).toContain("encrypted for a key");
  });

  test("is not said to have too many keys if it has other text", async () => {
    expect(said(await run("words\n".repeat(20)))).toContain("line 1");
  });
});

test.each([
  ["a comment after a key", `${PUBLIC} # Ann`, "more text after its key"],
  ["two keys on a line", `${PUBLIC},${PUBLIC}`, "more text after its key"],
  ["a key in capitals", PUBLIC.toUpperCase(), "lower case"],
  ["a key of a plug-in", `age1yubikey1${"q".repeat(59)}`, "plug-in"],
  ["a secret key of a plug-in", "AGE-PLUGIN-YUBIKEY-1QQQQQQ", "secret key"],
  ["a GitHub account", "github:ann", "SSH"],
  ["a 1 in place of a letter", `${PUBLIC.slice(0, 6)}1${PUBLIC.slice(7)}`, "mistyped"],
  ["a point of low order", `age1${"q".repeat(52)}5cu47z`, "no secret key matches"],
])("recipients with %s are refused with that cause", async (_, text, cause) => {
  const result = await stage(text);
  expect(result.code).toBe(78);
  expect(said(result)).toContain(cause);
});

test.each([
  ["a comment after a key", `${SECRET} # Ann`, "more text after its key"],
  ["a key in lower case", SECRET.toLowerCase(), "upper case"],
  ["a key of a plug-in", "AGE-PLUGIN-YUBIKEY-1QQQQQQ", "plug-in"],
])("an identity with %s is refused with that cause, and is not printed", async (_, text, cause) => {
  const result = await checkWith(text);
  expect(result.code).toBe(78);
  expect(said(result)).toContain(cause);
  expect(said(result).toUpperCase()).not.toContain(SECRET);
});

test("a public key in place of a file's name is named as such", async () => {
  const result = await cli(["backups", "stage", file("clear", CLEAR), folder.path, "--recipients", PUBLIC]);
  expect(said(result)).toContain("not the key itself");
});

test("a key that is commented out opens no backup", async () => {
  const kept = await identityToRecipient(await generateX25519Identity());
  expect((await restore(await encrypted(`# ${PUBLIC}\n  #${PUBLIC}\n${kept}\n`))).code).toBe(65);
});

describe.each<[string, (text: string) => string | Uint8Array, string | undefined]>([
  ["as age-keygen writes it", (text) => text, undefined],
  ["with CR LF", (text) => text.replaceAll("\n", "\r\n"), undefined],
  ["with a byte order mark", (text) => `\uFEFF${text}`, "byte order mark"],
  ["with a space after its key", (text) => `${text.trimEnd()} \n`, "spaces"],
  ["with an indented comment", (text) => `  # Ann\n${text}`, "spaces"],
  ["with CR alone", (text) => `# Ann\n${text}`.replaceAll("\n", "\r"), "carriage return"],
])("a key file %s", (_, saved, cause) => {
  const expected = cause === undefined ? [] : [expect.stringContaining(cause)];

  test(`works as an identity, with ${expected.length} warnings`, async () => {
    const { code, stderr } = await checkWith(saved(KEY_FILE));
    expect(code).toBe(0);
    expect(stderr.split("\n").filter(Boolean)).toEqual(expected);
  });

  test(`works as recipients, with ${expected.length} warnings`, async () => {
    expect(JSON.parse((await stage(saved(`${PUBLIC}\n`))).stdout).warnings).toEqual(expected);
  });

  test.if(has("age"))(`is ${cause === undefined ? "read" : "refused"} by the age command`, async () => {
    const { exitCode } = await Bun.$`age -d -i ${file("key", saved(KEY_FILE))} ${await encrypted()}`.quiet().nothrow();
    expect(exitCode).toBe(cause === undefined ? 0 : 1);
  });
});

test("post-quantum recipients are refused only beside classic ones", async () => {
  const hybrid = await identityToRecipient(await generateHybridIdentity());
  expect(await stage(`${hybrid}\n${PUBLIC}`)).toMatchObject({
    code: 78,
    stderr: expect.stringContaining("post-quantum"),
  });
  expect((await stage(hybrid)).code).toBe(0);
});

describe("a downloaded backup", () => {
  async function download(name: string, ...flags: string[]): Promise<CliRun> {
    await using node = fakeNode(() => new Response(CLEAR.slice()));
    return await cli(["backup", join(folder.path, name), "--unconfirmed", "--url", node.url.origin, ...flags]);
  }

  test.each(["x.age", "x.AGE"])("named %s is refused without --recipients", async (name) => {
    expect(await download(name)).toMatchObject({ code: 64, stderr: expect.stringContaining("--recipients") });
    expect(readdirSync(folder.path)).toEqual([]);
  });

  test("is saved if it is encrypted, or has another name", async () => {
    expect((await download("x.age", "--recipients", file("recipients", PUBLIC))).code).toBe(0);
    expect((await download("x.backup")).code).toBe(0);
  });

  test("has the warnings of its recipients", async () => {
    const { stderr } = await download("x.age", "--recipients", file("recipients", `Public key: ${PUBLIC}`));
    expect(stderr).toContain("label");
  });
});
