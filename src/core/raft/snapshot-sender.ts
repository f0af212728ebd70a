import type { SnapshotLimits } from "./options.ts";
import type { Snapshot } from "./types.ts";

/** After this many election timeouts of silence, a follower no longer delays compaction or pins an old snapshot. */
const MAX_SILENT_TIMEOUTS = 10;
/** After n earlier refusals the leader backs off for 2ⁿ election timeouts. This caps n. */
const MAX_BACK_OFF = 5;

/**
 * The leader's side of one snapshot transfer. While *asking*, it sends an empty chunk to probe how many bytes the
 * follower has. While *sending*, it pipelines chunks within a window. Any failure returns it to *asking*. The phases
 * mirror `probe` and `replicate` for entries.
 */
export class SnapshotSender {
  private phase: "asking" | "sending" = "asking";
  /** A probe is in flight. */
  private asked = false;
  /** Bytes that the follower holds durably. */
  private heldBytes = 0;
  /** Invariant: heldBytes ≤ sentBytes ≤ snapshot.totalBytes, and sentBytes − heldBytes fits the send window. */
  private sentBytes = 0;
  private lastReplyMs = Number.NEGATIVE_INFINITY;
  private refusals = 0;
  private notBeforeMs = Number.NEGATIVE_INFINITY;

  constructor(
    readonly snapshot: Snapshot,
    private readonly limits: SnapshotLimits,
    private readonly electionTimeoutMs: number,
  ) {}

  /** Whether the leader is waiting for an acknowledgement or for the installation to finish. */
  get unanswered(): boolean {
    if (this.phase === "asking") return this.asked;
    return this.heldBytes < this.sentBytes || this.heldBytes === this.snapshot.totalBytes;
  }

  /** Whether the follower has replied recently. */
  isAlive(nowMs: number): boolean {
    return nowMs - this.lastReplyMs < MAX_SILENT_TIMEOUTS * this.electionTimeoutMs;
  }

  /** Returns the next range to send and marks it as sent. An empty range is a probe. */
  next(nowMs: number): { readonly offset: number; readonly bytes: number } | undefined {
    if (this.phase === "asking") {
      if (this.asked || nowMs < this.notBeforeMs) return undefined;
      this.asked = true;
      return { offset: this.heldBytes, bytes: 0 };
    }
    const offset = this.sentBytes;
    const bytes = Math.min(this.limits.maxSnapshotChunkBytes, this.snapshot.totalBytes - offset);
    if (bytes === 0 || offset + bytes - this.heldBytes > this.limits.maxSnapshotWindowBytes) return undefined;
    this.sentBytes += bytes;
    return { offset, bytes };
  }

  /**
   * Records the follower's durable offset. A lower offset is accepted only after a probe, where it means that the
   * transfer restarts from that offset.
   */
  received(offset: number, nowMs: number): void {
    if (offset > this.snapshot.totalBytes) return;
    this.lastReplyMs = nowMs;
    if (this.phase === "asking") {
      this.phase = "sending";
      this.heldBytes = offset;
      this.sentBytes = offset;
    } else if (offset > this.heldBytes) {
      this.heldBytes = offset;
      this.sentBytes = Math.max(this.sentBytes, offset);
    }
  }

  /** Backs off after a refusal: the follower's disk is full or the snapshot failed verification. */
  refused(nowMs: number): void {
    this.lastReplyMs = nowMs;
    // Refusals of several chunks in flight count as one.
    if (nowMs < this.notBeforeMs) return;
    this.resend();
    this.notBeforeMs = nowMs + 2 ** Math.min(this.refusals, MAX_BACK_OFF) * this.electionTimeoutMs;
    this.refusals++;
  }

  /** Returns to probing, because chunks in flight may be lost. */
  resend(): void {
    this.phase = "asking";
    this.asked = false;
    this.sentBytes = this.heldBytes;
  }

  /** Allows another probe. The link works, so the unanswered probe was lost. */
  repeatProbe(): void {
    if (this.phase === "asking") this.asked = false;
  }
}
