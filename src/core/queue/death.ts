/** Why and when a message became a dead letter, as pages and snapshots store it. */
import { type ByteReader, type ByteWriter, demand, readPositive } from "../kernel/bytes.ts";
import type { DeadReason } from "./types.ts";

export interface Death {
  readonly deadReason: DeadReason | undefined;
  /** Wall time. It is 0 for a live message, and for one that died before the rule `keepsWallTime`. */
  readonly deadAtMs: number;
}

const REASONS = [undefined, "deliveries", "expired"] as const;
/** Added to the reason's index in the first byte, to say that `deadAtMs` follows. */
const WITH_TIME = 4;
const ALIVE: Death = { deadReason: undefined, deadAtMs: 0 };

export function writeDeath(writer: ByteWriter, { deadReason, deadAtMs }: Death): void {
  writer.u8(REASONS.indexOf(deadReason) + (deadAtMs > 0 ? WITH_TIME : 0));
  if (deadAtMs > 0) writer.varint(deadAtMs);
}

/** @throws {DecodeError} */
export function readDeath(reader: ByteReader): Death {
  const code = reader.u8();
  if (code === 0) return ALIVE;
  const hasTime = code > WITH_TIME;
  const deadReason = REASONS[hasTime ? code - WITH_TIME : code];
  demand(deadReason !== undefined, "a dead letter has an unknown reason");
  return { deadReason, deadAtMs: hasTime ? readPositive(reader) : 0 };
}
