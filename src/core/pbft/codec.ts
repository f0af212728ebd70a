import { unreachable } from "../kernel/assert.ts";
import { ByteReader, type ByteWriter, DecodeError, demand, readFlag, readPositive } from "../kernel/bytes.ts";
import { readDigest, type Sha256, writeDigest } from "../kernel/digest.ts";
import { limits } from "../kernel/limits.ts";
import {
  readBatch,
  readBundle,
  readHeader,
  readList,
  readReplica,
  readSignature,
  writeBatch,
  writeBundle,
  writeHeader,
} from "./batch-codec.ts";
import {
  readCommitted,
  readExecuted,
  readOutcome,
  writeCommitted,
  writeExecuted,
  writeOutcome,
} from "./certificate-codec.ts";
import { headerDigest } from "./content.ts";
import type { DecidedBatch, Message, SignedVote } from "./types.ts";
import { readNewView, readViewChange, writeNewView, writeViewChange } from "./view-codec.ts";

/** A type's index in this list is its code on the wire and on disk, so add new types only at the end. */
const TYPES: readonly Message["type"][] = [
  "bundle",
  "prePrepare",
  "prepare",
  "commit",
  "executed",
  "viewChange",
  "newView",
  "status",
  "fetch",
  "body",
  "catchUp",
  "decided",
  "stable",
  "witness",
  "evidence",
];
const VOTES: readonly SignedVote["type"][] = ["prePrepare", "prepare", "commit"];
/**
 * A `witness` message, which relays votes as possible evidence, holds at most the accepted pre-prepare and one
 * conflicting vote.
 */
const MAX_WITNESSED = 2;

export function writeMessage(writer: ByteWriter, message: Message): void {
  writer.u8(TYPES.indexOf(message.type));
  switch (message.type) {
    case "bundle":
      return writeBundle(writer, message.bundle);
    case "prePrepare":
      writer.varint(message.view);
      writer.varint(message.batch);
      writeHeader(writer, message.header);
      return writer.raw(message.signature);
    case "prepare":
    case "commit":
      return writeVote(writer, message);
    case "executed":
      writer.varint(message.batch);
      writeOutcome(writer, message.outcome);
      writer.varint(message.replica);
      return writer.raw(message.signature);
    case "viewChange":
      return writeViewChange(writer, message);
    case "newView":
      return writeNewView(writer, message);
    case "status":
      writer.varint(message.view);
      writer.u8(message.changing ? 1 : 0);
      for (const batch of [message.stable, message.executed, message.certified]) writer.varint(batch);
      return;
    case "fetch":
      writer.varint(message.batch);
      return writeDigest(writer, message.digest);
    case "body":
      writer.varint(message.batch);
      return writeBatch(writer, message.body);
    case "catchUp":
      return writer.varint(message.from);
    case "decided":
      writer.varint(message.batches.length);
      for (const decided of message.batches) writeDecided(writer, decided);
      return;
    case "stable":
      return writeExecuted(writer, message.certificate);
    case "witness":
      writer.varint(message.votes.length);
      for (const vote of message.votes) writeSignedVote(writer, vote);
      return;
    case "evidence":
      writeSignedVote(writer, message.evidence.first);
      return writeSignedVote(writer, message.evidence.second);
    default:
      unreachable(message);
  }
}

/**
 * Decodes a message from an untrusted replica.
 *
 * @returns undefined if the input is malformed; no input makes it throw
 */
export function decodeMessage(bytes: Uint8Array, sha256: Sha256): Message | undefined {
  try {
    const reader = new ByteReader(bytes);
    const message = readMessage(reader, sha256);
    reader.finish();
    return message;
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/** @throws {DecodeError} */
export function readMessage(reader: ByteReader, sha256: Sha256): Message {
  const type = TYPES[reader.u8()];
  switch (type) {
    case "bundle":
      return { type, bundle: readBundle(reader, sha256) };
    case "prePrepare": {
      const place = { view: reader.varint(), batch: readPositive(reader) };
      const header = readHeader(reader);
      return { type, ...place, header, digest: headerDigest(sha256, header), signature: readSignature(reader) };
    }
    case "prepare":
    case "commit":
      return readVote(reader, type);
    case "executed": {
      const done = { batch: readPositive(reader), outcome: readOutcome(reader) };
      return { type, ...done, replica: readReplica(reader), signature: readSignature(reader) };
    }
    case "viewChange":
      return readViewChange(reader);
    case "newView":
      return readNewView(reader);
    case "status": {
      const view = reader.varint();
      const changing = readFlag(reader);
      const reached = { stable: reader.varint(), executed: reader.varint(), certified: reader.varint() };
      return { type, view, changing, ...reached };
    }
    case "fetch":
      return { type, batch: readPositive(reader), digest: readDigest(reader) };
    case "body":
      return { type, batch: readPositive(reader), body: readBatch(reader, sha256) };
    case "catchUp":
      return { type, from: readPositive(reader) };
    case "decided":
      return { type, batches: readList(reader, limits.maxBatchesAhead, () => readDecided(reader, sha256)) };
    case "stable":
      return { type, certificate: readExecuted(reader) };
    case "witness":
      return { type, votes: readList(reader, MAX_WITNESSED, readSignedVote) };
    case "evidence":
      return { type, evidence: { first: readSignedVote(reader), second: readSignedVote(reader) } };
    case undefined:
      throw new DecodeError("unknown message type");
    default:
      return unreachable(type);
  }
}

function writeVote(writer: ByteWriter, { view, batch, digest, replica, signature }: SignedVote): void {
  writer.varint(view);
  writer.varint(batch);
  writeDigest(writer, digest);
  writer.varint(replica);
  writer.raw(signature);
}

function readVote<Type extends SignedVote["type"]>(reader: ByteReader, type: Type): SignedVote & { type: Type } {
  const place = { view: reader.varint(), batch: readPositive(reader), digest: readDigest(reader) };
  return { type, ...place, replica: readReplica(reader), signature: readSignature(reader) };
}

export function writeSignedVote(writer: ByteWriter, vote: SignedVote): void {
  writer.u8(VOTES.indexOf(vote.type));
  writeVote(writer, vote);
}

export function readSignedVote(reader: ByteReader): SignedVote {
  const type = VOTES[reader.u8()];
  demand(type !== undefined, "unknown vote type");
  return readVote(reader, type);
}

function writeDecided(writer: ByteWriter, { certificate, body }: DecidedBatch): void {
  writeCommitted(writer, certificate);
  writeBatch(writer, body);
}

function readDecided(reader: ByteReader, sha256: Sha256): DecidedBatch {
  return { certificate: readCommitted(reader), body: readBatch(reader, sha256) };
}
