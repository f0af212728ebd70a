import { crc32c } from "../../../src/core/kernel/crc32c.ts";
import { snapshotBytes, type SnapshotPiece } from "../../../src/core/kernel/snapshot-pages.ts";
import type { GroupId, Snapshot } from "../../../src/core/raft/types.ts";
import { CheckpointWriter } from "../../../src/core/wal/checkpoint-writer.ts";
import { Checkpoints } from "../../../src/core/wal/checkpoints.ts";
import type { CheckpointDatabases } from "../../../src/core/wal/checkpoint-rows.ts";
import type { SnapshotStore } from "../../../src/core/wal/snapshot-store.ts";
import { filler } from "./wal.ts";

export const configuration = { voters: [1], learners: [] };
/** The group that stores its checkpoints in databases. */
export const SHARD: GroupId = 1;

const contents = new Map<number, Uint8Array>();

function pageAt(id: number): Uint8Array {
  const content = contents.get(id) ?? filler(200 + ((id * 977) % 900), id);
  contents.set(id, content);
  return content;
}

/** A state with one page per entry, without the pages before `firstPage`. */
export function stateAt(index: number, firstPage: number): SnapshotPiece[] {
  const pages = Array.from({ length: index - firstPage + 1 }, (_, i): SnapshotPiece => {
    const id = firstPage + i;
    return { id, load: () => pageAt(id) };
  });
  return [filler(12, 1), filler(100 + (index % 50), index), ...pages, filler(40, index)];
}

export function contentOf(pieces: readonly SnapshotPiece[]): Uint8Array {
  return Uint8Array.from(Buffer.concat([...snapshotBytes(pieces)]));
}

export function factsOf(index: number, firstPage: number): Snapshot {
  const bytes = contentOf(stateAt(index, firstPage));
  return { index, term: 1, leaseTimeMs: index, configuration, totalBytes: bytes.length, digest: crc32c(bytes) };
}

export function openCheckpoints(databases: CheckpointDatabases): Checkpoints {
  return new Checkpoints(databases, (group) => group === SHARD);
}

/** Writes a checkpoint as a node's snapshot thread does. Calls `done` when it is durable or has failed. */
export function makeCheckpoint(
  databases: CheckpointDatabases,
  store: SnapshotStore,
  [index, firstPage]: readonly [index: number, firstPage: number],
  done: (error: Error | undefined, snapshot: Snapshot | undefined) => void,
): void {
  const target = store.target(SHARD);
  if (target === undefined) throw new Error("the group has no checkpoint database");
  const rows = databases.open(target.database);
  const point = { index, term: 1, leaseTimeMs: index, configuration };
  const writer = new CheckpointWriter(rows, SHARD, point, target.kept);
  for (const piece of stateAt(index, firstPage)) writer.write(piece);
  writer.finish((error, snapshot) => {
    rows.close();
    if (snapshot !== undefined) store.adopt(SHARD, snapshot, target.database);
    done(error, snapshot);
  });
}
