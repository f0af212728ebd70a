import type { EntryRoom } from "../../core/raft/options.ts";
import type { Configuration, EntryKind, ReplicaId } from "../../core/raft/types.ts";
import type { LogRoom } from "../../core/wal/records.ts";
import type { DiskReport, DiskState, ReserveState } from "./disk-report.ts";
import type { SyncTimes } from "./sync-times.ts";

/** An upper bound on an entry's overhead in a flush. */
export const ENTRY_BYTES = 64;
/** Bounds of the exponential backoff for retrying a full disk. */
const FIRST_RETRY_MS = 500;
const LAST_RETRY_MS = 4_000;
/**
 * Disk reports are repeated at this interval, because they can be lost. A peer's report is dropped after `STALE_MS`.
 */
const REPORT_MS = 1_000;
const STALE_MS = 5_000;

/**
 * Tracks this node's disk and its peers' reports, and decides whether an entry fits (rule D9). Only reports from
 * members of the control group count. `GroupDisks` acts on them for each group.
 */
export class DiskWatch implements EntryRoom {
  /** The state of the disk reserve (rule D12). The server measures the free space and sets this field. */
  reserve: { readonly state: ReserveState; readonly missingBytes: number } = { state: "kept", missingBytes: 0 };
  /** The free space beyond the reserve, if the host has measured it. */
  spareBytes: number | undefined;
  /** The other members of the control group. */
  peerIds: readonly ReplicaId[] = [];
  private readonly peers = new Map<ReplicaId, DiskReport & { readonly heardAtMs: number }>();
  /** True unless a peer has reported a full disk. */
  private peersHaveRoom = true;
  private refusingPeers: ReplicaId[] = [];
  /** The size of the entries appended since the last flush began. */
  private pendingBytes = 0;
  /** The space left when an entry first failed to fit on a full disk. Entries are refused until there is more. */
  private exhaustedAtBytes: number | undefined;
  private retryAtMs = 0;
  private retryMs = FIRST_RETRY_MS;
  private reported: DiskState = "ok";
  private reportedReserve: ReserveState = "kept";
  private reportedAtMs: number | undefined;

  constructor(
    private readonly self: ReplicaId,
    private readonly room: LogRoom,
    readonly syncs: SyncTimes,
  ) {}

  follow({ voters, learners }: Configuration): void {
    this.peerIds = [...voters, ...learners].filter((replica) => replica !== this.self);
    for (const peer of this.peers.keys()) if (!this.peerIds.includes(peer)) this.forget(peer);
  }

  get state(): DiskState {
    const { refusal, entryBytes } = this.room;
    if (refusal === undefined) return "ok";
    if (entryBytes === 0) return "exhausted";
    return this.exhaustedAtBytes !== undefined && entryBytes <= this.exhaustedAtBytes ? "exhausted" : "full";
  }

  get report(): DiskReport {
    const report = { state: this.state, medianSyncUs: this.syncs.medianUs };
    return this.reserve.state === "kept" ? report : { ...report, reserve: this.reserve.state };
  }

  /** Whether {@link refusingReplicas} is not empty. Every publish checks this, so it builds no array. */
  get isAnyRefusing(): boolean {
    return isRefusing(this.reserve.state) || this.refusingPeers.length > 0;
  }

  /** Whether any node has so little of its reserved disk space left that even new locks are refused. */
  get isAnySpent(): boolean {
    return (
      this.reserve.state === "spent" || this.refusingPeers.some((peer) => this.peers.get(peer)?.reserve === "spent")
    );
  }

  /** Whether the node, which may be this one, has no free disk space beyond its reserve. */
  lacksRoom(replica: ReplicaId): boolean {
    const report = replica === this.self ? this.report : this.peers.get(replica);
    return report !== undefined && (report.state !== "ok" || report.reserve !== undefined);
  }

  get refusingReplicas(): readonly ReplicaId[] {
    return isRefusing(this.reserve.state) ? [this.self, ...this.refusingPeers] : this.refusingPeers;
  }

  /** The out-of-space error, or undefined while there is room. */
  get refusal(): Error | undefined {
    return this.room.refusal;
  }

  /** Returns undefined if the peer has not reported recently. */
  peerReport(peer: ReplicaId): DiskReport | undefined {
    return this.peers.get(peer);
  }

  /** Whether no disk is known to be full, here or on a peer. */
  get allHaveRoom(): boolean {
    return this.peersHaveRoom && this.room.refusal === undefined;
  }

  take(kind: EntryKind, payloadBytes: number): boolean {
    const bytes = payloadBytes + ENTRY_BYTES;
    if (kind !== "noop" && !this.fits(bytes)) {
      if (this.room.refusal !== undefined) this.exhaustedAtBytes = this.room.entryBytes;
      return false;
    }
    this.pendingBytes += bytes;
    return true;
  }

  /** Called when a flush starts. The log accounts for the pending bytes from then on. */
  handedOver(): void {
    this.pendingBytes = 0;
  }

  heard(peer: ReplicaId, report: DiskReport, nowMs: number): void {
    if (!this.peerIds.includes(peer)) return;
    const { state, medianSyncUs, reserve } = report;
    this.peers.set(peer, { state, medianSyncUs, reserve, heardAtMs: nowMs });
    this.countPeers();
  }

  forEachPeer(visit: (peer: ReplicaId, state: DiskState | undefined) => void): void {
    for (const peer of this.peerIds) visit(peer, this.peers.get(peer)?.state);
  }

  forget(peer: ReplicaId): void {
    this.peers.delete(peer);
    this.countPeers();
  }

  tick(nowMs: number): void {
    for (const [peer, { heardAtMs }] of this.peers) if (nowMs - heardAtMs >= STALE_MS) this.forget(peer);
    this.requestRoom(nowMs);
  }

  /** The report to send now, if any. Reports go out periodically, and at once when the state changes. */
  due(nowMs: number): DiskReport | undefined {
    const { state } = this;
    this.reportedAtMs ??= nowMs;
    const isSame = state === this.reported && this.reserve.state === this.reportedReserve;
    if (isSame && nowMs - this.reportedAtMs < REPORT_MS) return undefined;
    this.reported = state;
    this.reportedReserve = this.reserve.state;
    this.reportedAtMs = nowMs;
    return this.report;
  }

  fits(bytes: number): boolean {
    return this.state !== "exhausted" && this.pendingBytes + bytes <= this.room.entryBytes;
  }

  private countPeers(): void {
    this.peersHaveRoom = true;
    this.refusingPeers = [];
    for (const [peer, { state, reserve }] of this.peers) {
      if (state !== "ok") this.peersHaveRoom = false;
      if (isRefusing(reserve)) this.refusingPeers.push(peer);
    }
  }

  private requestRoom(nowMs: number): void {
    if (this.room.refusal === undefined) {
      this.retryMs = FIRST_RETRY_MS;
      this.retryAtMs = nowMs + FIRST_RETRY_MS;
      this.exhaustedAtBytes = undefined;
    } else if (nowMs >= this.retryAtMs) {
      this.retryAtMs = nowMs + this.retryMs;
      this.retryMs = Math.min(2 * this.retryMs, LAST_RETRY_MS);
      this.room.retry();
    }
  }
}

function isRefusing(state: ReserveState | undefined): boolean {
  return state === "refusing" || state === "spent";
}
