import { ByteReader, ByteWriter } from "../../../core/kernel/bytes.ts";
import { DIGEST_BYTES, type Sha256 } from "../../../core/kernel/digest.ts";
import type { LedgerEntry } from "../../../core/ledger/entries.ts";
import { readBatch, writeBatch } from "../../../core/pbft/batch-codec.ts";
import { readCommitted, readExecuted, writeCommitted, writeExecuted } from "../../../core/pbft/certificate-codec.ts";
import type { ExecutedCertificate } from "../../../core/pbft/types.ts";
import type { KeptBatch } from "./ledger-store.ts";

/** The version of the on-disk format. These codecs read only local data, never input from peers. */
const FORMAT = 1;
const scratch = new ByteWriter(64 * 1024);

export type BatchContent = Pick<KeptBatch, "commit" | "body" | "results">;

export function encodeContent({ commit, body, results }: BatchContent): Uint8Array {
  scratch.reset();
  scratch.u8(FORMAT);
  writeCommitted(scratch, commit);
  writeBatch(scratch, body);
  scratch.varint(results.length);
  for (const { sequence, bundle, request, result } of results) {
    scratch.varint(sequence);
    scratch.varint(bundle);
    scratch.varint(request);
    scratch.blob(result);
  }
  return scratch.copy();
}

/** @throws {DecodeError} */
export function decodeContent(bytes: Uint8Array, sha256: Sha256): BatchContent {
  const reader = new ByteReader(bytes, 1);
  const commit = readCommitted(reader);
  const body = readBatch(reader, sha256);
  const results: LedgerEntry[] = [];
  for (let left = reader.varint(); left > 0; left--) {
    const place = { sequence: reader.varint(), bundle: reader.varint(), request: reader.varint() };
    results.push({ ...place, result: new Uint8Array(reader.blob()) });
  }
  reader.finish();
  return { commit, body, results };
}

export function encodeCertificate(certificate: ExecutedCertificate): Uint8Array {
  scratch.reset();
  writeExecuted(scratch, certificate);
  return scratch.copy();
}

/** @throws {DecodeError} */
export function decodeCertificate(bytes: Uint8Array): ExecutedCertificate {
  return readExecuted(new ByteReader(bytes));
}

export function joinDigests(digests: readonly Uint8Array[]): Uint8Array {
  scratch.reset();
  for (const digest of digests) scratch.raw(digest);
  return scratch.copy();
}

export function splitDigests(bytes: Uint8Array): Uint8Array[] {
  const reader = new ByteReader(bytes);
  const digests: Uint8Array[] = [];
  while (reader.remaining > 0) digests.push(reader.raw(DIGEST_BYTES));
  return digests;
}
