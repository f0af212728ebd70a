import { type ByteReader, type ByteWriter, DecodeError } from "../../../core/kernel/bytes.ts";
import { readList } from "../../../core/pbft/batch-codec.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { type Standing, standings } from "./health-rule.ts";

/** A node's report on its own health. */
export interface HealthReport {
  readonly type: "health";
  readonly standing: Standing;
  /** The members that the sender hears from. A peer uses this list to tell a cut link from a node that is down. */
  readonly hears: readonly ReplicaId[];
  /** Changes when the sender restarts. */
  readonly startedAtMs: number;
  /** The peers that fell silent recently. A peer is listed once for each time that it did. */
  readonly lapses: readonly ReplicaId[];
  /** The services that the sender cannot serve now. */
  readonly unserved: readonly string[];
}

/** Code 45 is retired. */
export const HEALTH = 46;

export function writeHealthReport(writer: ByteWriter, report: HealthReport): void {
  writer.u8(HEALTH);
  writer.u8(standings.indexOf(report.standing));
  writeList(writer, report.hears, (replica) => writer.varint(replica));
  writer.varint(report.startedAtMs);
  writeList(writer, report.lapses, (replica) => writer.varint(replica));
  writeList(writer, report.unserved, (service) => writer.string(service));
}

/** Reads a report whose type byte has already been read. @throws {DecodeError} */
export function readHealthReport(reader: ByteReader): HealthReport {
  const standing = standings[reader.u8()];
  if (standing === undefined) throw new DecodeError("unknown standing");
  const hears = readList(reader, reader.remaining, () => reader.varint());
  const startedAtMs = reader.varint();
  const lapses = readList(reader, reader.remaining, () => reader.varint());
  const unserved = readList(reader, reader.remaining, () => reader.string());
  return { type: "health", standing, hears, startedAtMs, lapses, unserved };
}

function writeList<Item>(writer: ByteWriter, items: readonly Item[], write: (item: Item) => void): void {
  writer.varint(items.length);
  for (const item of items) write(item);
}
