/*
 * Connection state recovery. A server publishes the session of a client that disconnects. The server to which the
 * client returns claims the session, and reads the packets after the client's offset from the topic. From then until
 * the socket is connected, it adds the packets that its listener receives.
 */
import { type ClusterMessage, MessageType } from "socket.io-adapter";
import { libraryLimits } from "../limits.ts";
import type { Channel } from "./channel.ts";
import { RECOVERY_KEYS, type SavedSession, sessionKey } from "./notes.ts";
import type { StoredNote } from "./scanner.ts";

export type Broadcast = Extract<ClusterMessage, { type: MessageType.BROADCAST }>["data"];

export interface EventPacket {
  readonly type: number;
  readonly id?: number;
  readonly data: unknown[];
}

const EVENT_PACKET = 2;
/**
 * A Socket.IO client treats any event's last argument as its offset if that is a string. The prefix keeps an
 * application's own numeric string from being mistaken for one.
 */
const OFFSET = /^mufakat:(\d{1,16})$/;
const PRIVATE_ID = /^[\w-]{1,64}$/;

/** A packet that is not in the topic gets an offset from which no client can recover. */
export function offsetOf(position: number | undefined): string {
  return `mufakat:${position ?? "none"}`;
}

/**
 * Returns the broadcast if it is of a kind to which Socket.IO gives a recovery offset. Its rule is in
 * `ClusterAdapter.addOffsetIfNecessary`.
 */
export function recoverablePart(message: ClusterMessage): Broadcast | undefined {
  if (message.type !== MessageType.BROADCAST) return undefined;
  const { packet, opts, requestId } = message.data;
  const { type, id } = packet as EventPacket;
  const hasAck = id !== undefined || requestId !== undefined;
  return type === EVENT_PACKET && !hasAck && opts.flags?.volatile === undefined ? message.data : undefined;
}

/** The sockets that the message moves between rooms, or disconnects. */
export function changedSockets(message: ClusterMessage): Broadcast["opts"] | undefined {
  const isChange =
    message.type === MessageType.SOCKETS_JOIN ||
    message.type === MessageType.SOCKETS_LEAVE ||
    message.type === MessageType.DISCONNECT_SOCKETS;
  return isChange ? message.data.opts : undefined;
}

/** The packets that one returning client has missed. */
export class Recovery {
  /** False if a packet may be missing. */
  isComplete = true;
  private readonly read: EventPacket[] = [];
  private readonly live: EventPacket[] = [];

  constructor(
    private readonly nsp: string,
    readonly session: SavedSession,
    private readonly after: number,
    private readonly savedAt: number,
  ) {}

  get packets(): EventPacket[] {
    return [...this.read, ...this.live];
  }

  addLive(message: ClusterMessage, position: number | undefined): void {
    this.add(this.live, message, position);
  }

  /** Call this in the same turn in which `addLive` begins to get the listener's packets. */
  async readMissed(channel: Channel): Promise<void> {
    const visit = ({ note, position }: StoredNote): void => {
      if (note.kind === "message") this.add(this.read, note.message, position);
      else this.isComplete = false;
    };
    const span = { after: this.after, through: channel.position };
    const isWhole = await channel.packets.scan({ keys: RECOVERY_KEYS, ...span, visit });
    this.isComplete &&= isWhole;
  }

  /** Whether the message is a packet that the client must get, or a change to its socket. */
  concerns(message: ClusterMessage): boolean {
    const target = recoverablePart(message)?.opts ?? changedSockets(message);
    if (target === undefined || message.nsp !== this.nsp) return false;
    const { rooms, except } = target;
    const isJoined = (room: string): boolean => this.session.rooms.includes(room);
    return (rooms.length === 0 || rooms.some(isJoined)) && !except.some(isJoined);
  }

  private add(packets: EventPacket[], message: ClusterMessage, position: number | undefined): void {
    if (!this.concerns(message)) return;
    const broadcast = recoverablePart(message);
    if (broadcast === undefined) {
      // The socket's rooms changed after its session was saved. Restoring the session would make the client miss a new
      // room's packets, or put it back into a room that it was removed from.
      if (position === undefined || position > this.savedAt) this.isComplete = false;
      return;
    }
    this.isComplete &&= this.read.length + this.live.length < libraryLimits.maxRecoveredPackets;
    const { type, data } = broadcast.packet as EventPacket;
    if (this.isComplete) packets.push({ type, data: [...data, offsetOf(position)] });
  }
}

/** A session can be claimed once. @returns undefined if it is unknown, used or too old */
export async function claimSession(
  channel: Channel,
  { nsp, pid, offset, maxAgeMs }: { nsp: string; pid: string; offset: string; maxAgeMs: number },
): Promise<Recovery | undefined> {
  const after = Number(OFFSET.exec(offset)?.[1]);
  if (!Number.isSafeInteger(after) || !PRIVATE_ID.test(pid)) return undefined;
  // Once the claim has come back from the topic, this server is past the client's offset, so its listener cannot
  // deliver a packet that the client already has.
  const claimed = await channel.send({ kind: "claim" }, sessionKey(pid));
  if (claimed === undefined) return undefined;
  let saved: StoredNote | undefined;
  let claim: StoredNote | undefined;
  const visit = (stored: StoredNote): void => void ([saved, claim] = [claim, stored]);
  await channel.sessions.scan({ keys: [sessionKey(pid)], after, through: claimed, visit });
  if (claim?.position !== claimed || saved?.note.kind !== "session" || saved.note.nsp !== nsp) return undefined;
  if (claim.publishedAtMs - saved.publishedAtMs > maxAgeMs) return undefined;
  return new Recovery(nsp, saved.note.session, after, saved.note.position);
}
