import {
  Adapter,
  type BroadcastOptions,
  ClusterAdapter,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
  type Session,
} from "socket.io-adapter";
import type { Channel, Receiver } from "./channel.ts";
import { PACKET_KEY, type SavedSession, type SentNote, sessionKey } from "./notes.ts";
import { changedSockets, claimSession, offsetOf, recoverablePart, type Recovery } from "./recovery.ts";

/** The part of Socket.IO's `Namespace` that the adapter uses. */
interface Namespace {
  readonly name: string;
  readonly sockets: ReadonlyMap<string, { readonly conn: { close(): void } }>;
  readonly server: { readonly _opts: { readonly connectionStateRecovery: { maxDisconnectionDuration: number } } };
}

/** `ClusterAdapter` ignores messages with its own uid. With an empty one, the sending server acts on them too. */
const NO_SENDER = "";
/** A socket's handshake takes about 1 kB, so all sockets of a server would not fit into one event. */
const SOCKETS_PER_NOTE = 50;

/**
 * The adapter of one namespace. `ClusterAdapter` would act locally as soon as a publish is confirmed, which can be
 * ahead of an earlier packet from another server. So the methods that change sockets only publish, and take effect when
 * the message comes back from the topic (its *echo*).
 */
export class TopicAdapter extends ClusterAdapter implements Receiver {
  declare readonly nsp: Namespace;
  /** The recoveries in progress, by socket id. Each is removed when its socket has connected. */
  private readonly recoveries = new Map<string, Recovery>();
  /** The sockets of incomplete answers to `fetchSockets`, by server and request. */
  private readonly fetched = new Map<string, unknown[]>();
  private runningFetches = 0;

  constructor(
    namespace: object,
    private readonly channel: Channel,
  ) {
    super(namespace);
    channel.namespaces.set(this.nsp.name, this);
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
    return this.sendToAll({ type: MessageType.BROADCAST, data: { packet, opts: listsOf(options) } });
  }

  override async addSockets(options: BroadcastOptions, rooms: string[]): Promise<void> {
    if (options.flags?.local) return super.addSockets(options, rooms);
    return this.sendToAll({ type: MessageType.SOCKETS_JOIN, data: { rooms, opts: listsOf(options) } });
  }

  override async delSockets(options: BroadcastOptions, rooms: string[]): Promise<void> {
    if (options.flags?.local) return super.delSockets(options, rooms);
    return this.sendToAll({ type: MessageType.SOCKETS_LEAVE, data: { rooms, opts: listsOf(options) } });
  }

  override async disconnectSockets(options: BroadcastOptions, close: boolean): Promise<void> {
    if (options.flags?.local) return super.disconnectSockets(options, close);
    return this.sendToAll({ type: MessageType.DISCONNECT_SOCKETS, data: { close, opts: listsOf(options) } });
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
    void this.channel.send({ kind: "session", nsp: this.nsp.name, session, position }, sessionKey(session.pid));
  }

  /** Socket.IO starts a new session if this rejects. */
  override async restoreSession(pid: string, offset: string): Promise<Session> {
    const maxAgeMs = this.nsp.server._opts.connectionStateRecovery.maxDisconnectionDuration;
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
    // If packets may be missing, close the connection. The client reconnects with its old offset, which is then
    // refused. The microtask lets Socket.IO finish setting up the connection first.
    if (!recovery.isComplete) return queueMicrotask(() => socket.conn.close());
    for (const packet of recovery.packets)
      void super.broadcast(packet, { rooms: new Set([id]), flags: { local: true } });
  }

  override delAll(id: string): void {
    super.delAll(id);
    this.recoveries.delete(id);
  }

  receive(note: SentNote, position: number | undefined): void {
    if (note.kind === "response" && note.to === this.uid) this.receiveResponse(note.response, note.total);
    if (note.kind !== "message") return;
    for (const recovery of this.recoveries.values()) recovery.addLive(note.message, position);
    this.onMessage(note.message, offsetOf(position));
  }

  onGap(): void {
    for (const recovery of this.recoveries.values()) recovery.isComplete = false;
  }

  protected override async doPublish(message: ClusterMessage): Promise<string> {
    const key = (recoverablePart(message) ?? changedSockets(message)) && PACKET_KEY;
    return offsetOf(await this.channel.send({ kind: "message", message }, key));
  }

  protected override async doPublishResponse(to: string, response: ClusterResponse): Promise<void> {
    if (response.type !== MessageType.FETCH_SOCKETS_RESPONSE) {
      return void this.channel.send({ kind: "response", to, response });
    }
    const { requestId, sockets } = response.data;
    for (let at = 0; at === 0 || at < sockets.length; at += SOCKETS_PER_NOTE) {
      const part = { ...response, data: { requestId, sockets: sockets.slice(at, at + SOCKETS_PER_NOTE) } };
      void this.channel.send({ kind: "response", to, response: part, total: sockets.length });
    }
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

  private async sendToAll(message: Parameters<ClusterAdapter["publish"]>[0]): Promise<void> {
    await this.doPublish({ ...message, uid: NO_SENDER, nsp: this.nsp.name });
  }
}

function listsOf({ rooms, except = new Set(), flags = {} }: BroadcastOptions): {
  rooms: string[];
  except: string[];
  flags: NonNullable<BroadcastOptions["flags"]>;
} {
  return { rooms: [...rooms], except: [...except], flags };
}
