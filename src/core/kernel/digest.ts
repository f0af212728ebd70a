import type { ByteReader, ByteWriter } from "./bytes.ts";

/** Computes a 32-byte SHA-256 digest. It is injected, because pure code has no access to cryptography. */
export type Sha256 = (bytes: Uint8Array) => Uint8Array;

/** A {@link Sha256} digest in hexadecimal, usable in comparisons and as a map key. */
export type Digest = string;

export const DIGEST_BYTES = 32;

export function writeDigest(writer: ByteWriter, digest: Digest): void {
  writer.raw(Uint8Array.fromHex(digest));
}

export function readDigest(reader: ByteReader): Digest {
  return reader.raw(DIGEST_BYTES).toHex();
}
