import { describe, expect, test } from "bun:test";
import { Database } from "bun:sqlite";
import { readFileSync, readdirSync, rmSync, statSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { SqliteCheckpointReads, SqliteCheckpoints } from "../../../../src/node/io/sqlite/checkpoints.ts";
import { Prng } from "../../../../src/core/kernel/prng.ts";
import type { SnapshotPage } from "../../../../src/core/kernel/snapshot-pages.ts";
import { MemoryCheckpoints } from "../../../../src/sim/fakes/memory-checkpoints.ts";
import { MemorySnapshotFiles } from "../../../../src/sim/fakes/memory-snapshot-files.ts";
import type { CheckpointDatabases, CheckpointRows } from "../../../../src/core/wal/checkpoint-rows.ts";
import { DatabaseDamagedError, isNoRoom } from "../../../../src/core/wal/errors.ts";
import { SnapshotStore } from "../../../../src/core/wal/snapshot-store.ts";
import {
  contentOf,
  makeCheckpoint,
  openCheckpoints,
  SHARD,
  stateAt,
} from "../../../support/storage/checkpoint-states.ts";
import { folderDigest } from "../../../support/storage/folder-digest.ts";
import { SmallDisk } from "../../../support/cluster/small-disk.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { filler } from "../../../support/storage/wal.ts";
import { has } from "../../../support/needs.ts";

const NAME = "1-1.checkpoints";

function commit(rows: CheckpointRows): Error | undefined {
  let end: Error | undefined;
  rows.commit((error) => (end = error));
  return end;
}

// The simulator's replacement for SQLite must behave the same way.
describe.each([
  ["SQLite", (path: string): CheckpointDatabases => new SqliteCheckpoints(path)],
  ["the simulator's memory", (): CheckpointDatabases => new MemoryCheckpoints()],
])("a checkpoint database in %s", (_, make) => {
  test("makes each transaction visible atomically", () => {
    using temporary = temporaryDirectory();
    const databases = make(temporary.path);
    expect(databases.list()).toEqual([]);
    const [writer, reader] = [databases.open(NAME), databases.open(NAME)];
    expect(databases.list()).toEqual([NAME]);
    expect(reader.ids("piece")).toEqual([]);
    writer.put("piece", 7, filler(100_000, 1));
    writer.put("piece", -3, filler(10, 2));
    writer.put("outline", 7, new Uint8Array(0));
    expect(reader.read("piece", 7)).toBeUndefined();
    expect(commit(writer)).toBeUndefined();
    expect(reader.read("piece", 7)).toEqual(filler(100_000, 1));
    expect(reader.read("outline", 7)).toEqual(new Uint8Array(0));
    expect(reader.ids("piece")).toEqual([-3, 7]);
    writer.put("piece", 7, filler(5, 3));
    writer.remove("piece", -3);
    writer.rollback();
    expect(commit(writer)).toBeUndefined();
    expect(reader.ids("piece")).toEqual([-3, 7]);
    writer.put("piece", 7, filler(5, 3));
    writer.remove("piece", -3);
    expect(commit(writer)).toBeUndefined();
    expect(reader.ids("piece")).toEqual([7]);
    expect(reader.read("piece", 7)).toEqual(filler(5, 3));
    for (const rows of [writer, reader, reader]) rows.close();
    const again = databases.open(NAME);
    expect(again.read("piece", 7)).toEqual(filler(5, 3));
    again.close();
  });

  test("stays readable only to open connections after removal", () => {
    using temporary = temporaryDirectory();
    const databases = make(temporary.path);
    const rows = databases.open(NAME);
    rows.put("piece", 1, filler(50_000, 1));
    commit(rows);
    rows.close();
    const reader = databases.open(NAME);
    databases.remove(NAME);
    expect(databases.list()).toEqual([]);
    expect(reader.read("piece", 1)).toEqual(filler(50_000, 1));
    reader.close();
    const successor = databases.open(NAME);
    expect([successor.ids("piece"), databases.list()]).toEqual([[], [NAME]]);
    successor.close();
  });
});

/** Checks behaviour on a full disk before and after a restart. */
function expectWorkOnFullDisk(disk: SmallDisk, fill: () => void): void {
  const open = (): [SqliteCheckpoints, SnapshotStore] => {
    const databases = new SqliteCheckpoints(disk.path);
    return [databases, new SnapshotStore(new MemorySnapshotFiles(), undefined, openCheckpoints(databases))];
  };
  const take = ([databases, store]: ReturnType<typeof open>, index: number): Error | undefined => {
    let end: Error | undefined;
    try {
      makeCheckpoint(databases, store, [index, 300], (error) => (end = error));
    } catch (error) {
      end = error as Error;
    }
    return end;
  };
  const before = open();
  expect(take(before, 300)).toBeUndefined();
  before[1].checkpoints?.close();
  fill();
  const after = open();
  const [, store] = after;
  const first = store.newest(SHARD);
  expect([first?.index, store.damaged(SHARD)]).toEqual([300, []]);
  const content = store.content(SHARD, first!);
  const refused = take(after, 9_000);
  expect(refused && isNoRoom(refused)).toBe(true);
  disk.clear();
  expect(take(after, 400)).toBeUndefined();
  // An earlier state can still read its pages.
  const page = stateAt(300, 300).find((piece) => !(piece instanceof Uint8Array)) as SnapshotPage;
  expect(content.pages?.get(300)).toEqual(page.load());
  content.pages?.delete(300);
  store.checkpoints?.close();
  expect(open()[1].newest(SHARD)?.index).toBe(400);
}

describe("SqliteCheckpoints", () => {
  // Rule D8.
  test("keep transactions atomic and durable when the process is killed", async () => {
    using temporary = temporaryDirectory();
    let last = 0;
    for (let round = 0; round < 5; round++) {
      const writer = Bun.spawn(
        [process.execPath, join(import.meta.dir, "../../../support/programs/step-writer.ts"), temporary.path, NAME],
        { stdout: "pipe" },
      );
      let told = "";
      for await (const bytes of writer.stdout) {
        told += Buffer.from(bytes).toString();
        if (told.split("\n").length > 5 + 7 * round) writer.kill("SIGKILL");
      }
      await writer.exited;
      last = Number(told.trimEnd().split("\n").at(-1));
      const rows = new SqliteCheckpoints(temporary.path).open(NAME);
      const [step = 0, ...others] = rows.ids("outline").toReversed();
      expect(step).toBeGreaterThanOrEqual(last);
      // Each process restarts the numbering, and each transaction removes the previous one.
      expect(others.every((other) => other > last)).toBe(true);
      for (const id of [1, 2, 3]) expect(rows.read("piece", id)).toEqual(new Uint8Array(20_000).fill(step % 256));
      for (const id of rows.ids("outline")) rows.remove("outline", id);
      commit(rows);
      rows.close();
    }
    expect(last).toBeGreaterThan(0);
  });

  // Rule D8.
  test("detect an invalid, truncated or empty file instead of treating it as no data", () => {
    using temporary = temporaryDirectory();
    const files = new MemorySnapshotFiles();
    const databases = new SqliteCheckpoints(temporary.path);
    const path = join(temporary.path, NAME);
    const open = (): SnapshotStore => new SnapshotStore(files, undefined, openCheckpoints(databases));
    const spoil = [
      () => writeFileSync(path, filler(100_000, 1)),
      () => truncateSync(path, 40_000),
      () => truncateSync(path, statSync(path).size / 2),
    ];
    for (const [i, each] of spoil.entries()) {
      for (const name of databases.list()) databases.remove(name);
      const store = open();
      makeCheckpoint(databases, store, [100, 1], (error) => expect(error).toBeUndefined());
      store.checkpoints?.close();
      each();
      const after = open();
      expect([i, after.newest(SHARD), after.damaged(SHARD)]).toEqual([i, undefined, [NAME]]);
      makeCheckpoint(databases, after, [200, 150], (error) => expect(error).toBeUndefined());
      expect(after.newest(SHARD)?.index).toBe(200);
      after.checkpoints?.close();
    }
    // With no rows, the log's start index reveals the loss.
    for (const name of databases.list()) databases.remove(name);
    writeFileSync(path, "");
    const empty = open();
    const compacted = { index: 100, term: 1, leaseTimeMs: 1 };
    const log = { entries: [], compacted } as never;
    expect(() => empty.requireFor(new Map([[SHARD, log]]))).toThrow("snapshot of group 1");
  });

  test("expose only intact checkpoints after bit flips or truncation, and accept new ones", () => {
    using temporary = temporaryDirectory();
    const databases = new SqliteCheckpoints(temporary.path);
    const files = new MemorySnapshotFiles();
    const open = (): SnapshotStore => new SnapshotStore(files, undefined, openCheckpoints(databases));
    const wanted = new Map([10, 20].map((index) => [index, contentOf(stateAt(index, 1))]));
    const store = open();
    for (const index of wanted.keys()) {
      makeCheckpoint(databases, store, [index, 1], (error) => expect(error).toBeUndefined());
    }
    store.checkpoints?.close();
    const path = join(temporary.path, NAME);
    const sound = readFileSync(path);
    const random = new Prng(7);
    let lost = 0;
    for (let round = 0; round < 60; round++) {
      for (const name of databases.list()) databases.remove(name);
      const spoilt = Buffer.from(sound);
      for (let bits = 1 + random.int(3); bits > 0; bits--) {
        // Favour the regions with SQLite's own metadata.
        const at = random.chance(0.5) ? random.int(6) * 16_384 + random.int(200) : random.int(spoilt.length);
        spoilt[at] = (spoilt[at] ?? 0) ^ (1 << random.int(8));
      }
      writeFileSync(path, random.chance(0.2) ? spoilt.subarray(0, random.int(spoilt.length)) : spoilt);
      const after = open();
      for (let each = after.newest(SHARD); each !== undefined; each = after.previous(SHARD, each)) {
        expect(Buffer.compare(after.read(SHARD, each, 0, each.totalBytes)!, wanted.get(each.index)!)).toBe(0);
      }
      if (after.newest(SHARD)?.index !== 20) lost += 1;
      // The second attempt must succeed, because an unwritable database is abandoned.
      const ends: (Error | undefined)[] = [];
      for (let i = 0; i < 2 && (i === 0 || ends[0] !== undefined); i++) {
        makeCheckpoint(databases, after, [30, 1], (error) => {
          ends.push(error);
          if (error !== undefined) after.closeTarget(SHARD);
        });
      }
      expect(ends.at(-1)).toBeUndefined();
      after.checkpoints?.close();
    }
    expect(lost).toBeGreaterThan(20);
  });

  test.if(has("tmpfs"))("report a full disk like other files and recover when space is freed", () => {
    using temporary = temporaryDirectory();
    using disk = new SmallDisk(join(temporary.path, "disk"), 8);
    const databases = new SqliteCheckpoints(disk.path);
    const store = new SnapshotStore(new MemorySnapshotFiles(), undefined, openCheckpoints(databases));
    const ends: (Error | undefined)[] = [];
    makeCheckpoint(databases, store, [300, 1], (error) => ends.push(error));
    disk.fill();
    makeCheckpoint(databases, store, [9_000, 300], (error) => ends.push(error));
    expect(ends.map((error) => error && isNoRoom(error))).toEqual([undefined, true]);
    const [first] = [store.newest(SHARD)];
    expect(first?.index).toBe(300);
    expect(store.read(SHARD, first!, 0, first!.totalBytes)).toEqual(contentOf(stateAt(300, 1)));
    disk.clear();
    makeCheckpoint(databases, store, [400, 300], (error) => ends.push(error));
    expect(ends.at(-1)).toBeUndefined();
    store.checkpoints?.close();
  });

  // SQLite's WAL index normally needs a 32 KiB file, which a full disk cannot create.
  test.if(has("tmpfs")).each([0, 4, 8, 16, 32])("are opened, read and kept with %i KiB free", (leftKib) => {
    using temporary = temporaryDirectory();
    using disk = new SmallDisk(join(temporary.path, "disk"), 8);
    expectWorkOnFullDisk(disk, () => disk.fill(leftKib / 1024));
  });

  test.if(has("tmpfs"))("are opened, read and kept without a free inode, even without a WAL file", () => {
    using temporary = temporaryDirectory();
    using disk = new SmallDisk(join(temporary.path, "disk"), 8, 12);
    expectWorkOnFullDisk(disk, () => {
      rmSync(join(disk.path, `${NAME}-wal`), { force: true });
      disk.takeInodes();
    });
  });

  test.if(has("linux"))("treat a file size limit as lack of space", async () => {
    using temporary = temporaryDirectory();
    const script = join(import.meta.dir, "../../../support/programs/step-writer.ts");
    const command = ["sh", "-c", 'ulimit -f 100; exec "$@"', "sh", process.execPath, script, temporary.path, NAME];
    const writer = Bun.spawn(command, { stdout: "pipe" });
    expect(await new Response(writer.stdout).text()).toBe("no room\n");
  });

  test("are read without modifying the directory, even after an interrupted commit", () => {
    using temporary = temporaryDirectory();
    const folder = process.env["TMPDIR"];
    const writer = new SqliteCheckpoints(temporary.path).open(NAME);
    writer.put("piece", 1, filler(30_000, 1));
    commit(writer);
    const read = (): Uint8Array | undefined => {
      const before = folderDigest(temporary.path);
      // The container image has no temporary directory.
      process.env["TMPDIR"] = join(temporary.path, "none");
      const reads = new SqliteCheckpointReads(temporary.path);
      expect(reads.list()).toEqual([NAME]);
      const rows = reads.open(NAME);
      const bytes = rows.read("piece", 1);
      rows.close();
      expect(folderDigest(temporary.path)).toEqual(before);
      if (folder === undefined) delete process.env["TMPDIR"];
      else process.env["TMPDIR"] = folder;
      return bytes;
    };
    expect(read()).toEqual(filler(30_000, 1));
    // Committed but not checkpointed, as if the process was killed in between.
    const other = new Database(join(temporary.path, NAME));
    other.run("UPDATE piece SET bytes = x'0102'");
    other.close();
    expect(readdirSync(temporary.path)).toContain(`${NAME}-wal`);
    expect(read()).toEqual(Uint8Array.of(1, 2));
    writer.close();
    expect(read()).toEqual(Uint8Array.of(1, 2));
  });

  test("reject writes when opened read-only", () => {
    using temporary = temporaryDirectory();
    writeFileSync(join(temporary.path, NAME), filler(5_000, 1));
    expect(() => new SqliteCheckpointReads(temporary.path).open(NAME)).toThrow(DatabaseDamagedError);
  });
});

// Rule D12.
describe("a database whose first rows were deleted", () => {
  const MIB = 2 ** 20;

  function drained(directory: string, mayShrink: boolean, mib: number) {
    const databases = new SqliteCheckpoints(directory, mayShrink);
    const rows = databases.open(NAME);
    for (let id = 1; id <= mib; id++) {
      rows.put("piece", id, new Uint8Array(MIB).fill(id));
      if (id % 4 === 0) commit(rows);
    }
    for (let id = 1; id <= mib - 2; id++) rows.remove("piece", id);
    commit(rows);
    return { databases, rows, mib: () => Math.floor(statSync(join(directory, NAME)).size / MIB) };
  }

  test.each([
    [true, 8, 2],
    [false, 12, 12],
  ])("shrinks by what is asked if it was created for that: %p", (mayShrink, first, second) => {
    using temporary = temporaryDirectory();
    const { databases, rows, mib } = drained(temporary.path, mayShrink, 12);
    const reader = databases.open(NAME);
    const before = reader.read("piece", 12)!;
    rows.shrink!(4 * MIB);
    expect(mib()).toBe(first);
    rows.shrink!(100 * MIB);
    expect(mib()).toBe(second);
    expect(Buffer.compare(reader.read("piece", 12)!, before)).toBe(0);
    for (const each of [rows, reader]) each.close();
  });

  test.if(has("tmpfs"))("is replaced only if the copy fits, and its removal would free its space", () => {
    using temporary = temporaryDirectory();
    using disk = new SmallDisk(join(temporary.path, "disk"), 80);
    const { databases, rows } = drained(disk.path, true, 66);
    rows.close();
    expect(databases.isWasteful(NAME, 2 * MIB)).toBe(true);
    expect(databases.isWasteful(NAME, 2 * MIB, true)).toBe(false);
    disk.fill(3);
    expect(databases.isWasteful(NAME, 2 * MIB)).toBe(false);
  });
});

test.if(has("tmpfs")).each([0, 4, 16, 20, 40, 80])(
  "a node starts after its first checkpoint has failed with %i KiB free",
  (leftKib) => {
    using temporary = temporaryDirectory();
    using disk = new SmallDisk(join(temporary.path, "disk"), 1);
    // A process that was killed at that moment leaves an empty file.
    writeFileSync(join(disk.path, "2-1.checkpoints"), "");
    disk.fill(leftKib / 1024);
    try {
      new SqliteCheckpoints(disk.path, true).open(NAME).close();
    } catch (error) {
      expect(isNoRoom(error as Error)).toBe(true);
    }
    const checkpoints = openCheckpoints(new SqliteCheckpoints(disk.path));
    const store = new SnapshotStore(new MemorySnapshotFiles(), undefined, checkpoints);
    expect([...store.damaged(SHARD), ...store.damaged(2)]).toEqual([]);
    checkpoints.close();
  },
);
