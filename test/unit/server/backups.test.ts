import { describe, expect, test } from "bun:test";
import { ApiError } from "../../../src/api/errors.ts";
import type { SnapshotMade } from "../../../src/engine/snapshots/snapshot-maker.ts";
import type { Snapshot } from "../../../src/raft/types.ts";
import type { PartSources } from "../../../src/server/backup/backup-parts.ts";
import { Backups } from "../../../src/server/backup/backups.ts";
import { GroupError } from "../../../src/server/cluster/control-group.ts";
import { BackupReader } from "../../../src/wal/backup-reader.ts";
import { appOver } from "../../support/http/app.ts";
import { joined, snapshotOf } from "../../support/cluster/backup-file.ts";
import { freePorts } from "../../support/free-ports.ts";
import { ScriptedControlGroup } from "../../support/engine/scripted-control-group.ts";

const content = Uint8Array.from({ length: 1_000_000 }, (_, i) => (i * 7) % 251);

/** A fake node whose snapshots the test completes. */
class Node {
  readonly group = new ScriptedControlGroup();
  readonly snapshot: Snapshot = snapshotOf(content);
  asked: SnapshotMade[] = [];
  pins = 0;
  reads = 0;
  /** The content of the snapshot file. */
  bytes = content;
  /** The groups that the node replicates. */
  readonly here = new Set([0, 1]);
  /** The URL of the node that has the other groups. */
  remoteUrl: string | undefined;
  readonly warnings: string[] = [];
  readonly backups: Backups;

  /** @param groups the number of groups, including the control group */
  constructor(groups = 1, parts?: PartSources) {
    this.backups = new Backups({
      group: this.group,
      log: { warn: (_fields, message) => void this.warnings.push(message) },
      sources: Array.from({ length: groups }, (_, group) => ({
        group,
        isHere: () => this.here.has(group),
        remoteUrl: () => this.remoteUrl,
        readBarrier: () => this.group.readBarrier(),
        take: (done) => void this.asked.push(done),
      })),
      store: {
        pin: () => {
          this.pins++;
          return () => void this.pins--;
        },
        read: (_group, _snapshot, offset, length) => {
          this.reads++;
          return this.bytes.subarray(offset, offset + length);
        },
      },
      cluster: () => ({ clusterName: "orders", clusterId: "c1" }),
      wallMs: () => 1_760_000_000_000,
      ...(parts && { parts }),
    });
  }

  /** Opens a backup and completes its snapshots immediately. */
  async open(signal = new AbortController().signal): Promise<ReadableStream<Uint8Array>> {
    const opened = this.backups.open(signal);
    await settled();
    for (let next = this.asked.shift(); next !== undefined; next = this.asked.shift()) {
      next(undefined, this.snapshot);
      await settled();
    }
    return opened;
  }
}

async function settled(): Promise<void> {
  for (let i = 0; i < 5; i++) await Promise.resolve();
}

async function codeOf(work: Promise<unknown>): Promise<string | undefined> {
  try {
    await work;
    return undefined;
  } catch (error) {
    return error instanceof ApiError ? error.code : String(error);
  }
}

describe("a backup of a node", () => {
  test("is complete, identifies its cluster and pins the snapshot until it ends", async () => {
    const node = new Node();
    const stream = await node.open();
    expect(node.pins).toBe(1);
    const pieces: Uint8Array[] = [];
    for await (const piece of stream) pieces.push(piece);
    const found: Uint8Array[] = [];
    const facts: unknown[] = [];
    const reader = new BackupReader({
      head: (head) => facts.push(head),
      group: (group, snapshot) => facts.push([group, snapshot]),
      content: (bytes) => found.push(bytes.slice()),
    });
    for (const piece of pieces) reader.take(piece);
    reader.finish();
    expect(joined(found)).toEqual(content);
    expect(facts).toMatchObject([
      { clusterName: "orders", clusterId: "c1", wallMs: 1_760_000_000_000, groups: 1 },
      [0, node.snapshot],
    ]);
    expect(node.pins).toBe(0);
  });

  test("that is no validator fails while the validators are away, because it would lack the ledger", async () => {
    const pastValidators = new Set<number>();
    const parts = { areKnown: () => true, ledger: undefined, audit: undefined, validators: new Map(), pastValidators };
    const node = new Node(1, parts);
    const status = node.group.status();
    const members = status.members.map((member) => ({ ...member, connected: member.replica !== 3 }));
    node.group.status = () => ({ ...status, members });
    // A connected node that no longer announces itself has given up its ledger.
    pastValidators.add(2);
    await (await node.open()).cancel();
    pastValidators.add(3);
    expect([await codeOf(node.open()), node.pins]).toEqual(["backup_failed", 0]);
  });

  // Rule M2.
  test("takes its snapshot after a read barrier, so it covers all acknowledged changes", async () => {
    const node = new Node();
    node.group.barrier = () => {
      throw new GroupError("no_leader");
    };
    expect(await codeOf(node.backups.open(new AbortController().signal))).toBe("no_leader");
    expect(node.asked).toEqual([]);
    node.group.barrier = () => 42;
    expect(await codeOf(node.open())).toBeUndefined();
  });

  test("blocks other backups until it ends, is cancelled or loses its client", async () => {
    const node = new Node();
    const first = await node.open();
    expect(await codeOf(node.open())).toBe("backup_under_way");
    await first.cancel();
    const leaving = new AbortController();
    await node.open(leaving.signal);
    expect(await codeOf(node.open())).toBe("backup_under_way");
    leaving.abort();
    expect(node.pins).toBe(0);
    // The client disconnects before the stream starts.
    expect(await codeOf(node.open(AbortSignal.abort()))).toBe("outcome_unknown");
    const last = await node.open();
    for await (const _piece of last);
    expect(await codeOf(node.open())).toBeUndefined();
  });

  test("is read from the file no faster than the client consumes it", async () => {
    const node = new Node();
    const reader = (await node.open()).getReader();
    for (let i = 0; i < 3; i++) await reader.read();
    await Bun.sleep(0);
    expect(node.reads).toBe(1);
    await reader.cancel();
  });

  // Rule M2.
  test("includes every group, each after its own barrier, and pins all snapshots until it ends", async () => {
    const node = new Node(2);
    const stream = await node.open();
    expect([node.group.barriers, node.pins]).toEqual([2, 2]);
    const groups: number[] = [];
    const reader = new BackupReader({ groupEnd: (group) => groups.push(group) });
    for await (const piece of stream) reader.take(piece);
    reader.finish();
    expect([groups, node.pins]).toEqual([[0, 1], 0]);
  });

  test("fetches a remote group from another node, and fails if that download fails", async () => {
    const [node, other] = [new Node(2), new Node(2)];
    node.here.delete(1);
    let cut = false;
    const server = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch: async ({ url }) => {
        if (url.endsWith("/healthz")) return new Response();
        const opening = other.backups.open(
          new AbortController().signal,
          Number(new URL(url).searchParams.get("group")),
        );
        while (other.asked.length === 0) await Bun.sleep(1);
        other.asked.shift()?.(undefined, other.snapshot);
        const bytes = await new Response(await opening).bytes();
        return new Response(cut ? bytes.slice(0, -30) : bytes);
      },
    });
    node.remoteUrl = `http://127.0.0.1:${server.port}`;
    try {
      const groups: number[] = [];
      const reader = new BackupReader({ groupEnd: (group) => groups.push(group) });
      for await (const piece of await node.open()) reader.take(piece);
      reader.finish();
      expect([groups, node.pins, other.pins]).toEqual([[0, 1], 0, 0]);
      cut = true;
      const stream = await node.open();
      await expect(new Response(stream).bytes()).rejects.toMatchObject({ code: "backup_failed" });
      expect([node.pins, node.warnings]).toEqual([0, [expect.stringMatching(/127\.0\.0\.1.*truncated/)]]);
      // A single-group backup is available only for local groups.
      expect(await codeOf(node.backups.open(new AbortController().signal, 1))).toBe("backup_failed");
    } finally {
      await server.stop(true);
    }
  });

  test("fails before its first byte if the node of a remote group is down, and logs that node", async () => {
    const node = new Node(2);
    node.here.delete(1);
    node.remoteUrl = `http://127.0.0.1:${freePorts(1)[0]}`;
    const cause = `at ${node.remoteUrl} does not answer`;
    await expect(node.open()).rejects.toMatchObject({ code: "backup_failed", message: expect.stringContaining(cause) });
    expect([node.pins, node.warnings]).toEqual([0, [expect.stringContaining(cause)]]);
  });

  test("fails if a group is unavailable, and releases the pinned snapshots", async () => {
    const node = new Node(2);
    node.here.delete(1);
    expect(await codeOf(node.open())).toBe("backup_failed");
    expect(node.pins).toBe(0);
    node.here.add(1);
    const opened = node.backups.open(new AbortController().signal);
    await settled();
    node.asked.shift()?.(undefined, node.snapshot);
    await settled();
    expect(node.pins).toBe(1);
    node.asked.shift()?.({ reason: "noRoom", message: "" }, undefined);
    expect(await codeOf(opened)).toBe("disk_full");
    expect(node.pins).toBe(0);
    expect(await codeOf(node.open())).toBeUndefined();
  });

  test("reports why it failed", async () => {
    const refusals = { noRoom: "disk_full", damaged: "backup_failed", died: "backup_failed" } as const;
    for (const [reason, code] of Object.entries(refusals)) {
      const node = new Node();
      const opened = node.backups.open(new AbortController().signal);
      await settled();
      node.asked.shift()?.({ reason: reason as keyof typeof refusals, message: "/secret/path" }, undefined);
      const error: unknown = await opened.catch((caught: unknown) => caught);
      expect(error).toMatchObject({ code });
      expect(JSON.stringify((error as ApiError).body())).not.toContain("/secret/path");
      expect(await codeOf(node.open())).toBeUndefined();
    }
  });

  test("aborts the stream if the snapshot file is truncated", async () => {
    const node = new Node();
    node.bytes = content.subarray(0, 300_000);
    const stream = await node.open();
    const read = async (): Promise<void> => {
      for await (const _piece of stream);
    };
    expect(await read().catch(String)).toContain("is truncated");
    expect(node.pins).toBe(0);
  });
});

describe("GET /cluster/backup", () => {
  test("returns bytes on success and JSON on error", async () => {
    const node = new Node();
    const { app } = appOver(node.group, { open: () => node.open() });
    const response = await app.request("/cluster/backup");
    expect([response.status, response.headers.get("content-type")]).toEqual([200, "application/octet-stream"]);
    expect((await response.bytes()).length).toBeGreaterThan(content.length);
    expect((await app.request("/v1/cluster/backup")).status).toBe(200);
    const refused = await app.request("/cluster/backup");
    expect([refused.status, await refused.json()]).toMatchObject([409, { error: { code: "backup_under_way" } }]);
    expect((await app.request("/cluster/backup?groups=1")).status).toBe(400);
    // HEAD would open a backup that is never read.
    const { app: other } = appOver(node.group, { open: () => expect.unreachable() });
    expect((await other.request("/cluster/backup", { method: "HEAD" })).status).toBe(405);
    const foreign = { headers: { "sec-fetch-site": "cross-site" } };
    expect((await app.request("/cluster/backup", foreign)).status).toBe(403);
  });

  test.each([
    [undefined, false],
    ["mufakat/0.2.0", false],
    ["mufakat/0.3.0", true],
    ["curl/8.5.0", true],
  ])("has parts only for a client that can read them: User-Agent %p, %p", async (agent, readsParts) => {
    const asked: unknown[] = [];
    const { app } = appOver(new ScriptedControlGroup(), {
      open: async (_signal, _only, _token, reads) => (asked.push(reads), new Blob([]).stream()),
    });
    await app.request("/cluster/backup", { headers: agent === undefined ? {} : { "user-agent": agent } });
    expect(asked).toEqual([readsParts]);
  });
});

test("a backup looks for a shard on another node if it moves away during the read barrier", async () => {
  const node = new Node(2);
  node.group.readBarrier = () => {
    node.here.delete(1);
    return Promise.reject(new GroupError("no_leader"));
  };
  const opened = node.backups.open(new AbortController().signal, 1);
  await expect(opened).rejects.toMatchObject({ details: { reason: "elsewhere", group: 1 } });
});
