import { unreachable } from "../kernel/assert.ts";
import { ByteReader, type ByteWriter, DecodeError, readPositive } from "../kernel/bytes.ts";
import { readDigest, type Sha256, writeDigest } from "../kernel/digest.ts";
import { readBatch, readBundle, readSignature, writeBatch, writeBundle } from "./batch-codec.ts";
import {
  readCommitted,
  readExecuted,
  readPrepared,
  writeCommitted,
  writeExecuted,
  writePrepared,
} from "./certificate-codec.ts";
import { readSignedVote, writeSignedVote } from "./codec.ts";
import type { LedgerRecord } from "./records.ts";
import { readNewView, readViewChange, writeNewView, writeViewChange } from "./view-codec.ts";

/** A type's index in this list is its code on disk, so add new types only at the end. */
const TYPES: readonly LedgerRecord["type"][] = [
  "renewal",
  "bundle",
  "viewChange",
  "entered",
  "accepted",
  "body",
  "prepared",
  "decided",
  "stable",
  "evidence",
  "silenced",
  "certified",
  "set",
];

export function writeLedgerRecord(writer: ByteWriter, record: LedgerRecord): void {
  writer.u8(TYPES.indexOf(record.type));
  switch (record.type) {
    case "renewal":
    case "silenced":
      return;
    case "set":
      writer.varint(record.number);
      return writer.varint(record.start);
    case "bundle":
      return writeBundle(writer, record.bundle);
    case "viewChange":
      return writeViewChange(writer, record.viewChange);
    case "entered":
      return writeNewView(writer, record.newView);
    case "accepted":
      writer.varint(record.view);
      writer.varint(record.batch);
      writeDigest(writer, record.digest);
      return writer.raw(record.signature);
    case "body":
      writer.varint(record.batch);
      return writeBatch(writer, record.body);
    case "prepared":
      return writePrepared(writer, record.certificate);
    case "decided":
      return writeCommitted(writer, record.certificate);
    case "stable":
    case "certified":
      return writeExecuted(writer, record.certificate);
    case "evidence":
      writeSignedVote(writer, record.evidence.first);
      writeSignedVote(writer, record.evidence.second);
      if (record.evidence.set !== undefined) writer.varint(record.evidence.set);
      return;
    default:
      unreachable(record);
  }
}

/** @throws {DecodeError} if the input is malformed */
export function readLedgerRecord(bytes: Uint8Array, sha256: Sha256): LedgerRecord {
  const reader = new ByteReader(bytes);
  const record = readBody(reader, sha256);
  reader.finish();
  return record;
}

function readBody(reader: ByteReader, sha256: Sha256): LedgerRecord {
  const type = TYPES[reader.u8()];
  switch (type) {
    case "renewal":
    case "silenced":
      return { type };
    case "set":
      return { type, number: readPositive(reader), start: readPositive(reader) };
    case "bundle":
      return { type, bundle: readBundle(reader, sha256) };
    case "viewChange":
      return { type, viewChange: readViewChange(reader) };
    case "entered":
      return { type, newView: readNewView(reader) };
    case "accepted": {
      const place = { view: reader.varint(), batch: readPositive(reader), digest: readDigest(reader) };
      return { type, ...place, signature: readSignature(reader) };
    }
    case "body":
      return { type, batch: readPositive(reader), body: readBatch(reader, sha256) };
    case "prepared":
      return { type, certificate: readPrepared(reader) };
    case "decided":
      return { type, certificate: readCommitted(reader) };
    case "stable":
    case "certified":
      return { type, certificate: readExecuted(reader) };
    case "evidence": {
      const votes = { first: readSignedVote(reader), second: readSignedVote(reader) };
      return { type, evidence: reader.remaining > 0 ? { ...votes, set: readPositive(reader) } : votes };
    }
    case undefined:
      throw new DecodeError("unknown record type");
    default:
      return unreachable(type);
  }
}
