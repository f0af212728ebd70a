import type { Socket } from "bun";
import { AcceptedSocket } from "./accepted-socket.ts";
import { FrameDecoder, frameTypes } from "./frames.ts";
import {
  decodeGreeting,
  decodePing,
  decodeRefusal,
  encodeGreeting,
  encodeRefusal,
  isRefusal,
  type Refusal,
} from "./handshake.ts";
import type { Greeting, PeerContext, PeerMember } from "./options.ts";
import type { PeerFault } from "./refusals.ts";
import { FrameWriter } from "./writer.ts";

const NO_BYTES = new Uint8Array(0);
/** After this many silent keepalive intervals, a connection no longer proves that the peer process is alive. */
const RESPONSIVE_INTERVALS = 2;

export interface IncomingEvents {
  admit(greeting: Greeting, source: string): PeerMember | Refusal | undefined;
  onAccepted(incoming: IncomingConnection, member: PeerMember): void;
  onFrame(member: PeerMember, frame: Uint8Array): boolean;
  onRefused(member: PeerMember, refusal: Refusal): void;
  /** Called exactly once. */
  onEnd(incoming: IncomingConnection): void;
}

/** An accepted connection. It carries one peer's frames once its hello has been validated. */
export class IncomingConnection {
  /** Set together with `greeting` when the hello is accepted. */
  member: PeerMember | undefined;
  greeting: Greeting | undefined;
  readonly socket: AcceptedSocket;
  private ended = false;
  private timer: ReturnType<typeof setTimeout> | undefined;
  private silentIntervals = 0;
  private readonly decoder: FrameDecoder;
  private readonly writer: FrameWriter;

  constructor(
    private readonly context: PeerContext,
    socket: Socket<unknown>,
    private readonly events: IncomingEvents,
  ) {
    this.decoder = new FrameDecoder(context.bounds.maxHandshakeBytes);
    this.socket = new AcceptedSocket(context, socket, this);
    this.writer = new FrameWriter(this.socket, context.bounds.maxHandshakeBytes);
  }

  open(): void {
    const { handshakeTimeoutMs } = this.context.timings;
    const text = `its handshake took over ${handshakeTimeoutMs} ms: check the network, and let only nodes reach the peer port`;
    this.timer = setTimeout(() => this.reject({ reason: "timeout", text }), handshakeTimeoutMs);
  }

  get source(): string {
    return this.socket.source;
  }

  get hasSentBytes(): boolean {
    return this.socket.openingBytes > 0;
  }

  get responsive(): boolean {
    return this.silentIntervals <= RESPONSIVE_INTERVALS;
  }

  onData(chunk: Uint8Array): void {
    if (this.ended) return;
    this.silentIntervals = 0;
    this.context.statistics.bytesReceived += chunk.length;
    const fault = this.decoder.push(chunk, (type, body) => !this.ended && this.onFrame(type, body));
    if (fault === undefined || this.ended) return;
    this.context.statistics.badFrames++;
    if (this.member === undefined) {
      this.reject({
        reason: "bad_hello",
        text: "it does not speak the peer protocol: send clients to the client port",
      });
      return;
    }
    this.context.logger.warn(this.fields(), `closed peer connection: bad frame (${fault})`);
    this.end(`bad frame: ${fault}`);
  }

  onDrain(): void {
    if (!this.ended) this.writer.drain();
  }

  /** Called every keepalive interval. The peer pings once per interval, so silence means it is down or unreachable. */
  tick(): void {
    this.silentIntervals++;
    if (this.silentIntervals > this.context.timings.silentKeepalives) this.end("keepalive timed out");
    if (this.socket.peer?.isTrustedBy(this.context.tls?.credentials()) === false) this.end("its CA was removed");
  }

  /** Counts a refusal and closes the connection without sending a frame. */
  reject(fault: PeerFault): void {
    if (this.ended) return;
    this.context.refusals.note(this.source, fault);
    this.end(`not admitted: ${fault.reason}`);
  }

  end(reason: string): void {
    if (this.ended) return;
    this.finish(reason);
    this.socket.terminate();
  }

  private onFrame(type: number, body: Uint8Array): boolean {
    const { member } = this;
    if (member === undefined) return type === frameTypes.hello && this.onHello(body);
    if (type === frameTypes.payload) {
      this.context.statistics.framesReceived++;
      return this.events.onFrame(member, body);
    }
    if (type !== frameTypes.ping) return type === frameTypes.refusal && this.onRefusal(member, body);
    member.redisInstance = decodePing(body);
    // A pong can be dropped when the buffer is full: the unread bytes ahead of it prove liveness too.
    this.writer.send(frameTypes.pong, NO_BYTES);
    return true;
  }

  private onHello(body: Uint8Array): boolean {
    const greeting = decodeGreeting(body, this.context.self());
    if (greeting === undefined) return false;
    const fault = isRefusal(greeting) ? undefined : this.socket.peer?.faultAs(greeting.nodeId);
    if (fault !== undefined) {
      this.reject(fault);
      return false;
    }
    if (isRefusal(greeting)) this.context.refusals.noteSent(this.source, greeting);
    const admission = isRefusal(greeting) ? greeting : this.events.admit(greeting, this.source);
    if (admission === undefined || isRefusal(admission) || isRefusal(greeting)) {
      this.refuse(admission !== undefined && isRefusal(admission) ? admission : undefined);
      return false;
    }
    clearTimeout(this.timer);
    this.member = admission;
    this.greeting = greeting;
    this.decoder.maxBodyBytes = this.context.bounds.maxFrameBytes;
    this.writer.send(frameTypes.welcome, encodeGreeting(this.context.greetingFor(admission)));
    this.events.onAccepted(this, admission);
    return !this.ended;
  }

  private onRefusal(member: PeerMember, body: Uint8Array): boolean {
    const refusal = decodeRefusal(body);
    if (refusal !== undefined) this.events.onRefused(member, refusal);
    if (refusal !== undefined) this.end(`refused: ${refusal.code}`);
    return false;
  }

  private refuse(refusal: Refusal | undefined): void {
    if (refusal !== undefined) this.writer.send(frameTypes.refusal, encodeRefusal(refusal));
    this.finish(`not admitted: ${refusal?.code ?? "not yet"}`);
    // Close gracefully so the refusal arrives. Reset later if the peer does not close its side.
    this.socket.end();
    setTimeout(() => this.socket.terminate(), this.context.timings.handshakeTimeoutMs).unref();
  }

  private finish(reason: string): void {
    this.ended = true;
    clearTimeout(this.timer);
    this.context.logger.debug({ ...this.fields(), reason }, "incoming peer connection ended");
    this.events.onEnd(this);
  }

  private fields(): { peer: string | undefined; from: string } {
    return { peer: this.member?.nodeId, from: this.source };
  }
}
