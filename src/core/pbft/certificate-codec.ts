import { type ByteReader, type ByteWriter, readPositive } from "../kernel/bytes.ts";
import { readDigest, writeDigest } from "../kernel/digest.ts";
import { limits } from "../kernel/limits.ts";
import { readList, readReplica, readSignature } from "./batch-codec.ts";
import type { CommitCertificate, ExecutedCertificate, Outcome, PreparedCertificate, Signature } from "./types.ts";

export function writeSignatures(writer: ByteWriter, signatures: readonly Signature[]): void {
  writer.varint(signatures.length);
  for (const { replica, signature } of signatures) {
    writer.varint(replica);
    writer.raw(signature);
  }
}

export function readSignatures(reader: ByteReader): Signature[] {
  return readList(reader, limits.maxValidators, readSigned);
}

function readSigned(reader: ByteReader): Signature {
  return { replica: readReplica(reader), signature: readSignature(reader) };
}

export function writePrepared(writer: ByteWriter, certificate: PreparedCertificate): void {
  writer.varint(certificate.view);
  writer.varint(certificate.batch);
  writeDigest(writer, certificate.digest);
  writer.raw(certificate.prePrepare);
  writeSignatures(writer, certificate.prepares);
}

export function readPrepared(reader: ByteReader): PreparedCertificate {
  const place = { view: reader.varint(), batch: readPositive(reader), digest: readDigest(reader) };
  return { ...place, prePrepare: readSignature(reader), prepares: readSignatures(reader) };
}

export function writeCommitted(writer: ByteWriter, { view, batch, digest, commits }: CommitCertificate): void {
  writer.varint(view);
  writer.varint(batch);
  writeDigest(writer, digest);
  writeSignatures(writer, commits);
}

export function readCommitted(reader: ByteReader): CommitCertificate {
  const place = { view: reader.varint(), batch: readPositive(reader), digest: readDigest(reader) };
  return { ...place, commits: readSignatures(reader) };
}

export function writeOutcome(writer: ByteWriter, { digest, resultRoot, chainHash }: Outcome): void {
  for (const part of [digest, resultRoot, chainHash]) writeDigest(writer, part);
}

export function readOutcome(reader: ByteReader): Outcome {
  return { digest: readDigest(reader), resultRoot: readDigest(reader), chainHash: readDigest(reader) };
}

export function writeExecuted(writer: ByteWriter, { batch, outcome, executed }: ExecutedCertificate): void {
  writer.varint(batch);
  writeOutcome(writer, outcome);
  writeSignatures(writer, executed);
}

export function readExecuted(reader: ByteReader): ExecutedCertificate {
  return { batch: readPositive(reader), outcome: readOutcome(reader), executed: readSignatures(reader) };
}
