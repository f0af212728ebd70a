import { expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { memoryLimitBytes } from "../../../../src/node/server/plumbing/memory/limit.ts";

const MACHINE_BYTES = 9_000;

test.each<[string, string, Record<string, string>, number]>([
  ["a container's limit", "0::/", { "memory.max": "1000" }, 1_000],
  ["an ancestor's limit", "0::/a/b", { "a/b/memory.max": "max", "a/memory.max": "2000" }, 2_000],
  ["a lower memory.high", "0::/a", { "a/memory.max": "2000", "a/memory.high": "1500" }, 1_500],
  ["a limit of version 1", "5:cpu:/x\n4:memory:/a\n0::/", { "memory/a/memory.limit_in_bytes": "3000" }, 3_000],
  ["the mounted group's limit", "4:cpu,memory:/docker/1", { "memory/memory.limit_in_bytes": "3000" }, 3_000],
  ["the machine's, if lower", "4:memory:/", { "memory/memory.limit_in_bytes": "9223372036854771712" }, MACHINE_BYTES],
  ["the machine's without cgroups", "", {}, MACHINE_BYTES],
])("the memory limit is %s", (_, membership, files, bytes) => {
  const root = mkdtempSync(join(tmpdir(), "mufakat-cgroup-"));
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), `${text}\n`);
  };
  try {
    write("proc/self/cgroup", membership);
    for (const [path, text] of Object.entries(files)) write(`sys/fs/cgroup/${path}`, text);
    expect(memoryLimitBytes(root, MACHINE_BYTES)).toBe(bytes);
  } finally {
    rmSync(root, { recursive: true });
  }
});
