import {
  Adapter,
  type BroadcastOptions,
  ClusterAdapter,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
  type Session,
} from "socket.io-adapter";
import { halvesOf } from "../client/batcher.ts";
import type { RawJson } from "../client/json.ts";
import { requireMethods } from "../client/private-methods.ts";
import type { Channel, Receiver } from "./channel.ts";
import { decodeNote, PACKET_KEY, type SavedSession, type SentNote, sessionKey } from "./notes.ts";
import type { Client, Reservation, Write } from "./outboxes.ts";
import {
  type Broadcast,
  changedSockets,
  claimSession,
  type EventPacket,
  offsetOf,
  recoverablePart,
  type Recovery,
} from "./recovery.ts";

/** The parts of Socket.IO's `Socket` and `Namespace` that the adapter uses. */
interface Socket {
  readonly client: Client;
  notifyOutgoingListeners(packet: unknown): void;
}

interface Namespace {
  readonly name: string;
  readonly sockets: ReadonlyMap<string, Socket>;
  use(middleware: (socket: Socket, next: () => void) => unknown): unknown;
  readonly server: { readonly _opts: { readonly connectionStateRecovery?: { maxDisconnectionDuration: number } } };
}

/** The private methods of `Adapter` with which its `broadcast` finds the recipients and encodes the packet. */
interface BroadcastSteps {
  apply(options: BroadcastOptions, visit: (socket: Socket) => void): void;
  _encode(packet: object, options: object): unknown;
}

export function checkSocketIo(): void {
  requireMethods("Socket.IO", Adapter.prototype, ["apply", "_encode"] satisfies (keyof BroadcastSteps)[]);
}

type OwnMessage = Parameters<ClusterAdapter["publish"]>[0];
type FetchResponse = Extract<ClusterResponse, { type: MessageType.FETCH_SOCKETS_RESPONSE }>;

interface FetchedSocket {
  readonly handshake: object;
}

/** A socket's handshake takes about 1 kB, so all sockets of a server would not fit into one event. */
const SOCKETS_PER_NOTE = 50;

/**
 * The adapter of one namespace. A call takes effect on this server's sockets at once: it changes their rooms, or picks
 * the recipients of a packet. Only the write of that packet waits until it comes back from the topic (its *echo*).
 * `ClusterAdapter` would write as soon as the publish is confirmed, which can be ahead of an earlier packet from another
 * server.
 */
export class TopicAdapter extends ClusterAdapter implements Receiver {
  declare readonly nsp: Namespace;
  /** The recoveries in progress, by socket id. Each is removed when its socket has connected. */
  private readonly recoveries = new Map<string, Recovery>();
  /** The messages whose echo is still to come, each with its reservation if it is a broadcast. */
  private readonly unechoed = new Map<ClusterMessage, Reservation | undefined>();
  /** The sockets of incomplete answers to `fetchSockets`, by server and request. */
  private readonly fetched = new Map<string, unknown[]>();
  private runningFetches = 0;

  constructor(
    namespace: object,
    private readonly channel: Channel,
  ) {
    super(namespace);
    channel.namespaces.set(this.nsp.name, this);
    // A client that connected before the server listens would miss the other servers' packets.
    this.nsp.use(async (_, next) => {
      await channel.started;
      next();
    });
  }

  override async close(): Promise<void> {
    const { namespaces } = this.channel;
    if (namespaces.get(this.nsp.name) !== this) return;
    namespaces.delete(this.nsp.name);
    if (namespaces.size === 0) await this.channel.close();
  }

  override serverCount(): Promise<number> {
    return this.channel.rollCalls.count(this.nsp.name);
  }

  override async broadcast(packet: unknown, options: BroadcastOptions): Promise<void> {
    if (options.flags?.local) return super.broadcast(packet, options);
    const message = this.signed({ type: MessageType.BROADCAST, data: { packet, opts: listsOf(options) } });
    const draft = this.channel.draft({ kind: "message", message }, keyOf(message));
    if (draft === undefined) return;
    const { outboxes } = this.channel;
    let early: Write | undefined;
    const reservation: Reservation = {
      nsp: this.nsp.name,
      places: [],
      // Written early, the packet has no offset, so it would cost the client its recovery.
      early: (canRecover) => (canRecover && this.hasOffset(message) ? undefined : (early ??= this.encode(draft.data))),
    };
    const recipients: Socket[] = [];
    (this as unknown as BroadcastSteps).apply(options, (socket) => recipients.push(socket));
    for (const { client } of recipients) outboxes.reserve(client, reservation);
    this.unechoed.set(message, reservation);
    void this.channel.post(draft, (note, position) => {
      this.unechoed.delete(message);
      if (reservation.places.length > 0) outboxes.fill(reservation, note && this.encode(note, position));
    });
    this.notify(recipients, packet);
  }

  override async addSockets(options: BroadcastOptions, rooms: string[]): Promise<void> {
    this.publishChange(options, { type: MessageType.SOCKETS_JOIN, data: { rooms, opts: listsOf(options) } });
    return super.addSockets(locally(options), rooms);
  }

  override async delSockets(options: BroadcastOptions, rooms: string[]): Promise<void> {
    this.publishChange(options, { type: MessageType.SOCKETS_LEAVE, data: { rooms, opts: listsOf(options) } });
    return super.delSockets(locally(options), rooms);
  }

  override async disconnectSockets(options: BroadcastOptions, close: boolean): Promise<void> {
    this.publishChange(options, { type: MessageType.DISCONNECT_SOCKETS, data: { close, opts: listsOf(options) } });
    return super.disconnectSockets(locally(options), close);
  }

  override async fetchSockets(options: BroadcastOptions): Promise<unknown[]> {
    // `ClusterAdapter` counts the servers even for a local request, which would cost a query to all other servers.
    if (options.flags?.local) return Adapter.prototype.fetchSockets.call(this, options);
    this.runningFetches++;
    return super.fetchSockets(options).finally(() => {
      if (--this.runningFetches === 0) this.fetched.clear();
    });
  }

  override persistSession(session: SavedSession): void {
    const { position } = this.channel;
    this.flush(session.sid, true);
    void this.channel.send({ kind: "session", nsp: this.nsp.name, session, position }, sessionKey(session.pid));
  }

  /** Socket.IO starts a new session if this rejects. */
  override async restoreSession(pid: string, offset: string): Promise<Session> {
    const maxAgeMs = this.nsp.server._opts.connectionStateRecovery?.maxDisconnectionDuration ?? 0;
    const recovery = await claimSession(this.channel, { nsp: this.nsp.name, pid, offset, maxAgeMs });
    if (recovery === undefined) throw new Error("The session is unknown, used or too old.");
    const { session } = recovery;
    this.recoveries.set(session.sid, recovery);
    await recovery.readMissed(this.channel).catch(() => (recovery.isComplete = false));
    // Socket.IO would send `missedPackets` before its middleware runs, and skip the packets that arrive meanwhile.
    if (recovery.isComplete) return { ...session, missedPackets: [] };
    this.recoveries.delete(session.sid);
    throw new Error("The client may have missed packets that cannot be sent again.");
  }

  /** A socket joins its own room as it connects, which is the moment to send it the packets that it has missed. */
  override addAll(id: string, rooms: Set<string>): void {
    void super.addAll(id, rooms);
    const recovery = this.recoveries.get(id);
    const socket = this.nsp.sockets.get(id);
    if (recovery === undefined || socket === undefined) return;
    this.recoveries.delete(id);
    const { outboxes } = this.channel;
    // The socket was not there when these messages took effect, and its recovery ends before their echo.
    const missed = [...this.unechoed].filter(([message]) => recovery.concerns(message));
    // If packets or changes may be missing, close the connection. The client reconnects with its old offset, which is
    // then refused. The microtask lets Socket.IO finish setting up the connection first.
    if (!recovery.isComplete || missed.some(([message]) => changedSockets(message))) {
      return queueMicrotask(() => socket.client.conn.close());
    }
    outboxes.bypass(() => {
      for (const packet of recovery.packets) void super.broadcast(packet, locally({ rooms: new Set([id]) }));
    });
    for (const [message, reservation] of missed) {
      outboxes.reserve(socket.client, reservation as Reservation);
      this.notify([socket], recoverablePart(message)?.packet);
    }
  }

  override delAll(id: string): void {
    this.flush(id, false);
    super.delAll(id);
    this.recoveries.delete(id);
  }

  receive(note: SentNote, position: number | undefined): void {
    if (note.kind === "response" && note.to === this.uid) this.receiveResponse(note.response, note.total);
    if (note.kind !== "message") return;
    for (const recovery of this.recoveries.values()) recovery.addLive(note.message, position);
    if (note.message.uid === this.uid) return;
    const act = (): void => this.onMessage(note.message, offsetOf(position));
    if (note.message.type === MessageType.BROADCAST) this.channel.outboxes.bypass(act);
    else act();
  }

  onGap(): void {
    for (const recovery of this.recoveries.values()) recovery.isComplete = false;
  }

  protected override async doPublish(message: ClusterMessage): Promise<string> {
    return offsetOf(await this.channel.send({ kind: "message", message }, keyOf(message)));
  }

  protected override async doPublishResponse(to: string, response: ClusterResponse): Promise<void> {
    if (response.type !== MessageType.FETCH_SOCKETS_RESPONSE) {
      return void this.channel.send({ kind: "response", to, response });
    }
    const sockets = response.data.sockets as FetchedSocket[];
    for (let at = 0; at === 0 || at < sockets.length; at += SOCKETS_PER_NOTE) {
      this.sendSockets(to, response, sockets.slice(at, at + SOCKETS_PER_NOTE));
    }
  }

  /**
   * Sends a part of an answer to `fetchSockets`, and halves it if no event can hold it. A socket that does not fit alone
   * is sent without the fields that are to blame, because leaving it out would hide it from a caller that disconnects it.
   */
  private sendSockets(to: string, whole: FetchResponse, sockets: FetchedSocket[], fallbacks?: FetchedSocket[]): void {
    const response = { ...whole, data: { ...whole.data, sockets } };
    void this.channel.send({ kind: "response", to, response, total: whole.data.sockets.length }, undefined, (error) => {
      if (sockets.length > 1) return halvesOf(sockets).forEach((half) => this.sendSockets(to, whole, half));
      if (fallbacks === undefined) this.channel.report("has left a socket's `data` or `auth` out of an answer", error);
      const [next, ...rest] = fallbacks ?? sockets.flatMap(reducedForms);
      if (next !== undefined) this.sendSockets(to, whole, [next], rest);
    });
  }

  private receiveResponse(response: ClusterResponse, total = 0): void {
    if (response.type !== MessageType.FETCH_SOCKETS_RESPONSE) return this.onResponse(response);
    const { requestId, sockets: part } = response.data;
    const key = `${response.uid} ${requestId}`;
    const sockets = this.fetched.get(key) ?? [];
    if (sockets.push(...part) < total) return void this.fetched.set(key, sockets);
    this.fetched.delete(key);
    this.onResponse({ ...response, data: { requestId, sockets } });
  }

  private signed(message: OwnMessage): ClusterMessage {
    return { ...message, uid: this.uid, nsp: this.nsp.name };
  }

  private publishChange({ flags }: BroadcastOptions, change: OwnMessage): void {
    if (flags?.local) return;
    const message = this.signed(change);
    this.unechoed.set(message, undefined);
    void this.doPublish(message).then(() => this.unechoed.delete(message));
  }

  private hasOffset(message: ClusterMessage): boolean {
    return Boolean(this.nsp.server._opts.connectionStateRecovery && recoverablePart(message));
  }

  /** Encodes this server's own broadcast as `Adapter.broadcast` would. @returns undefined if the parser fails */
  private encode(sent: SentNote | RawJson, position?: number): Write | undefined {
    try {
      const note = "text" in sent ? decodeNote(sent.text) : sent;
      const { message } = note as { message: ClusterMessage & { data: Broadcast } };
      const { flags } = message.data.opts;
      const packet = { ...(message.data.packet as EventPacket), nsp: this.nsp.name };
      if (this.hasOffset(message)) packet.data = [...packet.data, offsetOf(position)];
      const options = { preEncoded: true, volatile: flags?.volatile, compress: flags?.compress };
      return [(this as unknown as BroadcastSteps)._encode(packet, options), options];
    } catch (error) {
      this.channel.report("has failed to deliver a packet", error);
      return undefined;
    }
  }

  /** Calls the listeners of `onAnyOutgoing`. */
  private notify(sockets: readonly Socket[], packet: unknown): void {
    try {
      for (const socket of sockets) socket.notifyOutgoingListeners(packet);
    } catch (error) {
      this.channel.report("has a failing listener of `onAnyOutgoing`", error);
    }
  }

  private flush(id: string, canRecover: boolean): void {
    const socket = this.nsp.sockets.get(id);
    if (socket !== undefined) this.channel.outboxes.flush(socket.client, this.nsp.name, canRecover);
  }
}

function keyOf(message: ClusterMessage): string | undefined {
  return (recoverablePart(message) ?? changedSockets(message)) && PACKET_KEY;
}

function locally(options: BroadcastOptions): BroadcastOptions {
  return { ...options, flags: { ...options.flags, local: true } };
}

/** The socket without its `data`, without the `auth` that its browser has sent, and without both. */
function reducedForms(socket: FetchedSocket): FetchedSocket[] {
  const [noData, noAuth] = [{ data: {} }, { handshake: { ...socket.handshake, auth: {} } }];
  return [noData, noAuth, { ...noData, ...noAuth }].map((emptied) => ({ ...socket, ...emptied }));
}

function listsOf({ rooms, except = new Set(), flags = {} }: BroadcastOptions): {
  rooms: string[];
  except: string[];
  flags: NonNullable<BroadcastOptions["flags"]>;
} {
  return { rooms: [...rooms], except: [...except], flags };
}
