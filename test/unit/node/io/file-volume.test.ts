import { describe, expect, spyOn, test } from "bun:test";
import * as fs from "node:fs";
import { existsSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { DirectoryReads } from "../../../../src/node/io/disk/directory-reads.ts";
import { FileVolume } from "../../../../src/node/io/disk/file-volume.ts";
import { SyncPlacement } from "../../../../src/node/io/disk/sync-placement.ts";
import { ExcerptReader } from "../../../../src/core/wal/entry-source.ts";
import type { SegmentedLog } from "../../../../src/core/wal/log.ts";
import { openLog } from "../../../../src/core/wal/open-log.ts";
import { eventually } from "../../../support/eventually.ts";
import { CopyingDisk } from "../../../support/cluster/small-disk.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import {
  countingIdentity,
  entries,
  entry,
  filler,
  hardState,
  logStart,
  readAll,
} from "../../../support/storage/wal.ts";
import { has } from "../../../support/needs.ts";

function created(volume: FileVolume, name: string, size: number): Promise<Error | undefined> {
  return new Promise((resolve) => volume.create(name, size, resolve));
}

function openedLog(volume: FileVolume): Promise<SegmentedLog> {
  return new Promise((resolve, reject) => {
    const options = { identity: countingIdentity(), segmentBytes: 65536 };
    openLog(volume, options, (error, log) => (log === undefined ? reject(error) : resolve(log)));
  });
}

function flushed(log: SegmentedLog, ...records: Parameters<SegmentedLog["flush"]>[0]): Promise<void> {
  return new Promise((resolve, reject) => log.flush(records, (error) => (error ? reject(error) : resolve())));
}

function slowPlacement(): SyncPlacement {
  const placement = new SyncPlacement();
  while (!placement.isOffLoop) placement.record(3);
  return placement;
}

describe("the log's fdatasync", () => {
  test("stays on the loop in spite of a few slow ones", () => {
    const placement = new SyncPlacement();
    for (let sync = 0; sync < 100; sync++) {
      placement.record(sync % 3 === 0 ? 50 : 0.3);
      expect(placement.isOffLoop).toBe(false);
    }
  });

  test("returns to the loop when the disk is fast again, however late its callbacks run", () => {
    const placement = slowPlacement();
    const reported = Array.from({ length: 600 }, () => placement.record(placement.isOffLoop ? 20 : 0.3));
    expect(Math.max(...reported)).toBe(3);
    expect(placement.isOffLoop).toBe(false);
  });

  test("completes in a later turn on a slow disk, and closing waits for it", async () => {
    using temporary = temporaryDirectory();
    const volume = new FileVolume(temporary.path, { placement: slowPlacement() });
    await created(volume, "a", 4096);
    const results: unknown[] = [];
    volume.sync("a", (error) => results.push(error));
    expect(results).toHaveLength(0);
    await eventually(() => results.length > 0, { what: "the sync" });
    volume.sync("a", (error) => results.push(error));
    await volume.close();
    expect(results).toStrictEqual([undefined]);
  });

  test.if(has("linux"))("blocks the loop once it hangs, and keeps an error that only the loop sees", async () => {
    using temporary = temporaryDirectory();
    symlinkSync("/dev/null", join(temporary.path, "bad"));
    const volume = new FileVolume(temporary.path, { placement: slowPlacement() });
    using offLoop = spyOn(fs, "fdatasync").mockReturnValue();
    using onLoop = spyOn(fs, "fdatasyncSync");
    const results: unknown[] = [];
    volume.sync("bad", (error) => results.push(error));
    await eventually(() => onLoop.mock.calls.length > 0, { what: "a sync on the loop" });
    expect(results).toHaveLength(0);
    offLoop.mock.calls[0]?.[1](null);
    expect(results).toEqual([expect.any(Error)]);
    await volume.close();
  });

  test.if(has("linux"))("fails for good after a failure off the loop (rule D9)", async () => {
    using temporary = temporaryDirectory();
    // A device cannot be synced.
    symlinkSync("/dev/null", join(temporary.path, "bad"));
    const volume = new FileVolume(temporary.path, { placement: slowPlacement() });
    await created(volume, "good", 4096);
    const failure = await new Promise((resolve) => volume.sync("bad", resolve));
    expect(failure).toBeInstanceOf(Error);
    expect(await new Promise((resolve) => volume.sync("good", resolve))).toBe(failure);
    await volume.close();
  });
});

describe("FileVolume", () => {
  test("creates a zero-filled file that appears only when it is complete", async () => {
    using temporary = temporaryDirectory();
    const volume = new FileVolume(temporary.path);
    const done = created(volume, "a", 700_000);
    expect(volume.list()).toEqual([]);
    expect(await done).toBeUndefined();
    expect(volume.list()).toEqual(["a"]);
    expect(volume.size("a")).toBe(700_000);
    expect(volume.read("a", 0, 1_000_000).every((byte) => byte === 0)).toBe(true);
    await volume.close();
  });

  test("writes, syncs and reads at offsets", async () => {
    using temporary = temporaryDirectory();
    const durations: number[] = [];
    const volume = new FileVolume(temporary.path, { onSynced: (durationMs) => durations.push(durationMs) });
    await created(volume, "a", 1000);
    volume.write("a", 990, filler(10));
    let synced = 0;
    volume.sync("a", (error) => {
      expect(error).toBeUndefined();
      synced++;
    });
    expect(synced).toBe(1);
    expect(durations).toHaveLength(1);
    await volume.close();
    const again = new FileVolume(temporary.path);
    expect(again.read("a", 990, 100)).toEqual(filler(10));
    expect(again.read("a", 2000, 5)).toHaveLength(0);
    await again.close();
  });

  test("removes unfinished files left by a crash", async () => {
    using temporary = temporaryDirectory();
    writeFileSync(join(temporary.path, "b.tmp"), "half");
    await new FileVolume(temporary.path).close();
    expect(existsSync(join(temporary.path, "b.tmp"))).toBe(false);
  });

  test("reports a create that fails, and leaves nothing behind", async () => {
    using temporary = temporaryDirectory();
    const volume = new FileVolume(temporary.path);
    expect(await created(volume, "missing/a", 100)).toBeInstanceOf(Error);
    expect(readdirSync(temporary.path)).toEqual([]);
    await volume.close();
  });

  test.if(has("btrfs"))("overwrites its files on a full copy-on-write disk and reports low space early", async () => {
    using temporary = temporaryDirectory();
    using disk = new CopyingDisk(join(temporary.path, "disk"));
    const volume = new FileVolume(disk.path);
    expect(await created(volume, "a", 1024 * 1024)).toBeUndefined();
    expect(volume.shortage).toBeUndefined();
    disk.fill();
    volume.write("a", 65_536, filler(65_536));
    volume.sync("a", (error) => expect(error).toBeUndefined());
    await eventually(() => volume.shortage !== undefined, { what: "a shortage" });
    expect(volume.shortage).toMatchObject({ code: "ENOSPC" });
    disk.clear();
    await eventually(() => volume.shortage === undefined, { what: "room" });
    await volume.close();
  });

  // Rule D9.
  test("checks for free space before creating a file", async () => {
    using temporary = temporaryDirectory();
    const volume = new FileVolume(temporary.path);
    expect(await created(volume, "a", 2 ** 52)).toMatchObject({ code: "ENOSPC" });
    expect(readdirSync(temporary.path)).toEqual([]);
    // Lack of space is not fatal: the volume stays writable.
    await created(volume, "b", 100);
    const errors: unknown[] = [];
    volume.sync("b", (error) => errors.push(error));
    expect(errors).toEqual([undefined]);
    await volume.close();
  });

  // Rule D9.
  test("reports an fdatasync error and never retries", async () => {
    using temporary = temporaryDirectory();
    const volume = new FileVolume(temporary.path);
    await created(volume, "a", 100);
    const errors: (Error | undefined)[] = [];
    volume.sync("missing", (error) => errors.push(error));
    volume.sync("a", (error) => errors.push(error));
    expect(errors).toHaveLength(2);
    expect(errors[0]).toBeInstanceOf(Error);
    expect(errors[1]).toBe(errors[0]);
    await volume.close();
  });

  test("removes a file and reports a missing one", async () => {
    using temporary = temporaryDirectory();
    const volume = new FileVolume(temporary.path);
    await created(volume, "a", 100);
    const remove = (): Promise<Error | undefined> => new Promise((resolve) => volume.remove("a", resolve));
    expect(await remove()).toBeUndefined();
    expect(readdirSync(temporary.path)).toEqual([]);
    expect(await remove()).toBeInstanceOf(Error);
    await volume.close();
  });

  test("stays small under a log that is compacted", async () => {
    using temporary = temporaryDirectory();
    const volume = new FileVolume(temporary.path);
    const log = await openedLog(volume);
    for (let index = 1; index <= 200; index++) {
      await flushed(log, entries(0, entry(index, 1, filler(8000, index))));
      if (index % 20 === 0) await flushed(log, logStart(0, index - 5));
    }
    await eventually(() => readdirSync(temporary.path).length < 12, { what: "old segments are deleted" });
    await volume.close();
    const again = new FileVolume(temporary.path);
    expect(readAll(await openedLog(again))).toHaveLength(5);
    await again.close();
  });

  test("keeps a pinned range readable while the log is compacted", async () => {
    using temporary = temporaryDirectory();
    const volume = new FileVolume(temporary.path);
    const log = await openedLog(volume);
    for (let index = 1; index <= 30; index++) await flushed(log, entries(0, entry(index, 1, filler(8000, index))));
    const pinned = log.pin(0, 3, 25);
    await flushed(log, logStart(0, 29));
    for (let index = 31; index <= 60; index++) await flushed(log, entries(0, entry(index, 1, filler(8000, index))));
    const elsewhere = new DirectoryReads(temporary.path);
    const found = new ExcerptReader(elsewhere, structuredClone(pinned.excerpt)).read(0, 3, 25, 1e9);
    expect(found.map(({ index }) => index)).toEqual(Array.from({ length: 23 }, (_, i) => i + 3));
    expect(found[9]).toEqual(entry(12, 1, filler(8000, 12)));
    expect(elsewhere.read(pinned.excerpt.segments[0]!.name, 65_530, 100)).toHaveLength(6);
    elsewhere.close();
    // The last segment also holds an entry after the compaction point.
    const names = pinned.excerpt.segments.slice(0, -1).map(({ name }) => name);
    expect(readdirSync(temporary.path)).toEqual(expect.arrayContaining(names));
    pinned.release();
    const isGone = (): boolean => !names.some((name) => readdirSync(temporary.path).includes(name));
    await eventually(isGone, { what: "released segments are deleted" });
    await volume.close();
  });

  test.if(has("linux"))("creates and reads files when the process is out of descriptors", async () => {
    using temporary = temporaryDirectory();
    const script = join(import.meta.dir, "../../../support/programs/exhaust-descriptors.ts");
    const child = Bun.spawn(
      ["sh", "-c", 'ulimit -n 200 && exec "$@"', "sh", process.execPath, script, temporary.path],
      {
        stdout: "pipe",
        stderr: "inherit",
      },
    );
    expect(await new Response(child.stdout).text()).toBe("a b c d e\n");
  });

  test("preserves a log across restarts and segments", async () => {
    using temporary = temporaryDirectory();
    let last = 0;
    for (let restart = 0; restart < 3; restart++) {
      const volume = new FileVolume(temporary.path);
      const log = await openedLog(volume);
      expect(readAll(log)).toHaveLength(last);
      expect(log.recovered.get(0)?.hardState.term).toBe(restart === 0 ? undefined : restart);
      await flushed(log, hardState(0, restart + 1, 1));
      for (let i = 0; i < 20; i++) await flushed(log, entries(0, entry(++last, 1, filler(8000, last))));
      await volume.close();
    }
    expect(readdirSync(temporary.path).length).toBeGreaterThan(6);
  });
});

test("a new segment reaches the disk in small pieces, because the log's syncs wait behind each", async () => {
  using temporary = temporaryDirectory();
  const volume = new FileVolume(temporary.path);
  const { fsync } = fs;
  const syncedMib: number[] = [];
  using _ = spyOn(fs, "fsync").mockImplementation(((descriptor: number, done: fs.NoParamCallback) => {
    syncedMib.push(fs.fstatSync(descriptor).size / 2 ** 20);
    fsync(descriptor, done);
  }) as typeof fsync);
  expect(await created(volume, "a", 7 * 2 ** 20)).toBeUndefined();
  await volume.close();
  expect(syncedMib).toEqual([2, 4, 6, 7]);
});
