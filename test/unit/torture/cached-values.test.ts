import { describe, expect, test } from "bun:test";
import type { OperationRecord } from "../../torture/history.ts";
import { broken, type Changes, operation, refused } from "./records.ts";

const key = "menu";
const STALE = "C1 no read returns a stale value";

/** Versions under one ownership grant. The last digit numbers the write. */
const versionOf = (write: number): string => `11111${write}`;

function read(atMs: number, data: string, write: number, changes: Changes = {}): OperationRecord {
  const line = { source: "cache (LRU)", served_by: "local", cache_state: "S", line_state: "S" };
  return operation("cache.read", atMs, { key }, { key, data, ...line, version: versionOf(write) }, changes);
}

function write(atMs: number, data: string, number: number, { over, ...changes }: Changes & { over?: number } = {}) {
  const output = { status: "data updated", key, cache_state: "M", version: versionOf(number), new_data: data };
  const condition = over === undefined ? {} : { if_version: versionOf(over) };
  return operation("cache.write", atMs, { key, data, ...condition }, output, changes);
}

const remove = (atMs: number) => operation("cache.delete", atMs, { key }, { status: "deleted", key });

function mismatch(version: string | null): Changes {
  const error = { code: "version_mismatch", message: "", details: { version } };
  return { ...refused("version_mismatch", 412), output: { detail: "", error } };
}

describe("the cache check", () => {
  test("accepts a correct history", () => {
    const history = [
      ...[write(0, "a", 1), read(10, "a", 1), write(20, "b", 2), read(22, "a", 1), read(30, "b", 2)],
      ...[write(40, "c", 3, { over: 2 }), write(50, "d", 9, { over: 2, ...mismatch(versionOf(3)) })],
      ...[remove(60), read(70, "", 0, refused("absent", 404)), write(80, "e", 5), read(90, "e", 5)],
      // A write with unknown outcome takes effect late.
      ...[write(100, "f", 6, { outcome: "unknown", code: "ECONNRESET" }), read(110, "e", 5), read(120, "f", 6)],
    ];
    expect(broken(...history)).toEqual([]);
  });

  test("finds a value older than an earlier write, read or refusal showed", () => {
    expect(broken(write(0, "a", 1), write(10, "b", 2), read(20, "a", 1))).toEqual([STALE]);
    const late = { outcome: "unknown", code: "ECONNRESET" } as const;
    expect(broken(write(0, "a", 1), write(10, "b", 2, late), read(20, "b", 2), read(30, "a", 1))).toEqual([STALE]);
    const isRefused = write(20, "c", 3, { over: 1, ...mismatch(versionOf(2)) });
    expect(broken(write(0, "a", 1), write(10, "b", 2, late), isRefused, read(30, "a", 1))).toEqual([STALE]);
  });

  // Rule Q5.
  test("finds a write that takes effect after its client has given up and has confirmed a later change", () => {
    const given = write(0, "old", 9, { outcome: "unknown", code: "TimeoutError" });
    const LATE = "Q5 a late write undoes nothing";
    expect(broken(given, write(10, "new", 2), read(20, "old", 9))).toEqual([LATE]);
    expect(broken(given, remove(10), read(20, "old", 9))).toEqual([LATE]);
    expect(broken(given, read(10, "old", 9))).toEqual([]);
    expect(broken(given, write(10, "new", 2, { client: "another" }), read(20, "old", 9))).toEqual([]);
    expect(broken(given, write(10, "new", 2), read(11, "old", 9))).toEqual([]);
  });

  test("finds a deleted value that reappears", () => {
    expect(broken(write(0, "a", 1), remove(10), read(20, "a", 1))).toEqual([STALE]);
  });

  test("finds a value that was never written or whose write was refused", () => {
    expect(broken(write(0, "a", 1), read(10, "b", 2))).toEqual(["a cached value was written"]);
    const isRefused = write(10, "b", 2, { over: 7, ...mismatch(versionOf(1)) });
    expect(broken(write(0, "a", 1), isRefused, read(20, "b", 2))).toEqual(["a cached value was written"]);
  });

  test("finds two writes that replace the same version", () => {
    const both = [write(0, "a", 1), write(10, "b", 2, { over: 1 }), write(12, "c", 3, { over: 1 })];
    expect(broken(...both)).toEqual(["C6 a version is replaced once"]);
  });
});
