import { type ByteReader, type ByteWriter, DecodeError } from "../../../core/kernel/bytes.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { type Standing, standings } from "./fitness-rule.ts";

/** A node's verdict on itself. The receiver must support `LEVEL_0_6`. */
export interface FitnessReport {
  readonly type: "fitness";
  readonly standing: Standing;
  /** The members that the sender hears. With it, a peer can tell a cut link from a node that is down. */
  readonly hears: readonly ReplicaId[];
}

export const FITNESS = 45;

export function writeFitnessReport(writer: ByteWriter, { standing, hears }: FitnessReport): void {
  writer.u8(FITNESS);
  writer.u8(standings.indexOf(standing));
  writer.varint(hears.length);
  for (const replica of hears) writer.varint(replica);
}

/** Reads what follows the code. @throws {DecodeError} */
export function readFitnessReport(reader: ByteReader): FitnessReport {
  const standing = standings[reader.u8()];
  if (standing === undefined) throw new DecodeError("unknown standing");
  const count = reader.varint();
  if (count > reader.remaining) throw new DecodeError("count exceeds the remaining bytes");
  return { type: "fitness", standing, hears: Array.from({ length: count }, () => reader.varint()) };
}
