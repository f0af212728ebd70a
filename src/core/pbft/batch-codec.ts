import { type ByteReader, type ByteWriter, demand, readPositive } from "../kernel/bytes.ts";
import { type Sha256, readDigest, writeDigest } from "../kernel/digest.ts";
import { limits } from "../kernel/limits.ts";
import { makeBatch, makeBundle, writeRequest } from "./content.ts";
import type { Batch, BatchHeader, Bundle, Client, PbftRequest } from "./types.ts";

/**
 * Encoding of requests, bundles and batches. Decoders copy bytes, because the values outlive their frame. They also
 * compute digests instead of reading them, so a body always matches its digest.
 */

export const KEY_BYTES = 32;
export const SIGNATURE_BYTES = 64;
/** A bundle is closed once it reaches `maxBundleBytes`, so its last request can exceed that limit. */
export const MAX_BUNDLE_SIZE: number = limits.maxBundleBytes + limits.maxLedgerOperationBytes + 256;
/** A batch cannot contain more bundles than all nodes together can have pending. */
const MAX_BUNDLES = limits.maxValidators * limits.maxPendingBundles;

export function writeBundle(writer: ByteWriter, { replica, number, requests, signature }: Bundle): void {
  writer.varint(replica);
  writer.varint(number);
  writer.varint(requests.length);
  for (const request of requests) writeRequest(writer, request);
  writer.raw(signature);
}

export function readBundle(reader: ByteReader, sha256: Sha256): Bundle {
  const replica = readReplica(reader);
  const number = readPositive(reader);
  const requests = readList(reader, limits.maxBundleRequests, readRequest);
  demand(requests.length > 0, "empty bundle");
  const bundle = makeBundle(sha256, { replica, number, requests, signature: readSignature(reader) });
  demand(bundle.size <= MAX_BUNDLE_SIZE, "bundle too large");
  return bundle;
}

function readRequest(reader: ByteReader): PbftRequest {
  const client = readClient(reader);
  const timestamp = readPositive(reader);
  const operation = reader.blob();
  demand(operation.length <= limits.maxLedgerOperationBytes, "operation too large");
  return { client, timestamp, operation: new Uint8Array(operation) };
}

function readClient(reader: ByteReader): Client {
  const type = reader.u8();
  demand(type <= 1, "unknown client type");
  if (type === 1) {
    return { type: "signed", publicKey: new Uint8Array(reader.raw(KEY_BYTES)), signature: readSignature(reader) };
  }
  const start = reader.position;
  const name = reader.string();
  demand(reader.position - start <= limits.maxLedgerClientBytes + 2, "client name too long");
  return { type: "vouched", name };
}

export function writeHeader(writer: ByteWriter, { timeMs, bundles }: BatchHeader): void {
  writer.varint(timeMs);
  writer.varint(bundles.length);
  for (const digest of bundles) writeDigest(writer, digest);
}

export function readHeader(reader: ByteReader): BatchHeader {
  return { timeMs: reader.varint(), bundles: readList(reader, MAX_BUNDLES, readDigest) };
}

export function writeBatch(writer: ByteWriter, { header, bundles }: Batch): void {
  writer.varint(header.timeMs);
  writer.varint(bundles.length);
  for (const bundle of bundles) writeBundle(writer, bundle);
}

export function readBatch(reader: ByteReader, sha256: Sha256): Batch {
  const timeMs = reader.varint();
  return makeBatch(
    sha256,
    timeMs,
    readList(reader, MAX_BUNDLES, () => readBundle(reader, sha256)),
  );
}

export function readReplica(reader: ByteReader): number {
  const replica = reader.varint();
  demand(replica < limits.maxValidators, "replica id out of range");
  return replica;
}

export function readSignature(reader: ByteReader): Uint8Array {
  return new Uint8Array(reader.raw(SIGNATURE_BYTES));
}

/** Reads a list of at most `most` elements. Checks the length before allocating. */
export function readList<Element>(reader: ByteReader, most: number, read: (reader: ByteReader) => Element): Element[] {
  const count = reader.varint();
  demand(count <= most && count <= reader.remaining, "list too long");
  const elements: Element[] = [];
  for (let i = 0; i < count; i++) elements.push(read(reader));
  return elements;
}
