import { overAfterMs } from "../../../core/cache/lease.ts";
import { ByteWriter } from "../../../core/kernel/bytes.ts";
import { isServed } from "../../../core/kernel/feature-level.ts";
import { type Member, type Roster, type RosterChange, writeRosterEntry } from "../../../core/control/roster.ts";
import { roleIn } from "../../../core/raft/configuration.ts";
import type { Raft } from "../../../core/raft/raft.ts";
import type { ReplicaId } from "../../../core/raft/types.ts";
import type { LeaseGrant, LeaseRequest } from "./cache-leases.ts";

/** The part of the control group that the cache uses. */
export interface ControlGroup {
  readonly raft: Pick<Raft, "role" | "term" | "established" | "configuration" | "propose"> & {
    readonly log: { readonly lastIndex: number; readonly appliedIndex: number };
  };
  readonly machine: { readonly featureLevel: number };
  /** Calls `done` once this node has applied everything committed before the call, or with undefined on failure. */
  readBarrier(nowMs: number, done: (index: number | undefined) => void): void;
}

/** A node's latest lease request. */
interface Report {
  readonly request: LeaseRequest;
  readonly atMs: number;
}

/** State for one term as control leader. Times are on the `runningMs` clock, which skips pauses. */
interface LeaderState {
  readonly term: number;
  /** When each member was last granted a lease. */
  readonly grantedMs: Map<number, number>;
  /** Members that get no more leases, because their exclusion has been or will be proposed. */
  readonly excluded: Set<number>;
  readonly reports: Map<ReplicaId, Report>;
  /** Since when each pair of members has been unable to reach each other, or each member has been on an old epoch. */
  readonly brokenSinceMs: Map<string, number>;
  /** The index of the last roster entry proposed. */
  proposedIndex: number;
}

/** A longer gap between ticks is a pause or a clock jump. It counts as this long, so it cannot shorten a lease. */
const MAX_TICK_MS = 50;
/** The interval between roster checks. This and the next three constants are multiples of the lease. */
const CHECK_EVERY = 0.09;
/** How long a node's last lease request counts as current, as a multiple of the lease. */
const REPORT = 0.7;
/** Two members that cannot reach each other block writes. One of them is excluded after this multiple of the lease. */
const BROKEN = 0.4;
/**
 * The time that a member has to learn of a new epoch before it is excluded, as a multiple of the lease. The member has
 * far longer (`MOVE_MS`) to report its lines to their new homes, because an exclusion would lose all its lines.
 */
const BEHIND = 3;

/**
 * The control leader's side of cache membership (rule C2): grants leases, and proposes roster entries that admit nodes
 * and exclude members whose leases have expired.
 *
 * Any lease from an earlier leader was requested before this one was elected, so it expires within one lease period of
 * the election.
 */
export class RosterKeeper {
  private state: LeaderState | undefined;
  private runningMs = 0;
  private checkAtMs = 0;
  private tickedAtMs: number | undefined;

  constructor(
    private readonly group: ControlGroup,
    private readonly roster: () => Roster,
    private readonly answer: (to: ReplicaId, grant: LeaseGrant) => void,
    private readonly leaseMs: number,
    /** The epoch to start from if there is no roster yet. */
    private readonly firstEpoch: () => number = () => 1,
  ) {}

  tick(nowMs: number): void {
    const sinceMs = nowMs - (this.tickedAtMs ?? nowMs);
    this.tickedAtMs = nowMs;
    this.runningMs += Math.min(Math.max(0, sinceMs), MAX_TICK_MS);
    if (this.runningMs < this.checkAtMs) return;
    this.checkAtMs = this.runningMs + CHECK_EVERY * this.leaseMs;
    const { raft, machine } = this.group;
    const state = this.leaderState();
    if (state === undefined || !raft.established || !isServed(machine.featureLevel)) return;
    // Propose one roster entry at a time, so that each is derived from the result of the previous one.
    if (raft.log.appliedIndex < state.proposedIndex) return;
    this.excludeBlockers(state);
    const changes = [...this.departures(state), ...this.arrivals(state)];
    if (changes.length === 0) return;
    const writer = new ByteWriter(64);
    writeRosterEntry(writer, { firstEpoch: this.firstEpoch(), changes });
    if (raft.propose("roster", writer.copy(), true) === "accepted") state.proposedIndex = raft.log.lastIndex;
  }

  /** Handles a request for a lease or for admission. */
  onLeaseRequest(from: ReplicaId, request: LeaseRequest, nowMs: number): void {
    const state = this.leaderState();
    if (state === undefined) return;
    const before = state.reports.get(from)?.request;
    // Ignore duplicates and reordered requests.
    if (before?.identity === request.identity && before.id >= request.id) return;
    state.reports.set(from, { request, atMs: this.runningMs });
    // Handle joins and departures at the next tick.
    if (before?.identity !== request.identity || before.intent !== request.intent) this.checkAtMs = 0;
    if (!this.mayGrant(state, from, request)) return;
    // Grant only after a heartbeat round that starts now has confirmed leadership, and its commit index is applied.
    this.group.readBarrier(nowMs, (index) => {
      const isStillLeader = index !== undefined && this.leaderState() === state;
      if (!isStillLeader || !this.mayGrant(state, from, request)) return;
      // Add a tick's length. `runningMs` was last advanced at the previous tick, so the next tick will also add time
      // that passed before this grant, and that would end the lease early.
      state.grantedMs.set(request.member, this.runningMs + MAX_TICK_MS);
      this.answer(from, { id: request.id, member: request.member });
    });
  }

  private leaderState(): LeaderState | undefined {
    const { role, term } = this.group.raft;
    if (role !== "leader") this.state = undefined;
    else if (this.state?.term !== term) {
      const maps = { grantedMs: new Map(), reports: new Map(), brokenSinceMs: new Map() };
      this.state = { term, ...maps, excluded: new Set(), proposedIndex: 0 };
    }
    return this.state;
  }

  private mayGrant({ excluded }: LeaderState, from: ReplicaId, { member, identity }: LeaseRequest): boolean {
    const known = this.roster().members.find(({ node }) => node === from);
    const isMember = known !== undefined && known.id === member && known.identity === identity;
    return isMember && !excluded.has(member) && roleIn(this.group.raft.configuration, from) !== "none";
  }

  private *departures(state: LeaderState): Generator<RosterChange> {
    for (const { id, node, identity, isLeaving } of this.roster().members) {
      const request = state.reports.get(node)?.request;
      const intent = request?.identity === identity ? request.intent : "staying";
      // If this leader has granted the member nothing yet, assume that an earlier leader did just now.
      const grantedMs = state.grantedMs.get(id) ?? this.runningMs;
      state.grantedMs.set(id, grantedMs);
      this.checkAtMs = Math.min(this.checkAtMs, grantedMs + overAfterMs(this.leaseMs));
      if (intent === "gone" || this.runningMs - grantedMs >= overAfterMs(this.leaseMs)) {
        state.excluded.add(id);
        yield { type: "leave", node, identity };
      } else if (intent === "leaving" && !isLeaving) yield { type: "retire", node, identity };
    }
  }

  private *arrivals(state: LeaderState): Generator<RosterChange> {
    const { members } = this.roster();
    for (const [node, report] of state.reports) {
      const { member, identity, intent } = report.request;
      if (member !== 0 || intent !== "staying" || !this.isFresh(report)) continue;
      if (roleIn(this.group.raft.configuration, node) === "none") continue;
      // The node's previous process is still a member. Clients may serve the copies that it gave them until its lease
      // is over (rule C8), so that process must be excluded before the new process joins.
      if (members.some((known) => known.node === node)) continue;
      // Admit only a node that every member hears. Otherwise it would block writes, be excluded, and join again.
      const others = members.filter((other) => other.node !== node && !state.excluded.has(other.id));
      if (others.every((other) => this.hearEachOther(state, node, other.node))) yield { type: "join", node, identity };
    }
  }

  /**
   * Stops granting leases to members that block others. If two members reach the leader but not each other, a write by
   * one would wait indefinitely for the other. If a member stops applying the log, every key that moved in the last
   * epoch would wait for it.
   */
  private excludeBlockers(state: LeaderState): void {
    const { epoch, members: all } = this.roster();
    const members = all.filter(({ id }) => !state.excluded.has(id));
    for (const [i, one] of members.entries()) {
      const request = state.reports.get(one.node)?.request;
      const isBehind = request?.member === one.id && request.epoch < epoch;
      if (this.isLasting(state, `${one.id} behind ${epoch}`, isBehind, BEHIND * this.leaseMs))
        state.excluded.add(one.id);
      for (const other of members.slice(i + 1)) {
        // Judge a link only while both nodes send reports. No peer hears a stalled node, and if the stall counted as a
        // broken link, the node could be excluded just after it has recovered and renewed its lease.
        const areReporting = [one, other].every(({ node }) => this.isFresh(state.reports.get(node)));
        const isBroken = areReporting && !this.hearEachOther(state, one.node, other.node);
        if (!this.isLasting(state, `${one.id} ${other.id}`, isBroken, BROKEN * this.leaseMs)) continue;
        state.excluded.add(this.pickExcluded(state, one, other).id);
      }
    }
  }

  private isLasting({ brokenSinceMs }: LeaderState, what: string, holds: boolean, forMs: number): boolean {
    if (!holds) {
      brokenSinceMs.delete(what);
      return false;
    }
    const sinceMs = brokenSinceMs.get(what) ?? this.runningMs;
    brokenSinceMs.set(what, sinceMs);
    return this.runningMs - sinceMs >= forMs;
  }

  /** Picks the member cut off from more peers or, on a tie, the one that joined later. */
  private pickExcluded(state: LeaderState, one: Member, other: Member): Member {
    const lost = (member: Member): number =>
      this.roster().members.filter(({ node }) => node !== member.node && !this.hearEachOther(state, member.node, node))
        .length;
    const difference = lost(one) - lost(other);
    if (difference !== 0) return difference > 0 ? one : other;
    return one.id > other.id ? one : other;
  }

  /**
   * Whether both nodes report hearing each other. A node without a fresh report passes: its lease will expire anyway.
   */
  private hearEachOther({ reports }: LeaderState, one: ReplicaId, other: ReplicaId): boolean {
    const hears = (from: ReplicaId, to: ReplicaId): boolean => {
      const report = reports.get(from);
      return report === undefined || !this.isFresh(report) || report.request.hears.includes(to);
    };
    return hears(one, other) && hears(other, one);
  }

  private isFresh(report: Report | undefined): boolean {
    return report !== undefined && this.runningMs - report.atMs <= REPORT * this.leaseMs;
  }
}
