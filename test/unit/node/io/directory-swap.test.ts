import { describe, expect, test } from "bun:test";
import { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { settleSwap, stagingOf, swapIn } from "../../../../src/node/io/disk/directory-swap.ts";
import { runAtOnce, type Steps } from "../../../../src/core/kernel/steps.ts";
import { SmallDisk } from "../../../support/cluster/small-disk.ts";
import { has } from "../../../support/needs.ts";
import { folderDigest } from "../../../support/storage/folder-digest.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";

const OLD = { VERSION: "old", "identity.json": "old", "wal/1": "old", "wal/2": "old", "votes/a": "old" };
const NEW = { "identity.json": "new", "wal/1": "new", "snapshots/1": "new" };
const OPERATORS = { "keys/genesis.json": "key", ".env": "setting", "lost+found/1": "found" };

function write(path: string, files: Readonly<Record<string, string>>): void {
  for (const [name, text] of Object.entries(files)) {
    mkdirSync(dirname(join(path, name)), { recursive: true });
    writeFileSync(join(path, name), text);
  }
}

function filesIn(path: string): Record<string, string> {
  const names = [...folderDigest(path)].filter(([, digest]) => digest !== "folder").map(([name]) => name);
  return Object.fromEntries(names.map((name) => [name, readFileSync(join(path, name), "utf8")]));
}

function prepare(path: string): void {
  write(path, { ...OLD, ...OPERATORS });
  write(stagingOf(path), { ...NEW, unfinished: "new" });
}

/** Abandons the work after `count` steps, as a killed process does. @returns whether it ended before that */
function runFor(steps: Steps<unknown>, count: number): boolean {
  for (let i = 0; i < count; i++) if (steps.next().done === true) return true;
  return false;
}

/** The directory has all old files, or all new ones while the old ones are kept. */
function expectWhole(path: string): void {
  const isSwapped = readFileSync(join(path, "VERSION"), "utf8") === "new";
  expect(filesIn(path)).toEqual({ ...(isSwapped ? { ...NEW, VERSION: "new" } : OLD), ...OPERATORS });
  if (isSwapped) expect(filesIn(`${path}.before-recovery`)).toEqual(OLD);
  expect(existsSync(join(path, "recovering"))).toBe(false);
}

/** Interrupts the swap after each step, and then the repair after each of its steps. @returns the number of cases */
function interruptEverywhere(mount: (path: string) => Disposable | undefined): number {
  for (let swapped = 0; ; swapped++) {
    using root = temporaryDirectory();
    const path = join(root.path, "data");
    using _disk = mount(path);
    prepare(path);
    const isOver = runFor(swapIn(path), swapped);
    // Each attempt at the repair gets one step further than the last.
    for (let settled = 1; !runFor(settleSwap(path), settled); settled++) {
      if (existsSync(join(path, "VERSION"))) expect(filesIn(path)).toMatchObject(OLD);
    }
    expectWhole(path);
    if (isOver) return swapped;
  }
}

// Rule M2.
describe("swapping the files of a data directory", () => {
  test("loses nothing wherever it is interrupted", () => {
    expect(interruptEverywhere(() => undefined)).toBeGreaterThan(8);
  }, 60_000);

  test.if(has("tmpfs"))(
    "loses nothing if the log is a mount point of its own",
    () => {
      expect(interruptEverywhere((path) => new SmallDisk(join(path, "wal"), 1))).toBeGreaterThan(15);
    },
    60_000,
  );

  test.if(has("tmpfs"))("keeps the old files inside a mount point, also those of an earlier swap", () => {
    using root = temporaryDirectory();
    using disk = new SmallDisk(join(root.path, "data"), 1);
    for (const name of ["before-recovery", "before-recovery-2"]) {
      prepare(disk.path);
      expect(runAtOnce(swapIn(disk.path))).toBe(join(disk.path, name));
    }
    expect(filesIn(join(disk.path, "before-recovery"))).toEqual(OLD);
    expect(readdirSync(root.path)).toEqual(["data"]);
  });

  test.if(has("posix"))("leaves a link to the directory a link", () => {
    using root = temporaryDirectory();
    const path = join(root.path, "data");
    prepare(path);
    renameSync(path, join(root.path, "target"));
    symlinkSync("target", path);
    runAtOnce(swapIn(path));
    expect(filesIn(join(root.path, "target"))).toMatchObject(NEW);
  });
});
