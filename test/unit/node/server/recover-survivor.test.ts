import { afterEach, describe, expect, test } from "bun:test";
import { mkdtempSync, readdirSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { lockDirectory } from "../../../../src/node/io/disk/directory-lock.ts";
import { inspectDataDirectory } from "../../../../src/node/io/disk/data-directory.ts";
import { stagingOf, swapIn } from "../../../../src/node/io/disk/directory-swap.ts";
import { requireFree } from "../../../../src/node/io/disk/new-data-directory.ts";
import type { Progress } from "../../../../src/node/offline/bootstrap-cluster.ts";
import { SqliteCheckpoints } from "../../../../src/node/io/sqlite/checkpoints.ts";
import { ControlMachine } from "../../../../src/core/control/control-machine.ts";
import { recoverSurvivor, surveySurvivor } from "../../../../src/node/offline/recover-survivor.ts";
import { readSurvivor } from "../../../../src/node/offline/survivor.ts";
import { encodeConfiguration } from "../../../../src/core/raft/configuration.ts";
import type { Entry } from "../../../../src/core/raft/types.ts";
import { placeShards } from "../../../../src/core/ring/placement.ts";
import { CheckpointWriter } from "../../../../src/core/wal/checkpoint-writer.ts";
import type { LogRecord } from "../../../../src/core/wal/records.ts";
import { cli } from "../../../support/cli/cli-context.ts";
import { SmallDisk } from "../../../support/cluster/small-disk.ts";
import { has } from "../../../support/needs.ts";
import { folderDigest } from "../../../support/storage/folder-digest.ts";
import {
  commandEntries,
  exclusive,
  registration,
  threeNodes,
  writeNodeData,
} from "../../../support/cluster/node-data.ts";
import { entries, hardState, logStart } from "../../../support/storage/wal.ts";
import { Harness, small } from "../../core/queue/harness.ts";
import { BASE_LEVEL } from "../../../../src/core/kernel/feature-level.ts";

const folder = mkdtempSync(join(tmpdir(), "mufakat-recover-"));
const path = join(folder, "node2");
const kept = `${path}.before-recovery`;
const silent = (): void => {};
afterEach(() => {
  for (const name of readdirSync(folder)) rmSync(join(folder, name), { recursive: true });
});

const log: readonly Entry[] = commandEntries(1, 4, [registration, exclusive("x", "a"), exclusive("y", "b")]);

/** The log has no feature entry, so the state is raised after it, as a recovery does. */
function stateAfter(list: readonly Entry[]): ControlMachine {
  const machine = new ControlMachine();
  for (const entry of list) machine.apply(entry, () => {});
  machine.raiseToBaseLevel();
  return machine;
}

describe("recovering from a survivor", () => {
  // Rule M2.
  test("keeps every log entry, committed or not, and raises the tokens", async () => {
    await writeNodeData({ path, records: [hardState(0, 6, 1), entries(0, ...log)] });
    const before = folderDigest(path);
    const { identity, generation, point, keptAt, tokenFloor } = await recoverSurvivor(path, silent, { wallMs: 0 });
    expect([generation, tokenFloor, keptAt]).toEqual([1, 2 ** 40, kept]);
    expect(point).toEqual({ index: 3, term: 4, leaseTimeMs: 30 });
    expect(identity).toMatchObject({ clusterName: "orders", nodeId: "node2", replica: 9 });
    expect([identity.clusterId === "c0", identity.incarnation === 12_345]).toEqual([false, false]);
    // The original data is preserved byte for byte.
    const after = new Map(folderDigest(kept));
    expect(after.delete("tokens")).toBe(true);
    expect(after).toEqual(new Map(before));
    const { machine } = readSurvivor(path, silent);
    const expected = stateAfter(log);
    expected.raiseGeneration(0);
    expect(machine.digest()).toBe(expected.digest());
  });

  test("starts from the newest snapshot if the log is compacted", async () => {
    const machine = stateAfter(log);
    const later = commandEntries(4, 5, [exclusive("z", "c")]);
    const records = [hardState(0, 5, 2), logStart(0, 3, 4, false), entries(0, ...later)];
    await writeNodeData({ path, records, snapshot: { machine, point: { index: 3, term: 4, leaseTimeMs: 30 } } });
    const { counts, point } = await recoverSurvivor(path, silent, { wallMs: 0 });
    expect([counts.holds, point.index, point.term]).toEqual([3, 4, 5]);
  });

  test("surveys the data without changing it", async () => {
    await writeNodeData({ path, records: [hardState(0, 6, 1), entries(0, ...log)] });
    const before = folderDigest(path);
    expect(surveySurvivor(path, silent)).toMatchObject({
      path,
      nodeId: "node2",
      clusterName: "orders",
      clusterId: "c0",
      last: { index: 3, term: 4 },
      counts: { holds: 2 },
    });
    expect(folderDigest(path)).toEqual(before);
    expect(readdirSync(folder)).toEqual(["node2"]);
  });

  test("reports acknowledged entries missing from an unrepaired log", async () => {
    const damaged = {
      type: "hardState",
      group: 0,
      hardState: { term: 6, vote: 0, floor: { index: 9, term: 5 } },
    } as const;
    await writeNodeData({ path, records: [damaged, entries(0, ...log)] });
    expect(surveySurvivor(path, silent)).toMatchObject({ last: { index: 3 }, missing: { index: 9, term: 5 } });
    const { generation } = await recoverSurvivor(path, silent, { wallMs: 0 });
    expect([generation, readSurvivor(path, silent).missing]).toEqual([1, undefined]);
  });

  test.if(has("tmpfs"))("warns in its dry run of a disk that is too small for it", async () => {
    using disk = new SmallDisk(path, 200);
    await writeNodeData({ path, records: [hardState(0, 6, 1), entries(0, ...log)] });
    const recover = (...flags: string[]) => cli(["recover", "--from-survivor", "--data", path, ...flags]);
    disk.leave(5);
    const needed = /^warning +the recovery needs about (\d+) MiB .* has 5 MiB/m.exec((await recover()).stdout)?.[1];
    expect(needed).toBeDefined();
    expect((await recover("--accept-loss")).code).toBe(78);
    disk.leave(Number(needed));
    expect((await recover()).stdout).not.toContain("warning");
    expect((await recover("--accept-loss")).code).toBe(0);
  });

  test("twice creates two successive clusters and keeps all original data", async () => {
    await writeNodeData({ path, records: [hardState(0, 6, 1), entries(0, ...log)] });
    const first = await recoverSurvivor(path, silent, { wallMs: 0 });
    const second = await recoverSurvivor(path, silent, { wallMs: 0 });
    expect([first.generation, second.generation]).toEqual([1, 2]);
    expect(second.keptAt).toBe(`${kept}-2`);
    expect(readSurvivor(kept, silent).identity.clusterId).toBe("c0");
    expect(readSurvivor(`${kept}-2`, silent).identity.clusterId).toBe(first.identity.clusterId);
  });
});

describe("recovering a node with several groups", () => {
  const locks = (): ControlMachine => new ControlMachine();
  const shardLog = commandEntries(1, 8, [registration, exclusive("s", "a")]);
  const moved: LogRecord = {
    type: "entries",
    group: 2,
    entries: [
      {
        index: 1,
        term: 3,
        kind: "configuration",
        leaseTimeMs: 0,
        payload: encodeConfiguration({ voters: [1, 3], learners: [] }),
      },
    ],
  };
  const write = (): Promise<void> =>
    writeNodeData({
      path,
      shards: 3,
      records: [hardState(0, 6, 1), entries(0, ...log), hardState(1, 8, 2), entries(1, ...shardLog), moved],
    });

  test("reads a shard's state and pages from its database without changing it", async () => {
    const harness = new Harness({ ...small, maxHotMessages: 6, headMessages: 2 });
    for (let i = 0; i < 50; i++) harness.publish("jobs", `m${i}`);
    const { index, machine, nowMs } = harness;
    const shard = [hardState(1, 8, 2), logStart(1, index, 8, false)];
    await writeNodeData({ path, shards: 1, records: [hardState(0, 6, 1), entries(0, ...log), ...shard] });
    const rows = new SqliteCheckpoints(join(path, "snapshots")).open("1-1.checkpoints");
    const point = { index, term: 8, leaseTimeMs: nowMs, configuration: threeNodes };
    const writer = new CheckpointWriter(rows, 1, point, []);
    for (const piece of machine.snapshot()) writer.write(piece);
    writer.finish((error) => expect(error).toBeUndefined());
    rows.close();
    const before = folderDigest(path);
    const [survived] = readSurvivor(path, silent).shards;
    expect(survived?.last.index).toBe(index);
    expect(survived?.machine.digest()).toBe(machine.digest());
    expect(folderDigest(path)).toEqual(before);
    machine.inheritFrom(readSurvivor(path, silent).identity.clusterId);
    machine.skipNumbersTo((await recoverSurvivor(path, silent, { wallMs: 0 })).tokenFloor);
    expect(readSurvivor(path, silent).shards[0]?.machine.digest()).toBe(machine.digest());
  });

  test("raises an old shard to the base level, at which its SQS messages keep their ids", async () => {
    const harness = new Harness(undefined, 1, 13);
    const record = { content: "{}", retentionMs: 0, deadLetterQueue: undefined };
    harness.ask({ type: "setRecord", queue: "sqs", version: 0, record, changes: {} });
    harness.publish("sqs", "m");
    const shard = [hardState(1, 8, 2), entries(1, ...harness.log.map((entry) => ({ ...entry, term: 8 })))];
    await writeNodeData({ path, shards: 1, records: [hardState(0, 6, 1), entries(0, ...log), ...shard] });
    const { tokenFloor } = await recoverSurvivor(path, silent, { wallMs: 0 });
    const { machine, shards } = readSurvivor(path, silent);
    expect(machine.featureLevel).toBe(BASE_LEVEL);
    harness.machine.raiseToBaseLevel();
    harness.machine.inheritFrom("c0");
    harness.machine.skipNumbersTo(tokenFloor);
    expect(shards[0]?.machine.digest()).toBe(harness.machine.digest());
  });

  test("warns of each shard that belongs on other nodes, although the node has not heard that it left", async () => {
    const voters = [1, 2, 3, 4, 5];
    const nodes = new Map(voters.map((id) => [id, { ...threeNodes.facts!.nodes.get(1)!, nodeId: `node${id}` }]));
    const payload = encodeConfiguration({ voters, learners: [], facts: { nextReplica: 9, nodes } });
    const first = { index: 1, term: 3, leaseTimeMs: 0 };
    const { shards } = placeShards({ nodes: voters.map((id) => `node${id}`), shards: 8, replicas: 3 });
    const records = [hardState(0, 6, 1), entries(0, { ...first, kind: "configuration", payload })];
    for (let group = 1; group <= 8; group++)
      records.push(hardState(group, 3, 1), entries(group, { ...first, kind: "noop", payload: new Uint8Array() }));
    await writeNodeData({ path, shards: 8, records });
    const elsewhere = shards.flatMap(({ replicas }, at) => (replicas.includes("node2") ? [] : `group ${at + 1}`));
    for (const more of [[], ["--accept-loss"]]) {
      const { stdout } = await cli(["recover", "--from-survivor", "--data", path, ...more]);
      expect<unknown>(stdout.match(/^group \d(?=.*may be outdated)/gm)).toEqual(elsewhere);
    }
  });

  test("surveys each group, including those replicated elsewhere", async () => {
    await write();
    expect(surveySurvivor(path, silent, locks).shards).toEqual([
      { group: 1, last: { index: 2, term: 8, leaseTimeMs: 20 }, missing: undefined, isMember: true },
      { group: 2, last: { index: 1, term: 3, leaseTimeMs: 0 }, missing: undefined, isMember: false },
      // The node is an initial replica of this shard but has received no entries.
      { group: 3, last: { index: 0, term: 0, leaseTimeMs: 0 }, missing: undefined, isMember: true },
    ]);
  });

  // Rule M2.
  test("keeps every group with one replica, and raises tokens only in the control group", async () => {
    await write();
    const { identity, generation } = await recoverSurvivor(path, silent, { wallMs: 0, machineFor: locks });
    expect([generation, identity.shards, identity.replica]).toEqual([1, 3, 9]);
    const { shards } = readSurvivor(path, silent, locks);
    expect(shards.map(({ last }) => last.index)).toEqual([2, 1, 0]);
    expect(shards[0]?.machine.digest()).toBe(stateAfter(shardLog).digest());
    for (const { configuration } of shards) expect(configuration.voters).toEqual([9]);
  });

  test("fails if the release does not support a group", async () => {
    await write();
    expect(() => surveySurvivor(path, silent, () => undefined)).toThrow("This release does not support group 1");
  });
});

describe("an interrupted recovery", () => {
  const write = (at = path): Promise<void> =>
    writeNodeData({ path: at, records: [hardState(0, 6, 1), entries(0, ...log)] });

  /** Leaves what a recovery has built before it moves the first file. */
  async function writeStaged(): Promise<void> {
    await writeNodeData({ path: stagingOf(path), records: [] });
    renameSync(join(stagingOf(path), "VERSION"), join(stagingOf(path), "unfinished"));
  }

  test("starts over if it was still writing the new files", async () => {
    await write();
    await writeStaged();
    const { generation, counts } = await recoverSurvivor(path, silent, { wallMs: 0 });
    expect([generation, counts.holds]).toEqual([1, 2]);
    expect(readdirSync(folder).sort()).toEqual(["node2", "node2.before-recovery"]);
    expect(readdirSync(path)).not.toContain("recovering");
  });

  test("keeps nodes and restores out while it moves the files, and then starts over", async () => {
    await write();
    await writeStaged();
    const steps = swapIn(path);
    for (let i = 0; i < 3; i++) steps.next();
    const again = "was interrupted: run that command again";
    expect(() => surveySurvivor(path, silent)).toThrow(again);
    expect(() => inspectDataDirectory(path, { nodeId: "node2", clusterName: "orders", clusterId: "c0" })).toThrow(
      again,
    );
    expect(() => requireFree(path)).toThrow("holds an interrupted recovery");
    const { generation, counts, keptAt } = await recoverSurvivor(path, silent, { wallMs: 0 });
    expect([generation, counts.holds, readSurvivor(keptAt, silent).identity.clusterId]).toEqual([1, 2, "c0"]);
  });

  test("removes the new files if writing them fails", async () => {
    await write();
    const before = folderDigest(folder);
    const fail: Progress = (step) => {
      if (step === "writing") throw Object.assign(new Error("full"), { code: "ENOSPC" });
    };
    await expect(recoverSurvivor(path, fail, { wallMs: 0 })).rejects.toThrow("is full");
    expect(folderDigest(folder)).toEqual(before);
  });

  test.each([`${path}.recovered`, path])("in the old layout is taken up again (%#)", async (at) => {
    await write(at);
    renameSync(join(at, "VERSION"), join(at, "unfinished"));
    expect(() => surveySurvivor(path, silent)).toThrow("was interrupted: run that command again");
    expect((await recoverSurvivor(path, silent, { wallMs: 0 })).counts.holds).toBe(2);
    expect(readdirSync(folder).sort()).toEqual(["node2", "node2.before-recovery"]);
  });
});

describe("a recovery is refused, and changes nothing", () => {
  const refused = async (sentence: string): Promise<void> => {
    const before = folderDigest(folder);
    await expect(recoverSurvivor(path, silent, { wallMs: 0 })).rejects.toThrow(sentence);
    expect(() => surveySurvivor(path, silent)).toThrow(sentence);
    expect(folderDigest(folder)).toEqual(before);
  };

  test("when the node's data is missing or incomplete", async () => {
    await refused("There is no node data in");
    await writeNodeData({ path, records: [] });
    rmSync(join(path, "VERSION"));
    await refused("There is no node data in");
    writeFileSync(join(path, "unfinished"), "mufakat data 1\n");
    rmSync(join(path, "identity.json"));
    await refused("was interrupted: run that command again");
  });

  test("when the node is running", async () => {
    await writeNodeData({ path, records: [hardState(0, 6, 1), entries(0, ...log)] });
    const lock = lockDirectory(path);
    await expect(recoverSurvivor(path, silent, { wallMs: 0 })).rejects.toThrow("is in use by another process");
    lock.release();
  });

  // Rule M2.
  test("when its log is damaged, its snapshot is lost, or its data is of a newer format", async () => {
    const records = [hardState(0, 6, 1), logStart(0, 3, 4, false)];
    const point = { index: 3, term: 4, leaseTimeMs: 30 };
    await writeNodeData({ path, records, snapshot: { machine: stateAfter(log), point } });
    const [snapshot = ""] = readdirSync(join(path, "snapshots"));
    writeFileSync(join(path, "snapshots", snapshot), "rot");
    await refused("is damaged");
    rmSync(join(path, "snapshots", snapshot));
    await refused("is missing");
    writeFileSync(join(path, "VERSION"), "mufakat data 2\n");
    await refused("start the newer release");
  });

  // Rule M2.
  test.each([false, true])("when its log is empty (with a snapshot: %p)", async (hasSnapshot) => {
    const point = { index: 3, term: 4, leaseTimeMs: 30 };
    const forgotten = [hardState(0, 6, 1), logStart(0, 3, 4, false)];
    if (hasSnapshot) await writeNodeData({ path, records: forgotten, snapshot: { machine: stateAfter(log), point } });
    else await writeNodeData({ path, records: [hardState(0, 6, 1), entries(0, ...log)] });
    const segments = join(path, "wal");
    for (const name of readdirSync(segments)) rmSync(join(segments, name));
    const sentence = `There is nothing in ${segments}: recover from another node that survived, or restore a backup.`;
    await refused(sentence);
    rmSync(segments, { recursive: true });
    await refused(sentence);
  });
});
