import { readParcel, writeParcel } from "../../core/cache/codec.ts";
import type { Parcel } from "../../core/cache/link.ts";
import { unreachable } from "../../core/kernel/assert.ts";
import { ByteReader, type ByteWriter, DecodeError, readFlag } from "../../core/kernel/bytes.ts";
import { readMessage, writeMessage } from "../../core/raft/codec.ts";
import { readAddress, readNode, writeAddress, writeNode } from "../../core/raft/configuration.ts";
import type { GroupId, Message, NodeAddress, ReplicaId } from "../../core/raft/types.ts";
import {
  type LeaseGrant,
  type LeaseRequest,
  readLeaseGrant,
  readLeaseRequest,
  writeLeaseGrant,
  writeLeaseRequest,
} from "./cache/cache-leases.ts";
import { type RateMessage, rateReply, rateRequest } from "./cache/rate-messages.ts";
import { type Proposal, type ProposalRefusal, proposalRefusals, type RefusedAttempt } from "./consensus/ingress.ts";
import {
  type MembershipAnswer,
  type MembershipChange,
  type MembershipResult,
  membershipEnds,
  type MembershipQuery,
} from "./consensus/membership-change.ts";
import { type TransferRefusal, transferRefusals } from "./consensus/transfers.ts";
import {
  type ConsistentSnapshotMessage,
  readConsistentSnapshotMessage,
  writeConsistentSnapshotMessage,
} from "./consistent-snapshots/messages.ts";
import { type DiskReport, diskStates, reserveStates } from "./disk-report.ts";
import { HEALTH, type HealthReport, readHealthReport, writeHealthReport } from "./health/health-report.ts";
import { type LogPosition, readPositions, writePositions } from "./applied-positions.ts";
import { readShardMessage, type ShardMessage, writeShardMessage } from "./shards/shard-messages.ts";
import { readStopMessage, type StopMessage, writeStopMessage } from "./stopping/stop-messages.ts";
import { decodeReplicaCount, encodeReplicaCount } from "../../core/kernel/replica-count.ts";

export interface ReplicaAddress {
  readonly replica: ReplicaId;
  readonly address: NodeAddress;
}

/** The messages between nodes. All of a turn's messages for one peer share a frame (rule R3). */
export type PeerMessage =
  | { readonly type: "raft"; readonly message: Message }
  | { readonly type: "proposals"; readonly group: GroupId; readonly proposals: readonly Proposal[] }
  /** A definite refusal: these attempts never reached the log and never will (rule Q2). */
  | {
      readonly type: "refused";
      readonly group: GroupId;
      readonly reason: ProposalRefusal;
      readonly ingress: number;
      readonly attempts: readonly RefusedAttempt[];
    }
  | { readonly type: "readRequest"; readonly group: GroupId; readonly id: number }
  /** `index` is 0 if the sender is not the leader. */
  | { readonly type: "readReply"; readonly group: GroupId; readonly id: number; readonly index: number }
  /** Asks the leader to transfer leadership. If `to` is 0, the leader picks the target. */
  | { readonly type: "transferRequest"; readonly group: GroupId; readonly id: number; readonly to: ReplicaId }
  | {
      readonly type: "transferRefused";
      readonly group: GroupId;
      readonly id: number;
      readonly reason: TransferRefusal;
    }
  /** Asks the leader for a membership change. */
  | ({ readonly type: "membershipRequest"; readonly group: GroupId } & MembershipQuery)
  | ({ readonly type: "membershipReply"; readonly group: GroupId } & MembershipAnswer)
  /** The highest feature level that the sender supports (rule R7). */
  | { readonly type: "features"; readonly level: number }
  /** The announced addresses of the sender's connected peers. */
  | { readonly type: "places"; readonly places: readonly ReplicaAddress[] }
  /** Coherence traffic between cache members. */
  | { readonly type: "cache"; readonly parcel: Parcel }
  /** Sent to the control leader, which manages cache membership (rule C2). */
  | { readonly type: "leaseRequest"; readonly request: LeaseRequest }
  | { readonly type: "leaseGrant"; readonly grant: LeaseGrant }
  | RateMessage
  | ShardMessage
  | ConsistentSnapshotMessage
  | StopMessage
  /** A request or a reply about what a node could add to a backup besides the Raft groups, such as the ledger. */
  | { readonly type: "holdings"; readonly payload: Uint8Array }
  /** PBFT traffic (`src/core/pbft/frames.ts`). */
  | { readonly type: "ledger"; readonly payload: Uint8Array }
  /** Requests or carries batches of a closed ledger that the present ledger continues under a new genesis. */
  | { readonly type: "pastLedger"; readonly payload: Uint8Array }
  /** The sender is a ledger validator. */
  | { readonly type: "validator"; readonly signs: boolean }
  /** The state of the sender's disk, which all its groups share. */
  | ({ readonly type: "disk" } & DiskReport)
  | HealthReport
  /** The last entry that the sender has applied in each group (rule M5). */
  | { readonly type: "progress"; readonly positions: readonly LogPosition[] }
  /** Asks for the receiver's wall time, or answers with it. */
  | { readonly type: "clock"; readonly id: number; readonly wallMs?: number | undefined }
  /** The sender is short of memory. `holders` says what uses it. */
  | { readonly type: "memoryShort"; readonly holders: string }
  | ReplayMessage
  /** The sender's state hash at `index` (rule R8). Only hashes with the same `formula` are comparable. */
  | {
      readonly type: "stateHash";
      readonly group: GroupId;
      readonly formula: number;
      readonly index: number;
      readonly hash: number;
    };

/** The messages that limit how much log a restart must replay (rule D11). */
type ReplayMessage =
  /**
   * Asks the leader for a `point` entry, at which all replicas take a snapshot, unless the log already has one beyond
   * the index `after`.
   */
  | { readonly type: "pointRequest"; readonly group: GroupId; readonly after: number }
  /** Asks a node to delay its clients' writes to the group, so that a lagging snapshot can catch up. */
  | { readonly type: "writePause"; readonly group: GroupId; readonly pauseMs: number }
  /** Tells the leader that the sender's snapshots lag. */
  | {
      readonly type: "snapshotLag";
      readonly group: GroupId;
      readonly pauseMs: number;
      readonly wantsSuspension: boolean;
    }
  /**
   * Says that a follower is suspended, or is still catching up after a suspension.
   * A suspended follower gets no entries until its snapshot is built. The leader and that follower both send this
   * repeatedly.
   */
  | { readonly type: "suspension"; readonly group: GroupId };

export type CacheHostMessage = Extract<PeerMessage, { type: "cache" | "leaseRequest" | "leaseGrant" }>;
type LedgerMessage = Extract<PeerMessage, { type: "ledger" | "pastLedger" | "validator" }>;
type HealthMessage = Extract<PeerMessage, { type: "disk" | "health" | "memoryShort" | "progress" | "clock" }>;
type BackupMessage = Extract<PeerMessage, { type: "consistentSnapshot" | "holdings" }>;

const componentTypes = [
  "cache",
  "leaseRequest",
  "leaseGrant",
  "rateRequest",
  "rateReply",
  "ledger",
  "pastLedger",
  "validator",
  "holdings",
  "stop",
  "clock",
] as const;
const componentTypeSet: ReadonlySet<PeerMessage["type"]> = new Set(componentTypes);

/** The messages that a `LoopComponent` handles. */
export type ComponentMessage = Extract<PeerMessage, { type: (typeof componentTypes)[number] }>;
/** The messages that a `GroupHost` handles. */
export type GroupMessage = Exclude<
  PeerMessage,
  | ComponentMessage
  | { type: "disk" | "health" | "progress" | "memoryShort" | "features" | "places" }
  | { type: "shardReport" | "inSync" | "remnant" | "consistentSnapshot" }
>;

export function isForComponent(message: PeerMessage): message is ComponentMessage {
  return componentTypeSet.has(message.type);
}

/** Whether the engine can handle the message without visiting every group. An idle cluster sends only such messages. */
export function isRoutine(message: PeerMessage): boolean {
  if (message.type !== "raft") return routineTypes.has(message.type);
  return message.message.type === "heartbeat" || message.message.type === "heartbeatReply";
}

const routineTypes: ReadonlySet<PeerMessage["type"]> = new Set([
  "cache",
  "leaseRequest",
  "leaseGrant",
  "rateRequest",
  "rateReply",
  "ledger",
  "validator",
  "disk",
  "health",
  "progress",
  "clock",
  "features",
  "places",
  "shardReport",
  "inSync",
  "stop",
]);

/** The group that a message concerns, or undefined for a node-level message. */
export function groupOf(message: PeerMessage): GroupId | undefined {
  if (message.type === "raft") return message.message.group;
  return "group" in message ? message.group : undefined;
}

// Codes on the wire: append only. Code 28 is retired.
const RAFT = 1;
const PROPOSALS = 2;
const REFUSED = 3;
const READ_REQUEST = 4;
const READ_REPLY = 5;
const TRANSFER_REQUEST = 6;
const TRANSFER_REFUSED = 7;
const DISK = 8;
const STATE_HASH = 9;
const FEATURES = 10;
const MEMBERSHIP_REQUEST = 11;
const MEMBERSHIP_REPLY = 12;
const CACHE = 24;
const LEASE_REQUEST = 25;
const LEASE_GRANT = 26;
const PLACES = 27;
const RATE_REQUEST = 29;
const RATE_REPLY = 30;
const CONSISTENT_SNAPSHOT = 32;
const HOLDINGS = 33;
const MEMORY_SHORT = 34;
const STOP = 35;
const POINT_REQUEST = 36;
const WRITE_PAUSE = 37;
const DISK_WITH_RESERVE = 38;
const LEDGER = 40;
const VALIDATOR = 41;
const PAST_LEDGER = 42;
const SNAPSHOT_LAG = 43;
const SUSPENSION = 44;
const PROGRESS = 47;
const CLOCK_REQUEST = 48;
const CLOCK_REPLY = 49;
const ADD_NODE = 0;
const REMOVE_REPLICA = 1;
const REMOVE_LOST = 2;
const ACCEPT_LOSS = 3;
const SET_REPLICAS = 4;

export function writePeerMessage(writer: ByteWriter, message: PeerMessage): void {
  switch (message.type) {
    case "raft":
      writer.u8(RAFT);
      return writeMessage(writer, message.message);
    case "proposals":
      writer.u8(PROPOSALS);
      writer.varint(message.group);
      return writeProposals(writer, message.proposals);
    case "refused":
      return writeRefusal(writer, message);
    case "readRequest":
      return writeHead(writer, READ_REQUEST, message);
    case "readReply":
      writeHead(writer, READ_REPLY, message);
      writer.varint(message.index);
      return;
    case "transferRequest":
      writeHead(writer, TRANSFER_REQUEST, message);
      writer.varint(message.to);
      return;
    case "transferRefused":
      writeHead(writer, TRANSFER_REFUSED, message);
      writer.u8(transferRefusals.indexOf(message.reason));
      return;
    case "membershipRequest":
    case "membershipReply":
      return writeMembershipMessage(writer, message);
    case "features":
      writer.u8(FEATURES);
      writer.varint(message.level);
      return;
    case "places":
      return writePlaces(writer, message.places);
    case "cache":
    case "leaseRequest":
    case "leaseGrant":
    case "rateRequest":
    case "rateReply":
      return writeCacheMessage(writer, message);
    case "disk":
    case "health":
    case "memoryShort":
    case "progress":
    case "clock":
      return writeHealthMessage(writer, message);
    case "ledger":
    case "pastLedger":
    case "validator":
      return writeLedgerMessage(writer, message);
    case "consistentSnapshot":
    case "holdings":
      return writeBackupMessage(writer, message);
    case "stop":
      writer.u8(STOP);
      return writeStopMessage(writer, message);
    case "pointRequest":
    case "writePause":
    case "snapshotLag":
    case "suspension":
      return writeReplayMessage(writer, message);
    case "stateHash":
      return writeStateHash(writer, message);
    default:
      writeShardMessage(writer, message);
  }
}

function writeHealthMessage(writer: ByteWriter, message: HealthMessage): void {
  switch (message.type) {
    case "disk":
      return writeDiskReport(writer, message);
    case "health":
      return writeHealthReport(writer, message);
    case "memoryShort":
      writer.u8(MEMORY_SHORT);
      return writer.string(message.holders);
    case "progress":
      writer.u8(PROGRESS);
      return writePositions(writer, message.positions);
    case "clock":
      writer.u8(message.wallMs === undefined ? CLOCK_REQUEST : CLOCK_REPLY);
      writer.varint(message.id);
      if (message.wallMs !== undefined) writer.varint(message.wallMs);
      return;
  }
}

function writeReplayMessage(writer: ByteWriter, message: ReplayMessage): void {
  const { group } = message;
  switch (message.type) {
    case "pointRequest":
      return writeHead(writer, POINT_REQUEST, { group, id: message.after });
    case "writePause":
      return writeHead(writer, WRITE_PAUSE, { group, id: message.pauseMs });
    case "snapshotLag":
      writeHead(writer, SNAPSHOT_LAG, { group, id: message.pauseMs });
      writer.u8(message.wantsSuspension ? 1 : 0);
      return;
    case "suspension":
      writer.u8(SUSPENSION);
      writer.varint(group);
      return;
  }
}

function writeMembershipMessage(
  writer: ByteWriter,
  message: Extract<PeerMessage, { readonly type: "membershipRequest" | "membershipReply" }>,
): void {
  writeHead(writer, message.type === "membershipRequest" ? MEMBERSHIP_REQUEST : MEMBERSHIP_REPLY, message);
  writer.varint(message.term);
  if (message.type === "membershipReply") return writeEnd(writer, message.end);
  writer.varint(message.triedFrom);
  writeChange(writer, message.change);
}

function writeDiskReport(writer: ByteWriter, { state, medianSyncUs, reserve }: DiskReport): void {
  writer.u8(reserve === undefined ? DISK : DISK_WITH_RESERVE);
  writer.u8(diskStates.indexOf(state));
  writer.varint(medianSyncUs);
  if (reserve !== undefined) writer.u8(reserveStates.indexOf(reserve));
}

function readDiskReport(reader: ByteReader, hasReserve: boolean): PeerMessage {
  const report = { type: "disk", state: readOneOf(reader, diskStates), medianSyncUs: reader.varint() } as const;
  return hasReserve ? { ...report, reserve: readOneOf(reader, reserveStates) } : report;
}

function writeStateHash(writer: ByteWriter, message: Extract<PeerMessage, { readonly type: "stateHash" }>): void {
  writer.u8(STATE_HASH);
  for (const value of [message.group, message.formula, message.index, message.hash]) writer.varint(value);
}

function writeLedgerMessage(writer: ByteWriter, message: LedgerMessage): void {
  writer.u8(message.type === "ledger" ? LEDGER : message.type === "validator" ? VALIDATOR : PAST_LEDGER);
  if (message.type === "validator") writer.u8(Number(message.signs));
  else writer.blob(message.payload);
}

function writeBackupMessage(writer: ByteWriter, message: BackupMessage): void {
  writer.u8(message.type === "consistentSnapshot" ? CONSISTENT_SNAPSHOT : HOLDINGS);
  if (message.type === "consistentSnapshot") writeConsistentSnapshotMessage(writer, message);
  else writer.blob(message.payload);
}

function writePlaces(writer: ByteWriter, places: readonly ReplicaAddress[]): void {
  writer.u8(PLACES);
  writer.varint(places.length);
  for (const { replica, address } of places) {
    writer.varint(replica);
    writeAddress(writer, address);
  }
}

function writeCacheMessage(writer: ByteWriter, message: CacheHostMessage | RateMessage): void {
  switch (message.type) {
    case "cache":
      writer.u8(CACHE);
      writeParcel(writer, message.parcel);
      return;
    case "leaseRequest":
      writer.u8(LEASE_REQUEST);
      writeLeaseRequest(writer, message.request);
      return;
    case "leaseGrant":
      writer.u8(LEASE_GRANT);
      writeLeaseGrant(writer, message.grant);
      return;
    case "rateRequest":
      writer.u8(RATE_REQUEST);
      return rateRequest.write(writer, message);
    case "rateReply":
      writer.u8(RATE_REPLY);
      return rateReply.write(writer, message);
    default:
      unreachable(message);
  }
}

function writeRefusal(writer: ByteWriter, message: Extract<PeerMessage, { readonly type: "refused" }>): void {
  writer.u8(REFUSED);
  writer.varint(message.group);
  writer.u8(proposalRefusals.indexOf(message.reason));
  writer.varint(message.ingress);
  writer.varint(message.attempts.length);
  for (const { sequence, attempt } of message.attempts) {
    writer.varint(sequence);
    writer.varint(attempt);
  }
}

function writeProposals(writer: ByteWriter, proposals: readonly Proposal[]): void {
  writer.varint(proposals.length);
  for (const proposal of proposals) {
    writer.varint(proposal.ingress);
    writer.varint(proposal.sequence);
    writer.varint(proposal.attempt);
    writer.u8(proposal.reserved ? 1 : 0);
    writer.blob(proposal.payload);
  }
}

/** Returns undefined if the frame is malformed. Payloads are views into `frame`. */
export function readPeerMessages(frame: Uint8Array): PeerMessage[] | undefined {
  const reader = new ByteReader(frame);
  const messages: PeerMessage[] = [];
  try {
    while (reader.remaining > 0) messages.push(readPeerMessage(reader));
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
  return messages;
}

function readPeerMessage(reader: ByteReader): PeerMessage {
  const type = reader.u8();
  switch (type) {
    case RAFT:
      return { type: "raft", message: readMessage(reader) };
    case PROPOSALS:
      return { type: "proposals", group: reader.varint(), proposals: readProposals(reader) };
    case REFUSED:
      return readRefused(reader);
    case READ_REQUEST:
      return { type: "readRequest", group: reader.varint(), id: reader.varint() };
    case READ_REPLY:
      return { type: "readReply", group: reader.varint(), id: reader.varint(), index: reader.varint() };
    case TRANSFER_REQUEST:
      return { type: "transferRequest", group: reader.varint(), id: reader.varint(), to: reader.varint() };
    case TRANSFER_REFUSED:
      return readTransferRefused(reader);
    case MEMBERSHIP_REQUEST: {
      const to = { group: reader.varint(), id: reader.varint(), term: reader.varint(), triedFrom: reader.varint() };
      return { type: "membershipRequest", ...to, change: readChange(reader) };
    }
    case MEMBERSHIP_REPLY:
      return readMembershipReply(reader);
    case LEDGER:
      return { type: "ledger", payload: reader.blob() };
    case PAST_LEDGER:
      return { type: "pastLedger", payload: reader.blob() };
    case VALIDATOR:
      return { type: "validator", signs: readFlag(reader) };
    case FEATURES:
      return { type: "features", level: reader.varint() };
    case PLACES:
      return { type: "places", places: readPlaces(reader) };
    case CONSISTENT_SNAPSHOT:
      return readConsistentSnapshotMessage(reader);
    case HOLDINGS:
      return { type: "holdings", payload: reader.blob() };
    case CACHE:
      return { type: "cache", parcel: readParcel(reader) };
    case LEASE_REQUEST:
      return { type: "leaseRequest", request: readLeaseRequest(reader) };
    case LEASE_GRANT:
      return { type: "leaseGrant", grant: readLeaseGrant(reader) };
    case RATE_REQUEST:
      return { type: "rateRequest", ...rateRequest.read(reader) };
    case RATE_REPLY:
      return { type: "rateReply", ...rateReply.read(reader) };
    case STOP:
      return readStopMessage(reader);
    case STATE_HASH:
      return readStateHash(reader);
    default: {
      const message =
        readHealthMessage(type, reader) ?? readReplayMessage(type, reader) ?? readShardMessage(type, reader);
      if (message === undefined) throw new DecodeError("unknown peer message type");
      return message;
    }
  }
}

function readHealthMessage(type: number, reader: ByteReader): PeerMessage | undefined {
  switch (type) {
    case DISK:
    case DISK_WITH_RESERVE:
      return readDiskReport(reader, type === DISK_WITH_RESERVE);
    case HEALTH:
      return readHealthReport(reader);
    case MEMORY_SHORT:
      return { type: "memoryShort", holders: reader.string() };
    case PROGRESS:
      return { type: "progress", positions: readPositions(reader) };
    case CLOCK_REQUEST:
      return { type: "clock", id: reader.varint() };
    case CLOCK_REPLY:
      return { type: "clock", id: reader.varint(), wallMs: reader.varint() };
    default:
      return undefined;
  }
}

function readReplayMessage(type: number, reader: ByteReader): ReplayMessage | undefined {
  switch (type) {
    case POINT_REQUEST:
      return { type: "pointRequest", group: reader.varint(), after: reader.varint() };
    case WRITE_PAUSE:
      return { type: "writePause", group: reader.varint(), pauseMs: reader.varint() };
    case SNAPSHOT_LAG:
      return {
        type: "snapshotLag",
        group: reader.varint(),
        pauseMs: reader.varint(),
        wantsSuspension: readFlag(reader),
      };
    case SUSPENSION:
      return { type: "suspension", group: reader.varint() };
    default:
      return undefined;
  }
}

function readMembershipReply(reader: ByteReader): PeerMessage {
  const to = { group: reader.varint(), id: reader.varint(), term: reader.varint() };
  const type = readOneOf(reader, membershipEnds);
  return { type: "membershipReply", ...to, end: { type, replica: reader.varint() } };
}

function readTransferRefused(reader: ByteReader): PeerMessage {
  const to = { group: reader.varint(), id: reader.varint() };
  return { type: "transferRefused", ...to, reason: readOneOf(reader, transferRefusals) };
}

function readStateHash(reader: ByteReader): PeerMessage {
  return {
    type: "stateHash",
    group: reader.varint(),
    formula: reader.varint(),
    index: reader.varint(),
    hash: reader.varint(),
  };
}

function readPlaces(reader: ByteReader): ReplicaAddress[] {
  return Array.from({ length: announced(reader, 3) }, () => ({
    replica: reader.varint(),
    address: readAddress(reader),
  }));
}

function readRefused(reader: ByteReader): PeerMessage {
  const group = reader.varint();
  const reason = readOneOf(reader, proposalRefusals);
  const ingress = reader.varint();
  const count = announced(reader, 2);
  const attempts: RefusedAttempt[] = [];
  for (let i = 0; i < count; i++) attempts.push({ sequence: reader.varint(), attempt: reader.varint() });
  return { type: "refused", group, reason, ingress, attempts };
}

/** Writes the header shared by requests and replies. */
function writeHead(
  writer: ByteWriter,
  type: number,
  { group, id }: { readonly group: GroupId; readonly id: number },
): void {
  writer.u8(type);
  writer.varint(group);
  writer.varint(id);
}

function writeChange(writer: ByteWriter, change: MembershipChange): void {
  switch (change.type) {
    case "add":
      writer.u8(ADD_NODE);
      writeNode(writer, change.node);
      return;
    case "remove":
      writer.u8(change.isLost === true ? REMOVE_LOST : REMOVE_REPLICA);
      writer.varint(change.replica);
      return;
    case "acceptLoss":
      writer.u8(ACCEPT_LOSS);
      writer.varint(change.group);
      writer.varint(change.generation);
      return;
    case "replicas":
      writer.u8(SET_REPLICAS);
      writer.varint(encodeReplicaCount(change.count));
      writer.u8(Number(change.isDefault));
      return;
    default:
      unreachable(change);
  }
}

function writeEnd(writer: ByteWriter, { type, replica }: MembershipResult): void {
  writer.u8(membershipEnds.indexOf(type));
  writer.varint(replica);
}

function readChange(reader: ByteReader): MembershipChange {
  const type = reader.u8();
  if (type === ADD_NODE) return { type: "add", node: readNode(reader) };
  if (type === REMOVE_REPLICA) return { type: "remove", replica: reader.varint() };
  if (type === REMOVE_LOST) return { type: "remove", replica: reader.varint(), isLost: true };
  if (type === ACCEPT_LOSS) return { type: "acceptLoss", group: reader.varint(), generation: reader.varint() };
  if (type === SET_REPLICAS)
    return { type: "replicas", count: decodeReplicaCount(reader.varint()), isDefault: readFlag(reader) };
  throw new DecodeError("unknown membership change");
}

function readProposals(reader: ByteReader): Proposal[] {
  const count = announced(reader, 5);
  const proposals: Proposal[] = [];
  for (let i = 0; i < count; i++) {
    const ingress = reader.varint();
    const sequence = reader.varint();
    const attempt = reader.varint();
    const reserved = readFlag(reader);
    proposals.push({ ingress, sequence, attempt, reserved, payload: reader.blob() });
  }
  return proposals;
}

function readOneOf<Value>(reader: ByteReader, values: readonly Value[]): Value {
  const value = values[reader.u8()];
  if (value === undefined) throw new DecodeError("unknown code");
  return value;
}

/** Reads a count of items of at least `size` bytes each, bounded so that a forged count cannot force an allocation. */
function announced(reader: ByteReader, size: number): number {
  const count = reader.varint();
  if (count > reader.remaining / size) throw new DecodeError("count exceeds the remaining bytes");
  return count;
}
