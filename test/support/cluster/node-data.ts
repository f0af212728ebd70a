import { encodeCommand } from "../../../src/core/control/commands.ts";
import { openDataDirectory } from "../../../src/node/io/disk/data-directory.ts";
import { FileVolume } from "../../../src/node/io/disk/file-volume.ts";
import { SnapshotDirectory } from "../../../src/node/io/disk/snapshot-directory.ts";
import { ControlMachine } from "../../../src/core/control/control-machine.ts";
import type { ControlCommand } from "../../../src/core/control/types.ts";
import type { Configuration, Entry, LogPoint, Snapshot } from "../../../src/core/raft/types.ts";
import type { LogRecord } from "../../../src/core/wal/records.ts";
import type { SegmentedLog } from "../../../src/core/wal/log.ts";
import { openLog } from "../../../src/core/wal/open-log.ts";
import { SnapshotWriter } from "../../../src/core/wal/snapshot-writer.ts";
import { countingIdentity } from "../storage/wal.ts";

const INGRESS = 77;

/** Builds entries of one term from one ingress. The log's first command must be {@link registration}. */
export function commandEntries(first: number, term: number, commands: readonly ControlCommand[]): Entry[] {
  return commands.map((command, i) => {
    const envelope = { ingress: INGRESS, sequence: first + i, floor: 1, idempotencyKey: undefined, command };
    const index = first + i;
    return { index, term, kind: "command", leaseTimeMs: 10 * index, payload: encodeCommand(envelope) };
  });
}

/** An empty control machine that can write snapshots. */
export function servedMachine(): ControlMachine {
  const machine = new ControlMachine();
  machine.raiseToBaseLevel();
  return machine;
}

export const registration: ControlCommand = { type: "registerIngress", node: "node1" };

export function exclusive(lock: string, owner: string, waitMs = 0): ControlCommand {
  return {
    type: "acquire",
    lock,
    mode: "exclusive",
    principal: { kind: "owner", name: owner },
    ttlMs: 86_400_000,
    waitMs,
  };
}

/** Three nodes. The next unused replica id is 9. */
export const threeNodes: Configuration = {
  voters: [1, 2, 3],
  learners: [],
  facts: {
    nextReplica: 9,
    nodes: new Map(
      [1, 2, 3].map((replica) => [
        replica,
        {
          nodeId: `node${replica}`,
          incarnation: replica,
          peerAddress: { host: "127.0.0.1", port: 9_000 + replica },
          clientAddress: undefined,
        },
      ]),
    ),
  },
};

export interface NodeData {
  readonly path: string;
  readonly nodeId?: string;
  readonly records: readonly LogRecord[];
  /** An initial state and the last entry that it covers. */
  readonly snapshot?: { readonly machine: ControlMachine; readonly point: LogPoint };
  /** Defaults to 0. */
  readonly shards?: number;
}

/** Writes a data directory as a killed node would leave it. */
export async function writeNodeData({
  path,
  nodeId = "node2",
  records,
  snapshot,
  shards = 0,
}: NodeData): Promise<void> {
  const directory = openDataDirectory(path, {
    nodeId,
    clusterName: undefined,
    clusterId: undefined,
    identity: () => 12_345,
    fresh: () => ({ clusterId: "c0", clusterName: "orders", nodeId, replica: 2, membership: threeNodes, shards }),
  });
  if (snapshot !== undefined) {
    const files = new SnapshotDirectory(directory.snapshotDirectory);
    await writeSnapshot(files, snapshot);
    await files.close();
  }
  const volume = new FileVolume(directory.logDirectory);
  const log = await opened(volume);
  await flushed(log, records);
  await volume.close();
  directory.close();
}

async function writeSnapshot(
  files: SnapshotDirectory,
  { machine, point }: NonNullable<NodeData["snapshot"]>,
): Promise<void> {
  const writer = new SnapshotWriter(files, 0, { ...point, configuration: threeNodes });
  for (const bytes of machine.snapshot()) writer.write(bytes);
  const { promise, resolve, reject } = Promise.withResolvers<Snapshot | undefined>();
  writer.finish((error, made) => (error === undefined ? resolve(made) : reject(error)));
  await promise;
}

function opened(volume: FileVolume): Promise<SegmentedLog> {
  const { promise, resolve, reject } = Promise.withResolvers<SegmentedLog>();
  openLog(volume, { identity: countingIdentity(), segmentBytes: 64 * 1024 }, (error, log) => {
    if (log === undefined) reject(error ?? new Error("no log"));
    else resolve(log);
  });
  return promise;
}

function flushed(log: SegmentedLog, records: readonly LogRecord[]): Promise<void> {
  const { promise, resolve, reject } = Promise.withResolvers<void>();
  log.flush(records, (error) => (error === undefined ? resolve() : reject(error)));
  return promise;
}
