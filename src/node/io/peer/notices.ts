import type { ReplicaId } from "../../../core/raft/types.ts";
import type { PeerMember } from "./options.ts";

/** Something wrong with a peer that only its handshakes reveal. */
export interface PeerNotice {
  readonly nodeId: string;
  readonly reason: "reverted" | "cloned" | "outdated";
  /** The cause and the remedy. */
  readonly message: string;
}

interface RefusedClone {
  readonly notice: PeerNotice;
  readonly source: string;
  readonly atMs: number;
}

/**
 * How long the status shows a refused clone. The clone stops, but its supervisor may start it again, and Kubernetes
 * waits up to five minutes to do so.
 */
const CLONE_NOTICE_MS = 600_000;
/** How long the status shows a peer that was refused for its release. While it runs, it is dialed every second. */
const OUTDATED_NOTICE_MS = 5_000;

/**
 * Keeps the peers that were cloned or whose disk was rolled back, for the status report, because such a process exits
 * and cannot answer for itself. Also keeps those that run too early a release.
 */
export class PeerNotices {
  private readonly reverts = new Map<ReplicaId, PeerNotice>();
  private readonly clones = new Map<ReplicaId, RefusedClone>();
  private readonly earlier = new Map<ReplicaId, Omit<RefusedClone, "source">>();

  get all(): PeerNotice[] {
    const recent = [
      ...this.clones.values().filter(({ atMs }) => performance.now() - atMs < CLONE_NOTICE_MS),
      ...this.earlier.values().filter(({ atMs }) => performance.now() - atMs < OUTDATED_NOTICE_MS),
    ];
    return [...this.reverts.values(), ...recent.map(({ notice }) => notice)];
  }

  outdated({ replica, nodeId }: PeerMember, message: string): void {
    this.earlier.set(replica, { notice: { nodeId, reason: "outdated", message }, atMs: performance.now() });
  }

  reverted({ replica, nodeId }: PeerMember, message: string): void {
    this.reverts.set(replica, { nodeId, reason: "reverted", message });
  }

  /** @param source the clone's IP address @returns the message */
  cloned({ replica, nodeId }: PeerMember, source: string): string {
    const remedy = "keep it stopped, or wipe it and add it with its own --id and --join";
    const message = `a clone of ${nodeId} at ${source} was refused within the last ten minutes: ${remedy}`;
    this.clones.set(replica, { notice: { nodeId, reason: "cloned", message }, source, atMs: performance.now() });
    return message;
  }

  /**
   * A new process of the peer was admitted. If it has the address of the refused clone, that process was really the
   * original, so the notice is dropped.
   */
  admitted(replica: ReplicaId, source: string): void {
    if (this.clones.get(replica)?.source === source) this.clones.delete(replica);
  }

  /**
   * Drops the notice of a rolled-back disk. Such a node refuses every handshake, so a peer that connects has its
   * correct data again.
   */
  connected(replica: ReplicaId): void {
    this.earlier.delete(replica);
    this.reverts.delete(replica);
  }

  forget(replica: ReplicaId): void {
    this.reverts.delete(replica);
    this.clones.delete(replica);
    this.earlier.delete(replica);
  }
}
