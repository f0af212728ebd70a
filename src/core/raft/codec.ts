import { assert, unreachable } from "../kernel/assert.ts";
import { type ByteReader, type ByteWriter, DecodeError, readFlag, UnknownKindError } from "../kernel/bytes.ts";
import { limits } from "../kernel/limits.ts";
import { decodeConfiguration, readConfiguration, writeConfiguration } from "./configuration.ts";
import type { Entry, EntryKind, Message, Snapshot, SnapshotState } from "./types.ts";

/** An index in these lists is a code on the wire and on disk, so add new elements only at the end. */
const ENTRY_KINDS: readonly EntryKind[] = ["noop", "command", "time", "configuration", "feature", "roster", "point"];
const MESSAGE_TYPES: readonly (Message["type"] | "transferVoteRequest" | RepairingType)[] = [
  "preVoteRequest",
  "preVoteReply",
  "voteRequest",
  "voteReply",
  "append",
  "appendReply",
  "heartbeat",
  "heartbeatReply",
  "timeoutNow",
  // A separate code instead of a flag keeps the encoding of ordinary vote requests compatible.
  "transferVoteRequest",
  "snapshotChunk",
  "snapshotReply",
  // The `repairing` flag is also sent as separate codes, which keeps the encoding of ordinary replies compatible.
  "repairingAppendReply",
  "repairingSnapshotReply",
];
type RepairingType = "repairingAppendReply" | "repairingSnapshotReply";
const SNAPSHOT_STATES: readonly SnapshotState[] = ["receiving", "refused", "installed"];

export function writeEntry(writer: ByteWriter, entry: Entry): void {
  writer.u8(ENTRY_KINDS.indexOf(entry.kind));
  writer.varint(entry.term);
  writer.varint(entry.index);
  writer.varint(entry.leaseTimeMs);
  writer.blob(entry.payload);
}

/** The minimum number of entries whose encoding is cached in `lastRun`. Fewer are cheaper to encode again. */
const MIN_RUN = 4;
/** The last sequence of entries that was encoded or decoded. Entries are immutable, so their bytes stay valid. */
let lastRun: { readonly entries: readonly Entry[]; readonly bytes: Uint8Array } | undefined;

/**
 * Writes consecutive entries. Entries have the same format on the wire and in the log, so a leader encodes a turn's
 * entries once for all followers and its log, and a follower copies them from the frame to its log.
 */
export function writeEntries(writer: ByteWriter, entries: readonly Entry[]): void {
  let next = 0;
  if (lastRun !== undefined && lastRun.entries.every((entry, at) => entry === entries[at])) {
    writer.raw(lastRun.bytes);
    next = lastRun.entries.length;
  }
  const start = writer.length;
  for (let at = next, entry = entries[at]; entry !== undefined; entry = entries[++at]) writeEntry(writer, entry);
  if (next > 0 || entries.length < MIN_RUN || writer.length - start > limits.maxAppendBytes) return;
  lastRun = { entries: entries.slice(), bytes: writer.written().slice(start) };
}

/** The payload is a view of the reader's bytes. A `configuration` payload is validated. */
export function readEntry(reader: ByteReader): Entry {
  const kind = ENTRY_KINDS[reader.u8()];
  if (kind === undefined) throw new UnknownKindError("unknown entry kind");
  const term = reader.varint();
  const index = reader.varint();
  if (term < 1 || index < 1) throw new DecodeError("entry term and index must be positive");
  const leaseTimeMs = reader.varint();
  const payload = reader.blob();
  if (kind === "configuration") decodeConfiguration(payload);
  return { index, term, kind, leaseTimeMs, payload };
}

export function writeMessage(writer: ByteWriter, message: Message): void {
  const type = MESSAGE_TYPES.indexOf(wireType(message));
  assert(type >= 0, "message type has no wire code");
  writer.u8(type);
  writer.varint(message.group);
  writer.varint(message.from);
  writer.varint(message.to);
  writer.varint(message.term);
  switch (message.type) {
    case "preVoteRequest":
    case "voteRequest":
      writer.varint(message.lastIndex);
      writer.varint(message.lastTerm);
      return;
    case "preVoteReply":
    case "voteReply":
      writer.u8(message.granted ? 1 : 0);
      return;
    case "append":
      writer.varint(message.prevIndex);
      writer.varint(message.prevTerm);
      writer.varint(message.commitIndex);
      writer.varint(message.leaseTimeMs);
      writer.varint(message.entries.length);
      writeEntries(writer, message.entries);
      return;
    case "appendReply":
      writer.u8(message.success ? 1 : 0);
      writer.varint(message.index);
      writer.varint(message.hintTerm);
      writer.varint(message.hintIndex);
      return;
    case "heartbeat":
      writer.varint(message.round);
      writer.varint(message.commitIndex);
      writer.varint(message.leaseTimeMs);
      return;
    case "heartbeatReply":
      writer.varint(message.round);
      return;
    case "timeoutNow":
      return;
    case "snapshotChunk":
      writeSnapshot(writer, message.snapshot);
      writer.varint(message.offset);
      writer.blob(message.bytes);
      return;
    case "snapshotReply":
      writer.u8(SNAPSHOT_STATES.indexOf(message.state));
      writer.varint(message.index);
      writer.varint(message.offset);
      return;
    default:
      unreachable(message);
  }
}

function wireType(message: Message): (typeof MESSAGE_TYPES)[number] {
  if (message.type === "voteRequest" && message.transfer === true) return "transferVoteRequest";
  if (message.type === "appendReply" && message.repairing === true) return "repairingAppendReply";
  if (message.type === "snapshotReply" && message.repairing === true) return "repairingSnapshotReply";
  return message.type;
}

/** @throws {DecodeError} for anything that {@link writeMessage} does not write */
export function readMessage(reader: ByteReader): Message {
  const type = MESSAGE_TYPES[reader.u8()];
  if (type === undefined) throw new DecodeError("unknown message type");
  const group = reader.varint();
  const from = reader.varint();
  const to = reader.varint();
  const term = reader.varint();
  const envelope = { group, from, to, term };
  switch (type) {
    case "preVoteRequest":
    case "voteRequest":
      return { type, ...envelope, lastIndex: reader.varint(), lastTerm: reader.varint() };
    case "transferVoteRequest": {
      const lastIndex = reader.varint();
      return { type: "voteRequest", ...envelope, lastIndex, lastTerm: reader.varint(), transfer: true };
    }
    case "preVoteReply":
    case "voteReply":
      return { type, ...envelope, granted: readFlag(reader) };
    case "append": {
      const prevIndex = reader.varint();
      const prevTerm = reader.varint();
      const commitIndex = reader.varint();
      const leaseTimeMs = reader.varint();
      const entries = readEntries(reader, prevIndex, prevTerm, term);
      return { type, group, from, to, term, prevIndex, prevTerm, commitIndex, leaseTimeMs, entries };
    }
    case "appendReply":
    case "repairingAppendReply": {
      const success = readFlag(reader);
      const index = reader.varint();
      const hintTerm = reader.varint();
      const hintIndex = reader.varint();
      const reply = { type: "appendReply", group, from, to, term, success, index, hintTerm, hintIndex } as const;
      return type === "appendReply" ? reply : { ...reply, repairing: true };
    }
    case "heartbeat": {
      const round = reader.varint();
      return { type, group, from, to, term, round, commitIndex: reader.varint(), leaseTimeMs: reader.varint() };
    }
    case "heartbeatReply":
      return { type, group, from, to, term, round: reader.varint() };
    case "timeoutNow":
      return { type, ...envelope };
    case "snapshotChunk": {
      const snapshot = readSnapshot(reader, term);
      const offset = reader.varint();
      const bytes = reader.blob();
      const fits = bytes.length <= limits.maxSnapshotChunkBytes && offset + bytes.length <= snapshot.totalBytes;
      if (!fits) throw new DecodeError("snapshot chunk is too large or out of range");
      return { type, ...envelope, snapshot, offset, bytes };
    }
    case "snapshotReply":
    case "repairingSnapshotReply": {
      const state = SNAPSHOT_STATES[reader.u8()];
      if (state === undefined) throw new DecodeError("unknown snapshot state");
      const reply = { ...envelope, state, index: reader.varint(), offset: reader.varint() };
      return { type: "snapshotReply", ...reply, ...(type === "repairingSnapshotReply" && { repairing: true }) };
    }
    default:
      return unreachable(type);
  }
}

function writeSnapshot(writer: ByteWriter, snapshot: Snapshot): void {
  writer.varint(snapshot.index);
  writer.varint(snapshot.term);
  writer.varint(snapshot.leaseTimeMs);
  writer.varint(snapshot.totalBytes);
  writer.varint(snapshot.digest);
  writeConfiguration(writer, snapshot.configuration);
}

function readSnapshot(reader: ByteReader, maxTerm: number): Snapshot {
  const index = reader.varint();
  const term = reader.varint();
  if (index < 1 || term < 1 || term > maxTerm) throw new DecodeError("invalid snapshot index or term");
  const leaseTimeMs = reader.varint();
  const totalBytes = reader.varint();
  if (totalBytes < 1) throw new DecodeError("snapshot is empty");
  const digest = reader.varint();
  return { index, term, leaseTimeMs, totalBytes, digest, configuration: readConfiguration(reader) };
}

/**
 * Reads the entries of an append. They must follow `prevIndex` without gaps, with non-decreasing term and lease time,
 * and no term above `maxTerm`.
 */
function readEntries(reader: ByteReader, prevIndex: number, prevTerm: number, maxTerm: number): Entry[] {
  const count = reader.varint();
  // An entry takes at least five bytes, so a forged count cannot cause a large allocation.
  if (count > reader.remaining / 5) throw new DecodeError("entry count exceeds the remaining bytes");
  const entries: Entry[] = [];
  const start = reader.position;
  let lastTerm = prevTerm;
  let lastLeaseTimeMs = 0;
  for (let i = 0; i < count; i++) {
    const entry = readEntry(reader);
    const follows = entry.index === prevIndex + 1 + i && entry.term >= lastTerm && entry.leaseTimeMs >= lastLeaseTimeMs;
    if (!follows || entry.term > maxTerm) throw new DecodeError("entries out of order");
    lastTerm = entry.term;
    lastLeaseTimeMs = entry.leaseTimeMs;
    entries.push(entry);
  }
  if (count >= MIN_RUN) lastRun = { entries: entries.slice(), bytes: reader.since(start) };
  return entries;
}
