import { ByteWriter } from "../kernel/bytes.ts";
import { type Digest, type Sha256, writeDigest } from "../kernel/digest.ts";
import { merkleLeaf, merkleRoot } from "./merkle.ts";
import type { Batch, BatchHeader, Bundle, Outcome, PbftRequest } from "./types.ts";

/**
 * Digests. Each kind has its own prefix byte for domain separation; 0 and 1 are Merkle leaves and nodes. A bundle is a
 * Merkle tree of requests and a batch is a Merkle tree of bundles, so a few hashes prove that an entry was ordered
 * without the rest of its batch (rule P7).
 */

const BUNDLE = 2;
const BATCH = 3;
const OUTCOME = 4;

const scratch = new ByteWriter(1024);

export function writeRequest(writer: ByteWriter, { client, timestamp, operation }: PbftRequest): void {
  if (client.type === "vouched") {
    writer.u8(0);
    writer.string(client.name);
  } else {
    writer.u8(1);
    writer.raw(client.publicKey);
    writer.raw(client.signature);
  }
  writer.varint(timestamp);
  writer.blob(operation);
}

/** A request's leaf in its bundle's tree. */
export function requestLeaf(sha256: Sha256, request: PbftRequest): Uint8Array {
  scratch.reset();
  writeRequest(scratch, request);
  return merkleLeaf(sha256, scratch.written());
}

/** A bundle's leaf in its batch's tree. */
export function bundleLeaf(sha256: Sha256, digest: Digest): Uint8Array {
  return merkleLeaf(sha256, Uint8Array.fromHex(digest));
}

/** @param root the Merkle root of the `count` requests */
export function bundleDigest(
  sha256: Sha256,
  { replica, number }: Pick<Bundle, "replica" | "number">,
  count: number,
  root: Uint8Array,
): Digest {
  scratch.reset();
  scratch.u8(BUNDLE);
  scratch.varint(replica);
  scratch.varint(number);
  scratch.varint(count);
  scratch.raw(root);
  return sha256(scratch.written()).toHex();
}

/** @param root the Merkle root of the `count` bundles */
export function batchDigest(sha256: Sha256, timeMs: number, count: number, root: Uint8Array): Digest {
  scratch.reset();
  scratch.u8(BATCH);
  scratch.varint(timeMs);
  scratch.varint(count);
  scratch.raw(root);
  return sha256(scratch.written()).toHex();
}

export function headerDigest(sha256: Sha256, { timeMs, bundles }: BatchHeader): Digest {
  const leaves = bundles.map((digest) => bundleLeaf(sha256, digest));
  return batchDigest(sha256, timeMs, bundles.length, merkleRoot(sha256, leaves));
}

/** The digest that replicas sign after executing a batch. */
export function outcomeDigest(sha256: Sha256, { digest, resultRoot, chainHash }: Outcome): Digest {
  scratch.reset();
  scratch.u8(OUTCOME);
  for (const part of [digest, resultRoot, chainHash]) writeDigest(scratch, part);
  return sha256(scratch.written()).toHex();
}

export function equalOutcomes(a: Outcome, b: Outcome): boolean {
  return a.digest === b.digest && a.resultRoot === b.resultRoot && a.chainHash === b.chainHash;
}

export function makeBundle(
  sha256: Sha256,
  { replica, number, requests, signature }: Pick<Bundle, "replica" | "number" | "requests" | "signature">,
): Bundle {
  const leaves = requests.map((request) => requestLeaf(sha256, request));
  const digest = bundleDigest(sha256, { replica, number }, requests.length, merkleRoot(sha256, leaves));
  return { replica, number, requests, signature, digest, leaves, size: sizeOf(requests) };
}

export function makeBatch(sha256: Sha256, timeMs: number, bundles: readonly Bundle[]): Batch {
  const header = { timeMs, bundles: bundles.map(({ digest }) => digest) };
  return { header, bundles, digest: headerDigest(sha256, header) };
}

/** The empty batch with which a new view fills gaps. It has no entries (rule P9). */
export function nullBatch(sha256: Sha256): Batch {
  return makeBatch(sha256, 0, []);
}

/** Upper bound on a request's size excluding its operation: key, signature and timestamp. */
const REQUEST_OVERHEAD_BYTES = 128;

export function requestSize({ operation }: PbftRequest): number {
  return operation.length + REQUEST_OVERHEAD_BYTES;
}

function sizeOf(requests: readonly PbftRequest[]): number {
  return requests.reduce((sum, request) => sum + requestSize(request), REQUEST_OVERHEAD_BYTES);
}
