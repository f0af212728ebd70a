import { crc32c } from "../../core/kernel/crc32c.ts";
import type { Raft } from "../../core/raft/raft.ts";
import type { GroupId, ReplicaId, Snapshot } from "../../core/raft/types.ts";
import { decodeOutline } from "../../core/wal/checkpoint-outline.ts";
import type { LogRecord } from "../../core/wal/records.ts";
import { SNAPSHOT_HEAD_BYTES, decodeSnapshotHead } from "../../core/wal/snapshot-header.ts";
import type { Tables } from "../fakes/memory-checkpoints.ts";
import type { SimDisk } from "../fakes/sim-disk.ts";
import { check } from "./violation.ts";
import type { ComparedMachine } from "./applied-log.ts";

/** Checks at startup that the restored state matches the index from which the log continues (rule D8). */
export function checkRestored(node: ReplicaId, raft: Raft, machine: ComparedMachine): void {
  const { appliedIndex } = raft.log;
  check(machine.appliedIndex === appliedIndex, "D8 a snapshot's state matches its index", () => {
    return `node${node} restored the state of ${machine.appliedIndex}, but its log continues from ${appliedIndex}`;
  });
}

/** A node's snapshots of one group that would survive any power cut (rule D8). */
export class DurableSnapshots {
  constructor(
    private readonly name: string,
    private readonly disk: Pick<SimDisk, "snapshots" | "checkpoints">,
    private readonly group: GroupId,
  ) {}

  /** The log index of the newest intact snapshot, or 0 if there is none. */
  get newestIndex(): number {
    return Math.max(0, ...this.wholeSnapshots().map(({ index }) => index));
  }

  /**
   * Checks that compacted entries are covered by two snapshots, in case one is damaged. When a snapshot from the leader
   * is installed, that one is enough.
   */
  flushing(records: readonly LogRecord[]): void {
    for (const record of records) {
      if (record.type !== "logStart") continue;
      const { point, keepsRest } = record;
      // A replica that has left the group needs no snapshot.
      if (point.index === 0) continue;
      const holding = this.wholeSnapshots().filter(({ index }) => index >= point.index);
      const indexes = (): string => holding.map(({ index }) => index).join(", ");
      check(holding.length >= (keepsRest ? 2 : 1), "D8 durable snapshots cover compacted entries", () => {
        return `${this.name} compacts entries up to ${point.index}, covered only by snapshots [${indexes()}]`;
      });
    }
  }

  private wholeSnapshots(): Snapshot[] {
    return [...this.wholeFiles(), ...this.wholeCheckpoints()];
  }

  /**
   * A checkpoint counts only if it is intact in both the durable and the current tables, because a power cut leaves
   * some state between the two.
   */
  private wholeCheckpoints(): Snapshot[] {
    const found: Snapshot[] = [];
    for (const [name, durable, present] of this.disk.checkpoints.durable()) {
      if (Number.parseInt(name, 10) !== this.group) continue;
      for (const index of durable.outline.keys()) {
        const snapshot = wholeCheckpoint(durable, index);
        if (snapshot !== undefined && wholeCheckpoint(present, index) !== undefined) found.push(snapshot);
      }
    }
    return found;
  }

  private wholeFiles(): Snapshot[] {
    const found: Snapshot[] = [];
    for (const [name, bytes] of this.disk.snapshots.durableFiles()) {
      if (!name.endsWith(".snapshot")) continue;
      const head = decodeSnapshotHead(bytes.subarray(0, SNAPSHOT_HEAD_BYTES));
      if (head === undefined || head === "newer" || head.group !== this.group) continue;
      const { snapshot } = head;
      const content = bytes.subarray(SNAPSHOT_HEAD_BYTES);
      if (content.length === snapshot.totalBytes && crc32c(content) === snapshot.digest) found.push(snapshot);
    }
    return found;
  }
}

/** Verifies the checkpoint against its bytes rather than its pieces' metadata. */
function wholeCheckpoint({ outline, piece }: Tables, index: number): Snapshot | undefined {
  const found = decodeOutline(outline.get(index) ?? new Uint8Array(0));
  if (found === undefined || found === "newer") return undefined;
  let crc = 0;
  for (const { id } of found.pieces) {
    const bytes = piece.get(id);
    if (bytes === undefined) return undefined;
    crc = crc32c(bytes, 0, bytes.length, crc);
  }
  return crc === found.snapshot.digest ? found.snapshot : undefined;
}
