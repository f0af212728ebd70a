import type { CacheMessage } from "./messages.ts";

/** A message with its sender's epoch. */
export interface Packet {
  readonly epoch: number;
  readonly message: CacheMessage;
}

/** A batch of packets with a piggybacked acknowledgement. */
export interface Parcel {
  /** `from` and `to` are member ids, so a rejoined node ignores parcels from its previous membership. */
  readonly from: number;
  readonly to: number;
  /** Cumulative acknowledgement: the number of packets received without a gap. */
  readonly received: number;
  /** Requests retransmission of the packets after `received`. */
  readonly isMissing: boolean;
  /** Sequence number of the first packet. Numbers start at 1. */
  readonly first: number;
  readonly packets: readonly Packet[];
}

/** Retransmission timeout. */
const RESEND_MS = 120;
/** How long an acknowledgement waits for a packet to piggyback on. */
const ANSWER_MS = 20;
/** Maximum packets per parcel. */
const MAX_PACKETS = 256;
const MAX_IN_FLIGHT = 4_096;
/**
 * Limits on the bytes of values in one batch of packets (a `Parcel`) and in all unacknowledged packets. The value that
 * reaches a limit is still included. A parcel must fit into a frame.
 */
const MAX_PARCEL_BYTES = 512 * 1024;
const MAX_IN_FLIGHT_BYTES = 4 * 1024 * 1024;

/**
 * Delivers messages between two members exactly once and in order (go-back-N), over a network that can lose, duplicate
 * and reorder them. The coherence protocol therefore needs no states for reordered messages.
 */
export class Link {
  /** Unacknowledged packets, sent or not. The first has the number `acknowledged` + 1. */
  private waiting: Packet[] = [];
  private acknowledged = 0;
  /** How many of `waiting` have been sent. */
  private sent = 0;
  /** `bytes` is the size of the values in `waiting`, and `sentBytes` the size of those already sent. */
  bytes = 0;
  private sentBytes = 0;
  private lastSentMs = 0;
  private received = 0;
  private owesSinceMs: number | undefined;
  /** The received sequence has a gap. */
  private isMissing = false;
  /** A packet was rejected because the receiver could not process it yet. */
  private isEarly = false;

  /** `self` and `peer` are member ids. */
  constructor(
    private readonly self: number,
    readonly peer: number,
  ) {}

  /** Number of unacknowledged packets. */
  get length(): number {
    return this.waiting.length;
  }

  /** Whether an acknowledgement is outstanding, in either direction. */
  get isBusy(): boolean {
    return this.waiting.length > 0 || this.owesSinceMs !== undefined;
  }

  /** Whether the parcel belongs to this link rather than to an earlier membership of either node. */
  isFor({ from, to }: Parcel): boolean {
    return from === this.peer && to === this.self;
  }

  send(packet: Packet): void {
    this.waiting.push(packet);
    this.bytes += valueBytes(packet);
  }

  /** Retransmits everything, because packets in flight on the old connection may be lost. */
  reconnected(): void {
    this.sent = this.sentBytes = 0;
  }

  /** Requests retransmission of the packets that were rejected because this node could not process them yet. */
  requestResend(nowMs: number): void {
    if (!this.isEarly) return;
    this.isEarly = false;
    this.isMissing = true;
    this.owesSinceMs ??= nowMs;
  }

  /** @returns the parcel to send now, if any */
  next(nowMs: number): Parcel | undefined {
    if (this.sent > 0 && nowMs - this.lastSentMs >= RESEND_MS) this.sent = this.sentBytes = 0;
    const lastEnd = Math.min(this.waiting.length, this.sent + MAX_PACKETS, MAX_IN_FLIGHT);
    const maxSentBytes = Math.min(this.sentBytes + MAX_PARCEL_BYTES, MAX_IN_FLIGHT_BYTES);
    let end = this.sent;
    while (end < lastEnd && this.sentBytes < maxSentBytes) this.sentBytes += valueBytes(this.waiting[end++] as Packet);
    const packets = this.waiting.slice(this.sent, end);
    const isAnswerDue = this.owesSinceMs !== undefined && (this.isMissing || nowMs - this.owesSinceMs >= ANSWER_MS);
    if (packets.length === 0 && !isAnswerDue) return undefined;
    const { self: from, peer: to, received, isMissing } = this;
    const first = this.acknowledged + this.sent + 1;
    if (packets.length > 0) this.lastSentMs = nowMs;
    this.sent += packets.length;
    this.owesSinceMs = undefined;
    this.isMissing = false;
    return { from, to, received, isMissing, first, packets };
  }

  /**
   * @param canTake whether a packet can be processed now; delivery stops at the first packet that cannot
   * @returns the new packets, in order
   */
  receive(parcel: Parcel, nowMs: number, canTake: (packet: Packet) => boolean): Packet[] {
    const news = parcel.received - this.acknowledged;
    if (news > 0 && news <= this.waiting.length) {
      let bytes = 0;
      for (const packet of this.waiting.splice(0, news)) bytes += valueBytes(packet);
      this.bytes -= bytes;
      this.sentBytes = Math.max(0, this.sentBytes - bytes);
      this.acknowledged += news;
      this.sent = Math.max(0, this.sent - news);
      this.lastSentMs = nowMs;
    }
    // Ignore a delayed report of an old gap, which would retransmit packets that have since arrived.
    if (parcel.isMissing && parcel.received === this.acknowledged) this.sent = this.sentBytes = 0;
    const taken: Packet[] = [];
    for (const [i, packet] of parcel.packets.entries()) {
      const number = parcel.first + i;
      if (number <= this.received) continue;
      this.isMissing = number > this.received + 1;
      this.isEarly = !this.isMissing && !canTake(packet);
      if (this.isMissing || this.isEarly) break;
      this.received = number;
      taken.push(packet);
    }
    if (parcel.packets.length > 0) this.owesSinceMs ??= nowMs;
    return taken;
  }
}

function valueBytes({ message }: Packet): number {
  return "copy" in message ? message.copy.value.body.length : 0;
}
