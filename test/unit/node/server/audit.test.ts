import { afterAll, describe, expect, test } from "bun:test";
import { appendFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { AuditLog } from "../../../../src/node/server/features/audit/audit-log.ts";
import { fileName, fileNumbers } from "../../../../src/node/server/features/audit/files.ts";
import { signerOf } from "../../../../src/node/server/features/audit/keys.ts";
import type { Head } from "../../../../src/node/server/features/audit/line.ts";
import { AuditTail } from "../../../../src/node/server/features/audit/tail.ts";
import { verifyAudit } from "../../../../src/node/server/features/audit/verify.ts";
import type { WriterOptions } from "../../../../src/node/server/features/audit/writer.ts";
import { NO_SECURITY } from "../../../../src/node/server/plumbing/base/configuration.ts";
import { readLedgerIdentity, writeGenesis } from "../../../../src/node/server/features/ledger/genesis.ts";
import { renewCertificates, writeCertificates } from "../../../../src/node/server/plumbing/tls/key-directory.ts";
import { readPemFile } from "../../../../src/node/server/plumbing/tls/pem-file.ts";
import { cli } from "../../../support/cli/cli-context.ts";
import { SmallDisk } from "../../../support/cluster/small-disk.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { has } from "../../../support/needs.ts";

const root = temporaryDirectory();
afterAll(() => root[Symbol.dispose]());
const [keys, foreign] = [join(root.path, "keys"), join(root.path, "foreign")];
const nodes = new Map(["node1", "node2"].map((id) => [id, { host: "127.0.0.1", port: 1 }]));
const genesis = writeGenesis(keys, "test", nodes);
for (const directory of [keys, foreign]) await writeCertificates(directory, "test", nodes);
const genesisFile = join(keys, "genesis.json");
const trust = { genesis, authorities: readPemFile(join(keys, "ca.pem"), "").certificates };

const loggerInto = (said: string[]) => {
  const note = (fields: object, message: string) => void said.push(`${message} ${JSON.stringify(fields)}`);
  return { debug: note, info: note, warn: note, error: note };
};
const ledgerKey = (nodeId: string) =>
  signerOf(
    { nodeId, ledger: readLedgerIdentity(genesisFile, join(keys, `${nodeId}.secrets.json`), nodeId) },
    loggerInto([]),
  );
const certificate = (nodeId: string, directory = keys) =>
  signerOf({ nodeId, security: { ...NO_SECURITY, tlsFile: join(directory, `${nodeId}.tls.pem`) } }, loggerInto([]));
const sender = { tokenId: "0123456789ab", label: "ops", address: "127.0.0.1", operation: "queues.purge" };
const SMALL = { bounds: { auditFileBytes: 1_000, maxAuditFiles: 3 } };

class Audited {
  readonly said: string[] = [];
  nowMs = 0;
  log!: AuditLog;
  readonly folder: string;
  readonly file: string;

  constructor(
    options: Partial<WriterOptions> = {},
    readonly data = mkdtempSync(join(root.path, "data")),
  ) {
    this.folder = join(data, "audit");
    this.file = join(this.folder, fileName(1));
    this.start(options);
  }

  start(options: Partial<WriterOptions> = {}): void {
    const all = { folder: this.folder, nodeId: "node1", signer: ledgerKey("node1"), ...options };
    this.log = new AuditLog(all, loggerInto(this.said), () => this.nowMs);
  }

  async act(count = 1, queue = "orders"): Promise<this> {
    for (let i = 0; i < count; i++) await this.log.acted({ ...sender, input: { queue }, result: "ok" });
    return this;
  }

  lines(): Record<string, unknown>[] {
    return [...new AuditTail(this.folder, Infinity).read()].flat().map((text) => JSON.parse(text));
  }

  edit(change: (lines: string[]) => string[]): void {
    writeFileSync(this.file, change(readFileSync(this.file, "utf8").split("\n")).join("\n"));
  }

  findings(...anchors: Head[]): string[] {
    const { findings, valid } = verifyAudit(this.folder, "node1", trust, anchors);
    expect(valid).toBe(findings.every(({ kind }) => kind === "torn"));
    return [...new Set(findings.map(({ kind }) => kind))];
  }
}

describe("the audit log", () => {
  test("records the sender, the result and plain values, and of each lock only its name", async () => {
    const node = new Audited();
    const input = { queue: "q", locks: [{ lock_name: "a", value: "secret" }] };
    await node.log.acted({ ...sender, input, output: { purged: 2, status: { nested: "secret" } }, result: "ok" });
    expect(node.lines()[1]).toMatchObject({ token_id: sender.tokenId, address: "127.0.0.1", result: "ok" });
    expect(node.lines()[1]!["details"]).toEqual({ queue: "q", locks: ["a"], purged: 2 });
  });

  test("sums a minute's denials in one bounded line, with room for known tokens", () => {
    const node = new Audited();
    for (let i = 0; i < 5_000; i++)
      node.log.denied({ ...sender, tokenId: undefined, address: `a${i}`, reason: "missing" });
    for (let i = 0; i < 3; i++) node.log.denied({ ...sender, reason: "role" });
    node.log.tick();
    expect(node.lines()).toHaveLength(1);
    node.nowMs = 60_000;
    node.log.denied({ ...sender, reason: "role" });
    node.log.close();
    expect(node.lines()).toMatchObject([{}, { total: 5_003 }, { total: 1 }]);
    expect((node.lines()[1]!["sums"] as unknown[]).slice(nodeLimits.maxAuditDenialSums / 2)).toMatchObject([
      { count: 3 },
    ]);
  });

  test("keeps a bounded number of files, and a reader follows the rotation", async () => {
    const node = new Audited(SMALL);
    const [tail, early] = [new AuditTail(node.folder, 1), node.log.head];
    let read = 0;
    for (let i = 0; i < 20; i++) {
      await node.act();
      read += [...tail.read()].flat().length;
    }
    expect(read).toBe(node.log.head.seq);
    expect(fileNumbers(node.folder)).toHaveLength(3);
    expect(node.findings(early, node.log.head)).toEqual([]);
  });

  test.each([1, 2])("removes a torn line from file %d at the next start, and stays valid", async (number) => {
    const node = await new Audited().act();
    for (const rest of ["{", '{"seq":3,"time":"19', '{"seq":3,"sig":"ab"', "\0\0\0"]) {
      appendFileSync(join(node.folder, fileName(number)), rest);
      expect(node.findings()).toEqual(["torn"]);
      node.start();
      expect(node.lines().at(-1)).toMatchObject({ type: "torn", bytes: rest.length });
      expect([node.findings(), node.log.isDamaged]).toEqual([["torn"], false]);
    }
  });

  test("notices a truncation while it runs", async () => {
    const node = await new Audited().act(2);
    node.edit((lines) => lines.toSpliced(2, 1));
    await node.act();
    expect([node.findings(), node.log.isDamaged]).toEqual([["missing", "edited"], true]);
  });

  test("starts without a usable folder, and catches up later", async () => {
    const data = mkdtempSync(join(root.path, "data"));
    writeFileSync(join(data, "audit"), "");
    const node = await new Audited({}, data).act(nodeLimits.maxPendingAuditEvents + 2);
    expect(node.log).toMatchObject({ isFailing: true, lostTotal: 2 });
    expect(node.said.at(-1)).toContain("queues.purge");
    rmSync(node.folder);
    node.log.tick();
    expect(node.lines().at(-1)).toMatchObject({ seq: nodeLimits.maxPendingAuditEvents + 2, type: "gap", lost: 2 });
    expect([node.findings(), node.log.isFailing]).toEqual([["unwritten"], false]);
  });

  test.if(has("tmpfs"))("loses nothing to a full disk, unless the node stops meanwhile", async () => {
    using disk = new SmallDisk(join(root.path, "small"), 2);
    const node = new Audited({}, disk.path);
    disk.fill();
    await node.act(30);
    expect(node.findings()).toEqual(["unwritten"]);
    disk.clear();
    node.log.tick();
    expect([node.findings(), node.log.head.seq]).toEqual([[], 31]);
    disk.fill();
    await node.act(30);
    node.start();
    disk.clear();
    node.log.tick();
    expect(node.lines().at(-1)).toMatchObject({ type: "gap", lost: null });
  });
});

describe("verification", () => {
  test.each<[string, string, (lines: string[]) => string[]]>([
    ["an edited line", "edited", (lines) => lines.with(2, lines[2]!.replace("orders", "others"))],
    [
      "an edited last line without a line break",
      "edited",
      (lines) => [...lines.slice(0, 3), lines[3]!.replace("orders", "x")],
    ],
    ["appended text", "edited", (lines) => lines.with(4, "note")],
    ["a removed line", "missing", (lines) => lines.toSpliced(2, 1)],
    ["a removed beginning", "missing", (lines) => lines.slice(2)],
    ["swapped lines", "reordered", (lines) => lines.with(1, lines[2]!).with(2, lines[1]!)],
  ])("finds %s, which a starting node reports and leaves in place", async (_, kind, change) => {
    const node = await new Audited().act(3);
    node.edit(change);
    expect(node.findings()).toContain(kind);
    const evidence = readFileSync(node.file);
    node.start();
    await node.act();
    expect(node.log).toMatchObject({ isDamaged: true, isFailing: false });
    expect(readFileSync(node.file)).toEqual(evidence);
  });

  test("finds a change of any byte", async () => {
    const node = await new Audited().act();
    const bytes = readFileSync(node.file);
    for (const [at, byte] of bytes.entries()) {
      writeFileSync(node.file, bytes.with(at, byte ^ (1 << (at % 8))));
      expect(verifyAudit(node.folder, "node1", trust).valid).toBe(false);
    }
  });

  test.each([0, 1])("tells the removal of file %d of three from a rotation", async (index) => {
    const node = await new Audited(SMALL).act(12);
    rmSync(join(node.folder, fileName(fileNumbers(node.folder)[index]!)));
    expect(node.findings()).toEqual(["missing"]);
  });

  test("refuses the keys of other nodes and clusters, and unsigned lines", () => {
    for (const signer of [
      ledgerKey("node2"),
      certificate("node2"),
      certificate("node1", foreign),
      certificate("absent"),
    ]) {
      expect(new Audited({ signer }).findings()).toEqual(["untrusted"]);
    }
    expect(new Audited({ signer: ledgerKey("node2"), nodeId: "node2" }).findings()).toEqual(["untrusted"]);
  });

  test("accepts lines from before and after a renewal", async () => {
    const node = await new Audited({ signer: certificate("node1") }).act();
    await renewCertificates(keys, [], { ca: true });
    node.start({ signer: certificate("node1") });
    await node.act();
    const run = await cli(["audit", "verify", "--data", node.data, "--ca", join(keys, "ca.pem")]);
    expect(run).toMatchObject({ code: 0, stdout: expect.stringContaining("valid: lines 1 to 4 of node1") });
  });

  test("finds a removed end by its anchor, also after the node's key has signed other lines", async () => {
    const node = await new Audited().act(3);
    const anchor = node.log.head;
    node.edit((lines) => lines.toSpliced(2, 2));
    expect([node.findings(), node.findings(anchor)]).toEqual([[], ["truncated"]]);
    node.start();
    await node.act(3);
    expect(node.findings(anchor, node.log.head)).toEqual(["rewritten"]);
  });
});

describe("the audit commands", () => {
  test("print the last lines without control characters", async () => {
    const queue = "a\u001b[2J\n\u009b\u202e";
    const node = await new Audited().act(3, queue);
    appendFileSync(node.file, "\u001b[31mnote\n");
    const tail = async (...flags: string[]) =>
      (await cli(["audit", "tail", "--data", node.data, "--lines", "2", ...flags])).stdout.trimEnd().split("\n");
    const shown = await tail();
    expect(shown).toEqual([
      expect.stringContaining("by 0123456789ab from 127.0.0.1: ok"),
      expect.stringContaining("unreadable"),
    ]);
    expect(shown.join("")).not.toMatch(/[\p{Cc}\p{Cf}]/u);
    expect((await tail("--json")).map((text) => JSON.parse(text))).toMatchObject([
      { details: { queue } },
      { type: "unreadable" },
    ]);
  });

  test("do not name the holder of a lock as the one who released it", async () => {
    const node = new Audited();
    const release = { operation: "locks.release", input: { lock_name: "r" }, output: { released_by: "hung" } };
    await node.log.acted({ ...sender, ...release, result: "ok" });
    const tail = async (...flags: string[]) => (await cli(["audit", "tail", "--data", node.data, ...flags])).stdout;
    expect(await tail()).toContain('"held_by":"hung"');
    expect(await tail("--json")).toContain('"released_by":"hung"');
  });

  test("follow new lines", async () => {
    const node = new Audited();
    const outputTaken = async () => (await node.act(1, "later")).log.head.seq < 3;
    expect((await cli(["audit", "tail", "--data", node.data, "--follow"], { outputTaken })).stdout).toContain("later");
  });

  test.each([
    [64, "no audit log", ["tail"]],
    [64, "give --genesis or --ca", ["verify"]],
    [64, "cannot be read", ["verify", "--genesis", genesisFile, "--ledger", keys]],
    [65, "not a proof", ["verify", "--genesis", genesisFile, "--ledger", genesisFile]],
    [65, "is not valid", ["verify", "--genesis", genesisFile]],
    [78, "not in PEM format", ["verify", "--ca", genesisFile]],
  ])("exit with %d and say %s", async (code, text, inputs) => {
    expect(await cli(["audit", ...inputs, "--data", keys])).toMatchObject({
      code,
      stderr: expect.stringContaining(text),
    });
  });
});
