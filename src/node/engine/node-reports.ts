import type { ReplicaId } from "../../core/raft/types.ts";
import type { GroupDependencies } from "./consensus/group-dependencies.ts";
import type { DiskReport, DiskState } from "./disk-report.ts";
import type { HealthReport } from "./health/health-report.ts";
import type { MemoryReports } from "./memory-reports.ts";
import type { AppliedPositions } from "./applied-positions.ts";
import type { EngineEvents } from "./engine-host.ts";

interface ReportDependencies extends Pick<GroupDependencies, "disk" | "health" | "features" | "send" | "wake"> {
  readonly memory: MemoryReports;
  readonly progress: AppliedPositions;
  peers(): Iterable<ReplicaId>;
}

/**
 * Tells the peers about this node's disk, health, progress, memory and feature level, and notices when any node's disk
 * changes state.
 */
export class NodeReports {
  /** Newly connected peers that still need this node's disk report and feature level. */
  private readonly newPeers = new Set<ReplicaId>();
  private diskState: DiskState = "ok";
  private sentHealth: HealthReport | undefined;
  private hasDiskChange = false;

  constructor(
    private readonly deps: ReportDependencies,
    private readonly events: Pick<EngineEvents, "diskChanged">,
  ) {}

  connected(peer: ReplicaId): void {
    this.newPeers.add(peer);
  }

  forget(peer: ReplicaId): void {
    this.newPeers.delete(peer);
  }

  heardDisk(peer: ReplicaId, report: DiskReport, nowMs: number): void {
    const { disk } = this.deps;
    const hadRoom = disk.allHaveRoom;
    disk.heard(peer, report, nowMs);
    if (!hadRoom || !disk.allHaveRoom) this.diskChanged();
  }

  /** Whether a disk may have filled up or gained room since the last call. */
  takeDiskChange(): boolean {
    const { hasDiskChange } = this;
    this.hasDiskChange = false;
    return hasDiskChange;
  }

  /** Expires the peers' old reports, and repeats this node's report while it is short of memory. */
  tick(nowMs: number): void {
    const { deps } = this;
    const { disk, memory } = deps;
    disk.tick(nowMs);
    if (!memory.tick(nowMs)) return;
    for (const peer of deps.peers()) deps.send(peer, { type: "memoryShort", holders: memory.holders });
  }

  /**
   * Sends the disk, health and progress reports and the feature level, periodically and after a change. A newly
   * connected peer gets the disk report and the feature level at once.
   */
  sendDue(nowMs: number): void {
    const { deps } = this;
    const { disk, features } = deps;
    if (disk.state !== this.diskState) {
      this.diskState = disk.state;
      this.diskChanged();
      this.events.diskChanged(disk.state, disk.refusal);
    }
    const due = disk.due(nowMs);
    if (due !== undefined || deps.health.report !== this.sentHealth) this.sendHealth();
    if (due !== undefined) this.sendProgress();
    if (due === undefined && this.newPeers.size === 0) return;
    for (const peer of due === undefined ? this.newPeers : deps.peers()) {
      deps.send(peer, { type: "disk", ...(due ?? disk.report) });
      deps.send(peer, { type: "features", level: features.announced });
    }
    this.newPeers.clear();
  }

  private sendHealth(): void {
    const { deps } = this;
    const { report } = deps.health;
    this.sentHealth = report;
    for (const peer of deps.peers()) deps.send(peer, report);
  }

  private sendProgress(): void {
    const { deps } = this;
    const positions = deps.progress.applied();
    for (const peer of deps.peers()) deps.send(peer, { type: "progress", positions });
  }

  private diskChanged(): void {
    this.hasDiskChange = true;
    this.deps.wake();
  }
}
