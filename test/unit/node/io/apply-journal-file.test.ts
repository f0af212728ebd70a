import { describe, expect, test } from "bun:test";
import { existsSync, readFileSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { ApplyJournalFile, MARK_FILE, SUSPECTS_FILE } from "../../../../src/node/io/disk/apply-journal-file.ts";
import { openDataDirectory } from "../../../../src/node/io/disk/data-directory.ts";
import { SmallDisk } from "../../../support/cluster/small-disk.ts";
import { projectRoot } from "../../../support/source-files.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { has } from "../../../support/needs.ts";

function open(path: string, program = "1.0.0"): ApplyJournalFile {
  return new ApplyJournalFile(path, {
    program,
    onError: (error) => {
      throw error;
    },
  });
}

/** Simulates a process that dies while applying these entries. */
function dieApplying(path: string, from: number, to: number, program?: string): void {
  open(path, program).begin(0, from, to);
}

describe("the apply journal", () => {
  test("records the entries being applied at a crash, and the number of crashes", () => {
    using temporary = temporaryDirectory();
    const { path } = temporary;
    expect(open(path).suspect(0)).toBeUndefined();
    dieApplying(path, 2 ** 40, 2 ** 40 + 255);
    dieApplying(path, 2 ** 40 + 7, 2 ** 40 + 7);
    const journal = open(path);
    expect(journal.suspect(0)).toEqual({ from: 2 ** 40 + 7, to: 2 ** 40 + 7, deaths: 2, error: undefined });
    expect(journal.suspect(1)).toBeUndefined();
  });

  // Rule R7.
  test("survives kill -9", async () => {
    using temporary = temporaryDirectory();
    const module = join(projectRoot, "src/node/io/disk/apply-journal-file.ts");
    const script = `
      import { ApplyJournalFile } from ${JSON.stringify(module)};
      const journal = new ApplyJournalFile(${JSON.stringify(temporary.path)}, { program: "1.0.0", onError() {} });
      journal.begin(0, 1, 5);
      journal.begin(0, 6, 9);
      process.kill(process.pid, "SIGKILL");
    `;
    const child = Bun.spawn([process.execPath, "-e", script], { stdio: ["ignore", "inherit", "inherit"] });
    await child.exited;
    if (has("posix")) expect(child.signalCode).toBe("SIGKILL");
    expect(open(temporary.path).suspect(0)).toEqual({ from: 6, to: 9, deaths: 1, error: undefined });
  });

  test("tracks and clears suspects per group", () => {
    using temporary = temporaryDirectory();
    const { path } = temporary;
    for (const group of [0, 3, 3]) open(path).begin(group, 40, 40);
    const journal = open(path);
    journal.begin(8, 1, 5);
    journal.threw(8, 2, "Error: x");
    journal.cleared(0);
    const next = open(path);
    expect([0, 3, 8].map((group) => next.suspect(group)?.deaths)).toEqual([undefined, 2, 1]);
    expect(next.suspect(8)).toMatchObject({ from: 2, to: 2, error: "Error: x" });
  });

  test("does not count the crash of an idle process", () => {
    using temporary = temporaryDirectory();
    for (let i = 0; i < 5; i++) {
      const journal = open(temporary.path);
      journal.begin(0, 1, 9);
      journal.end();
    }
    expect(open(temporary.path).suspect(0)).toBeUndefined();
    expect(existsSync(join(temporary.path, SUSPECTS_FILE))).toBe(false);
  });

  test("counts an exception once and persists its message", () => {
    using temporary = temporaryDirectory();
    const journal = open(temporary.path);
    journal.begin(0, 40, 50);
    expect(journal.threw(0, 44, "Error: x")).toEqual({ from: 44, to: 44, deaths: 1, error: "Error: x" });
    expect(JSON.parse(readFileSync(join(temporary.path, SUSPECTS_FILE), "utf8"))).toEqual({
      program: "1.0.0",
      suspects: [{ group: 0, from: 44, to: 44, deaths: 1, error: "Error: x" }],
    });
    dieApplying(temporary.path, 44, 44);
    expect(open(temporary.path).suspect(0)).toEqual({ from: 44, to: 44, deaths: 2, error: "Error: x" });
  });

  test("forgets a suspect once it is applied or the operator deletes the file", () => {
    using temporary = temporaryDirectory();
    const journal = open(temporary.path);
    journal.threw(0, 44, "Error: x");
    journal.cleared(0);
    expect(journal.suspect(0)).toBeUndefined();
    expect(existsSync(join(temporary.path, SUSPECTS_FILE))).toBe(false);
    expect(open(temporary.path).suspect(0)).toBeUndefined();
  });

  test("ignores crashes of another version or from before a reboot", () => {
    using temporary = temporaryDirectory();
    const { path } = temporary;
    dieApplying(path, 1, 9);
    open(path).begin(0, 3, 3);
    expect(open(path, "1.0.1").suspect(0)).toBeUndefined();
    // The new version also ignores a mark left by the old one.
    dieApplying(path, 3, 3);
    expect(open(path, "1.0.1").suspect(0)).toBeUndefined();

    dieApplying(path, 3, 3, "1.0.2");
    const file = join(path, MARK_FILE);
    const mark = readFileSync(file);
    const boot = mark.indexOf('"boot":"') + '"boot":"'.length;
    mark[boot] = (mark[boot] ?? 0) ^ 1;
    writeFileSync(file, mark);
    expect(open(path, "1.0.2").suspect(0)).toBeUndefined();
  });

  test.each([
    ["empty", "", "{"],
    ["truncated", "MARK\x01", '{"program":"1.0.0","suspects":7}'],
    ["garbage", "x".repeat(5_000), '{"program":"1.0.0","suspects":[null,{"group":0,"from":-1,"to":2,"deaths":3}]}'],
  ])("ignores files that are %s", (_what, mark, suspects) => {
    using temporary = temporaryDirectory();
    writeFileSync(join(temporary.path, MARK_FILE), mark, "latin1");
    writeFileSync(join(temporary.path, SUSPECTS_FILE), suspects);
    expect(open(temporary.path).suspect(0)).toBeUndefined();
    dieApplying(temporary.path, 3, 4);
    expect(open(temporary.path).suspect(0)).toMatchObject({ from: 3, to: 4, deaths: 1 });
  });

  test("always takes one page and is accepted in a data directory", () => {
    using temporary = temporaryDirectory();
    const made = { clusterId: "c", clusterName: "c", nodeId: "n" };
    const fresh = () => ({ ...made, replica: 1, membership: undefined, shards: 0 });
    const identity = { ...made, fresh, identity: () => 1 };
    openDataDirectory(temporary.path, identity).close();
    const journal = open(temporary.path);
    for (let index = 1; index < 500; index++) journal.begin(0, index, index);
    journal.threw(0, 500, "x");
    expect(statSync(join(temporary.path, MARK_FILE)).size).toBe(4096);
    openDataDirectory(temporary.path, identity).close();
  });

  test.if(has("tmpfs"))("reports a full disk once, keeps running and blames no earlier entry", () => {
    using temporary = temporaryDirectory();
    using disk = new SmallDisk(join(temporary.path, "disk"), 1);
    const errors: unknown[] = [];
    const make = () => new ApplyJournalFile(disk.path, { program: "1.0.0", onError: (error) => errors.push(error) });
    const journal = make();
    journal.begin(0, 1, 1);
    // Make the overwrite need space, as on a copy-on-write file system.
    truncateSync(join(disk.path, MARK_FILE));
    disk.fill();
    journal.end();
    for (let index = 2; index < 9; index++) journal.begin(0, index, index);
    expect(journal.threw(0, 9, "x").deaths).toBe(1);
    expect(errors).toHaveLength(1);
    expect(make().suspect(0)).toBeUndefined();
    expect(errors).toHaveLength(2);
    disk.clear();
    expect(open(disk.path).suspect(0)).toBeUndefined();
  });
});
