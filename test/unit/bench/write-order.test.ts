import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterAll, expect, test } from "bun:test";
import { WriteOrder } from "../../../bench/load/workloads/cache/write-order.ts";
import { has } from "../../support/needs.ts";

const directory = mkdtempSync(join(tmpdir(), "mufakat-write-order-"));
afterAll(() => rmSync(directory, { recursive: true, force: true }));

function twoMappings(name: string): [WriteOrder, WriteOrder] {
  const path = join(directory, name);
  WriteOrder.createFile(path, 2);
  return [new WriteOrder(path), new WriteOrder(path)];
}

test.if(has("posix"))("a read is stale only if it began after a newer write of its key had returned", () => {
  const [writer, reader] = twoMappings("in-turn");
  const older = reader.beginWrite();
  reader.endWrite(1, older);
  const newer = writer.beginWrite();
  const meanwhile = reader.newestOf(1);
  writer.endWrite(1, newer);
  expect(reader.isStale(older, meanwhile)).toBe(false);
  expect(reader.isStale(older, reader.newestOf(1))).toBe(true);
  expect(reader.isStale(newer, reader.newestOf(1))).toBe(false);
  expect(reader.isStale(older, reader.newestOf(0))).toBe(false);
});

test.if(has("posix"))("either of two overlapping writes may win", () => {
  const [one, other] = twoMappings("overlapping");
  const first = one.beginWrite();
  const second = other.beginWrite();
  other.endWrite(0, second);
  expect(one.isStale(first, one.newestOf(0))).toBe(false);
  one.endWrite(0, first);
  expect([first, second].map((number) => one.isStale(number, one.newestOf(0)))).toEqual([false, false]);
});
