import { describe, expect, test } from "bun:test";
import { chmodSync, mkdirSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import {
  type DataDirectoryOptions,
  openDataDirectory,
  refuseDirectory,
} from "../../../../src/node/io/disk/data-directory.ts";
import { NewDataDirectory } from "../../../../src/node/io/disk/new-data-directory.ts";
import type { Configuration } from "../../../../src/core/raft/types.ts";
import { PassingStartError, StartError } from "../../../../src/core/kernel/start-error.ts";
import { SmallDisk } from "../../../support/cluster/small-disk.ts";
import { temporaryDirectory } from "../../../support/temporary-directory.ts";
import { has } from "../../../support/needs.ts";

const MADE = { clusterId: "c1", clusterName: "shop", nodeId: "node1" };
const NODES = new Map(
  ["node1", "node2", "node3"].map((nodeId, i) => {
    return [i + 1, { nodeId, incarnation: 0, peerAddress: { host: "h", port: 9001 + i }, clientAddress: undefined }];
  }),
);
const FIRST: Configuration = { voters: [1, 2, 3], learners: [], facts: { nextReplica: 4, nodes: NODES } };
const fresh = () => ({ ...MADE, replica: 1, membership: FIRST, shards: 0 });
const IDENTITY = { ...MADE, fresh, identity: () => 4242 };

/** The message with which opening the directory fails. */
function refusal(path: string, options: Partial<DataDirectoryOptions> = {}): string {
  try {
    openDataDirectory(path, { ...IDENTITY, ...options }).close();
  } catch (error) {
    if (!(error instanceof StartError)) throw error;
    expect(error.message).toMatch(/^[^\n]+\.$/);
    return error.message;
  }
  throw new Error("it was not refused");
}

/** A directory that was opened once and closed. */
function opened(parent: string): string {
  const path = join(parent, "a", "data");
  openDataDirectory(path, IDENTITY).close();
  return path;
}

describe("openDataDirectory", () => {
  test("creates a directory with its parents and keeps its identity", () => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    const again = openDataDirectory(path, { ...IDENTITY, identity: () => 1 });
    expect(again.identity.incarnation).toBe(4242);
    expect(readdirSync(again.logDirectory)).toEqual([]);
    expect(readFileSync(join(path, "VERSION"), "utf8")).toBe("mufakat data 1\n");
    expect(JSON.parse(readFileSync(join(path, "identity.json"), "utf8"))).toMatchObject({
      cluster_id: "c1",
      cluster_name: "shop",
      node_id: "node1",
      incarnation: 4242,
      replica: 1,
    });
    expect(again.identity).toEqual({ ...MADE, incarnation: 4242, replica: 1, membership: FIRST, shards: 0 });
    again.close();
  });

  test("stores the shard count, which defaults to zero", () => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    const file = join(path, "identity.json");
    const before = readFileSync(file, "utf8");
    expect(before).not.toContain("shards");
    const rewritten = (shards: unknown): void => writeFileSync(file, JSON.stringify({ ...JSON.parse(before), shards }));
    rewritten(8);
    const again = openDataDirectory(path, IDENTITY);
    expect(again.identity.shards).toBe(8);
    again.settle(1, FIRST);
    again.close();
    expect(JSON.parse(readFileSync(file, "utf8")).shards).toBe(8);
    for (const damaged of [-1, 1.5, "8", 65]) {
      rewritten(damaged);
      expect(refusal(path)).toContain("identity.json is damaged");
    }
  });

  test("keeps the incarnations of peers", () => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    const first = openDataDirectory(path, IDENTITY);
    expect(first.knownIncarnation(2)).toBeUndefined();
    first.rememberIncarnation(2, 7);
    first.rememberIncarnation(3, Number.MAX_SAFE_INTEGER);
    first.rememberIncarnation(2, 8);
    first.close();
    const second = openDataDirectory(path, IDENTITY);
    expect(second.knownIncarnation(2)).toBe(8);
    expect(second.knownIncarnation(3)).toBe(Number.MAX_SAFE_INTEGER);
    expect(second.knownIncarnation(4)).toBeUndefined();
    second.close();
  });

  test("stores whether this node holds the only copy, alongside the incarnations", () => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    const first = openDataDirectory(path, IDENTITY);
    expect(first.isAlone).toBe(false);
    first.rememberIncarnation(2, 7);
    first.rememberAlone(true);
    expect([first.isAlone, first.hasMet]).toEqual([true, true]);
    first.close();
    const second = openDataDirectory(path, IDENTITY);
    expect([second.isAlone, second.hasMet, second.knownIncarnation(2)]).toEqual([true, true, 7]);
    second.rememberAlone(false);
    second.close();
    const third = openDataDirectory(path, IDENTITY);
    expect([third.isAlone, third.knownIncarnation(2)]).toEqual([false, 7]);
    third.close();
  });

  test("stores a peer's address until the log has it, and skips malformed addresses", () => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    const first = openDataDirectory(path, IDENTITY);
    first.rememberIncarnation(2, 7);
    first.rememberAddress(2, { host: "::1", port: 9002 });
    first.rememberAddress(3, { host: "node3", port: 9003 });
    first.rememberAddress(3, undefined);
    first.close();
    const second = openDataDirectory(path, IDENTITY);
    expect([2, 3].map((replica) => second.knownAddress(replica))).toEqual([{ host: "::1", port: 9002 }, undefined]);
    second.close();
    writeFileSync(join(path, "peers.json"), JSON.stringify({ replicas: { 2: 7 }, addresses: { 2: 5, x: "a:1" } }));
    const third = openDataDirectory(path, IDENTITY);
    expect([third.knownAddress(2), third.knownIncarnation(2)]).toEqual([undefined, 7]);
    third.close();
  });

  test("reads incarnations keyed by node id and an identity without membership", () => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    const before = { cluster_id: "c1", cluster_name: "shop", node_id: "node1", incarnation: 4242 };
    writeFileSync(join(path, "identity.json"), JSON.stringify(before));
    writeFileSync(join(path, "peers.json"), JSON.stringify({ node2: 7, node3: 8 }));
    expect(refusal(path, { clusterId: "c2" })).toContain("with other members: start the original members");
    const directory = openDataDirectory(path, IDENTITY);
    expect(directory.identity).toMatchObject({ replica: undefined, membership: undefined, shards: 0 });
    expect([2, 3].map((replica) => directory.knownIncarnation(replica))).toEqual([7, 8]);
    directory.rememberIncarnation(4, 9);
    directory.settle(1, FIRST);
    directory.close();
    const again = openDataDirectory(path, { ...IDENTITY, clusterId: "c2" });
    expect(again.identity).toMatchObject({ replica: 1, membership: FIRST });
    expect([2, 3, 4].map((replica) => again.knownIncarnation(replica))).toEqual([7, 8, 9]);
    again.close();
  });

  test("removes only its own files from an abandoned directory", () => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    for (const name of [".hidden", "notes"]) writeFileSync(join(path, name), "");
    const directory = openDataDirectory(path, IDENTITY);
    directory.abandon({ keepsIncarnation: false });
    directory.close();
    expect(readdirSync(path).toSorted()).toEqual([".hidden", "notes"]);
  });

  test.each([
    ["a founder with other settings keeps the incarnation", { clusterName: "bank" }, 4242],
    ["a node that joins gets a new incarnation", { replacesUnused: true }, 1],
  ])("after a refusal by another cluster, %s", (_, options, incarnation) => {
    using temporary = temporaryDirectory();
    const refused = openDataDirectory(temporary.path, IDENTITY);
    refused.abandon({ keepsIncarnation: true });
    refused.close();
    const corrected = () => ({ ...fresh(), clusterName: "bank" });
    const again = openDataDirectory(temporary.path, { ...IDENTITY, fresh: corrected, identity: () => 1, ...options });
    expect(again).toMatchObject({ isUnused: true, identity: { clusterName: "bank", incarnation } });
    again.close();
  });

  // Rule M1. An old directory can hold a vote although it still has the mark.
  test("a directory that has lost its identity but has other files gets a new incarnation", () => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    rmSync(join(path, "identity.json"));
    const again = openDataDirectory(path, { ...IDENTITY, identity: () => 1 });
    expect(again.identity.incarnation).toBe(1);
    again.close();
  });

  test("a restore takes a directory that another cluster has refused", () => {
    using temporary = temporaryDirectory();
    const refused = openDataDirectory(temporary.path, IDENTITY);
    refused.abandon({ keepsIncarnation: true });
    refused.close();
    new NewDataDirectory(temporary.path).discard();
    expect(readdirSync(temporary.path)).toEqual([]);
  });

  // Rule M1.
  test.each([
    ["has lost peers.json", undefined, false],
    ["still has its mark", "4242", true],
    ["has the mark of another directory", "7", false],
  ])("never empties a directory that has met a peer and %s", (_, mark, hasPeers) => {
    using temporary = temporaryDirectory();
    const { path } = temporary;
    const used = openDataDirectory(path, IDENTITY);
    used.rememberIncarnation(2, 7);
    used.close();
    if (mark !== undefined) writeFileSync(join(path, "unused"), mark);
    if (!hasPeers) rmSync(join(path, "peers.json"));
    const again = openDataDirectory(path, { ...IDENTITY, identity: () => 1, replacesUnused: true });
    again.abandon({ keepsIncarnation: false });
    again.close();
    expect(readFileSync(join(path, "identity.json"), "utf8")).toContain("4242");
  });

  test("finishes a directory whose creation was interrupted", () => {
    using temporary = temporaryDirectory();
    const late = ["snapshots", "votes", "wal"];
    for (const remove of [late, [...late, "identity.json"], [...late, "identity.json", "VERSION"]]) {
      const path = opened(join(temporary.path, String(remove.length)));
      for (const name of remove) rmSync(join(path, name), { recursive: true });
      writeFileSync(join(path, `${remove.at(-1)}.tmp`), "half");
      openDataDirectory(path, IDENTITY).close();
      expect(readdirSync(path)).toContain("wal");
    }
  });

  test.if(has("tmpfs"))("reopens a directory on a full disk", () => {
    using temporary = temporaryDirectory();
    using disk = new SmallDisk(join(temporary.path, "disk"), 1, 16);
    openDataDirectory(disk.path, IDENTITY).close();
    disk.fill();
    disk.takeInodes();
    openDataDirectory(disk.path, IDENTITY).close();
  });

  test("accepts a fresh volume with the file system's own files", () => {
    using temporary = temporaryDirectory();
    mkdirSync(join(temporary.path, "lost+found"));
    writeFileSync(join(temporary.path, ".gitignore"), "*");
    // A process killed at startup may also leave this file.
    writeFileSync(join(temporary.path, "lock-journal"), "");
    openDataDirectory(temporary.path, IDENTITY).close();
  });
});

describe("openDataDirectory refuses in one sentence", () => {
  test("a directory in use by another process, naming its pid, until that process is killed", async () => {
    using temporary = temporaryDirectory();
    const script = join(import.meta.dir, "../../../support/programs/hold-data-directory.ts");
    const holder = Bun.spawn([process.execPath, script, temporary.path, "shop", "node1"], { stdout: "pipe" });
    try {
      const { value } = await holder.stdout.getReader().read();
      expect(new TextDecoder().decode(value)).toBe("open\n");
      expect(refusal(temporary.path)).toBe(
        `The data directory ${temporary.path} is in use by another process (pid ${holder.pid}): stop it or choose another --data.`,
      );
    } finally {
      holder.kill("SIGKILL");
      await holder.exited;
    }
    openDataDirectory(temporary.path, IDENTITY).close();
  });

  test("a directory locked by an earlier release, and vice versa", async () => {
    using temporary = temporaryDirectory();
    const script = `
      const { Database } = require("bun:sqlite");
      const database = new Database(process.argv[1], { create: true });
      try {
        for (const line of ["PRAGMA journal_mode = OFF", "BEGIN EXCLUSIVE"]) database.run(line);
        console.log("locked");
        setInterval(() => database, 1000);
      } catch (error) {
        console.log(error.code);
      }`;
    const earlier = () =>
      Bun.spawn([process.execPath, "-e", script, join(temporary.path, "lock")], { stdout: "pipe", stderr: "inherit" });
    const firstLine = async ({ stdout }: ReturnType<typeof earlier>): Promise<string> =>
      new TextDecoder().decode((await stdout.getReader().read()).value);
    const holder = earlier();
    try {
      expect(await firstLine(holder)).toBe("locked\n");
      expect(refusal(temporary.path)).toContain("in use by another process");
    } finally {
      holder.kill("SIGKILL");
      await holder.exited;
    }
    const directory = openDataDirectory(temporary.path, IDENTITY);
    expect(await firstLine(earlier())).toBe("SQLITE_BUSY\n");
    directory.close();
  });

  test("a directory in use by this process", () => {
    using temporary = temporaryDirectory();
    const first = openDataDirectory(temporary.path, IDENTITY);
    expect(refusal(temporary.path)).toContain(`in use by another process (pid ${process.pid})`);
    first.close();
    openDataDirectory(temporary.path, IDENTITY).close();
  });

  test("a directory of another cluster or another node", () => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    expect(refusal(path, { clusterName: "bank", clusterId: "c2" })).toContain(
      'belongs to cluster "shop", not to "bank"',
    );
    expect(refusal(path, { nodeId: "node2" })).toContain('belongs to node "node1", not to "node2"');
    openDataDirectory(path, IDENTITY).close();
  });

  test("a newer format, and changes nothing", () => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    writeFileSync(join(path, "VERSION"), "mufakat data 2\n");
    expect(refusal(path)).toContain("has format 2, but this release supports formats up to 1: start the newer release");
    expect(readFileSync(join(path, "VERSION"), "utf8")).toBe("mufakat data 2\n");
  });

  test.each([
    ["VERSION", "something else"],
    ["VERSION", ""],
    ["identity.json", "{"],
    ["identity.json", '{"cluster_id":"c1","cluster_name":"shop","node_id":"node1","incarnation":0}'],
    ["peers.json", "[]"],
    ["peers.json", '{"node2":"7"}'],
    ["peers.json", ""],
  ])("a damaged %s: %s", (name, text) => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    writeFileSync(join(path, name), text);
    expect(refusal(path)).toBe(
      `The file ${join(path, name)} is damaged: restore the data directory from a backup or replace the node.`,
    );
  });

  test.each(["VERSION", "identity.json"])("a directory with a log whose %s is missing", (name) => {
    using temporary = temporaryDirectory();
    const path = opened(temporary.path);
    for (const file of [name, "unused"]) rmSync(join(path, file));
    expect(refusal(path)).toContain(`${name} is missing`);
  });

  test("a directory with unrelated files, and creates nothing in it", () => {
    using temporary = temporaryDirectory();
    writeFileSync(join(temporary.path, "thesis.txt"), "");
    expect(refusal(temporary.path)).toContain("not empty (it has thesis.txt)");
    expect(readdirSync(temporary.path)).toEqual(["thesis.txt"]);
  });

  test("a path that is a file, or below one", () => {
    using temporary = temporaryDirectory();
    const file = join(temporary.path, "file");
    writeFileSync(file, "");
    expect(refusal(file)).toContain("is not a directory");
    expect(refusal(join(file, "data"))).toContain("is not a directory");
  });

  // Root may write anywhere.
  test.if(has("posix", "no root"))("a directory without permission", () => {
    using temporary = temporaryDirectory();
    chmodSync(temporary.path, 0o500);
    expect(refusal(join(temporary.path, "data"))).toContain("is not writable by this user");
    expect(refusal(temporary.path)).toContain("is not writable by this user");
    chmodSync(temporary.path, 0o700);
  });
});

describe("refuseDirectory", () => {
  const refused = (code: string): unknown =>
    refuseDirectory("/data", Object.assign(new Error(`${code}: system message`), { code }));

  const full = "The disk of the data directory /data is full: free some space or choose another --data.";

  test.each([
    ["ENOSPC", full],
    ["EDQUOT", full],
    ["EFBIG", full],
    ["SQLITE_FULL", full],
    ["EIO", "The data directory /data cannot be used (EIO): choose another --data."],
    ["EMFILE", "The data directory /data cannot be used (EMFILE): choose another --data."],
  ])("reports %s as a transient error", (code, sentence) => {
    expect(refused(code)).toEqual(new PassingStartError(sentence));
  });

  test.each([
    ["EROFS", "The data directory /data is on a read-only file system: mount it writable or choose another --data."],
    ["EACCES", "The data directory /data is not writable by this user: change its owner or choose another --data."],
    ["ENOTDIR", "The data directory /data is not a directory: choose another --data."],
    ["SQLITE_NOTADB", "The data directory /data cannot be used (SQLITE_NOTADB): choose another --data."],
  ])("reports %s as an error that the operator must fix", (code, sentence) => {
    expect(refused(code)).toEqual(new StartError(sentence));
    expect(refused(code)).not.toBeInstanceOf(PassingStartError);
  });

  test("returns other errors unchanged", () => {
    const defect = new Error("a defect");
    expect(refuseDirectory("/data", defect)).toBe(defect);
  });
});
