import { formatHostPort, type HostPort, isSameAddress } from "../../../api/text/addresses.ts";
import { FRAME_OVERHEAD_BYTES, frameTypes } from "./frames.ts";
import { encodeRefusal, type Refusal } from "./handshake.ts";
import { PeerProcesses } from "./clones.ts";
import { type LinkEvents, OutgoingLink } from "./link.ts";
import type { Greeting, PeerContext, PeerMember } from "./options.ts";
import { type PeerEndpoint, PeerResolver, candidateAddresses, withGuesses } from "./addresses.ts";
import type { PeerFault } from "./refusals.ts";

/** Consecutive failures after which an unreachable peer is logged as a warning. */
const FAILURES_BEFORE_WARNING = 5;
/**
 * A failure is also logged as a warning after this many keepalive intervals without a link. Dials that time out would
 * take too long to reach `FAILURES_BEFORE_WARNING`.
 */
const DOWN_INTERVALS_BEFORE_WARNING = 3;
/**
 * A warning is logged if this node can reach a peer, but the peer has not connected back for this many keepalive
 * intervals.
 */
const ONE_WAY_INTERVALS_BEFORE_WARNING = 5;

export interface ConnectionEvents {
  admit(member: PeerMember, greeting: Greeting, source: string): true | Refusal | undefined;
  onRefused(member: PeerMember, refusal: Refusal): void;
  onConnected(member: PeerMember, greeting: Greeting): void;
  onDisconnected(member: PeerMember): void;
}

/** If the peer is known to be up, a dial pending for this long is abandoned: its address is probably stale. */
const SILENT_DIAL_MS = 250;

/**
 * Maintains one outgoing connection to a peer. Each round dials the peer's candidate addresses in order. Rounds are
 * separated by exponential backoff with jitter.
 */
export class PeerConnection {
  readonly processes = new PeerProcesses();
  private link: OutgoingLink | undefined;
  private readonly resolver: PeerResolver;
  /** Identifies the present round of dials, so that late DNS results of an earlier round can be ignored. */
  private round = 0;
  /** Endpoints not yet tried in this round. */
  private left: PeerEndpoint[] = [];
  private dialed: PeerEndpoint | undefined;
  private dialedAtMs = 0;
  /** The address of the last successful connection. */
  private reachedAt: HostPort | undefined;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private stopped = false;
  /** Attempts since the last established link. */
  private failures = 0;
  /**
   * Consecutive links that lasted less than one keepalive interval. They add backoff to prevent a tight redial loop.
   */
  private shortLivedLinks = 0;
  private survivedInterval = false;
  private everConnected = false;
  private dropping = false;
  private downIntervals = 0;
  private oneWayIntervals = 0;
  private hasWarned = false;

  constructor(
    private readonly context: PeerContext,
    readonly member: PeerMember,
    private readonly events: ConnectionEvents,
  ) {
    this.resolver = new PeerResolver(context.resolve, context.timings.resolveTimeoutMs);
  }

  start(): void {
    this.dial();
  }

  stop(): void {
    this.stopped = true;
    this.round++;
    clearTimeout(this.timer);
    this.link?.close();
    this.link = undefined;
  }

  get connected(): boolean {
    return this.link?.established ?? false;
  }

  /** The IP address and port of the established link. */
  get connectedAt(): HostPort | undefined {
    return this.connected && this.dialed !== undefined ? { host: this.dialed.host, port: this.dialed.port } : undefined;
  }

  /** The host name or address by which the established link was found. */
  get connectedTo(): string | undefined {
    return this.connected ? this.dialed?.candidate.host : undefined;
  }

  get bufferedBytes(): number {
    return this.link?.bufferedBytes ?? 0;
  }

  /** The peer's incarnation, if this connection is responsive. */
  get liveIncarnation(): string | undefined {
    return this.link?.responsive === true ? this.link.incarnation : undefined;
  }

  /** @returns false when the frame was dropped */
  send(frame: Uint8Array): boolean {
    const sent = this.link?.established === true && this.link.send(frameTypes.payload, frame);
    const { statistics } = this.context;
    if (sent) {
      statistics.framesSent++;
      statistics.bytesSent += FRAME_OVERHEAD_BYTES + frame.length;
      if (this.bufferedBytes === 0) this.dropping = false;
    } else {
      statistics.framesDropped++;
      this.noteDrop();
    }
    return sent;
  }

  /** Refuses a peer that was admitted before. */
  refuse(refusal: Refusal): void {
    if (this.connected) this.link?.send(frameTypes.refusal, encodeRefusal(refusal));
  }

  reset(reason: string): void {
    if (this.connected) this.link?.end(reason);
  }

  /** Skips the backoff. Called when the peer has dialed this node from the IP address `source`, and is therefore up. */
  nudge(source: string): void {
    const previous = this.member.source;
    this.member.source = source;
    const hasMoved = source !== previous && source !== this.dialed?.host;
    // If the peer's machine has vanished, the link to its old address still looks open, so end it. Do that only if the
    // peer used to connect from the dialed address. Behind a NAT gateway, the source can change while the link works.
    if (hasMoved && this.connected && previous === this.dialed?.host) this.link?.end("the peer has a new IP address");
    if (this.stopped) return;
    const isOverdue = performance.now() - this.dialedAtMs >= SILENT_DIAL_MS;
    const isSilent = this.link?.isOpen === false && (hasMoved || isOverdue);
    if (this.timer === undefined && !isSilent) return;
    clearTimeout(this.timer);
    this.link?.close();
    this.link = undefined;
    this.dial();
  }

  /** Called when the peer advertises a new address, which is then tried first. */
  moved(): void {
    this.reachedAt = undefined;
  }

  /** Called every keepalive interval. */
  tick(hasIncoming: boolean): void {
    this.processes.tick();
    if (!this.connected) this.downIntervals++;
    this.oneWayIntervals = this.link?.responsive === true && !hasIncoming ? this.oneWayIntervals + 1 : 0;
    if (this.oneWayIntervals === ONE_WAY_INTERVALS_BEFORE_WARNING) {
      const remedy = `check that it can resolve and reach ${formatHostPort(this.context.self().peerAddress)}`;
      this.context.logger.warn({ peer: this.member.nodeId, remedy }, "peer does not connect back");
    }
    if (this.connected) {
      this.survivedInterval = true;
      this.shortLivedLinks = 0;
    }
    this.link?.tick();
  }

  private dial(): void {
    this.timer = undefined;
    this.survivedInterval = false;
    const round = ++this.round;
    const begin = (endpoints: readonly PeerEndpoint[]): void => {
      if (round !== this.round) return;
      this.left = withGuesses(this.member, endpoints);
      this.dialNext();
    };
    const candidates = candidateAddresses(this.member);
    const first = candidates.filter((candidate) => isSameAddress(candidate, this.reachedAt));
    const endpoints = this.resolver.endpoints([...new Set([...first, ...candidates])]);
    if (endpoints instanceof Promise) void endpoints.then(begin);
    else begin(endpoints);
  }

  private dialNext(): void {
    const endpoint = this.left.shift();
    this.dialed = endpoint;
    if (endpoint === undefined) {
      this.failed("host name did not resolve");
      return;
    }
    const events: LinkEvents = {
      admit: (greeting) => this.events.admit(this.member, greeting, endpoint.host),
      onEstablished: (_link, greeting) => this.onEstablished(greeting),
      onRefused: (refusal) => this.onRefused(refusal),
      onUntrusted: (fault) => this.onUntrusted(fault),
      onEnd: (link, reason) => this.onEnd(link, reason),
    };
    this.dialedAtMs = performance.now();
    this.link = new OutgoingLink(this.context, this.member, endpoint, events);
    const { dialTimeoutMs, doubtedDialTimeoutMs } = this.context.timings;
    this.link.open(endpoint.tentative === "doubted" ? doubtedDialTimeoutMs : dialTimeoutMs);
  }

  private onRefused(refusal: Refusal): void {
    // Ignore a refusal if the dialed address was only a guess or may be stale. The dial may have reached a node of
    // another cluster, and some refusals stop this node.
    if (this.dialed?.tentative !== undefined && !this.connected) return;
    // A name may resolve to several nodes, and another node may have taken over an old address.
    if (refusal.code === "wrong_target" && this.left.length > 0) return;
    this.events.onRefused(this.member, refusal);
  }

  private onUntrusted(fault: PeerFault): void {
    if (this.dialed?.tentative !== undefined) return;
    if (fault.reason === "wrong_certificate" && this.left.length > 0) return;
    this.context.refusals.note(this.member.nodeId, fault);
  }

  private onEstablished(greeting: Greeting): void {
    this.context.logger[this.everConnected || this.hasWarned ? "info" : "debug"](this.fields(), "connected to peer");
    if (this.everConnected) this.context.statistics.reconnects++;
    this.everConnected = true;
    this.reachedAt = this.dialed?.candidate;
    this.member.remembered = undefined;
    this.failures = this.shortLivedLinks;
    this.downIntervals = 0;
    this.hasWarned = false;
    this.dropping = false;
    this.events.onConnected(this.member, greeting);
  }

  private onEnd(link: OutgoingLink, reason: string): void {
    this.link = undefined;
    if (!link.established) {
      if (this.left.length === 0 && this.dialed?.tentative === undefined) this.failed(reason);
      else if (!this.stopped) this.dialNext();
      return;
    }
    if (!this.survivedInterval) this.shortLivedLinks++;
    this.failures++;
    this.context.logger.info({ ...this.fields(), reason }, "lost peer");
    this.events.onDisconnected(this.member);
    this.dialLater();
  }

  /** Called when every endpoint of this round has failed. */
  private failed(reason: string): void {
    this.failures++;
    const { host } = this.dialed?.candidate ?? this.member.address;
    const fields = { ...this.fields(), host, reason };
    const isLasting = this.failures >= FAILURES_BEFORE_WARNING || this.downIntervals >= DOWN_INTERVALS_BEFORE_WARNING;
    if (isLasting && !this.hasWarned) this.context.logger.warn(fields, "cannot reach peer");
    else this.context.logger.debug(fields, "dialing peer failed");
    this.hasWarned ||= isLasting;
    this.dialLater();
  }

  private dialLater(): void {
    // The disconnect handler may have stopped this connection.
    if (!this.stopped) this.timer = setTimeout(() => this.dial(), this.backoffMs());
  }

  private backoffMs(): number {
    const { backoffMinMs, backoffMaxMs } = this.context.timings;
    const whole = Math.min(backoffMaxMs, backoffMinMs * 2 ** Math.min(this.failures - 1, 30));
    return whole * (0.5 + this.context.random.next() / 2);
  }

  private noteDrop(): void {
    if (this.dropping || !this.connected) return;
    this.dropping = true;
    this.context.logger.warn({ ...this.fields(), bufferedBytes: this.bufferedBytes }, "dropping frames to peer");
  }

  private fields(): { peer: string; address: string } {
    const { nodeId, address } = this.member;
    return { peer: nodeId, address: formatHostPort(this.dialed ?? address) };
  }
}
