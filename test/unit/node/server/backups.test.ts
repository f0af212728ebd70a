import { describe, expect, test } from "bun:test";
import { ApiError } from "../../../../src/api/errors.ts";
import type { SnapshotMade } from "../../../../src/node/engine/snapshots/snapshot-maker.ts";
import type { Snapshot } from "../../../../src/core/raft/types.ts";
import type {
  ConsistentSnapshotDone,
  SnapshotGroup,
} from "../../../../src/node/engine/consistent-snapshots/consistent-snapshot.ts";
import { nodeLimits } from "../../../../src/node/limits.ts";
import { type BackupRequest, Backups, type OpenBackup } from "../../../../src/node/server/features/backup/backups.ts";
import type { HeldLedger, Holdings } from "../../../../src/node/server/features/backup/holdings.ts";
import type { PartSources } from "../../../../src/node/server/features/backup/part-sources.ts";
import { verifyStored } from "../../../../src/node/offline/save-backup.ts";
import { GroupError } from "../../../../src/node/server/plumbing/groups/control-group.ts";
import { BackupReader } from "../../../../src/core/wal/backup-reader.ts";
import { appOver } from "../../../support/http/app.ts";
import { joined, snapshotOf, backupFile } from "../../../support/cluster/backup-file.ts";
import { freePorts } from "../../../support/free-ports.ts";
import { ScriptedControlGroup } from "../../../support/engine/scripted-control-group.ts";
import { PARTIAL } from "../../../../src/core/wal/backup-format.ts";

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
  /** The URL of replica 2, which leads the other groups. */
  remoteUrl: string | undefined;
  /** The cuts so far, and the group that makes each of the next ones fail. */
  readonly cuts: { groups: readonly SnapshotGroup[]; pauseMs: number; isOpen: boolean }[] = [];
  readonly failures: number[] = [];
  readonly warnings: string[] = [];
  readonly backups: Backups;

  /** @param groups the number of groups, including the control group */
  constructor(groups = 1, parts: PartSources = partsOf("none"), attemptsMs = 0) {
    const status = this.group.status();
    const addressOf = (replica: number) => (replica === 2 ? this.remoteUrl?.slice("http://".length) : undefined);
    this.group.status = () => ({
      ...status,
      members: status.members.map((member) => ({ ...member, address: addressOf(member.replica) })),
    });
    const start = (parts: readonly SnapshotGroup[], pauseMs: number, done: ConsistentSnapshotDone) => {
      const cut = { groups: parts, pauseMs, isOpen: true };
      queueMicrotask(() => done(this.failures.shift()));
      return { id: this.cuts.push(cut), end: () => void (cut.isOpen = false) };
    };
    this.backups = new Backups({
      consistentSnapshots: { start, snapshot: (_cut, _group, done) => void this.asked.push(done) },
      attemptsMs,
      group: this.group,
      log: { warn: (_fields, message) => void this.warnings.push(message) },
      sources: Array.from({ length: groups }, (_, group) => ({
        group,
        isHere: () => this.here.has(group),
        leader: () => (this.here.has(group) ? 1 : this.remoteUrl === undefined ? 0 : 2),
        readBarrier: () => this.group.readBarrier(),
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
      parts,
    });
  }

  /** Opens a backup and completes its snapshots immediately. */
  async open(signal = new AbortController().signal): Promise<ReadableStream<Uint8Array>> {
    return (await this.request({ signal })).stream;
  }

  async request(request: Partial<BackupRequest> = {}): Promise<OpenBackup> {
    const opened = this.backups.open({ signal: new AbortController().signal, ...request });
    const isOver = opened.then(Boolean, Boolean);
    do this.asked.shift()?.(undefined, this.snapshot);
    while (!(await Promise.race([isOver, settled()])));
    return opened;
  }
}

function settled(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

const ledger: HeldLedger = {
  chain: ["a"],
  ends: [0],
  missing: [],
  lost: [],
  isClosed: false,
  certified: 5,
  prepared: 5,
  validators: 3,
  quorum: 2,
  signs: true,
};

/** The parts of a node without an audit log. @param peers the answers of the other nodes, by replica */
function partsOf(own: Holdings["ledger"], peers: Record<number, Holdings["ledger"]> = {}) {
  const ledgerPeers: number[] = [];
  const holdings = (held: Holdings["ledger"]): Holdings => ({ hasAudit: false, ledger: held, ledgerPeers });
  return {
    ledger: typeof own === "string" ? undefined : async () => [{ kind: "genesis" as const, bytes: Buffer.from("own") }],
    audit: undefined,
    own: () => holdings(own),
    query: async () => new Map(Object.entries(peers).map(([peer, held]) => [Number(peer), holdings(held)])),
    validators: new Map<number, boolean>(),
    ledgerPeers,
  } satisfies PartSources & Record<string, unknown>;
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
    const parts = partsOf("none", { 2: "none" });
    const node = new Node(1, parts);
    const status = node.group.status();
    const members = status.members.map((member) => ({ ...member, connected: member.replica !== 3 }));
    node.group.status = () => ({ ...status, members });
    // A connected node that no longer runs a ledger has given it up.
    parts.ledgerPeers.push(2);
    await (await node.open()).cancel();
    parts.ledgerPeers.push(3);
    expect([await codeOf(node.open()), node.pins]).toEqual(["backup_failed", 0]);
  });

  // Rule M4.
  test("takes the ledger from another node if its own has an earlier genesis", async () => {
    const newer = { ...ledger, chain: ["a", "b"] };
    const [node, other] = [new Node(1, partsOf(ledger, { 2: newer, 3: newer })), new Node(1, partsOf(newer))];
    const asked: string[] = [];
    await using server = Bun.serve({
      hostname: "127.0.0.1",
      port: 0,
      fetch: async ({ url }) => {
        asked.push(url.slice(url.lastIndexOf("/")));
        return new Response(url.endsWith("=local") ? "" : (await other.request({ only: "ledger" })).stream);
      },
    });
    node.remoteUrl = `http://127.0.0.1:${server.port}`;
    await verifyStored(await node.open(), () => {});
    expect(asked).toEqual(["/cluster?consistency=local", "/backup?part=ledger"]);
  });

  test("cannot be confirmed if it is one group", async () => {
    const { stream } = await new Node(2, partsOf(ledger)).request({ only: { group: 0, snapshotId: 1 } });
    const refusal = { code: "partial_backup", message: expect.stringContaining("holds only a part") };
    await expect(verifyStored(stream, () => {})).rejects.toMatchObject(refusal);
  });

  // Rule M3.
  test("tries the cut again after a failure, and ends all cuts with the backup", async () => {
    const node = new Node(2, undefined, 60_000);
    node.failures.push(1, 0, 1, 1);
    const { stream } = await node.request();
    const [short, long] = [nodeLimits.backupPauseMs, nodeLimits.maxBackupPauseMs];
    expect(node.cuts.map(({ pauseMs }) => pauseMs)).toEqual([short, short, short, short, long]);
    await stream.cancel();
    expect([node.cuts.some(({ isOpen }) => isOpen), node.warnings]).toEqual([false, []]);
  });

  test("fails if no cut succeeds in time, and names the group", async () => {
    const node = new Node(2);
    node.failures.push(1);
    await expect(node.open()).rejects.toMatchObject({ code: "backup_failed", details: { reason: "moment", group: 1 } });
  });

  // Rule M2.
  test("takes its snapshot after a read barrier, so it covers all acknowledged changes", async () => {
    const node = new Node();
    node.group.barrier = () => {
      throw new GroupError("no_leader");
    };
    expect(await codeOf(node.backups.open({ signal: new AbortController().signal }))).toBe("no_leader");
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
    expect([node.group.barriers, node.pins]).toEqual([3, 2]);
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
        if (url.endsWith("=local")) return new Response();
        const query = new URL(url).searchParams;
        expect(Number(query.get("cut"))).toBe(node.cuts.length);
        const { stream } = await other.request({
          only: { group: Number(query.get("group")), snapshotId: Number(query.get("cut")) },
        });
        const bytes = await new Response(stream).bytes();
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
      expect(await codeOf(new Response(stream).bytes())).toBe("backup_failed");
      expect([node.pins, node.warnings]).toEqual([0, [expect.stringMatching(/127\.0\.0\.1.*truncated/)]]);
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
    const opened = node.backups.open({ signal: new AbortController().signal });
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
      const opened = node.backups.open({ signal: new AbortController().signal });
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

test("a stored backup of format 1 can be confirmed unless it is marked as partial", async () => {
  const verify = (version: string) =>
    verifyStored(new Blob([backupFile([content, content], {}, { version })]).stream(), () => {});
  expect((await verify("0.3.0")).head.format).toBeUndefined();
  const refusal = { code: "partial_backup", message: expect.stringContaining("lacks the ledger") };
  await expect(verify(`0.3.0${PARTIAL}`)).rejects.toMatchObject(refusal);
});

describe("GET /cluster/backup", () => {
  test("returns bytes on success and JSON on error", async () => {
    const node = new Node();
    const { app } = appOver(node.group, { open: () => node.request() });
    const response = await app.request("/cluster/backup");
    expect([response.status, response.headers.get("content-type")]).toEqual([200, "application/octet-stream"]);
    expect(response.headers.get("mufakat-backup-one-moment")).toBe("true");
    expect((await response.bytes()).length).toBeGreaterThan(content.length);
    expect((await app.request("/v1/cluster/backup")).status).toBe(200);
    const refused = await app.request("/cluster/backup");
    expect([refused.status, await refused.json()]).toMatchObject([409, { error: { code: "backup_under_way" } }]);
    expect((await app.request("/cluster/backup?groups=1")).status).toBe(400);
    expect((await app.request("/cluster/backup?group=1")).status).toBe(400);
    // HEAD would open a backup that is never read.
    const { app: other } = appOver(node.group, { open: () => expect.unreachable() });
    expect((await other.request("/cluster/backup", { method: "HEAD" })).status).toBe(405);
    const foreign = { headers: { "sec-fetch-site": "cross-site" } };
    expect((await app.request("/cluster/backup", foreign)).status).toBe(403);
  });
});

test("a backup looks for a shard on another node if it moves away during the read barrier", async () => {
  const node = new Node(2);
  node.group.barrier = () => {
    // The first barrier is the backup's own, and the second is that of the control group.
    if (node.group.barriers < 3) return 1;
    node.here.delete(1);
    throw new GroupError("no_leader");
  };
  const opened = node.request();
  await expect(opened).rejects.toMatchObject({ details: { reason: "elsewhere", group: 1 } });
});
