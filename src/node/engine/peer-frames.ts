import { ByteWriter } from "../../core/kernel/bytes.ts";
import { limits } from "../../core/kernel/limits.ts";
import type { ReplicaId } from "../../core/raft/types.ts";
import type { CommitNotices } from "./commit-notices.ts";
import { type PeerMessage, writePeerMessage } from "./peer-messages.ts";
import type { PeerNetwork } from "./ports.ts";

/** A frame is sent early once it holds this much. */
const FRAME_BYTES = 1024 * 1024;

/** Collects the outgoing messages of all groups and components in one frame for each peer (rule R3). */
export class PeerFrames {
  private readonly frames = new Map<ReplicaId, ByteWriter>();
  /** Whether any of the frames may hold a message. */
  private hasUnsent = false;

  constructor(
    private readonly network: Pick<PeerNetwork, "send">,
    private readonly notices: CommitNotices,
  ) {}

  /** Nodes that frames can be sent to. */
  peers(): Iterable<ReplicaId> {
    return this.frames.keys();
  }

  open(peer: ReplicaId): void {
    if (!this.frames.has(peer)) this.frames.set(peer, new ByteWriter(64 * 1024));
  }

  /** Discards the peer's frame. Later messages to the peer are dropped until {@link open} is called. */
  close(peer: ReplicaId): void {
    this.frames.delete(peer);
  }

  add(peer: ReplicaId, message: PeerMessage): void {
    const writer = this.frames.get(peer);
    if (writer === undefined) return;
    writePeerMessage(writer, message);
    this.hasUnsent = true;
    this.notices.queued(peer, message);
    if (writer.length >= FRAME_BYTES) this.sendFrame(peer, writer);
  }

  /** Adds the message, and sends the peer's frame at once. */
  sendNow(peer: ReplicaId, message: PeerMessage): void {
    this.add(peer, message);
    const writer = this.frames.get(peer);
    if (writer !== undefined && writer.length > 0) this.sendFrame(peer, writer);
  }

  /** Sends every frame, except those that {@link CommitNotices} holds back to travel with the next append. */
  sendUrgent(): void {
    if (!this.hasUnsent) return;
    this.hasUnsent = false;
    this.frames.forEach(this.sendIfUrgent);
  }

  /** This is an arrow function in a field, so that a turn does not allocate a closure for it. */
  private readonly sendIfUrgent = (writer: ByteWriter, peer: ReplicaId): void => {
    if (writer.length === 0) return;
    if (this.notices.takeUrgency(peer)) this.sendFrame(peer, writer);
    else this.hasUnsent = true;
  };

  private sendFrame(peer: ReplicaId, writer: ByteWriter): void {
    if (writer.length <= limits.maxFrameBytes) this.network.send(peer, writer.written());
    writer.reset();
  }
}
