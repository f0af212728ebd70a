import type { X509Certificate } from "node:crypto";
import type { HostPort } from "../../../api/text/addresses.ts";
import type { Logger } from "../../../core/kernel/logger.ts";
import type { LogPosition } from "../../engine/applied-positions.ts";
import type { Random } from "../../engine/ports.ts";
import { limits } from "../../../core/kernel/limits.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { nodeLimits } from "../../limits.ts";
import type { PeerNotices } from "./notices.ts";
import type { RefusalLog } from "./refusals.ts";
import type { PeerSources } from "./sources.ts";

/** Resolves a host name to addresses in order of preference. Rejects if there are none. */
export type ResolveName = (host: string) => Promise<readonly string[]>;

/**
 * Each code says what is wrong with the node that receives it. The exception is `reverted_node`, which describes the
 * sender.
 */
export const REFUSAL_CODES = [
  "wrong_cluster",
  "newer_protocol",
  "unknown_protocol",
  "wrong_target",
  "duplicate_node",
  "unknown_node",
  "wiped_node",
  "removed_node",
  "cloned_node",
  "reverted_node",
] as const;

export type RefusalCode = (typeof REFUSAL_CODES)[number];

/** The labels of the refusal metric. Only {@link REFUSAL_CODES} are sent to the peer. */
export const REFUSAL_REASONS = [
  ...REFUSAL_CODES,
  "plain",
  "tls_off",
  "tls_failed",
  "no_certificate",
  "self_signed",
  "foreign_ca",
  "expired",
  "not_yet_valid",
  "bad_certificate",
  "wrong_certificate",
  "bad_hello",
  "timeout",
  "overloaded",
] as const;

export type RefusalReason = (typeof REFUSAL_REASONS)[number];

export interface PeerCredentials {
  readonly pem: { readonly key: string; readonly cert: string; readonly ca: string };
  /** The certificates of `pem.ca`. */
  readonly authorities: readonly X509Certificate[];
}

export interface PeerTls {
  /**
   * The stage of a rolling switch to TLS (`--peer-tls`). All stages accept incoming TLS. `accept` dials without TLS,
   * `dial` dials with it, and `require` also refuses incoming connections without it.
   */
  readonly step: "accept" | "dial" | "require";
  /** Returns the same object until the credentials change. */
  credentials(): PeerCredentials;
}

/** The identity and addresses that a node announces to its peers. */
export interface PeerIdentity {
  readonly clusterId: string;
  readonly nodeId: string;
  readonly replica: ReplicaId;
  /** Random identity of the data directory (rule M1). */
  readonly incarnation: string;
  /** The address advertised to peers. */
  readonly peerAddress: HostPort;
  /** The address advertised to clients. */
  readonly clientAddress: HostPort | undefined;
  /** Describes the queue store; peers compare this text with their own. Defaults to the embedded store. */
  readonly queueStore?: string;
  /** The fingerprint of the node's SQS key, if it has one. */
  readonly sqsKey?: string | undefined;
  /** Digests of further settings that must match on all nodes. */
  readonly settingDigests?: string | undefined;
  /**
   * Identifies the Redis server that the node uses, once it has reached one. It can change, so each ping repeats it.
   * Release 0.7.0 neither sends nor reads it.
   */
  readonly redisInstance?: string | undefined;
}

/** What a node remembers of a peer's logs (rule M5). */
export interface ProgressRecord {
  /** The peer's incarnation when it made the report. */
  readonly incarnation: string;
  readonly positions: readonly LogPosition[];
}

/** The body of a hello or welcome frame: the sender's identity and the node it expects to have reached. */
export interface Greeting extends PeerIdentity {
  readonly targetNodeId: string;
  /** Random for each start. */
  readonly processId: number;
  /** The receiver's log positions as the sender last knew them (rule M5). */
  readonly targetRecord: ProgressRecord;
}

/** Another node of the cluster. Its addresses are read at every dial, and change when the node moves. */
export interface PeerMember {
  readonly nodeId: string;
  readonly replica: ReplicaId;
  /** The address configured at this node's startup, or else the logged one. */
  address: HostPort;
  /** The address recorded in the log. */
  logged?: HostPort;
  /** The address that the peer advertises. Never the source of its connections, which may be a gateway. */
  advertised?: HostPort | undefined;
  /** The advertised address as relayed by other peers. */
  told?: HostPort | undefined;
  /**
   * The IP address at which this node's previous process reached a peer that has a host name. Cleared once the peer is
   * reached.
   */
  remembered?: HostPort | undefined;
  /** The IP address that the peer's latest admitted connection came from. */
  source?: string | undefined;
  /** The incarnation recorded in the log, if any. */
  incarnation?: string | undefined;
  /** The incarnation of the most recently admitted process. The fields below also come from that process. */
  admitted?: string | undefined;
  queueStore?: string | undefined;
  sqsKey?: string | undefined;
  redisInstance?: string | undefined;
}

/** The network's interface to the node that hosts it. */
export interface PeerNetworkDependencies {
  /** The incarnation under which the replica is known; undefined before the first contact. */
  knownIncarnation(replica: ReplicaId): string | undefined;
  /**
   * Stores the replica's incarnation durably, before any frame is exchanged with it (rule M1). Throws on failure, which
   * closes the connection.
   */
  rememberIncarnation(replica: ReplicaId, incarnation: string): void;
  /** The address last passed to {@link rememberAddress}, if any. */
  knownAddress?(replica: ReplicaId): HostPort | undefined;
  /**
   * Persists a peer's address for the next start, best effort. `address` is undefined if the log has it, and may be the
   * IP address that the peer's host name resolved to. Called often.
   */
  rememberAddress?(replica: ReplicaId, address: HostPort | undefined): void;
  /** Records whether this node holds the only copy of new entries. Durable on return; throws on failure. */
  rememberAlone(alone: boolean): void;
  /**
   * A peer refused this node. Called once per change of reason; `sentence` is addressed to this node's operator. The
   * process must stop after `wiped_node`, `removed_node`, `duplicate_node` and `cloned_node`.
   */
  onRefused(nodeId: string, code: RefusalCode, sentence: string): void;
  /** The log positions that the peer has last reported (rule M5). */
  progressOf?(replica: ReplicaId): readonly LogPosition[];
  /**
   * Receives this node's log positions as a peer last knew them. If they prove that this node has lost entries, the
   * implementation must call `leaveAsReverted` before it returns.
   */
  checkProgress?(positions: readonly LogPosition[]): void;
  /** While this returns true, handshakes go on but no frame is sent. */
  holdsFrames?(): boolean;
  /** Reports the queue store of an admitted peer. */
  onQueueStore?(nodeId: string, queueStore: string): void;
  /** Reports the fingerprint of an admitted peer's SQS key. */
  onSqsKey?(nodeId: string, fingerprint: string | undefined): void;
  /** Reports the digests of an admitted peer's settings. */
  onSettingDigests?(nodeId: string, digests: string | undefined): void;
}

export interface PeerTimings {
  readonly dialTimeoutMs: number;
  /** Replaces `dialTimeoutMs` for the first dial of a round if the peer was seen at another address. */
  readonly doubtedDialTimeoutMs: number;
  readonly resolveTimeoutMs: number;
  readonly handshakeTimeoutMs: number;
  /**
   * The first delay before a redial. It doubles up to `backoffMaxMs`. Each actual delay is random, between half of that
   * value and all of it.
   */
  readonly backoffMinMs: number;
  readonly backoffMaxMs: number;
  readonly keepaliveIntervalMs: number;
  /** An outgoing connection with this many unanswered keepalives is dead. */
  readonly unansweredKeepalives: number;
  /** An incoming connection that was silent for this many keepalive intervals is dead. */
  readonly silentKeepalives: number;
}

export const peerTimings: PeerTimings = {
  dialTimeoutMs: 2_000,
  doubtedDialTimeoutMs: 250,
  resolveTimeoutMs: 1_000,
  handshakeTimeoutMs: 2_000,
  backoffMinMs: 20,
  backoffMaxMs: 1_000,
  keepaliveIntervalMs: 1_000,
  unansweredKeepalives: 5,
  silentKeepalives: 15,
};

export interface PeerBounds {
  readonly maxFrameBytes: number;
  readonly maxPeerBufferBytes: number;
  readonly maxHandshakeBytes: number;
  readonly maxPendingHandshakes: number;
}

export const peerBounds: PeerBounds = { ...limits, ...nodeLimits };

/** Counters exported as metrics. */
export interface PeerStatistics {
  framesSent: number;
  framesReceived: number;
  /** Frames dropped because the peer was disconnected or its buffer was full. */
  framesDropped: number;
  bytesSent: number;
  bytesReceived: number;
  /** Outgoing connections established after the first one to each peer. */
  reconnects: number;
  /** Connections closed because of an invalid frame. */
  badFrames: number;
  /** Handshakes that this node refused, on either side. */
  refusals: number;
  readonly refusalsByReason: Partial<Record<RefusalReason, number>>;
}

export function newPeerStatistics(): PeerStatistics {
  return {
    framesSent: 0,
    framesReceived: 0,
    framesDropped: 0,
    bytesSent: 0,
    bytesReceived: 0,
    reconnects: 0,
    badFrames: 0,
    refusals: 0,
    refusalsByReason: {},
  };
}

/** State shared by all parts of the transport. */
export interface PeerContext {
  /** Returns this node's current identity. */
  readonly self: () => PeerIdentity;
  readonly greetingFor: (member: PeerMember) => Greeting;
  readonly random: Random;
  readonly resolve: ResolveName;
  readonly logger: Logger;
  readonly timings: PeerTimings;
  readonly bounds: PeerBounds;
  readonly statistics: PeerStatistics;
  readonly tls: PeerTls | undefined;
  readonly refusals: RefusalLog;
  readonly notices: Pick<PeerNotices, "outdated">;
  readonly sources: PeerSources;
}
