import type { SnapshotSender } from "./snapshot-sender.ts";

/** The part of a follower's progress that is visible outside Raft. */
export type FollowerView = Readonly<Pick<Progress, "matchIndex" | "repairing">>;

/**
 * The leader's view of one follower: how much of the log it has and what to send it next (Raft §5.3). `Leadership`
 * keeps one per follower for the length of a term. The states follow etcd's `tracker`:
 *
 * - *probe*: the point where the logs agree is unknown. The leader sends one append at a time and moves
 *   `nextIndex` back after each rejection. Every follower starts here; an acknowledgement leads to *replicate*.
 * - *replicate*: the leader pipelines appends within a window and advances `nextIndex` as it sends.
 *   A rejection, disconnect or timeout leads back to *probe*.
 * - *snapshot*: the follower needs compacted entries, so a {@link SnapshotSender} sends a snapshot instead.
 *   An acknowledgement that reaches the compaction point leads to *replicate*.
 */
export class Progress {
  /**
   * The highest index known to match the leader's log. Within a term it decreases only if the follower reports lost
   * entries.
   */
  matchIndex = 0;
  /** The follower has lost entries, so its acknowledgements do not count towards commits (rule D7). */
  repairing = false;
  /**
   * The next index to send. Invariant: matchIndex < nextIndex. In the probe state it is an upper bound on where the
   * logs agree.
   */
  nextIndex: number;
  state: "probe" | "replicate" | "snapshot" = "probe";
  /** Defined only in the snapshot state. */
  sender: SnapshotSender | undefined;
  /** In the probe state: an append is in flight. No other append is sent until this one is answered or times out. */
  probeSent = false;
  /** The follower gets no entries: its disk has no space for them, or it is suspended (rule D11). */
  held = false;
  /**
   * Whether the follower had been sent the whole log at the end of the last turn in which the leader did not delay its
   * entries.
   */
  wasSentAll = false;
  /** The highest commit index sent to the follower. */
  sentCommitIndex = 0;
  /** Highest heartbeat round that the follower has confirmed in this term. */
  confirmedRound = 0;
  /** Whether the follower has responded since the last quorum check. */
  active = true;
  /** The local time since which the leader has been waiting for a reply. */
  private waitingSinceMs = 0;

  /** The last index and size of each append in flight, oldest first. */
  private inflight: { readonly lastIndex: number; readonly bytes: number }[] = [];
  private inflightBytes = 0;

  constructor(nextIndex: number) {
    this.nextIndex = nextIndex;
  }

  /** How long the leader has waited for a reply; 0 if nothing is in flight. */
  silentForMs(nowMs: number): number {
    return this.unanswered ? nowMs - this.waitingSinceMs : 0;
  }

  canSend(maxAppends: number, maxBytes: number): boolean {
    if (this.state === "probe") return !this.probeSent;
    if (this.state === "snapshot") return false;
    return this.inflight.length < maxAppends && this.inflightBytes < maxBytes;
  }

  sent(lastIndex: number, bytes: number, nowMs: number): void {
    this.sending(nowMs);
    if (this.state === "probe") {
      this.probeSent = true;
      return;
    }
    this.nextIndex = lastIndex + 1;
    this.inflight.push({ lastIndex, bytes });
    this.inflightBytes += bytes;
  }

  /** Starts the reply timer unless it is running, so idle time does not count as silence. */
  sending(nowMs: number): void {
    if (!this.unanswered) this.waitingSinceMs = nowMs;
  }

  /** Enters the snapshot state. */
  install(sender: SnapshotSender): void {
    this.reset();
    this.state = "snapshot";
    this.sender = sender;
  }

  /** Records any reply to an append or snapshot chunk. */
  answered(nowMs: number, repairing: boolean): void {
    this.active = true;
    this.repairing = repairing;
    this.waitingSinceMs = nowMs;
  }

  /** @param compactedIndex the leader's compaction point; a follower below it still needs the snapshot */
  acknowledged(index: number, compactedIndex: number): void {
    this.matchIndex = Math.max(this.matchIndex, index);
    if (this.state === "snapshot" && this.matchIndex < compactedIndex) return;
    if (this.state !== "replicate") {
      this.state = "replicate";
      this.sender = undefined;
      this.probeSent = false;
      this.nextIndex = this.matchIndex + 1;
    }
    if (this.nextIndex <= this.matchIndex) this.nextIndex = this.matchIndex + 1;
    let answered = 0;
    while ((this.inflight[answered]?.lastIndex ?? Infinity) <= index) {
      this.inflightBytes -= this.inflight[answered]?.bytes ?? 0;
      answered++;
    }
    if (answered > 0) this.inflight = this.inflight.slice(answered);
  }

  /**
   * The follower refused an append after `prevIndex`; its log may agree with ours up to `agreedIndex`.
   *
   * @returns false for a stale reply
   */
  refused(prevIndex: number, agreedIndex: number): boolean {
    // A follower under repair may have lost entries that it acknowledged in this term. If its refusal counted as stale,
    // it would get no more entries.
    if (this.repairing && prevIndex <= this.matchIndex) this.forgetMatch(prevIndex);
    if (prevIndex <= this.matchIndex || this.state === "snapshot") return false;
    if (this.state === "probe" && prevIndex !== this.nextIndex - 1) return false;
    this.probe();
    this.nextIndex = Math.max(this.matchIndex + 1, Math.min(prevIndex, agreedIndex + 1));
    return true;
  }

  /**
   * Assumes that everything in flight was lost, including commit indexes, and resumes from `matchIndex`. A follower
   * already in probe keeps its `nextIndex`. Otherwise a follower that disconnects before its first reply would be
   * probed from index 1, which is long compacted, and get a needless snapshot.
   */
  probe(): void {
    if (this.state === "replicate") {
      this.state = "probe";
      this.nextIndex = this.matchIndex + 1;
    }
    this.sender?.resend();
    this.reset();
  }

  /** Allows another probe. A heartbeat reply has shown that the link works, so the unanswered probe was lost. */
  repeatProbe(): void {
    this.probeSent = false;
    this.sender?.repeatProbe();
  }

  /**
   * Resets `matchIndex` after the follower lost entries. Earlier commits stay safe, because the follower votes as if it
   * still had the lost entries (see `Ballot`).
   */
  private forgetMatch(prevIndex: number): void {
    this.matchIndex = 0;
    if (this.state === "snapshot") return;
    this.probe();
    this.nextIndex = prevIndex + 1;
  }

  private reset(): void {
    this.probeSent = false;
    this.sentCommitIndex = 0;
    this.inflight = [];
    this.inflightBytes = 0;
  }

  private get unanswered(): boolean {
    return this.probeSent || this.inflight.length > 0 || this.sender?.unanswered === true;
  }
}
