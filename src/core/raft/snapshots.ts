import { assert } from "../kernel/assert.ts";
import { limits } from "../kernel/limits.ts";
import type { Leadership } from "./leadership.ts";
import type { RaftLog } from "./log.ts";
import type { RaftOptions, SnapshotLimits } from "./options.ts";
import type { Outbox } from "./outbox.ts";
import type { ReplicaId, Snapshot, SnapshotChunk, SnapshotReply, SnapshotState } from "./types.ts";

/** The part of `Raft` that {@link Snapshots} depends on. */
interface ReplicaState {
  readonly term: number;
  readonly leader: ReplicaId;
  readonly repairing: boolean;
  /** Called after a snapshot has advanced the log. */
  refilled(): void;
}

/** A snapshot being received in chunks. */
interface Incoming {
  readonly snapshot: Snapshot;
  /** The sending leader's term, or 0 if the partial snapshot was found at startup. */
  term: number;
  /** The length of the contiguous prefix given to the host to store. */
  acceptedBytes: number;
  /** Invariant: ≤ acceptedBytes. */
  durableBytes: number;
  /** All bytes are durable and the host was told to install the snapshot. */
  installing: boolean;
}

/**
 * Tracks a replica's snapshots: local ones, which allow log compaction, and the one being received from a leader. The
 * host creates, stores and installs them, and reports its progress here.
 */
export class Snapshots {
  private incoming: Incoming | undefined;
  private readonly limits: SnapshotLimits;

  constructor(
    private readonly options: RaftOptions,
    private readonly log: RaftLog,
    private readonly outbox: Outbox,
    private readonly replica: ReplicaState,
    private readonly leadership: () => Leadership | undefined,
  ) {
    this.limits = options.snapshotLimits ?? limits;
  }

  /** The snapshot being received. The host may discard any other partial snapshot. */
  get receiving(): Snapshot | undefined {
    return this.incoming?.snapshot;
  }

  /**
   * Whether the host is installing a snapshot. The state machine may be replaced until the host reports the outcome.
   */
  get isInstalling(): boolean {
    return this.incoming?.installing ?? false;
  }

  /**
   * Records a durable local snapshot and compacts the log, keeping some trailing entries (rule D8).
   *
   * @param compactableIndex the index of the fallback snapshot; later entries stay in case this snapshot becomes
   * unreadable
   * @param trailingEntries lowers the number of entries kept for lagging followers, for logs with large entries
   * @returns false if a snapshot from the leader has superseded this one
   */
  taken(snapshot: Snapshot, compactableIndex: number, trailingEntries = Number.POSITIVE_INFINITY): boolean {
    if (snapshot.index <= (this.log.snapshot?.index ?? 0)) return false;
    this.log.adopt(snapshot);
    const { maxTrailingEntries, maxHeldEntries } = this.limits;
    const trailing = Math.min(maxTrailingEntries, trailingEntries);
    const wanted = Math.min(snapshot.index - trailing, this.leadership()?.neededIndex ?? Infinity);
    const index = Math.min(compactableIndex, Math.max(wanted, snapshot.index - maxHeldEntries));
    if (index > this.log.compacted.index) {
      this.log.compactTo(index);
      this.outbox.compact(this.log.compacted);
    }
    return true;
  }

  /** Whether the host must keep a snapshot: it is the newest, is being installed, or is being sent to a follower. */
  isNeeded(snapshotIndex: number): boolean {
    const { incoming, log } = this;
    if (snapshotIndex === log.snapshot?.index) return true;
    if (incoming?.installing === true && incoming.snapshot.index === snapshotIndex) return true;
    return this.leadership()?.isSending(snapshotIndex) === true;
  }

  /** Resumes, at startup, a snapshot that the previous process had partly received. */
  resume(snapshot: Snapshot, durableBytes: number): void {
    assert(this.incoming === undefined, "already receiving a snapshot");
    assert(durableBytes <= snapshot.totalBytes, "durable bytes exceed the snapshot size");
    this.incoming = { snapshot, term: 0, acceptedBytes: durableBytes, durableBytes, installing: false };
  }

  /** Handles a chunk from the current term's leader. */
  receive(chunk: SnapshotChunk): void {
    const { snapshot, offset, bytes } = chunk;
    if (this.holds(snapshot)) {
      this.answer(snapshot, "installed");
      return;
    }
    const incoming = this.incomingFor(chunk);
    if (incoming === undefined) return;
    const fresh = bytes.subarray(Math.max(0, incoming.acceptedBytes - offset));
    const accepted = incoming.acceptedBytes + fresh.length;
    const hasGap = offset > incoming.acceptedBytes;
    if (hasGap || fresh.length === 0 || accepted - incoming.durableBytes > this.limits.maxSnapshotWindowBytes) {
      this.answer(snapshot, "receiving");
      return;
    }
    this.outbox.storeChunk({ snapshot, offset: incoming.acceptedBytes, bytes: fresh });
    incoming.acceptedBytes = accepted;
  }

  /** Reports that the first `durableBytes` of the snapshot are durable. */
  stored(snapshot: Snapshot, durableBytes: number): void {
    const { incoming } = this;
    // Ignore completions for another snapshot or for an abandoned transfer of this snapshot.
    if (incoming === undefined || !isSame(incoming.snapshot, snapshot)) return;
    if (durableBytes <= incoming.durableBytes || durableBytes > incoming.acceptedBytes) return;
    incoming.durableBytes = durableBytes;
    this.answer(snapshot, "receiving");
  }

  /**
   * Reports that the disk filled up after the first `heldBytes`, which are written but may not be durable yet. The
   * leader is told to retry later, and then resumes from the durable offset.
   */
  notStored(snapshot: Snapshot, heldBytes: number): void {
    const { incoming } = this;
    if (incoming === undefined || incoming.installing || !isSame(incoming.snapshot, snapshot)) return;
    incoming.acceptedBytes = Math.min(incoming.acceptedBytes, heldBytes);
    incoming.durableBytes = Math.min(incoming.durableBytes, heldBytes);
    this.answer(snapshot, "refused");
  }

  /** Called once per turn. Installs a fully received snapshot, or drops it if the commit index has passed it. */
  proceed(): void {
    const { incoming } = this;
    if (incoming === undefined || incoming.installing || this.leads) return;
    const { snapshot } = incoming;
    if (snapshot.index <= this.log.commitIndex) {
      this.incoming = undefined;
      return;
    }
    const isWhole = incoming.durableBytes === snapshot.totalBytes;
    // Wait until the term is durable. Otherwise a crash could leave the log ahead of the term.
    if (!isWhole || !this.outbox.hardStateDurable || snapshot.term > this.replica.term) return;
    incoming.installing = true;
    this.outbox.install(snapshot);
  }

  /**
   * Reports that the snapshot is durable locally and has been restored into a separate state.
   *
   * @returns true if the restored state must now replace the state machine; false if the log has passed it, in which
   * case the host drops the restored state and the stored snapshot is harmless
   */
  installed(snapshot: Snapshot): boolean {
    this.end(snapshot);
    const isAhead = !this.leads && snapshot.index > this.log.commitIndex;
    if (isAhead && !this.log.install(snapshot)) this.outbox.restart(this.log.compacted);
    this.replica.refilled();
    this.answer(snapshot, "installed");
    return isAhead;
  }

  /** Reports a failed installation (damaged data, a newer format or a full disk). All received bytes are dropped. */
  failed(snapshot: Snapshot): void {
    this.end(snapshot);
    this.answer(snapshot, "refused");
  }

  private get leads(): boolean {
    return this.leadership() !== undefined;
  }

  private end(snapshot: Snapshot): void {
    const { incoming } = this;
    assert(incoming !== undefined && incoming.installing, "no snapshot installation is in progress");
    assert(isSame(incoming.snapshot, snapshot), "a different snapshot is being installed");
    this.incoming = undefined;
  }

  /** Whether the log already has every entry that the snapshot covers. */
  private holds(snapshot: Snapshot): boolean {
    const term = this.log.term(snapshot.index);
    if (snapshot.index <= this.log.commitIndex) {
      assert(term === undefined || term === snapshot.term, "snapshot conflicts with a committed entry");
      return true;
    }
    if (term !== snapshot.term) return false;
    // Snapshots cover only committed entries.
    this.log.commitTo(snapshot.index);
    return true;
  }

  /** Finds or starts the chunk's transfer. Undefined if the chunk is stale or another snapshot is being installed. */
  private incomingFor({ snapshot, term }: SnapshotChunk): Incoming | undefined {
    const { incoming } = this;
    if (incoming !== undefined && isSame(incoming.snapshot, snapshot)) {
      incoming.term = term;
      return incoming;
    }
    if (incoming?.installing === true) return undefined;
    // An older snapshot from the same leader is a delayed message. An older snapshot from a different leader is
    // accepted, because that leader may have nothing newer.
    if (incoming !== undefined && incoming.term === term && snapshot.index < incoming.snapshot.index) return undefined;
    this.incoming = { snapshot, term, acceptedBytes: 0, durableBytes: 0, installing: false };
    return this.incoming;
  }

  private answer(snapshot: Snapshot, state: SnapshotState): void {
    const { incoming, log } = this;
    const { term, leader, repairing } = this.replica;
    if (leader === 0 || this.leads) return;
    const durableBytes = incoming !== undefined && isSame(incoming.snapshot, snapshot) ? incoming.durableBytes : 0;
    const offset = state === "installed" ? snapshot.totalBytes : durableBytes;
    const { group, self } = this.options;
    const reply: SnapshotReply = {
      type: "snapshotReply",
      group,
      from: self,
      to: leader,
      term,
      index: snapshot.index,
      offset,
      state,
      ...(repairing && { repairing: true }),
    };
    // Rule D2: the log entries up to the snapshot's index may not be durable yet.
    if (state !== "installed" || snapshot.index <= log.durableIndex) this.outbox.send(reply);
    else this.outbox.sendAfterFlush(reply);
  }
}

function isSame(one: Snapshot, other: Snapshot): boolean {
  return (
    one.index === other.index &&
    one.term === other.term &&
    one.totalBytes === other.totalBytes &&
    one.digest === other.digest
  );
}
