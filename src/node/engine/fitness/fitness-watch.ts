import { LEVEL_0_6 } from "../../../core/kernel/feature-level.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import type { FeatureLevels } from "../consensus/feature-levels.ts";
import type { DiskWatch } from "../disk-watch.ts";
import type { FitnessReport } from "./fitness-report.ts";
import {
  COUNTS_AFTER_MS,
  type FitnessFacts,
  type Problem,
  problemsOf,
  type Standing,
  typicalSyncUs,
} from "./fitness-rule.ts";

/** Every node reports its disk once a second. TCP would take three times as long to reveal a link that drops packets. */
const SILENT_MS = 2_000;
/** A node is `recovering` for this long after it was unfit. */
const PROBATION_MS = 10_000;

export interface FitnessServices {
  readonly self: ReplicaId;
  readonly disk: DiskWatch;
  readonly features: FeatureLevels;
  isConnected(peer: ReplicaId): boolean;
  heardAtMs(peer: ReplicaId): number;
}

/** Gathers the facts for {@link problemsOf}, follows this node's standing over time, and keeps its peers'. */
export class FitnessWatch {
  /** The host sets this, because readiness also depends on the replay after a restart. */
  isReady: () => boolean = () => true;
  report: FitnessReport = { type: "fitness", standing: "not_ready", hears: [] };
  /** The worst problem that has lasted. Undefined unless this node is unfit. */
  problem: Problem | undefined;
  facts: FitnessFacts;
  private readonly peers = new Map<ReplicaId, FitnessReport>();
  private sinceMs = new Map<Problem, number>();
  private probationEndMs = Number.NEGATIVE_INFINITY;
  /** A start is no relapse, so no probation follows the problems before the node was first fit. */
  private hasBeenFit = false;

  constructor(private readonly services: FitnessServices) {
    this.facts = { disk: services.disk.report, othersSyncUs: 0, cutOff: [], isReady: false };
  }

  heard(peer: ReplicaId, report: FitnessReport): void {
    this.peers.set(peer, report);
  }

  forget(peer: ReplicaId): void {
    this.peers.delete(peer);
  }

  /** Judges this node again. {@link report} stays the same object unless its content has changed. */
  update(nowMs: number): void {
    const { services } = this;
    const { disk } = services;
    const hears = disk.peerIds.filter(
      (peer) => services.isConnected(peer) && nowMs - services.heardAtMs(peer) < SILENT_MS,
    );
    // A node below that level gets no report, so it would give back what this node hands over for these reasons.
    const judgesOnlyDisks = services.features.hasNodeBelow(LEVEL_0_6);
    this.facts = {
      disk: disk.syncs.isWindowFull ? disk.report : { ...disk.report, medianSyncUs: 0 },
      othersSyncUs: typicalSyncUs(disk.peerIds.flatMap((peer) => disk.peerReport(peer) ?? [])),
      cutOff: judgesOnlyDisks ? [] : disk.peerIds.filter((member) => this.isCutOff(member, hears)),
      isReady: judgesOnlyDisks || this.isReady(),
    };
    const standing = this.judge(problemsOf(this.facts), nowMs);
    const isSame = standing === this.report.standing && String(hears) === String(this.report.hears);
    if (!isSame) this.report = { type: "fitness", standing, hears };
  }

  /**
   * Returns undefined for a peer that is silent, since its last report says nothing about the present.
   * A peer that sends no report is judged by its disk.
   */
  standingOf(peer: ReplicaId): Standing | undefined {
    if (!this.report.hears.includes(peer)) return undefined;
    const { disk } = this.services;
    const reported = this.peers.get(peer);
    if (reported !== undefined) return reported.standing;
    const ownDisk = disk.peerReport(peer);
    if (ownDisk === undefined) return undefined;
    const others = disk.peerIds.flatMap((other) => (other === peer ? disk.report : (disk.peerReport(other) ?? [])));
    return problemsOf({ disk: ownDisk, othersSyncUs: typicalSyncUs(others), cutOff: [], isReady: true })[0] ?? "fit";
  }

  /** Whether a direction of the link to the member fails, although that direction works for another node. */
  private isCutOff(member: ReplicaId, hears: readonly ReplicaId[]): boolean {
    const { peers, services } = this;
    if (!hears.includes(member)) return hears.some((peer) => peers.get(peer)?.hears.includes(member) === true);
    const heardThere = peers.get(member)?.hears ?? [];
    return heardThere.length > 0 && !heardThere.includes(services.self);
  }

  private judge(problems: readonly Problem[], nowMs: number): Standing {
    this.sinceMs = new Map(problems.map((problem) => [problem, this.sinceMs.get(problem) ?? nowMs]));
    this.problem = problems.find((problem) => nowMs - (this.sinceMs.get(problem) ?? nowMs) >= COUNTS_AFTER_MS[problem]);
    if (this.problem !== undefined && this.hasBeenFit) this.probationEndMs = nowMs + PROBATION_MS;
    if (problems[0] !== undefined) return problems[0];
    if (nowMs < this.probationEndMs) return "recovering";
    this.hasBeenFit = true;
    return "fit";
  }
}
