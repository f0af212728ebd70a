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
  readonly details?: HealthDetails | undefined;
}

interface HealthDetails {
  /** Changes when the sender restarts. */
  readonly startedAtMs: number;
  /** The peers that fell silent recently. A peer is listed once for each time that it did. */
  readonly lapses: readonly ReplicaId[];
  /** The services that the sender cannot serve now. */
  readonly unserved: readonly string[];
}

export const HEALTH = 45;
export const HEALTH_WITH_DETAILS = 46;

/** The wire codes of a report without details, as release 0.6.0 reads them. That release has no `flapping`. */
const STANDINGS_0_6: readonly Standing[] = standings.filter((standing) => standing !== "flapping");

export function writeHealthReport(writer: ByteWriter, { standing, hears, details }: HealthReport): void {
  writer.u8(details === undefined ? HEALTH : HEALTH_WITH_DETAILS);
  if (details === undefined) writer.u8(STANDINGS_0_6.indexOf(standing === "flapping" ? "cut_link" : standing));
  else writer.u8(standings.indexOf(standing));
  writeList(writer, hears, (replica) => writer.varint(replica));
  if (details === undefined) return;
  writer.varint(details.startedAtMs);
  writeList(writer, details.lapses, (replica) => writer.varint(replica));
  writeList(writer, details.unserved, (service) => writer.string(service));
}

/** Reads a report whose type byte has already been read. @throws {DecodeError} */
export function readHealthReport(reader: ByteReader, hasDetails: boolean): HealthReport {
  const standing = (hasDetails ? standings : STANDINGS_0_6)[reader.u8()];
  if (standing === undefined) throw new DecodeError("unknown standing");
  const hears = readList(reader, reader.remaining, () => reader.varint());
  if (!hasDetails) return { type: "health", standing, hears };
  const startedAtMs = reader.varint();
  const lapses = readList(reader, reader.remaining, () => reader.varint());
  const unserved = readList(reader, reader.remaining, () => reader.string());
  return { type: "health", standing, hears, details: { startedAtMs, lapses, unserved } };
}

function writeList<Item>(writer: ByteWriter, items: readonly Item[], write: (item: Item) => void): void {
  writer.varint(items.length);
  for (const item of items) write(item);
}
