import { afterEach, describe, expect, test } from "bun:test";
import { existsSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { progressBar } from "../../../src/cli/support/streams/output.ts";
import { ControlMachine } from "../../../src/core/control/control-machine.ts";
import { encodeFeatureLevel, BASE_LEVEL, isServed } from "../../../src/core/kernel/feature-level.ts";
import { backupFile } from "../../support/cluster/backup-file.ts";
import { cli } from "../../support/cli/cli-context.ts";
import { commandEntries, exclusive, registration, threeNodes, writeNodeData } from "../../support/cluster/node-data.ts";
import { entries, hardState } from "../../support/storage/wal.ts";
import { contentOf } from "../core/locks/snapshots.ts";
import type { Entry } from "../../../src/core/raft/types.ts";
import { LEVEL_0_4 } from "../../support/levels.ts";

const folder = mkdtempSync(join(tmpdir(), "mufakat-restore-cli-"));
const data = join(folder, "data");
afterEach(() => {
  for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true });
});

const log = commandEntries(1, 4, [registration, exclusive("x", "a")]);

const claim = { type: "claimLedgerKey", key: "ab".repeat(32), incarnation: 7 } as const;

function raising(index: number, level: number): Entry {
  return { index, term: 4, leaseTimeMs: 10 * index, kind: "feature", payload: encodeFeatureLevel(level) };
}

function writeBackup(damage = false, history = log): string {
  const machine = new ControlMachine();
  for (const entry of history) machine.apply(entry, () => {});
  machine.raiseToBaseLevel();
  const index = history.length;
  const bytes = backupFile([contentOf(machine)], {
    index,
    term: 4,
    leaseTimeMs: 10 * index,
    configuration: threeNodes,
  });
  if (damage) bytes[9_000] = 255 - (bytes[9_000] ?? 0);
  const file = join(folder, "backup");
  writeFileSync(file, damage ? bytes.subarray(0, bytes.length - 1) : bytes);
  return file;
}

describe("mufakat restore", () => {
  test("prints the restored state and the next commands", async () => {
    const { code, stdout, stderr } = await cli(["restore", writeBackup(), "--data", data, "--id", "n1"]);
    expect([code, stderr]).toEqual([0, ""]);
    expect(stdout).toMatch(/^restored {2}1 lock, .* as of 2025-10-09T.*, entry 2 of term 4\n/);
    expect(stdout).toContain("--join needs an admin token in MUFAKAT_TOKEN. Under TLS, it needs https://.");
    expect(stdout).toMatch(
      /\ntokens {4}generation \d+: new tokens start above \d{13,16}, which no old token exceeds\n/,
    );
    expect(stdout).toContain(`  mufakat serve --id n1 --cluster orders --data ${data} --listen 127.0.0.1:8001\n`);
    expect(stdout).toMatch(/\n {2}mufakat serve --id node2 .*--join http:\/\/127\.0\.0\.1:8001\n$/);
  });

  test.each([
    [["--queue-replicas", "5"], {}],
    [[], { MUFAKAT_QUEUE_REPLICAS: "5" }],
  ])("takes the number of replicas as a node would, and prints it (%j)", async (flags, environment) => {
    const { stdout } = await cli(["restore", writeBackup(), "--data", data, ...flags], { environment });
    expect(stdout).toContain("\nreplicas  5 of each queue");
  });

  test("quotes the printed commands for a shell and uses the configured address", async () => {
    const spaced = join(folder, "it's data");
    const parts = { environment: { MUFAKAT_LISTEN: "10.0.0.1:8101" }, selfCommand: ["/opt/my tools/mufakat"] };
    const { stdout } = await cli(["restore", writeBackup(), "--data", spaced], parts);
    const [, command = "", join2 = ""] = /Start it:\n {2}(.*)\n.*\n {2}(.*)\n$/.exec(stdout) ?? [];
    const typed = Bun.spawnSync(["sh", "-c", `printf '%s|' ${command}`]).stdout.toString();
    expect(typed).toBe(
      `/opt/my tools/mufakat|serve|--id|node1|--cluster|orders|--data|${spaced}|--listen|10.0.0.1:8101|`,
    );
    expect(join2).toEndWith("--join http://10.0.0.1:8101");
  });

  test("prints the result as JSON", async () => {
    const flags = ["--data", data, "--cluster", "shop", "--json"];
    const { code, stdout } = await cli(["restore", writeBackup(), ...flags]);
    expect(code).toBe(0);
    expect(JSON.parse(stdout)).toMatchObject({
      cluster: "shop",
      node_id: "node1",
      data,
      holds: 1,
      version: "0.1.0",
    });
  });

  test("reads - from standard input, keeps no note for it, and says that the ledger is closed", async () => {
    const bytes = readFileSync(writeBackup(false, [...log, raising(3, BASE_LEVEL), ...commandEntries(4, 4, [claim])]));
    const restore = (part: Uint8Array<ArrayBuffer>) =>
      cli(["restore", "-", "--data", data], { input: () => new Blob([part]).stream() });
    const cut = await restore(bytes.subarray(0, -1));
    expect([cut.code, cut.stderr]).toEqual([65, expect.stringMatching(/^mufakat: standard input /)]);
    const { code, stdout } = await restore(bytes);
    expect([code, existsSync("-.tokens")]).toEqual([0, false]);
    expect(stdout).toMatch(/restored {2}1 lock[^]*through a pipe[^]*\nledger {4}closed/);
  });

  test.each([
    ["a directory in use", () => ["--data", folder], 78],
    ["a foreign file", () => ["--data", data], 65],
    ["a foreign file in a check", () => ["--check"], 65],
    ["a genesis", () => ["--data", data, "--genesis", join(folder, "letter")], 78],
  ])("reads standard input to its end when it refuses %s", async (_, flags, code) => {
    writeFileSync(join(folder, "letter"), "dear");
    let unread = 100;
    async function* input() {
      for (; unread > 0; unread--) yield await Promise.resolve(new Uint8Array(4096));
    }
    expect(await cli(["restore", "-", ...flags()], { input })).toMatchObject({ code });
    expect(unread).toBe(0);
  });

  test("ends after a refusal although standard input stays open", async () => {
    writeFileSync(join(folder, "letter"), "dear");
    const input = () => new ReadableStream<Uint8Array>();
    expect(await cli(["restore", "-", "--data", folder], { input })).toMatchObject({ code: 78 });
  });

  test("exits 65 for an invalid backup and 78 for a non-empty directory", async () => {
    const damaged = await cli(["restore", writeBackup(true), "--data", data, "--json"]);
    expect([damaged.code, damaged.stdout]).toEqual([65, ""]);
    expect(JSON.parse(damaged.stderr)).toMatchObject({ error: { code: "damaged_backup" } });
    const letter = join(folder, "letter");
    writeFileSync(letter, "dear");
    const foreign = await cli(["restore", letter, "--data", data]);
    expect(foreign).toEqual({
      code: 65,
      stdout: "",
      stderr: `mufakat: ${letter} is not a mufakat backup; nothing was changed: pass a file that "mufakat backup" wrote.\n`,
    });
    expect(readdirSync(folder).sort()).toEqual(["backup", "letter"]);
    const taken = await cli(["restore", writeBackup(), "--data", folder]);
    expect([taken.code, taken.stderr]).toEqual([78, expect.stringContaining("is not empty (it has ")]);
  });
});

test.each([
  ["no ledger", BASE_LEVEL, false, false],
  ["a ledger on other nodes", BASE_LEVEL, true, true],
  ["no ledger in an old state", LEVEL_0_4, false, false],
  ["a level that does not record ledgers", LEVEL_0_4 - 1, false, true],
])(
  "restore and recover mention a ledger only if there may have been one: %s",
  async (_name, level, isClaimed, isMentioned) => {
    const history = [raising(1, level), ...commandEntries(2, 4, isClaimed ? [registration, claim] : [registration])];
    await writeNodeData({ path: data, records: [hardState(0, 6, 1), entries(0, ...history)] });
    for (const words of [
      // This version writes no backup below the base level.
      ...(isServed(level) ? [["restore", writeBackup(false, history), "--data", join(folder, "restored")]] : []),
      ["recover", "--from-survivor", "--data", data],
      ["recover", "--from-survivor", "--data", data, "--accept-loss"],
    ]) {
      const { stdout, stderr } = await cli(words);
      expect([stderr, stdout.includes("ledger")], stdout).toEqual(["", isMentioned]);
    }
  },
);

describe("mufakat recover", () => {
  test("reports the node's state and the possible loss, and changes nothing without --accept-loss", async () => {
    await writeNodeData({ path: data, records: [hardState(0, 6, 1), entries(0, ...log)] });
    const asked = await cli(["recover", "--from-survivor", "--data", data]);
    expect([asked.code, asked.stderr]).toEqual([1, ""]);
    expect(asked.stdout).toContain("as of entry 2 of term 4");
    expect(asked.stdout).toContain("Acknowledged operations that had not reached this node are lost");
    expect(readdirSync(folder)).toEqual(["data"]);
    const done = await cli(["recover", "--from-survivor", "--accept-loss", "--data", data, "--json"]);
    expect([done.code, done.stderr]).toEqual([0, ""]);
    expect(JSON.parse(done.stdout)).toMatchObject({
      recovered: true,
      node_id: "node2",
      data,
      last_index: 2,
      old_data: `${data}.before-recovery`,
    });
  });

  test("requires --from-survivor and a data directory", async () => {
    expect(await cli(["recover", "--data", data])).toMatchObject({ code: 64, stdout: "" });
    expect(await cli(["recover", "--from-survivor", "--accept-loss", "--data", data])).toMatchObject({ code: 78 });
  });
});

describe("a progress bar", () => {
  test("is shown on a terminal and erased afterwards", () => {
    let shown = "";
    const terminal = { isTTY: true, columns: 80, write: (text: string) => void (shown += text) };
    const bar = progressBar(terminal, "bytes");
    bar.update("reading", 50_000_000, 100_000_000);
    expect(shown).toContain("50% 50.0 MB");
    bar.end();
    expect(shown.split("\n")).toHaveLength(1);
  });

  test("is not written to a file or pipe", () => {
    const bar = progressBar({ write: () => expect.unreachable() }, "bytes");
    bar.update("reading", 1, 2);
    bar.end();
  });
});
