import type { Prng } from "../../src/core/kernel/prng.ts";
import { crc32c } from "../../src/core/kernel/crc32c.ts";

/** A message body with a checksum that detects corruption and delivery from the wrong queue. */
export interface Body {
  /** Identifies the message. Two publishes with the same name are the same message. */
  readonly name: string;
  readonly fill: string;
  /** CRC32C of the queue, the name and the fill. */
  readonly sum: number;
}

/** Text that tends to break encoders: quotes, escapes, and characters of one to four bytes. */
const PIECES = ["a", "é", "✓", "🦏", '"', "\\", "\n", "\u0001", "0123456789", "orders and mails "] as const;
/** The share of bodies that span several frames and fill a page. */
const LONG_CHANCE = 0.01;

const utf8 = new TextEncoder();

export function newBody(queue: string, name: string, prng: Prng): Body {
  const pieces = prng.chance(LONG_CHANCE) ? 2_000 : prng.int(12);
  const fill = Array.from({ length: pieces }, () => prng.pick(PIECES)).join("");
  return { name, fill, sum: sumOf(queue, name, fill) };
}

/** @returns undefined if the body is damaged or belongs to another queue */
export function soundBody(queue: string, data: unknown): Body | undefined {
  if (typeof data !== "object" || data === null) return undefined;
  const { name, fill, sum } = data as Partial<Body>;
  if (typeof name !== "string" || typeof fill !== "string" || sum !== sumOf(queue, name, fill)) return undefined;
  return { name, fill, sum };
}

function sumOf(queue: string, name: string, fill: string): number {
  return crc32c(utf8.encode(JSON.stringify([queue, name, fill])));
}
