import type { TCPSocketListener } from "bun";
import { formatHostPort, type HostPort } from "../../../api/text/addresses.ts";
import { PassingStartError, StartError } from "../../../core/kernel/start-error.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import { listenOnAnyFamily } from "../any-family.ts";
import type { Refusal } from "./handshake.ts";
import { IncomingConnection, type IncomingEvents } from "./incoming.ts";
import type { Greeting, PeerContext, PeerMember } from "./options.ts";
import { codeOrMessage, rethrow } from "./socket.ts";

export interface ListenerEvents {
  /** Validates and records the dialing peer. A refusal is sent to the peer; undefined just disconnects. */
  admit(greeting: Greeting, source: string): PeerMember | Refusal | undefined;
  /** The peer has a valid incoming connection from now on. */
  onAccepted(member: PeerMember, source: string): void;
  /** @returns false when the frame cannot be decoded */
  onFrame(member: PeerMember, frame: Uint8Array): boolean;
  onRefused(member: PeerMember, refusal: Refusal): void;
}

/** Accepts peer connections and keeps the newest valid one per peer. */
export class PeerListener {
  private server: TCPSocketListener<IncomingConnection> | undefined;
  private readonly accepted = new Map<ReplicaId, IncomingConnection>();
  /** The connections that are still in their handshake. Invariant: size ≤ maxPendingHandshakes. */
  private readonly pending = new Set<IncomingConnection>();
  private events: ListenerEvents | undefined;

  constructor(
    private readonly context: PeerContext,
    private readonly address: HostPort,
  ) {}

  /**
   * Binds the address. Connections are dropped until {@link start} is called.
   *
   * @returns the address with its actual port
   * @throws {StartError}
   */
  listen(): HostPort {
    const { host, port } = this.address;
    try {
      this.server = listenOnAnyFamily(host, (hostname) =>
        Bun.listen<IncomingConnection>({
          hostname,
          port,
          exclusive: true,
          socket: {
            open: (socket) => {
              socket.data = new IncomingConnection(this.context, socket, this.incomingEvents);
              this.onOpen(socket.data);
            },
            data: (socket, chunk) => socket.data.socket.onWire(chunk),
            drain: (socket) => socket.data.onDrain(),
            close: (socket) => socket.data.end("the peer closed the connection"),
            error: (_socket, error) => rethrow(error),
          },
        }),
      );
    } catch (error) {
      const Refusal = codeOrMessage(error) === "EACCES" ? StartError : PassingStartError;
      throw new Refusal(
        `Cannot listen for peers on ${formatHostPort(this.address)} because ${explain(error)} with --peer-listen HOST:PORT.`,
      );
    }
    return { host, port: this.server.port };
  }

  start(events: ListenerEvents): void {
    this.events = events;
  }

  stop(): void {
    this.events = undefined;
    this.server?.stop();
    for (const incoming of [...this.pending, ...this.accepted.values()]) incoming.end("this node is stopping");
  }

  /** The replica's incarnation, if its connection was active recently. */
  liveIncarnation(replica: ReplicaId): string | undefined {
    const incoming = this.accepted.get(replica);
    return incoming?.responsive === true ? incoming.greeting?.incarnation : undefined;
  }

  hasAccepted(replica: ReplicaId): boolean {
    return this.accepted.has(replica);
  }

  drop(replica: ReplicaId, reason: string): void {
    this.accepted.get(replica)?.end(reason);
  }

  /** Called every keepalive interval. */
  tick(): void {
    for (const incoming of this.accepted.values()) incoming.tick();
  }

  private onOpen(incoming: IncomingConnection): void {
    if (this.events === undefined) {
      incoming.end("not accepting connections");
      return;
    }
    this.pending.add(incoming);
    incoming.open();
    if (this.pending.size <= this.context.bounds.maxPendingHandshakes) return;
    // Evict an existing handshake and not the new connection. Otherwise an outsider's idle connections could keep every
    // peer out.
    const text = "too many connections are in their handshake: let only nodes reach the peer port";
    this.context.sources.surplus([...this.pending])?.reject({ reason: "overloaded", text });
  }

  private readonly incomingEvents: IncomingEvents = {
    admit: (greeting, source) => this.events?.admit(greeting, source),
    onAccepted: (incoming, member) => {
      this.pending.delete(incoming);
      this.context.sources.remember(incoming.source);
      const older = this.accepted.get(member.replica);
      this.accepted.set(member.replica, incoming);
      // The peer redialed. Frames in flight on the old connection are lost, as in any disconnect.
      older?.end("replaced by a newer connection");
      this.events?.onAccepted(member, incoming.source);
    },
    onFrame: (member, frame) => this.events?.onFrame(member, frame) ?? false,
    onRefused: (member, refusal) => this.events?.onRefused(member, refusal),
    onEnd: (incoming) => {
      this.pending.delete(incoming);
      const replica = incoming.member?.replica;
      if (replica !== undefined && this.accepted.get(replica) === incoming) this.accepted.delete(replica);
    },
  };
}

function explain(error: unknown): string {
  const code = codeOrMessage(error);
  if (code === "EADDRINUSE") return "that address is in use by another process: choose another one";
  if (code === "EADDRNOTAVAIL") return "this machine has no such address: choose a local one";
  if (code === "EACCES") return "there is no permission for that port: choose one above 1023";
  return `binding failed (${code}): choose another address`;
}
