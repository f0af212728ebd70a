import type { HostPort } from "../../../api/text/addresses.ts";
import { ByteReader, ByteWriter, unlessMalformed } from "../../../core/kernel/bytes.ts";
import { WAYS_FORWARD } from "../../../core/kernel/feature-level.ts";
import { readAddress } from "../../../core/raft/configuration.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { readPositions, writePositions } from "../../engine/applied-positions.ts";
import { type Greeting, type PeerIdentity, type PeerMember, REFUSAL_CODES, type RefusalCode } from "./options.ts";

/**
 * Increment this for any change that another version would misread. Additions are gated by feature level and need no
 * new version. The handshake's magic and version fields never move.
 */
export const PEER_PROTOCOL_VERSION = 2;

/** "MFKP". */
const MAGIC = 0x504b464d;
/** The queue store name for queues kept in the cluster's own log. */
export const EMBEDDED = "embedded";
const MAX_SENTENCE_CHARACTERS = 300;
const MAX_NAME_CHARACTERS = 80;

/** Why a handshake failed. The sentence is addressed to the operator of the node that was refused. */
export interface Refusal {
  readonly code: RefusalCode;
  readonly sentence: string;
}

export function encodeGreeting(greeting: Greeting): Uint8Array {
  const writer = new ByteWriter();
  writer.u32(MAGIC);
  writer.u32(PEER_PROTOCOL_VERSION);
  writer.string(greeting.clusterId);
  writer.string(greeting.nodeId);
  writer.varint(greeting.replica);
  writer.string(greeting.incarnation);
  writer.string(greeting.targetNodeId);
  for (const address of [greeting.peerAddress, greeting.clientAddress]) {
    writer.string(address?.host ?? "");
    writer.varint(address?.port ?? 0);
  }
  writer.string(greeting.queueStore ?? EMBEDDED);
  writer.string(greeting.sqsKey ?? "");
  writer.string(greeting.settingDigests ?? "");
  writer.varint(greeting.processId);
  writer.string(greeting.targetRecord.incarnation);
  writePositions(writer, greeting.targetRecord.positions);
  // Tells 0.7.0 that this node reads payload frames with a CRC-32.
  writer.u8(1);
  writer.string(greeting.redisInstance ?? "");
  return writer.copy();
}

/** @returns undefined for malformed bytes, or a refusal for another protocol version or too early a release */
export function decodeGreeting(body: Uint8Array, self: PeerIdentity): Greeting | Refusal | undefined {
  return unlessMalformed(() => {
    const reader = new ByteReader(body);
    if (reader.u32() !== MAGIC) return undefined;
    const version = reader.u32();
    if (version !== PEER_PROTOCOL_VERSION) return refuseVersion(version, self);
    const clusterId = reader.string();
    const nodeId = reader.string();
    const replica = reader.varint();
    const incarnation = reader.string();
    const targetNodeId = reader.string();
    const peerAddress = readOptionalAddress(reader);
    const clientAddress = readOptionalAddress(reader);
    if (peerAddress === undefined) return undefined;
    // Each release has appended fields, so an earlier one's greeting ends before the process id.
    const [store, key, digests] = Array.from({ length: 3 }, () => (reader.remaining > 0 ? reader.string() : ""));
    if (reader.remaining === 0) return refuseEarlierRelease(printable(nodeId, MAX_NAME_CHARACTERS));
    const settings = {
      queueStore: printable(store ?? "", MAX_SENTENCE_CHARACTERS),
      sqsKey: printable(key ?? "", MAX_NAME_CHARACTERS) || undefined,
      settingDigests: digests || undefined,
      ...readHistory(reader),
    };
    // Skip the flag for CRC-32, which is always set.
    reader.u8();
    const redisInstance = reader.remaining > 0 && printable(reader.string(), MAX_NAME_CHARACTERS);
    // Ignore trailing bytes, so later versions can add fields.
    return {
      clusterId,
      nodeId,
      replica,
      incarnation,
      targetNodeId,
      peerAddress,
      clientAddress,
      ...settings,
      ...(redisInstance && { redisInstance }),
    };
  });
}

function readHistory(reader: ByteReader): Pick<Greeting, "processId" | "targetRecord"> {
  const processId = reader.varint();
  return { processId, targetRecord: { incarnation: reader.string(), positions: readPositions(reader) } };
}

function readOptionalAddress(reader: ByteReader): HostPort | undefined {
  const address = readAddress(reader);
  return address.host === "" ? undefined : address;
}

/** The body of a ping. */
export function encodePing({ redisInstance = "" }: PeerIdentity): Uint8Array {
  return Buffer.from(redisInstance);
}

/** @returns the sender's `redisInstance` */
export function decodePing(body: Uint8Array): string | undefined {
  return Buffer.from(body.subarray(0, MAX_NAME_CHARACTERS)).toString() || undefined;
}

export function isRefusal(outcome: object): outcome is Refusal {
  return "code" in outcome;
}

export function encodeRefusal(refusal: Refusal): Uint8Array {
  const writer = new ByteWriter();
  writer.u32(MAGIC);
  writer.u32(PEER_PROTOCOL_VERSION);
  writer.string(refusal.code);
  writer.string(refusal.sentence);
  return writer.copy();
}

/** Decodes a refusal from any version; its layout never changes. Unknown codes map to `unknown_protocol`. */
export function decodeRefusal(body: Uint8Array): Refusal | undefined {
  return unlessMalformed(() => {
    const reader = new ByteReader(body);
    if (reader.u32() !== MAGIC) return undefined;
    reader.u32();
    const given = reader.string();
    const code = REFUSAL_CODES.find((known) => known === given) ?? "unknown_protocol";
    return { code, sentence: printable(reader.string(), MAX_SENTENCE_CHARACTERS) };
  });
}

/** The local state that a greeting is checked against. Both ends of a connection check. */
export interface Expectation {
  readonly self: PeerIdentity;
  /** The other members. */
  readonly members: ReadonlyMap<ReplicaId, PeerMember>;
  /** A non-member with a replica id below this has been removed permanently. */
  readonly settledBelow: ReplicaId;
  /** The node that was dialed; undefined for an accepted connection. */
  readonly dialedNodeId: string | undefined;
  /** Whether the greeting overrides the replica's entry in `members`, which may still be rolled back. */
  readonly overridesLog: boolean;
  /** The peer's persisted incarnation. */
  knownIncarnation(replica: ReplicaId): string | undefined;
  /** The incarnation on a currently responsive connection to the peer. */
  liveIncarnation(replica: ReplicaId): string | undefined;
}

/** @returns the first reason why the greeting is not acceptable, or undefined when it is */
export function checkGreeting(greeting: Greeting, expectation: Expectation): Refusal | undefined {
  const { self, dialedNodeId } = expectation;
  const nodeId = printable(greeting.nodeId, MAX_NAME_CHARACTERS);
  if (greeting.clusterId !== self.clusterId) {
    return refuse(
      "wrong_cluster",
      `this node is not in the same cluster as ${self.nodeId}: check --cluster and --peers`,
    );
  }
  // A node that lists its own address under another id dials itself. That is a wrong target, not a duplicate.
  if (greeting.nodeId === self.nodeId && greeting.incarnation !== self.incarnation) return refuseDuplicate(nodeId);
  if (greeting.targetNodeId !== self.nodeId) {
    const target = printable(greeting.targetNodeId, MAX_NAME_CHARACTERS);
    return refuse("wrong_target", `the peer address of ${target} leads to ${self.nodeId}: check --peers`);
  }
  if (dialedNodeId !== undefined && greeting.nodeId !== dialedNodeId) {
    return refuse("wrong_target", `the peer address of ${dialedNodeId} leads to ${nodeId}: check --peers`);
  }
  if (expectation.overridesLog) return checkIncarnation(greeting, nodeId, undefined, expectation);
  const member = expectation.members.get(greeting.replica);
  if (member === undefined && greeting.replica < expectation.settledBelow) return refuseRemoved();
  if (member?.nodeId !== greeting.nodeId) {
    return refuse(
      "unknown_node",
      `${self.nodeId} does not know ${nodeId} as a member with replica id ${greeting.replica}`,
    );
  }
  return checkIncarnation(greeting, nodeId, member.incarnation, expectation);
}

/** Replica ids are never reused, so a removed node must rejoin as a new replica. */
function refuseRemoved(): Refusal {
  const remedy = "to rejoin, start it with an empty --data and --join URL";
  return refuse("removed_node", `this node was removed from the cluster: ${remedy}`);
}

/** @param written the peer's incarnation as the log records it; undefined if unknown or not authoritative */
function checkIncarnation(
  greeting: Greeting,
  nodeId: string,
  written: string | undefined,
  expectation: Expectation,
): Refusal | undefined {
  const live = expectation.liveIncarnation(greeting.replica);
  if (live !== undefined && live !== greeting.incarnation) return refuseDuplicate(nodeId);
  // Check the incarnation in the log too, not only the one stored at the first contact. Otherwise nodes that never met
  // a wiped node would let it vote, and could elect a leader that lacks committed entries.
  const known = [written, expectation.knownIncarnation(greeting.replica)];
  if (known.every((incarnation) => incarnation === undefined || incarnation === greeting.incarnation)) return undefined;
  // Rule M1: a wiped node may have forgotten its votes and the entries that it acknowledged.
  const remedy = `run \`mufakat cluster replace ${nodeId}\` and start it with an empty --data and --join URL`;
  return refuse("wiped_node", `this node was wiped: ${remedy}`);
}

function refuseDuplicate(nodeId: string): Refusal {
  return refuse("duplicate_node", `another process runs as ${nodeId}: give each node a unique id`);
}

/** @param runsAt the IP address of the process that was admitted */
export function refuseClone(nodeId: string, runsAt: string): Refusal {
  const remedy =
    "keep the clone stopped, and start only the original. A new node needs its own --id and an empty --data";
  return refuse("cloned_node", `${nodeId} already runs at ${runsAt}, on a copy of the same data directory: ${remedy}`);
}

function refuseEarlierRelease(nodeId: string): Refusal {
  return refuse(
    "unknown_protocol",
    `${nodeId} runs too early a release. Upgrade it if the other nodes serve. Otherwise: ${WAYS_FORWARD}`,
  );
}

function refuseVersion(version: number, self: PeerIdentity): Refusal {
  const versions = `this node speaks peer protocol ${version}, ${self.nodeId} speaks ${PEER_PROTOCOL_VERSION}`;
  return version > PEER_PROTOCOL_VERSION
    ? refuse("newer_protocol", `${versions}: upgrade ${self.nodeId}`)
    : refuse("unknown_protocol", `${versions}: upgrade this node`);
}

function refuse(code: RefusalCode, sentence: string): Refusal {
  return { code, sentence };
}

/** Text from a peer reaches the operator's terminal, so limit its length and replace control characters. */
function printable(text: string, maxCharacters: number): string {
  return text.slice(0, maxCharacters).replace(/[\p{C}\p{Zl}\p{Zp}]/gu, "?");
}
