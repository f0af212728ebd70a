/**
 * Decides whether this node is healthy enough to lead, and to which replica an unhealthy leader hands over. Rule R10 in
 * docs/internals/rules.md has the reasons.
 *
 * In each round of housekeeping, `HealthWatch.update` gathers facts about the node's disk, links and readiness. The
 * pure functions in `health-rule.ts` turn them into a list of *problems*. The worst problem is the node's *standing*,
 * which it broadcasts with the peers that it hears (`health-report.ts`). Once a problem has lasted a few seconds, or at
 * once for a full disk, the node is *unhealthy*. `successors.ts` then picks a new leader for each group that it leads.
 *
 * Terms for the links between nodes:
 *
 * - A link is *cut* if both nodes are up, but one does not hear the other.
 * - A *lapse* is a period in which a peer was silent without having restarted (`lapses.ts`).
 * - A link *flaps* if it has had several lapses within a minute.
 *
 * Both ends see a bad link, so `link-faults.ts` decides which of them has the problem.
 */
import { Connectivity } from "../../../core/kernel/connectivity.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import type { DiskWatch } from "../disk-watch.ts";
import type { HealthReport } from "./health-report.ts";
import {
  COUNTS_AFTER_MS,
  type HealthFacts,
  type Problem,
  problemsOf,
  type Standing,
  typicalSyncUs,
} from "./health-rule.ts";
import { Lapses } from "./lapses.ts";
import { type LinkFaults, linkFaultsOf, NO_LINK_FAULTS } from "./link-faults.ts";

/**
 * A peer counts as unreachable after this long without a message, since every node reports its disk once a second. The
 * TCP connection would take three times as long to fail on a link that drops packets.
 */
const SILENT_MS = 2_000;
/** A node is `recovering` for this long after it was unhealthy. */
const PROBATION_MS = 10_000;

export interface HealthWatchDependencies {
  readonly self: ReplicaId;
  readonly disk: DiskWatch;
  isConnected(peer: ReplicaId): boolean;
  heardAtMs(peer: ReplicaId): number;
}

/** Gathers the facts for {@link problemsOf}, tracks this node's standing over time, and keeps the peers' reports. */
export class HealthWatch {
  /** The host sets this, because readiness also depends on the replay after a restart. */
  isReady: () => boolean = () => true;
  /**
   * The services that this node cannot serve now. The server sets this list, and the peers compare it with their own
   * lists.
   */
  unserved: readonly string[] = [];
  report: HealthReport;
  /** Which nodes hear each other, according to this node and the reports of the peers that it hears. */
  connectivity = new Connectivity<ReplicaId>(new Map());
  readonly lapses = new Lapses(SILENT_MS);
  /** The worst problem that has lasted for its `COUNTS_AFTER_MS`. Undefined unless this node is unhealthy. */
  problem: Problem | undefined;
  facts: HealthFacts;
  private readonly peers = new Map<ReplicaId, HealthReport>();
  private sinceMs = new Map<Problem, number>();
  private probationEndMs = Number.NEGATIVE_INFINITY;
  /**
   * Problems are normal during startup, so those before the node was first healthy are not followed by a `recovering`
   * period.
   */
  private hasBeenHealthy = false;

  /** @param startedAtMs the wall time of this process's start */
  constructor(
    private readonly deps: HealthWatchDependencies,
    private readonly startedAtMs: number,
  ) {
    this.facts = { disk: deps.disk.report, othersSyncUs: 0, ...NO_LINK_FAULTS, isReady: false };
    this.report = this.describe("not_ready", []);
  }

  /**
   * Whether a link has come up since the last {@link update}. The engine then updates at once instead of at the next
   * housekeeping, because a node that wants to stop may be waiting for that link.
   */
  hasNewLink = false;

  /** Call for each report of a peer's feature level, which is the first message on a connection. */
  greeted(peer: ReplicaId): void {
    const { deps, report } = this;
    this.hasNewLink ||= !report.hears.includes(peer) && deps.isConnected(peer) && deps.disk.peerIds.includes(peer);
  }

  heard(peer: ReplicaId, report: HealthReport): void {
    this.hasNewLink ||= report.hears.length > (this.peers.get(peer)?.hears.length ?? 0);
    this.peers.set(peer, report);
    this.lapses.heard(peer, report.startedAtMs, report.standing === "healthy");
  }

  /** The last report of a connected peer. */
  reportOf(peer: ReplicaId): HealthReport | undefined {
    return this.peers.get(peer);
  }

  forget(peer: ReplicaId): void {
    this.peers.delete(peer);
  }

  /** Reassesses this node's health. {@link report} stays the same object unless its content has changed. */
  update(nowMs: number): void {
    const { deps } = this;
    const { self, disk } = deps;
    this.hasNewLink = false;
    const hears = disk.peerIds.filter((peer) => deps.isConnected(peer) && nowMs - deps.heardAtMs(peer) < SILENT_MS);
    const reports = hears.flatMap((peer) => {
      const heardThere = this.peers.get(peer)?.hears.filter((each) => each === self || disk.peerIds.includes(each));
      return heardThere === undefined ? [] : [[peer, heardThere] as const];
    });
    this.connectivity = new Connectivity(new Map([[self, hears], ...reports]));
    if (this.hasBeenHealthy) this.lapses.update(disk.peerIds, (peer) => nowMs - deps.heardAtMs(peer), nowMs);
    this.facts = {
      disk: disk.syncs.isWindowFull ? disk.report : { ...disk.report, medianSyncUs: 0 },
      othersSyncUs: typicalSyncUs(disk.peerIds.flatMap((peer) => disk.peerReport(peer) ?? [])),
      ...this.linkFaults(),
      isReady: this.isReady(),
    };
    const report = this.describe(this.judge(problemsOf(this.facts), nowMs), hears);
    if (JSON.stringify(report) !== JSON.stringify(this.report)) this.report = report;
  }

  /** Returns undefined for a peer that is silent, since its last report says nothing about the present. */
  standingOf(peer: ReplicaId): Standing | undefined {
    return this.report.hears.includes(peer) ? this.peers.get(peer)?.standing : undefined;
  }

  private describe(standing: Standing, hears: readonly ReplicaId[]): HealthReport {
    const { startedAtMs, lapses, unserved } = this;
    return { type: "health", standing, hears, startedAtMs, lapses: lapses.recent, unserved };
  }

  private linkFaults(): LinkFaults {
    const { self, disk } = this.deps;
    const lapsesAt = (node: ReplicaId): readonly ReplicaId[] =>
      node === self ? this.lapses.recent : (this.peers.get(node)?.lapses ?? []);
    return linkFaultsOf(self, [self, ...disk.peerIds], this.connectivity, lapsesAt);
  }

  private judge(problems: readonly Problem[], nowMs: number): Standing {
    this.sinceMs = new Map(problems.map((problem) => [problem, this.sinceMs.get(problem) ?? nowMs]));
    this.problem = problems.find((problem) => nowMs - (this.sinceMs.get(problem) ?? nowMs) >= COUNTS_AFTER_MS[problem]);
    if (this.problem !== undefined && this.hasBeenHealthy) this.probationEndMs = nowMs + PROBATION_MS;
    if (problems[0] !== undefined) return problems[0];
    if (nowMs < this.probationEndMs || this.facts.isSuspect) return "recovering";
    this.hasBeenHealthy = true;
    return "healthy";
  }
}
