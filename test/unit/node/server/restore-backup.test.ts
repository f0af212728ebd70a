import { afterEach, describe, expect, test } from "bun:test";
import { mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { openDataDirectory } from "../../../../src/node/io/disk/data-directory.ts";
import { NewDataDirectory } from "../../../../src/node/io/disk/new-data-directory.ts";
import { BackupError } from "../../../../src/core/wal/backup-error.ts";
import { encodeFeatureLevel, FEATURE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";
import { snapshotBytes } from "../../../../src/core/kernel/snapshot-pages.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import type { ShardMachine } from "../../../../src/core/shard/shard-machine.ts";
import { restoreBackup, type Restored } from "../../../../src/node/offline/restore-backup.ts";
import { readSurvivor } from "../../../../src/node/offline/survivor.ts";
import { backupFile, backupHead } from "../../../support/cluster/backup-file.ts";
import { folderDigest } from "../../../support/storage/folder-digest.ts";
import {
  commandEntries,
  exclusive,
  registration,
  threeNodes,
  servedMachine,
} from "../../../support/cluster/node-data.ts";
import { contentOf, restoreInto } from "../../core/locks/snapshots.ts";
import { message, Harness } from "../../core/queue/harness.ts";
import { readMembership } from "../../../../src/node/io/disk/unchanged-log.ts";

const GENERATION_STEP = 2 ** 40;
const LAST_INDEX = 6;

const folder = mkdtempSync(join(tmpdir(), "mufakat-restore-"));
let made = 0;
afterEach(() => {
  for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true });
});

function machineWithLocks(): ControlMachine {
  const machine = servedMachine();
  const session = { kind: "session", id: "s" } as const;
  const commands = [
    registration,
    { type: "openSession", session: "s", ttlMs: 60_000 } as const,
    exclusive("x", "a"),
    exclusive("y", "b"),
    exclusive("x", "c", 60_000),
    { ...exclusive("z", ""), principal: session, ttlMs: 0 },
  ];
  for (const entry of commandEntries(1, 4, commands)) machine.apply(entry, () => {});
  return machine;
}

const place = { index: LAST_INDEX, term: 4, leaseTimeMs: 10 * LAST_INDEX, configuration: threeNodes };

function fileOf(bytes: Uint8Array): string {
  const file = join(folder, `backup-${++made}`);
  writeFileSync(file, bytes);
  return file;
}

function restored(bytes: Uint8Array, dataDirectory = join(folder, `data-${++made}`), wallMs = 0): Promise<Restored> {
  const options = { file: fileOf(bytes), dataDirectory, nodeId: "node1", clusterName: undefined, wallMs };
  return restoreBackup(options, () => {});
}

async function refusal(work: Promise<unknown>): Promise<Error> {
  try {
    await work;
  } catch (error) {
    if (error instanceof Error) return error;
  }
  throw new Error("it was not refused");
}

/** Reads the state that the new cluster starts with. */
const readBack = (path: string) => readSurvivor(path, () => {});

describe("restoring a backup", () => {
  // Rule M2.
  test("creates a single-node cluster with a new id, an unused replica id and the full state", async () => {
    const machine = machineWithLocks();
    const { path, identity, counts, generation } = await restored(backupFile([contentOf(machine)], place));
    expect(identity).toMatchObject({ clusterName: "orders", nodeId: "node1", replica: 9 });
    expect(identity.clusterId).toMatch(/^[0-9a-f]{32}$/);
    expect(identity.clusterId).not.toBe("0123456789abcdef0123456789abcdef");
    expect([counts, generation]).toEqual([machine.locks.counts, 1]);
    const survivor = readBack(path);
    expect(survivor.identity).toEqual(identity);
    expect(survivor.last).toEqual({ index: LAST_INDEX, term: 4, leaseTimeMs: 60 });
    expect([survivor.configuration.voters, survivor.configuration.facts?.nextReplica]).toEqual([[9], 10]);
    for (const lock of ["x", "y", "z"]) expect(survivor.machine.locks.view(lock)).toEqual(machine.locks.view(lock));
    machine.raiseGeneration(0, { takenAtMs: backupHead.wallMs });
    machine.noteRestoredBackup(0);
    expect(survivor.machine.digest()).toBe(machine.digest());
  });

  test("counts it as the last backup, although the old cluster recorded it only after it was taken", async () => {
    const machine = new ControlMachine();
    const payload = encodeFeatureLevel(FEATURE_LEVEL);
    machine.apply({ kind: "feature", index: 1, leaseTimeMs: 0, payload }, () => {});
    const lastBackupAtMs = async (wallMs: number): Promise<number> => {
      const file = backupFile([contentOf(machine)], { ...place, index: 1, leaseTimeMs: 0 });
      return readBack((await restored(file, undefined, wallMs)).path).machine.lastBackupAtMs;
    };
    expect(await lastBackupAtMs(backupHead.wallMs + 5_000)).toBe(backupHead.wallMs);
    // A time in the future would hide missed backups until then.
    expect(await lastBackupAtMs(backupHead.wallMs - 5_000)).toBe(backupHead.wallMs - 5_000);
  });

  // Rule M2.
  test("makes every new token larger than any that the old cluster issued", async () => {
    const machine = machineWithLocks();
    const { path, tokenFloor } = await restored(backupFile([contentOf(machine)], place));
    // The old cluster issues more tokens after the backup.
    const old = restoreInto(new ControlMachine(), contentOf(machine));
    const grants: number[] = [];
    for (const entry of commandEntries(
      LAST_INDEX + 1,
      4,
      Array.from({ length: 50 }, (_, i) => exclusive(`n${i}`, "a")),
    )) {
      old.apply(entry, ({ result }) => result?.type === "granted" && grants.push(result.fencingToken));
    }
    const { machine: begun } = readBack(path);
    let first = 0;
    for (const entry of commandEntries(LAST_INDEX + 1, 5, [exclusive("new", "b")])) {
      begun.apply(entry, ({ result }) => void (first = result?.type === "granted" ? result.fencingToken : 0));
    }
    expect(grants).toHaveLength(50);
    expect(first).toBeGreaterThan(Math.max(...grants));
    expect(first).toBe(GENERATION_STEP + 1);
    expect([first > tokenFloor, Math.max(...grants) <= tokenFloor]).toEqual([true, true]);
  });

  // Rule M2.
  test("twice gives the second cluster larger tokens than the first could have issued", async () => {
    const file = backupFile([contentOf(machineWithLocks())], place);
    const day = Date.UTC(2026, 10, 27);
    const first = await restored(file, undefined, day + 3_600_000);
    const second = await restored(file, undefined, day + 7_200_000);
    const nextDay = await restored(file, undefined, day + 86_400_000);
    expect([first, second, nextDay].map(({ generation }) => generation)).toEqual([330, 330, 331]);
    // The gap between the first two covers an hour at 500 grants per second.
    expect(second.tokenFloor - first.tokenFloor).toBeGreaterThan(3_600 * 500);
    expect(nextDay.tokenFloor - second.tokenFloor).toBeGreaterThan(GENERATION_STEP / 2);
  });

  // Rule M2.
  test("again from the same file gives larger tokens even if the clock was set back", async () => {
    const file = fileOf(backupFile([contentOf(machineWithLocks())], place));
    const day = Date.UTC(2026, 10, 27);
    let floor = 0;
    for (const wallMs of [day, day - 3_600_000, day - 3_600_000, day - 100 * 86_400_000, 0]) {
      const options = {
        dataDirectory: join(folder, `data-${++made}`),
        nodeId: "node1",
        clusterName: undefined,
        wallMs,
      };
      const { tokenFloor, unnoted } = await restoreBackup({ ...options, file }, () => {});
      expect([tokenFloor > floor + 2 ** 38, unnoted]).toEqual([true, undefined]);
      floor = tokenFloor;
    }
  });

  test("from a copy starts above a given token, and reports if the floor cannot be recorded", async () => {
    const file = fileOf(backupFile([contentOf(machineWithLocks())], place));
    mkdirSync(`${file}.tokens`);
    const options = { file, dataDirectory: join(folder, `data-${++made}`), nodeId: "node1", clusterName: undefined };
    const tokensAbove = 5_000 * GENERATION_STEP + 7;
    const { tokenFloor, unnoted } = await restoreBackup({ ...options, tokensAbove, wallMs: 1 }, () => {});
    expect([tokenFloor > tokensAbove, unnoted]).toEqual([true, "it is not a regular file"]);
  });

  test.each([
    [3, undefined, 3],
    [4, undefined, 3],
    [5, undefined, 5],
    [4, 5, 5],
    [5, 3, 3],
  ])("with %d voters in a shard and %p as the target keeps %d replicas", async (count, queueReplicas, kept) => {
    const shard = Buffer.concat([...snapshotBytes(new Harness().machine.snapshot())]);
    const configuration = { voters: Array.from({ length: count }, (_, at) => at + 1), learners: [] };
    const file = fileOf(backupFile([contentOf(machineWithLocks()), shard], { ...place, configuration }));
    const options = { file, dataDirectory: join(folder, "data"), nodeId: "node1", clusterName: undefined };
    const { path } = await restoreBackup({ ...options, queueReplicas }, () => {});
    expect(readBack(path).identity.shardReplicas ?? 3).toBe(kept);
  });

  test.each([
    ["all", {}, "all"],
    ["all", { configuredReplicas: 3 }, "all"],
    ["all", { queueReplicas: 3 }, 3],
    [undefined, { queueReplicas: "all" }, "all"],
  ] as const)(
    "with the recorded count %p and the target %j keeps %p replicas",
    async (replicaCount, requested, kept) => {
      const facts = { ...threeNodes.facts!, ...(replicaCount && { replicaCount }) };
      const file = fileOf(
        backupFile([contentOf(machineWithLocks())], { ...place, configuration: { ...threeNodes, facts } }),
      );
      const options = { file, dataDirectory: join(folder, "data"), nodeId: "node1", clusterName: undefined };
      const { path, queueReplicas } = await restoreBackup({ ...options, ...requested }, () => {});
      expect([queueReplicas, readMembership(path)?.facts?.replicaCount]).toEqual([kept, kept]);
    },
  );

  test("starts message numbers above the backup's and those of an earlier restore, even if the clock is set back", async () => {
    const takenAtMs = Date.UTC(2027, 5, 1);
    const shard = new Harness();
    shard.ask({ type: "publish", queue: "q", wallMs: takenAtMs, messages: [message("x")] });
    const content = Buffer.concat([...snapshotBytes(shard.machine.snapshot())]);
    const file = fileOf(backupFile([contentOf(machineWithLocks()), content], place));
    let last = shard.machine.lastNumber;
    for (const wallMs of [takenAtMs - 3_600_000, takenAtMs - 3_600_000, 0]) {
      const options = { file, dataDirectory: join(folder, `data-${++made}`), nodeId: "node1", clusterName: undefined };
      const { shards } = readBack((await restoreBackup({ ...options, wallMs }, () => {})).path);
      const { lastNumber } = shards[0]!.machine as ShardMachine;
      expect(lastNumber).toBeGreaterThan(last + 2 ** 30);
      last = lastNumber;
    }
  });

  test("raises the generation each time, and fails when generations run out", async () => {
    const machine = machineWithLocks();
    machine.raiseGeneration(0);
    const second = await restored(backupFile([contentOf(machine)], place));
    expect(second.generation).toBe(2);
    while (machine.raiseGeneration(0) === undefined);
    const error = await refusal(restored(backupFile([contentOf(machine)], place)));
    expect(error.message).toContain("used up its token generations");
  });

  test("creates a directory that only the named node can open", async () => {
    const { path, identity } = await restored(backupFile([contentOf(machineWithLocks())], place));
    const options = { nodeId: "node1", clusterName: "orders", clusterId: "any", identity: () => 1 };
    const open = (nodeId: string) =>
      openDataDirectory(path, { ...options, nodeId, fresh: () => ({ ...identity, nodeId }) });
    expect(() => open("node2")).toThrow('belongs to node "node1"');
    const directory = open("node1");
    expect(directory.identity).toEqual(identity);
    directory.close();
  });
});

describe("restoring a backup of several groups", () => {
  const locks = (): ControlMachine => new ControlMachine();
  const options = () => ({ dataDirectory: join(folder, `data-${++made}`), nodeId: "node1", clusterName: undefined });

  // Rule M2.
  test("restores every group and the shard count, and raises tokens only in the control group", async () => {
    const machine = machineWithLocks();
    const shard = servedMachine();
    for (const entry of commandEntries(1, 4, [registration, exclusive("s", "a")])) shard.apply(entry, () => {});
    const file = fileOf(backupFile([contentOf(machine), contentOf(shard), contentOf(servedMachine())], place));
    const { path, identity } = await restoreBackup({ ...options(), file, wallMs: 0, machineFor: locks }, () => {});
    expect([identity.shards, identity.replica]).toEqual([2, 9]);
    const survivor = readSurvivor(path, () => {}, locks);
    expect(survivor.identity).toEqual(identity);
    machine.raiseGeneration(0, { takenAtMs: backupHead.wallMs });
    machine.noteRestoredBackup(0);
    const digests = [survivor, ...survivor.shards].map((group) => group.machine.digest());
    expect(digests).toEqual([machine, shard, servedMachine()].map((each) => each.digest()));
    for (const { last, configuration } of survivor.shards) {
      expect(last).toEqual({ index: LAST_INDEX, term: 4, leaseTimeMs: 60 });
      // Only the control group's configuration has node facts.
      expect(configuration).toEqual({ voters: [9], learners: [] });
    }
  });

  test("reads the whole file to distinguish an unknown group from damage", async () => {
    const contents = [machineWithLocks(), servedMachine()].map(contentOf);
    const file = backupFile(contents, place);
    const machineFor = () => undefined;
    const unknown = await refusal(restoreBackup({ ...options(), file: fileOf(file), machineFor }, () => {}));
    expect(unknown).toMatchObject({ code: "other_format" });
    expect(unknown.message).toContain("unknown group 1): restore it with release 0.1.0");
    file[file.length - 100] = (file[file.length - 100] ?? 0) ^ 1;
    const damaged = await refusal(restoreBackup({ ...options(), file: fileOf(file) }, () => {}));
    expect(damaged).toMatchObject({ code: "damaged_backup" });
  });
});

describe("a restore fails without changing anything", () => {
  // Rule M2.
  test("when any part of the file is damaged", async () => {
    const file = backupFile([contentOf(machineWithLocks())], place);
    const dataDirectory = join(folder, "never");
    for (let at = 0; at < file.length; at += at < 600 ? 7 : 701) {
      const damaged = file.slice();
      damaged[at] = (damaged[at] ?? 0) ^ 0x10;
      const error = await refusal(restored(damaged, dataDirectory));
      expect(error).toBeInstanceOf(BackupError);
      expect((error as BackupError).code).toBe(at < 8 ? "not_a_backup" : "damaged_backup");
    }
    expect(readdirSync(folder)).not.toContain("never");
  });

  test("when the file is truncated, has trailing bytes or is not a backup", async () => {
    const file = backupFile([contentOf(machineWithLocks())], place);
    for (const length of [16, 60, 500, 8_192, file.length - 20, file.length - 1]) {
      expect((await refusal(restored(file.slice(0, length)))).message).toContain("is truncated");
    }
    expect((await refusal(restored(new Uint8Array([...file, 0])))).message).toContain("has trailing bytes");
    for (const bytes of [new Uint8Array(0), new TextEncoder().encode("an unrelated text document")]) {
      expect((await refusal(restored(bytes))).message).toBe("is not a mufakat backup");
    }
  });

  test("when the state has another version, which the error names instead of reporting damage", async () => {
    const content = contentOf(machineWithLocks());
    content[8] = 99;
    const error = await refusal(restored(backupFile([content], place)));
    expect(error).toMatchObject({ code: "other_format" });
    expect(error.message).toMatch(/in format 99.*: restore it with release 0\.1\.0$/);
    const twoGroups = await refusal(restored(backupFile([contentOf(machineWithLocks()), content], place)));
    expect(twoGroups).toMatchObject({ code: "other_format" });
  });

  test("when there is no such file", async () => {
    const options = { dataDirectory: join(folder, "never"), nodeId: "node1", clusterName: undefined };
    const error = await refusal(restoreBackup({ ...options, file: join(folder, "nothing") }, () => {}));
    expect(error.message).toContain("there is no such file");
  });

  // Rule M2.
  test("when the target holds a node's data or other files", async () => {
    const file = backupFile([contentOf(machineWithLocks())], place);
    const { path } = await restored(file);
    const before = folderDigest(path);
    const error = await refusal(restored(file, path));
    expect(error.message).toContain('holds the data of node "node1" of cluster "orders"');
    expect(folderDigest(path)).toEqual(before);
    const home = join(folder, "home");
    mkdirSync(home);
    writeFileSync(join(home, "letter.txt"), "dear");
    expect((await refusal(restored(file, home))).message).toContain("it has letter.txt");
    expect(readdirSync(home)).toEqual(["letter.txt"]);
  });

  test("when the target cannot be a directory or another process is using it", async () => {
    const file = backupFile([contentOf(machineWithLocks())], place);
    writeFileSync(join(folder, "file"), "");
    for (const path of [join(folder, "file"), join(folder, "file", "below")]) {
      expect((await refusal(restored(file, path))).message).toContain("is not a directory");
    }
    const path = join(folder, "busy");
    const busy = new NewDataDirectory(path);
    expect((await refusal(restored(file, path))).message).toContain("is in use by another process");
    busy.close();
    await restored(file, path);
  });

  test.each([
    ["a node does not start on an interrupted restore, which can be rerun", "unfinished", "mufakat data 1\n"],
    ["the same holds if the restore was interrupted while writing its marker", "unfinished.tmp", ""],
  ])("%s", async (_, mark, content) => {
    const file = backupFile([contentOf(machineWithLocks())], place);
    const path = join(folder, "half");
    mkdirSync(path, { recursive: true });
    writeFileSync(join(path, mark), content);
    if (mark === "unfinished") {
      mkdirSync(join(path, "snapshots"));
      writeFileSync(join(path, "snapshots", "0-0000000000000006-4-1.snapshot"), "half");
    }
    const options = { nodeId: "node1", clusterName: "orders", clusterId: "any", identity: () => 1 };
    expect(() =>
      openDataDirectory(path, {
        ...options,
        fresh: () => ({ ...options, replica: 1, membership: threeNodes, shards: 0 }),
      }),
    ).toThrow("was interrupted: run that command again");
    await restored(file, path);
    expect(readdirSync(join(path, "snapshots"))).toHaveLength(1);
    expect(readBack(path).machine.generation).toBe(1);
  });
});
