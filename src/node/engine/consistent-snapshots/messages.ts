import { type ByteReader, type ByteWriter, DecodeError, readFlag } from "../../../core/kernel/bytes.ts";
import type { GroupId } from "../../../core/raft/types.ts";

/** The steps of a consistent snapshot, between the node that takes a backup and the leader of one group (rule M3). */
export type ConsistentSnapshotMessage = {
  readonly type: "consistentSnapshot";
  readonly snapshotId: number;
  readonly group: GroupId;
} & ConsistentSnapshotStep;

export type ConsistentSnapshotStep =
  /**
   * Asks the leader to append nothing for at most `pauseMs`. `keeps` is set if the sender has no replica, so that the
   * leader must provide the snapshot.
   */
  | { readonly step: "pause"; readonly pauseMs: number; readonly keeps: boolean }
  /** The leader's log ends with this entry. */
  | { readonly step: "paused"; readonly index: number; readonly term: number }
  /**
   * - `resume`: all groups are paused, so writes may go on.
   * - `confirmed`: the pause lasted until `resume`, and the sender still led the group after that.
   * - `refused`: the sender does not lead, is paused for another consistent snapshot, or cannot confirm.
   * - `keep`: build the snapshot, and keep it. It is repeated for as long as the backup lasts.
   * - `drop`: the consistent snapshot has failed, or its backup has ended.
   */
  | { readonly step: "resume" | "confirmed" | "refused" | "keep" | "drop" };

/** Codes on the wire: append only, never renumber. */
const steps = ["pause", "paused", "resume", "confirmed", "refused", "keep", "drop"] as const;

export function writeConsistentSnapshotMessage(writer: ByteWriter, message: ConsistentSnapshotMessage): void {
  writer.varint(message.snapshotId);
  writer.varint(message.group);
  writer.u8(steps.indexOf(message.step));
  if (message.step === "pause") {
    writer.varint(message.pauseMs);
    writer.u8(Number(message.keeps));
  } else if (message.step === "paused") {
    writer.varint(message.index);
    writer.varint(message.term);
  }
}

/** @throws {DecodeError} */
export function readConsistentSnapshotMessage(reader: ByteReader): ConsistentSnapshotMessage {
  const head = { type: "consistentSnapshot", snapshotId: reader.varint(), group: reader.varint() } as const;
  const step = steps[reader.u8()];
  if (step === undefined) throw new DecodeError("unknown step of a consistent snapshot");
  if (step === "paused") return { ...head, step, index: reader.varint(), term: reader.varint() };
  if (step !== "pause") return { ...head, step };
  const pauseMs = reader.varint();
  return { ...head, step, pauseMs, keeps: readFlag(reader) };
}
