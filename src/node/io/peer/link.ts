import type { HostPort } from "../../../api/text/addresses.ts";
import { FrameDecoder, type FrameType, frameTypes } from "./frames.ts";
import {
  decodeGreeting,
  decodeRefusal,
  encodeGreeting,
  encodePing,
  encodeRefusal,
  isRefusal,
  type Refusal,
} from "./handshake.ts";
import type { Greeting, PeerContext, PeerMember } from "./options.ts";
import type { PeerFault } from "./refusals.ts";
import { codeOrMessage, type PeerSocket, rethrow, sinkOf } from "./socket.ts";
import { CertifiedPeer, dialOptions, verifyPeer } from "./tls.ts";
import { FrameWriter } from "./writer.ts";

/**
 * How long a connection stays open after this node has rejected the peer's certificate. An immediate reset would
 * discard this node's certificate in transit, and the peer could not log what is wrong with it.
 */
const LINGER_MS = 50;
/**
 * A peer that rejects this node's identity closes the connection without a refusal frame, so only its log has the
 * reason.
 */
const CLOSED_EARLY = "the peer closed the connection during the handshake: check its log, and --peer-tls on both nodes";

/** Callbacks for one connection attempt. */
export interface LinkEvents {
  /** Validates and records the peer before frames flow. A refusal is sent to the peer; undefined just disconnects. */
  admit(greeting: Greeting): true | Refusal | undefined;
  onEstablished(link: OutgoingLink, greeting: Greeting): void;
  /** The peer refused this node. `onEnd` follows. */
  onRefused(refusal: Refusal): void;
  /** The peer did not prove that it is the dialed node. `onEnd` follows. */
  onUntrusted(fault: PeerFault): void;
  /** Called exactly once, unless {@link OutgoingLink.close} is called first. */
  onEnd(link: OutgoingLink, reason: string): void;
}

/** A single-use outgoing connection: it dials, handshakes, carries frames and ends. */
export class OutgoingLink {
  established = false;
  /** The peer's incarnation. Set when its `welcome` frame, the reply to this node's `hello`, arrives. */
  incarnation: string | undefined;
  private ended = false;
  private socket: PeerSocket | undefined;
  private peer: CertifiedPeer | undefined;
  /** Set once frames may pass: on a TLS connection, after the peer is verified. */
  private writer: FrameWriter | undefined;
  private timer: ReturnType<typeof setTimeout> | undefined;
  /** Keepalive intervals since the peer last replied or the socket drained. */
  private unanswered = 0;
  /** Only handshake frames and pongs arrive on this connection. */
  private readonly decoder: FrameDecoder;

  constructor(
    private readonly context: PeerContext,
    private readonly member: PeerMember,
    private readonly address: HostPort,
    private readonly events: LinkEvents,
  ) {
    this.decoder = new FrameDecoder(context.bounds.maxHandshakeBytes);
  }

  open(dialTimeoutMs: number): void {
    const { host, port } = this.address;
    const { tls, sources } = this.context;
    const credentials = tls?.step === "accept" ? undefined : tls?.credentials();
    sources.remember(host);
    this.expectWithin(dialTimeoutMs, "dial timed out");
    try {
      Bun.connect<undefined>({
        hostname: host,
        port,
        ...(credentials !== undefined && { tls: dialOptions(credentials) }),
        socket: {
          open: (socket) => this.onOpen(socket, credentials !== undefined),
          handshake: (socket, _success, error) => {
            if (credentials === undefined || this.ended) return;
            // A peer that is still starting closes every connection, so a reset must not count as a rejected
            // certificate.
            if (codeOrMessage(error) === "ECONNRESET") this.end(CLOSED_EARLY);
            else this.onVerdict(socket, verifyPeer(socket, error, credentials));
          },
          data: (_socket, chunk) => this.onData(chunk),
          drain: () => this.onDrain(),
          close: () => this.end(this.established ? "the peer closed the connection" : CLOSED_EARLY),
          connectError: (_socket, error) => this.end(codeOrMessage(error)),
          error: (_socket, error) => rethrow(error),
        },
      }).catch((error: unknown) => this.end(codeOrMessage(error)));
    } catch (error) {
      // Bun throws before dialing if, for example, the port is out of range.
      this.end(codeOrMessage(error));
    }
  }

  /** @returns false when the frame was dropped */
  send(type: FrameType, body: Uint8Array): boolean {
    if (this.ended || this.writer === undefined) return false;
    return this.writer.send(type, body);
  }

  /** Whether the TCP connection was established. */
  get isOpen(): boolean {
    return this.socket !== undefined;
  }

  get bufferedBytes(): number {
    return this.writer?.bufferedBytes ?? 0;
  }

  /** Whether the peer has responded recently. */
  get responsive(): boolean {
    return this.established && !this.ended && this.unanswered <= 1;
  }

  /**
   * Called every keepalive interval. TCP alone takes about 15 minutes to detect a silent partition. Counting intervals
   * instead of elapsed time keeps a local pause from timing out the peer.
   */
  tick(): void {
    if (!this.established || this.ended) return;
    this.unanswered++;
    if (this.unanswered > this.context.timings.unansweredKeepalives) this.end("the peer stopped answering");
    else if (this.peer?.isTrustedBy(this.context.tls?.credentials()) === false) this.end("its CA was removed");
    else if (this.bufferedBytes === 0) this.send(frameTypes.ping, encodePing(this.context.self()));
  }

  /** Closes gracefully, so bytes already in the kernel still reach the peer. Emits no event. */
  close(): void {
    if (this.ended) return;
    this.ended = true;
    clearTimeout(this.timer);
    if (this.writer === undefined) this.socket?.terminate();
    else this.socket?.end();
    this.socket?.unref();
  }

  private onOpen(socket: PeerSocket, isTls: boolean): void {
    if (this.ended) {
      // Bun cannot cancel a dial, so an abandoned one may still connect.
      socket.terminate();
      return;
    }
    this.socket = socket;
    socket.setNoDelay(true);
    this.expectWithin(this.context.timings.handshakeTimeoutMs, "handshake timed out");
    if (!isTls) this.greet(socket);
  }

  /**
   * Handles the result of the certificate check. The peer's `welcome` frame must later name the dialed node too, so
   * that the certificate, the handshake and the membership all agree.
   */
  private onVerdict(socket: PeerSocket, verdict: CertifiedPeer | PeerFault): void {
    if (!(verdict instanceof CertifiedPeer)) return this.distrust(verdict);
    const fault = verdict.faultAs(this.member.nodeId);
    if (fault !== undefined) return this.distrust(fault);
    this.peer = verdict;
    this.greet(socket);
  }

  private distrust(fault: PeerFault): void {
    this.events.onUntrusted(fault);
    this.expectWithin(LINGER_MS, fault.text);
  }

  private greet(socket: PeerSocket): void {
    this.writer = new FrameWriter(sinkOf(socket), this.context.bounds.maxPeerBufferBytes);
    this.send(frameTypes.hello, encodeGreeting(this.context.greetingFor(this.member)));
  }

  private onData(chunk: Uint8Array): void {
    if (this.ended || this.writer === undefined) return;
    this.unanswered = 0;
    this.context.statistics.bytesReceived += chunk.length;
    const fault = this.decoder.push(chunk, (type, body) => this.onFrame(type, body));
    if (fault === undefined || this.ended) return;
    this.context.statistics.badFrames++;
    this.end(`bad frame: ${fault}`);
  }

  private onDrain(): void {
    if (this.ended) return;
    this.unanswered = 0;
    this.writer?.drain();
  }

  private onFrame(type: number, body: Uint8Array): boolean {
    if (type === frameTypes.refusal) return this.onRefusal(body);
    if (this.established) return type === frameTypes.pong;
    return type === frameTypes.welcome && this.onWelcome(body);
  }

  private onRefusal(body: Uint8Array): boolean {
    const refusal = decodeRefusal(body);
    if (refusal === undefined) return false;
    this.events.onRefused(refusal);
    this.end(`refused: ${refusal.code}`);
    return false;
  }

  private onWelcome(body: Uint8Array): boolean {
    const greeting = decodeGreeting(body, this.context.self());
    if (greeting === undefined) return false;
    if (isRefusal(greeting)) {
      this.context.refusals.noteSent(this.member.nodeId, greeting);
      if (greeting.code === "unknown_protocol") this.context.notices.outdated(this.member, greeting.sentence);
    }
    const refusal = isRefusal(greeting) ? greeting : this.events.admit(greeting);
    if (refusal !== true || isRefusal(greeting)) {
      const hasRefusal = refusal !== true && refusal !== undefined;
      if (hasRefusal) this.send(frameTypes.refusal, encodeRefusal(refusal));
      this.end(`not admitted: ${hasRefusal ? refusal.code : "not yet"}`, true);
      return false;
    }
    clearTimeout(this.timer);
    this.established = true;
    this.incarnation = greeting.incarnation;
    this.events.onEstablished(this, greeting);
    return !this.ended;
  }

  private expectWithin(ms: number, reason: string): void {
    clearTimeout(this.timer);
    this.timer = setTimeout(() => this.end(reason), ms);
  }

  /** Ends the link. Unless `flush` is set, unsent bytes in the kernel's buffer are discarded. */
  end(reason: string, flush = false): void {
    if (this.ended) return;
    this.ended = true;
    clearTimeout(this.timer);
    if (flush) this.socket?.end();
    else this.socket?.terminate();
    this.events.onEnd(this, reason);
  }
}
