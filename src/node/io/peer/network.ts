import type { Logger } from "../../../core/kernel/logger.ts";
import type { Members } from "../../engine/consensus/members.ts";
import type { PeerEvents, PeerNetwork, Random } from "../../engine/ports.ts";
import { type HostPort, isSameAddress, isWildcard } from "../../../api/text/addresses.ts";
import { assert } from "../../../core/kernel/assert.ts";
import type { NodeFacts, ReplicaId } from "../../../core/raft/types.ts";
import { isNoRoom } from "../../../core/wal/errors.ts";
import { nodeLimits } from "../../limits.ts";
import { type ConnectionEvents, PeerConnection } from "./connection.ts";
import { checkGreeting, isRefusal, type Refusal, refuseClone } from "./handshake.ts";
import { type ListenerEvents, PeerListener } from "./listener.ts";
import {
  type Greeting,
  newPeerStatistics,
  type PeerBounds,
  peerBounds,
  type PeerContext,
  type PeerNetworkDependencies,
  type PeerIdentity,
  type PeerMember,
  type PeerStatistics,
  peerTimings,
  type PeerTimings,
  type PeerTls,
  type RefusalCode,
  type ResolveName,
} from "./options.ts";
import { hasHostName, systemResolve } from "./addresses.ts";
import { PeerNotices } from "./notices.ts";
import { RefusalLog } from "./refusals.ts";
import { codeOrMessage } from "./socket.ts";
import { PeerSources } from "./sources.ts";

/**
 * After this many keepalive intervals with a connected peer, this process considers itself the original, and not a
 * clone started from a copy of the data directory. It then keeps running if a peer refuses it as a clone (rule M5).
 */
const ORIGINAL_INTERVALS = 15;

export interface TcpPeerNetworkOptions {
  /** Returns this node's current identity. Called from {@link TcpPeerNetwork.start} onwards. */
  readonly self: () => PeerIdentity;
  /** Addresses by node id. They override the cluster configuration. */
  readonly addresses?: ReadonlyMap<string, HostPort>;
  readonly listen: HostPort;
  /** The TLS settings. If absent, no connection is encrypted. */
  readonly tls?: PeerTls | undefined;
  readonly deps: PeerNetworkDependencies;
  readonly random: Random;
  /** Defaults to the system resolver. */
  readonly resolve?: ResolveName;
  readonly logger: Logger;
  readonly timings?: Partial<PeerTimings> | undefined;
  readonly bounds?: Partial<PeerBounds> | undefined;
}

/**
 * The TCP transport between nodes, shared by all groups. Every node dials every other node. It sends on the connection
 * it dialed ({@link PeerConnection}) and receives on the one it accepted ({@link PeerListener}), so simultaneous dials
 * never conflict and each direction fails independently.
 *
 * An outgoing connection is dialing, handshaking, established, or backing off before the next dial. In the handshake
 * both sides check the protocol version, cluster, membership and incarnation, and persist the peer's incarnation before
 * any frame passes (rule M1). The engine keeps the set of peers current through {@link follow}. With TLS, both
 * sides first verify the certificate, whose node id must be the one that was dialed and the one in the greeting.
 *
 * Delivery is best effort. Frames on one connection arrive in order, but are dropped while the peer is disconnected or
 * its buffer is full. The protocols above retransmit.
 */
export class TcpPeerNetwork implements PeerNetwork {
  readonly statistics: PeerStatistics = newPeerStatistics();
  readonly notices = new PeerNotices();
  private readonly context: PeerContext;
  private readonly listener: PeerListener;
  private readonly members = new Map<ReplicaId, PeerMember>();
  private readonly connections = new Map<ReplicaId, PeerConnection>();
  private settledBelow: ReplicaId = 0;
  private events: PeerEvents | undefined;
  private address: HostPort | undefined;
  /** The last refusal from each peer, cleared when it connects. */
  private readonly refusedBy = new Map<string, RefusalCode>();
  private keepalive: ReturnType<typeof setInterval> | undefined;
  /** Whether all other voters have left; undefined until the log says so. */
  private isAlone: boolean | undefined;
  private hasNoRoom = false;
  /** The keepalive intervals in which a peer was connected. */
  private connectedIntervals = 0;
  /** The refusal that this node sends to every peer once it knows that it has lost data (rule M5). */
  private revertedNotice: Refusal | undefined;

  constructor(private readonly options: TcpPeerNetworkOptions) {
    const { self, listen, random, resolve = systemResolve, logger, tls } = options;
    const timings = { ...peerTimings, ...options.timings };
    const bounds = { ...peerBounds, ...options.bounds };
    const { statistics } = this;
    const [refusals, sources] = [new RefusalLog(logger, statistics), new PeerSources()];
    const processId = random.identity();
    const greetingFor = ({ nodeId, replica, admitted = "" }: PeerMember): Greeting => ({
      ...self(),
      targetNodeId: nodeId,
      processId,
      targetRecord: { incarnation: admitted, positions: options.deps.progressOf?.(replica) ?? [] },
    });
    this.context = {
      self,
      greetingFor,
      random,
      resolve,
      logger,
      timings,
      bounds,
      statistics,
      tls,
      refusals,
      sources,
      notices: this.notices,
    };
    this.listener = new PeerListener(this.context, listen);
  }

  follow({ replicas, onlyVoter, settledBelow }: Members): void {
    const { replica: self, nodeId } = this.options.self();
    // Persist whether this node is the only voter in the turn that appends the configuration entry. That entry commits,
    // and affects acknowledgements, only in a later turn.
    if (onlyVoter !== undefined) this.isAlone = onlyVoter === self;
    this.persistAlone();
    // Use the latest value, not the maximum. A joining node knows today's members, and then replays old configurations.
    // With the maximum, every node that joined since would appear removed and be told to stop.
    this.settledBelow = settledBelow;
    for (const [replica, node] of replicas) {
      // A replaced node's log may name its former replica. If the node dialed that replica, it would refuse itself as
      // removed, and stop.
      if (replica === self || node === undefined || node.nodeId === nodeId) continue;
      if (!this.isContradicted(replica, node)) this.add(replica, node);
    }
    for (const replica of this.members.keys()) {
      if (!replicas.has(replica) && !this.mayHaveJoined(replica)) this.remove(replica);
    }
  }

  /** Whether the replica may have joined after the newest configuration that this node knows. */
  private mayHaveJoined(replica: ReplicaId): boolean {
    return this.settledBelow > 0 && replica >= this.settledBelow;
  }

  /** Whether the admitted peer differs from the log's record of this replica, which may still be rolled back. */
  private isContradicted(replica: ReplicaId, { nodeId, incarnation }: NodeFacts): boolean {
    const known = this.members.get(replica);
    if (known?.admitted === undefined || !this.mayHaveJoined(replica)) return false;
    return known.nodeId !== nodeId || (incarnation !== 0 && known.admitted !== String(incarnation));
  }

  /**
   * Binds the address without contacting any peer.
   *
   * @returns the address with its actual port
   * @throws {StartError} if the address cannot be bound
   */
  listen(): HostPort {
    this.address ??= this.listener.listen();
    return this.address;
  }

  /**
   * Listens, unless {@link listen} was called before, and dials every peer.
   *
   * @throws {StartError}
   */
  start(events: PeerEvents): void {
    this.listen();
    this.events = events;
    this.listener.start(this.listenerEvents);
    for (const connection of this.connections.values()) connection.start();
    this.keepalive = setInterval(() => this.tick(), this.context.timings.keepaliveIntervalMs);
  }

  /** Closes all connections and emits no further events. Frames already in the kernel are still sent. */
  stop(): void {
    this.events = undefined;
    clearInterval(this.keepalive);
    for (const connection of this.connections.values()) connection.stop();
    this.listener.stop();
  }

  /** Tells the peers that this node has lost data, and admits none from now on (rule M5). */
  leaveAsReverted(sentence: string): void {
    this.revertedNotice = { code: "reverted_node", sentence };
    for (const connection of this.connections.values()) connection.refuse(this.revertedNotice);
  }

  isConnected(peer: ReplicaId): boolean {
    return this.connections.get(peer)?.connected ?? false;
  }

  /** The peer's queue store; undefined until the peer reports it. */
  queueStoreOf(peer: ReplicaId): string | undefined {
    return this.members.get(peer)?.queueStore;
  }

  *connectedPeers(): Generator<PeerMember> {
    for (const [replica, member] of this.members) if (this.isConnected(replica)) yield member;
  }

  send(peer: ReplicaId, frame: Uint8Array): boolean {
    assert(frame.length <= this.context.bounds.maxFrameBytes, "frame exceeds maxFrameBytes");
    if (this.options.deps.holdsFrames?.() === true) return false;
    return this.connections.get(peer)?.send(frame) ?? false;
  }

  reset(peer: ReplicaId): void {
    this.connections.get(peer)?.reset("it is silent, and must not get an old write later");
  }

  bufferedBytes(peer: ReplicaId): number {
    return this.connections.get(peer)?.bufferedBytes ?? 0;
  }

  private add(replica: ReplicaId, { nodeId, peerAddress, incarnation: number }: NodeFacts): void {
    const address = this.options.addresses?.get(nodeId) ?? peerAddress;
    const incarnation = number === 0 ? undefined : String(number);
    const known = this.members.get(replica);
    if (known !== undefined) {
      known.address = address;
      known.logged = peerAddress;
      known.incarnation = incarnation;
      const isOther = known.admitted !== undefined && incarnation !== undefined && incarnation !== known.admitted;
      if (known.nodeId === nodeId && !isOther) return;
      // The log gives this replica id to another node or incarnation. Either the entry that added the known peer was
      // truncated, or that peer was admitted before the log named the id's owner.
      this.remove(replica);
    }
    const member: PeerMember = { nodeId, replica, address, logged: peerAddress, incarnation };
    const persisted = this.options.deps.knownAddress?.(replica);
    // The stored IP address of a host name may belong to another machine by now, so it is dialed only as a guess.
    if (persisted !== undefined && hasHostName(address) && !hasHostName(persisted)) member.remembered = persisted;
    else member.told = persisted;
    const connection = new PeerConnection(this.context, member, this.connectionEvents);
    this.members.set(replica, member);
    this.connections.set(replica, connection);
    if (this.events !== undefined) connection.start();
  }

  /** Stops all events from the replica. If its removal is permanent, its next dial is refused with that reason. */
  private remove(replica: ReplicaId): void {
    this.members.delete(replica);
    this.notices.forget(replica);
    this.connections.get(replica)?.stop();
    this.connections.delete(replica);
    this.listener.drop(replica, "the node was removed");
  }

  private tick(): void {
    if (this.connections.values().some(({ connected }) => connected)) this.connectedIntervals++;
    for (const [replica, connection] of this.connections) connection.tick(this.listener.hasAccepted(replica));
    this.listener.tick();
    this.context.refusals.tick();
    this.context.sources.tick();
    this.persistAlone();
    this.persistAddresses();
  }

  /** Stores whether this node is the only voter. The next tick retries if the disk is full. */
  private persistAlone(): void {
    const { isAlone } = this;
    if (isAlone !== undefined) this.tryPersist(() => this.options.deps.rememberAlone(isAlone));
  }

  /** Runs a write of peer state. @returns false if the disk is full */
  private tryPersist(write: () => void): boolean {
    try {
      write();
      this.hasNoRoom = false;
      return true;
    } catch (error) {
      if (!(error instanceof Error) || !isNoRoom(error)) throw error;
      if (!this.hasNoRoom)
        this.options.logger.warn({ reason: codeOrMessage(error) }, "cannot persist peer state: disk is full");
      this.hasNoRoom = true;
      return false;
    }
  }

  /** Checks a greeting and makes its incarnation durable: no frame passes before that (rule M1). */
  private admit(
    greeting: Greeting,
    dialedNodeId: string | undefined,
    source: string,
  ): PeerMember | Refusal | undefined {
    const overridesLog = dialedNodeId === undefined && this.overridesLog(greeting);
    const refusal = this.check(greeting, dialedNodeId, overridesLog);
    if (refusal !== undefined) {
      this.context.refusals.noteSent(greeting.nodeId, refusal);
      return refusal;
    }
    if (!this.remember(greeting)) return undefined;
    if (overridesLog) this.add(greeting.replica, { ...nodeFactsOf(greeting), incarnation: 0 });
    const member = this.members.get(greeting.replica);
    assert(member !== undefined, "admitted peer is not a member");
    // Check for a clone only on incoming connections. A process that answers at the member's own address is trusted,
    // and replaces one that has only dialed this node.
    const isLive = dialedNodeId === undefined && this.liveIncarnation(member.replica) === greeting.incarnation;
    const verdict = this.connections.get(member.replica)?.processes.judge(greeting.processId, isLive);
    if (verdict === "undecided") return undefined;
    if (verdict === "clone") return this.refuseClone(member, source);
    // Check for lost data only after the check for clones. The log positions that a cloned peer remembers may be those
    // of a clone of this node, and so prove nothing about this node's log.
    const { targetRecord } = greeting;
    if (targetRecord.incarnation === this.options.self().incarnation)
      this.options.deps.checkProgress?.(targetRecord.positions);
    if (this.revertedNotice !== undefined) return this.revertedNotice;
    if (verdict === "successor" || (member.admitted !== undefined && member.admitted !== greeting.incarnation)) {
      const reason = "the peer has a new process or data directory";
      // Only the new incarnation will be persisted, so no frame may pass on a connection of the old one (rule M1).
      this.listener.drop(member.replica, reason);
      this.connections.get(member.replica)?.reset(reason);
    }
    if (verdict === "successor") this.notices.admitted(member.replica, source);
    member.admitted = greeting.incarnation;
    member.queueStore = greeting.queueStore;
    member.sqsKey = greeting.sqsKey;
    member.redisInstance = greeting.redisInstance;
    this.learnAddress(member, greeting.peerAddress);
    this.options.deps.onSqsKey?.(greeting.nodeId, greeting.sqsKey);
    this.options.deps.onSettingDigests?.(greeting.nodeId, greeting.settingDigests);
    if (greeting.queueStore !== undefined) this.options.deps.onQueueStore?.(greeting.nodeId, greeting.queueStore);
    return member;
  }

  private refuseClone(member: PeerMember, source: string): Refusal {
    const text = this.notices.cloned(member, source);
    this.context.refusals.note(member.nodeId, { reason: "cloned_node", text });
    return refuseClone(member.nodeId, member.source ?? member.address.host);
  }

  /**
   * Adopts the address that a peer advertises, instead of dialing its old one indefinitely. Otherwise a node that knows
   * only old addresses would stay cut off, and the next failure would leave the cluster without a leader.
   */
  private learnAddress(member: PeerMember, address: HostPort): void {
    if (address.port === 0 || isWildcard(address.host) || isSameAddress(member.advertised, address)) return;
    member.advertised = address;
    this.connections.get(member.replica)?.moved();
  }

  /** The IP address at which a peer with this host name is connected. DNS may still have an earlier one, or none. */
  linkedIp(host: string): string | undefined {
    return this.connections.values().find(({ connectedTo }) => connectedTo === host)?.connectedAt?.host;
  }

  /** Records an address reported by another peer. The replica's own advertised address takes precedence. */
  told(replica: ReplicaId, address: HostPort): void {
    const member = this.members.get(replica);
    if (member !== undefined && address.port > 0) member.told = address;
  }

  /**
   * Persists the peers' addresses for the next start. If a peer advertises an address other than the logged or
   * configured one, that address is stored. Otherwise, for a host name, the connected IP address is stored. During a
   * rolling restart, DNS is stale both for this node and for the peers that restarted just before it.
   */
  private persistAddresses(): void {
    const { deps } = this.options;
    for (const [replica, { advertised, address, logged }] of this.members) {
      if (advertised === undefined) continue;
      const isKnown = isSameAddress(advertised, address) && isSameAddress(advertised, logged);
      let persisted = isKnown ? undefined : advertised;
      if (isKnown && hasHostName(advertised)) {
        persisted = this.connections.get(replica)?.connectedAt;
        if (persisted === undefined) continue;
      }
      if (!this.tryPersist(() => deps.rememberAddress?.(replica, persisted))) return;
    }
  }

  /**
   * Whether to believe a peer's handshake, and not this node's log, about which node owns a replica id. A node learns
   * its replica id only after the assignment commits, whereas log records from `settledBelow` upwards are not known to
   * be committed.
   *
   * Two cases need this. If {A, B, C} becomes {C, D, E} while C is down, only nodes unknown to C have the log. And if
   * an entry that adds X as replica 4 reaches only B, another leader may add Y (or a wiped X) as replica 4. Should that
   * node lead, B would otherwise refuse the one node that can overwrite the entry.
   */
  private overridesLog({ replica, nodeId, incarnation }: Greeting): boolean {
    if (!this.mayHaveJoined(replica)) return false;
    const known = this.members.get(replica);
    if (known === undefined) return this.members.size < nodeLimits.maxKnownReplicas;
    return known.nodeId !== nodeId || (known.incarnation !== undefined && known.incarnation !== incarnation);
  }

  private check(greeting: Greeting, dialedNodeId: string | undefined, overridesLog: boolean): Refusal | undefined {
    const { self, deps } = this.options;
    const { members, settledBelow } = this;
    return checkGreeting(greeting, {
      self: self(),
      members,
      settledBelow,
      dialedNodeId,
      overridesLog,
      knownIncarnation: (replica) => deps.knownIncarnation(replica),
      liveIncarnation: (replica) => this.liveIncarnation(replica),
    });
  }

  private onRefused(member: PeerMember, { code, sentence }: Refusal): void {
    const { nodeId } = member;
    if (this.refusedBy.get(nodeId) === code || this.events === undefined) return;
    this.refusedBy.set(nodeId, code);
    if (code === "reverted_node") {
      this.notices.reverted(member, sentence);
      this.options.logger.error({ peer: nodeId, code }, sentence);
      return;
    }
    this.options.logger.warn({ peer: nodeId, code }, `a peer refused this node: ${sentence}`);
    // This process has been connected for long enough to be the original. The refusing peer is either a clone itself,
    // or has met a clone of this node first.
    if (code === "cloned_node" && this.connectedIntervals >= ORIGINAL_INTERVALS) return;
    this.options.deps.onRefused(nodeId, code, sentence);
  }

  private remember(greeting: Greeting): boolean {
    const { deps, logger } = this.options;
    if (deps.knownIncarnation(greeting.replica) === greeting.incarnation) return true;
    try {
      return this.tryPersist(() => deps.rememberIncarnation(greeting.replica, greeting.incarnation));
    } catch (error) {
      logger.error({ peer: greeting.nodeId, reason: codeOrMessage(error) }, "cannot persist a peer's incarnation");
      return false;
    }
  }

  private liveIncarnation(replica: ReplicaId): string | undefined {
    return this.listener.liveIncarnation(replica) ?? this.connections.get(replica)?.liveIncarnation;
  }

  private readonly connectionEvents: ConnectionEvents = {
    admit: (member, greeting, source) => {
      const admission = this.admit(greeting, member.nodeId, source);
      return admission === undefined || isRefusal(admission) ? admission : true;
    },
    onRefused: (member, refusal) => this.onRefused(member, refusal),
    onConnected: (member, greeting) => {
      this.refusedBy.delete(member.nodeId);
      this.notices.connected(member.replica);
      this.events?.onConnected(member.replica, nodeFactsOf(greeting));
    },
    onDisconnected: (member) => this.events?.onDisconnected(member.replica),
  };

  private readonly listenerEvents: ListenerEvents = {
    admit: (greeting, source) => this.admit(greeting, undefined, source),
    onAccepted: (member, source) => this.connections.get(member.replica)?.nudge(source),
    onFrame: (member, frame) => this.events?.onFrame(member.replica, frame) ?? false,
    onRefused: (member, refusal) => this.onRefused(member, refusal),
  };
}

export function nodeFactsOf({ nodeId, incarnation, peerAddress, clientAddress }: PeerIdentity): NodeFacts {
  return { nodeId, incarnation: incarnationNumber(incarnation), peerAddress, clientAddress };
}

/** Returns 0 for a malformed incarnation. */
function incarnationNumber(text: string): number {
  const value = Number(text);
  return Number.isSafeInteger(value) && value > 0 ? value : 0;
}
