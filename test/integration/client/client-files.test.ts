/** A file that a command accepts works in the client function for the same job, as text and as bytes. */
import { afterAll, beforeAll, describe, expect, test } from "bun:test";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { connect, type FileContents, RawJson, verifyReceipt } from "../../../src/library/client/index.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { ProcessCluster } from "../../support/cluster/process-cluster.ts";

const crlf = (text: string): string => text.replaceAll("\n", "\r\n");
const utf16 = (text: string): Buffer => Buffer.from(`\uFEFF${crlf(text)}`, "utf16le");
/** The ways in which editors and shells save a file. */
const savings: [string, (text: string) => Buffer][] = [
  ["unchanged", (text) => Buffer.from(text)],
  ["with a byte order mark", (text) => Buffer.from(`\uFEFF${text}`)],
  ["with a byte order mark and CRLF", (text) => Buffer.from(`\uFEFF${crlf(text)}`)],
  ["indented", (text) => Buffer.from(text.replaceAll(/^/gm, "  "))],
  ["as UTF-16", utf16],
  ["as UTF-16 without a byte order mark", (text) => utf16(text).subarray(2)],
];
const readings: [string, (bytes: Buffer) => FileContents][] = [
  ["text", (bytes) => bytes.toString()],
  ["a Buffer", (bytes) => bytes],
  ["an ArrayBuffer", (bytes) => Uint8Array.from(bytes).buffer],
];

let nodes: ProcessCluster;
let texts: Record<"ca" | "token" | "genesis" | "receipt" | "data", string>;
const open = (options?: object) => connect(nodes.url("node1"), { ...nodes.credentials, ...options });
beforeAll(async () => {
  nodes = await ProcessCluster.start({ size: 1, ledger: true, secure: true });
  await nodes.featureLevelRaised();
  await using cluster = open();
  texts = {
    ca: readFileSync(nodes.caFile, "utf8"),
    token: `${nodes.adminToken}\n`,
    genesis: readFileSync(nodes.genesis, "utf8"),
    receipt: JSON.stringify(await cluster.ledger.submit({ to: "Zoë" }), undefined, 2),
    data: '{"to": "Zoë", "id": 12345678901234567890}\n',
  };
});
afterAll(() => nodes[Symbol.asyncDispose]());

async function overBothTransports(options: object): Promise<void> {
  for (const transport of ["http", "connection"]) {
    await using cluster = open({ ...options, transport });
    await cluster.queue("files").stats();
  }
}

type File = keyof typeof texts;
const onCluster = (path: (file: File) => string): string[] => [
  "--url",
  nodes.url("node1"),
  "--ca",
  path("ca"),
  "--token-file",
  path("token"),
];
const status = (path: (file: File) => string): string[] => ["status", ...onCluster(path)];
const verify = (path: (file: File) => string): string[] => [
  "ledger",
  "verify",
  path("receipt"),
  "--genesis",
  path("genesis"),
];

const jobs: Record<File, { command: typeof status; use: (contents: FileContents) => Promise<unknown> }> = {
  ca: { command: status, use: (ca) => overBothTransports({ ca }) },
  token: { command: status, use: (token) => overBothTransports({ token }) },
  genesis: {
    command: verify,
    async use(genesis) {
      await using cluster = open();
      await verifyReceipt(texts.receipt, genesis);
      await cluster.ledger.submit({}, { genesis });
      await cluster.ledger.entry(1, { genesis });
      await cluster.ledger.proof(1, { genesis });
    },
  },
  receipt: {
    command: verify,
    use: async (receipt) => expect((await verifyReceipt(receipt, texts.genesis)).operation).toEqual({ to: "Zoë" }),
  },
  data: {
    command: (path) => ["queue", "publish", "files", ...onCluster(path)],
    async use(data) {
      await using cluster = open();
      const { certificate } = await cluster.ledger.submit(RawJson.from(data), { genesis: texts.genesis });
      expect(certificate.operation).toEqual({ text: texts.data.trim() });
    },
  },
};

describe.each(Object.keys(jobs) as File[])("the %s file", (file) => {
  test.each(savings)("saved %s has the same fate in the client as in a command", async (saving, save) => {
    const bytes = save(texts[file]);
    const path = (wanted: File): string => {
      const name = join(nodes.directory, `saved-${wanted}`);
      writeFileSync(name, wanted === file ? bytes : texts[wanted], { mode: 0o600 });
      return name;
    };
    const isAccepted = !saving.includes("UTF-16");
    const { code, stdout, stderr } = await cli(jobs[file].command(path), {
      input: () => Bun.file(path("data")).stream(),
    });
    expect([code === 0, (stdout + stderr).includes("save it as UTF-8")], stdout + stderr).toEqual([
      isAccepted,
      !isAccepted,
    ]);
    for (const [reading, read] of readings) {
      const outcome = await jobs[file].use(read(bytes)).then(() => "accepted", String);
      expect(outcome, reading).toMatch(
        isAccepted ? /^accepted$/ : /^MufakatError: .* is not UTF-8 text: save it as UTF-8/,
      );
    }
  });
});

test("a CA bundle may have comments in any encoding, and a mark before each of its parts", async () => {
  const part = Buffer.from(`\uFEFF${texts.ca}`);
  await overBothTransports({ ca: Buffer.concat([Buffer.from("# Zoë\n", "latin1"), part, part]) });
});

test("a CA that is a path or is cut short is named as such", () => {
  expect(() => open({ ca: nodes.caFile })).toThrow("not its path");
  expect(() => open({ ca: texts.ca.slice(0, 200) })).toThrow("ca is damaged or cut short.");
});
