/* Building blocks for samples, and for turning a mutated sample into a decoder's input. */
import { closeSync, constants, ftruncateSync, openSync, writeSync } from "node:fs";
import * as fc from "fast-check";
import { crc32c } from "../../src/core/kernel/crc32c.ts";
import { writeU32 } from "../../src/core/kernel/integers.ts";
import { joined } from "../support/cluster/backup-file.ts";

const encoder = new TextEncoder();
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

export const bytesOf = (text: string): Uint8Array => encoder.encode(text);
export const textOf = (bytes: Uint8Array): string => decoder.decode(bytes);
export const jsonOf = (value: unknown): Uint8Array => bytesOf(JSON.stringify(value));

/** The seed is fixed, so that all runs start from the same samples. */
export function drawn<Value>(arbitrary: fc.Arbitrary<Value>, count: number): Promise<Value[]> {
  return fc.sample(arbitrary, { seed: 1, numRuns: count });
}

const SEPARATOR = Uint8Array.of(0xfa, 0xce);

/** Joins the parts of a sample. Unlike a length prefix, a separator survives insertions and deletions. */
export function joinParts(parts: readonly Uint8Array[]): Uint8Array {
  return joined(parts.flatMap((part) => [SEPARATOR, part]).slice(1));
}

export function splitParts(input: Uint8Array): Uint8Array[] {
  const parts: Uint8Array[] = [];
  let start = 0;
  for (let at = 0; at < input.length; at++) {
    if (input[at] !== SEPARATOR[0] || input[at + 1] !== SEPARATOR[1]) continue;
    parts.push(input.subarray(start, at));
    start = at + SEPARATOR.length;
  }
  return [...parts, input.subarray(start)];
}

/** Cuts a stream into at most 16 chunks, at places that depend only on its content. */
export function chunksOf(input: Uint8Array): Uint8Array[] {
  const size = 1 + (input.length >> 4) + (crc32c(input) % (1 + (input.length >> 1)));
  return Array.from({ length: Math.ceil(input.length / size) }, (_, i) => input.subarray(i * size, (i + 1) * size));
}

/** Cuts or pads the content to `size` bytes, of which the last four are the CRC-32C of the others. */
export function withChecksum(content: Uint8Array, size = content.length + 4): Uint8Array {
  const sealed = new Uint8Array(size);
  sealed.set(content.subarray(0, size));
  writeU32(sealed, size - 4, crc32c(sealed, 0, size - 4));
  return sealed;
}

/** Removes trailing zeros, so that mutations hit the fields. */
export function withoutPadding(bytes: Uint8Array): Uint8Array {
  return bytes.slice(0, bytes.findLastIndex((byte) => byte !== 0) + 1);
}

/** Returns the path. It overwrites in place, because ext4 flushes a file that was emptied and rewritten. */
export function stored(path: string, content: Uint8Array): string {
  const file = openSync(path, constants.O_WRONLY | constants.O_CREAT, 0o600);
  writeSync(file, content);
  ftruncateSync(file, content.length);
  closeSync(file);
  return path;
}

export async function* streamOf(input: Uint8Array): AsyncGenerator<Uint8Array> {
  yield* chunksOf(input);
}
