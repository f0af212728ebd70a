import { unreachable } from "../kernel/assert.ts";
import { type ByteReader, type ByteWriter, DecodeError, demand, readFlag } from "../kernel/bytes.ts";
import type { Packet, Parcel } from "./link.ts";
import type { CacheMessage, Condition, FilledBy, SentCopy } from "./messages.ts";
import type { Grant } from "./version.ts";

/** A type's index in this list is its wire code, so add new types only at the end. */
const messageTypes: readonly CacheMessage["type"][] = [
  ...(["read", "own", "yield", "drop", "copy", "released", "refused", "register", "entered"] as const),
  ...(["fill", "absent", "grant", "mismatch", "unavailable", "share", "release", "kept"] as const),
];
const sources: readonly FilledBy[] = ["owner", "home", "store", "origin"];
const ANYTHING = 0;
const NOTHING = 1;
const KNOWN = 2;
const VERSION = 3;

export function writeParcel(writer: ByteWriter, { from, to, received, isMissing, first, packets }: Parcel): void {
  writer.varint(from);
  writer.varint(to);
  writer.varint(received);
  writer.u8(isMissing ? 1 : 0);
  writer.varint(first);
  writer.varint(packets.length);
  for (const { epoch, message } of packets) {
    writer.varint(epoch);
    writeMessage(writer, message);
  }
}

/** @throws {DecodeError} if the input is malformed */
export function readParcel(reader: ByteReader): Parcel {
  const from = reader.varint();
  const to = reader.varint();
  const received = reader.varint();
  const isMissing = readFlag(reader);
  const first = reader.varint();
  const count = reader.varint();
  // A packet takes at least two bytes, so a forged count cannot force a large allocation.
  demand(count <= reader.remaining / 2, "packet count exceeds the remaining bytes");
  const packets: Packet[] = [];
  for (let i = 0; i < count; i++) packets.push({ epoch: reader.varint(), message: readMessage(reader) });
  return { from, to, received, isMissing, first, packets };
}

function writeMessage(writer: ByteWriter, message: CacheMessage): void {
  writer.u8(messageTypes.indexOf(message.type));
  if (message.type === "entered") return;
  writer.string(message.key);
  switch (message.type) {
    case "read":
    case "drop":
    case "share":
    case "kept":
    case "unavailable":
      return;
    case "own":
    case "release":
      writeCondition(writer, message.condition);
      return;
    case "yield":
    case "copy":
      writeCopy(writer, message.copy);
      return;
    case "released":
      writer.u8(message.existed ? 1 : 0);
      return;
    case "refused":
      writer.string(message.version);
      return;
    case "register":
      writer.u8(message.isOwner ? 1 : 0);
      return;
    case "fill":
      writeCopy(writer, message.copy);
      writer.u8(sources.indexOf(message.by));
      writer.u8(message.grant === undefined ? 0 : 1);
      if (message.grant !== undefined) writeGrant(writer, message.grant);
      writer.u8(message.isKept ? 1 : 0);
      return;
    case "absent":
      writer.u8(message.isLost ? 1 : 0);
      return;
    case "grant":
      writeGrant(writer, message.grant);
      writer.u8(message.existed ? 1 : 0);
      return;
    case "mismatch":
      // The empty string is not a valid version, so it can encode "no value".
      writer.string(message.version ?? "");
      return;
    default:
      unreachable(message);
  }
}

function readMessage(reader: ByteReader): CacheMessage {
  const type = messageTypes[reader.u8()];
  demand(type !== undefined, "unknown cache message type");
  if (type === "entered") return { type };
  const key = reader.string();
  switch (type) {
    case "read":
    case "drop":
    case "share":
    case "kept":
    case "unavailable":
      return { type, key };
    case "own":
    case "release":
      return { type, key, condition: readCondition(reader) };
    case "yield":
    case "copy":
      return { type, key, copy: readCopy(reader) };
    case "released":
      return { type, key, existed: readFlag(reader) };
    case "refused":
      return { type, key, version: reader.string() };
    case "register":
      return { type, key, isOwner: readFlag(reader) };
    case "fill": {
      const copy = readCopy(reader);
      const by = sources[reader.u8()];
      demand(by !== undefined, "unknown value source");
      const grant = readFlag(reader) ? readGrant(reader) : undefined;
      return { type, key, copy, by, grant, isKept: readFlag(reader) };
    }
    case "absent":
      return { type, key, isLost: readFlag(reader) };
    case "grant":
      return { type, key, grant: readGrant(reader), existed: readFlag(reader) };
    case "mismatch": {
      const version = reader.string();
      return { type, key, version: version === "" ? undefined : version };
    }
  }
}

function writeCondition(writer: ByteWriter, condition: Condition): void {
  if (condition === undefined) writer.u8(ANYTHING);
  else if (condition === "none") writer.u8(NOTHING);
  else if (condition === "known") writer.u8(KNOWN);
  else {
    writer.u8(VERSION);
    writer.string(condition.version);
  }
}

function readCondition(reader: ByteReader): Condition {
  switch (reader.u8()) {
    case ANYTHING:
      return undefined;
    case NOTHING:
      return "none";
    case KNOWN:
      return "known";
    case VERSION:
      return { version: reader.string() };
    default:
      throw new DecodeError("unknown condition");
  }
}

/** The TTL is encoded in ms, rounded up, plus one; 0 means no expiry. */
function writeCopy(writer: ByteWriter, { value, version, expiresInMs }: SentCopy): void {
  writer.string(version);
  writer.varint(expiresInMs === undefined ? 0 : Math.ceil(expiresInMs) + 1);
  writer.string(value.contentType);
  writer.blob(value.body);
}

/** Copies the body: a view would retain the whole frame for as long as the value is cached. */
function readCopy(reader: ByteReader): SentCopy {
  const version = reader.string();
  const expiry = reader.varint();
  const contentType = reader.string();
  const value = { body: reader.blob().slice(), contentType };
  return { value, version, expiresInMs: expiry === 0 ? undefined : expiry - 1 };
}

function writeGrant(writer: ByteWriter, { epoch, number }: Grant): void {
  writer.varint(epoch);
  writer.varint(number);
}

function readGrant(reader: ByteReader): Grant {
  return { epoch: reader.varint(), number: reader.varint() };
}
