import { concatBytes } from "../concat-bytes.ts";
import { encoder } from "../json.ts";

// The ledger's signed encoding (docs/internals/ledger-protocol.md). The client cannot reuse the node's code, which
// needs synchronous hashes that WebCrypto lacks. Every value is checked as it is encoded, so that no two JSON values
// give the same bytes.

export type Bytes = Uint8Array<ArrayBuffer>;
/** Raw bytes, or an integer that is written as a varint. */
type Part = Bytes | number;

export function demand(holds: boolean, flaw: string): asserts holds {
  if (!holds) throw new Error(flaw);
}

export function count(value: number): number {
  demand(Number.isSafeInteger(value) && value >= 0, "a number is missing or malformed");
  return value;
}

export function fromHex(text: string | undefined, length = 32): Bytes {
  const isHex = typeof text === "string" && text.length === 2 * length && /^[0-9a-f]*$/.test(text);
  demand(isHex, "a hash, key or signature is missing or malformed");
  return Uint8Array.fromHex(text);
}

/** Refuses a lone surrogate, which would encode to the same bytes as U+FFFD. */
export function utf8(text: string): Bytes {
  demand(typeof text === "string" && text.isWellFormed(), "a text is missing or malformed");
  return encoder.encode(text);
}

export function join(...parts: Part[]): Bytes {
  return concatBytes(parts.map((part) => (part instanceof Uint8Array ? part : varint(part))));
}

function varint(value: number): Bytes {
  const bytes: number[] = [];
  let rest = count(value);
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push(128 + (rest % 128));
  bytes.push(rest);
  return new Uint8Array(bytes);
}

export function sized(bytes: Bytes): Bytes {
  return join(bytes.length, bytes);
}

export async function sha256(...parts: Part[]): Promise<Bytes> {
  return new Uint8Array(await crypto.subtle.digest("SHA-256", join(...parts)));
}
