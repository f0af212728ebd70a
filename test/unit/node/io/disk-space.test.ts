import { expect, test } from "bun:test";
import { diskSpaceOf, toDiskSpace } from "../../../../src/node/io/disk/disk-space.ts";
import { has } from "../../../support/needs.ts";

test("free space counts fragments, although the preferred transfer is larger", () => {
  const found = { blocks: 1_000, bavail: 10, bsize: 1 << 20, frsize: 4_096 };
  expect(toDiskSpace(found)).toEqual({ freeBytes: 40_960, totalBytes: 4_096_000 });
  expect(toDiskSpace({ ...found, bsize: 512, frsize: 0 })).toEqual({ freeBytes: 5_120, totalBytes: 512_000 });
  expect(toDiskSpace({ ...found, blocks: 0 })).toBeUndefined();
});

test.if(has("linux"))("the size of a file system agrees with df", () => {
  const [, line = ""] = Bun.spawnSync(["df", "-Pk", import.meta.dir])
    .stdout.toString()
    .split("\n");
  expect(Math.ceil(diskSpaceOf(import.meta.dir)!.totalBytes / 1024)).toBe(Number(line.split(/\s+/)[1]));
});
