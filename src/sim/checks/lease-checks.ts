import type { Raft } from "../../core/raft/raft.ts";
import type { Message, ReplicaId } from "../../core/raft/types.ts";
import type { SimClock } from "../fakes/sim-clock.ts";
import { check } from "./violation.ts";
import { ConfirmedRounds } from "./confirmed-rounds.ts";

interface LeaderState {
  readonly term: number;
  readonly startMs: number;
  readonly startLeaseMs: number;
  readonly jumps: number;
}

/** Slack for lease time being rounded to whole ms. */
const ROUNDING_MS = 2;

/** Checks that lease time advances only under a leader, and no faster than real time (rule T1). */
export class LeaseChecks {
  private readonly leaders: (LeaderState | undefined)[] = [];
  /** Largest lease time that any leader ever reached. */
  private highestMs = 0;
  /**
   * Tolerance for one unobserved step of lease time: this check notices a new leader only at the end of its first turn,
   * and only if it still leads then.
   */
  private readonly slackMs: number;

  private readonly rounds = new ConfirmedRounds();

  constructor(
    private readonly maxStepMs: number,
    private readonly clockSkew: number,
  ) {
    this.slackMs = maxStepMs + ROUNDING_MS;
  }

  /**
   * Checks that an expired lease lasted its full length, counted from when its entry was appended.
   *
   * @param jumpedMs how much clock jumps may have shortened it
   */
  ended(lengthMs: number, lastedMs: number, jumpedMs: number): void {
    const leastMs = this.leastMs(lengthMs, jumpedMs);
    check(lastedMs >= leastMs, "T1 no failure shortens a lease", () => {
      return `a lease of ${lengthMs} ms expired after ${lastedMs.toFixed(0)} ms; the minimum is ${leastMs.toFixed(0)} ms`;
    });
  }

  /** The minimum real duration of a lease of `lengthMs`. */
  leastMs(lengthMs: number, jumpedMs: number): number {
    return (lengthMs - jumpedMs - ROUNDING_MS) / (1 + this.clockSkew);
  }

  stopped(node: ReplicaId): void {
    this.leaders[node] = undefined;
  }

  /** Called for each outgoing message. */
  sent(message: Message, nowMs: number): void {
    if (message.type === "heartbeat") this.rounds.beat(message.term, message.round, nowMs);
    else if (message.type === "heartbeatReply") this.rounds.answered(message.from, message.term, message.round);
  }

  observe(node: ReplicaId, raft: Raft, clock: SimClock, nowMs: number): void {
    const leaseMs = raft.leaseTime.nowMs;
    const before = this.leaders[node];
    const running = raft.leaseTime.running;
    if (before !== undefined && (before.term === raft.term || !running)) {
      // A leader deposed in this turn may already have heard its successor's lease time.
      this.checkLeader(node, before, raft, clock, nowMs, running ? 0 : this.highestMs);
    } else {
      check(!running || raft.established, "T1 lease time runs once the no-op has committed", () => {
        return `node${node} advances lease time before any entry of term ${raft.term} has committed`;
      });
      check(leaseMs <= this.highestMs + this.slackMs, "T1 lease time runs only under a leader", () => {
        return `node${node} has ${leaseMs} ms in term ${raft.term}, but no leader passed ${this.highestMs} ms`;
      });
      if (running) this.leaders[node] = leaderStateOf(raft.term, leaseMs, clock, nowMs);
    }
    // Count a deposed leader's last lease time too (it was checked above), since followers may have heard it.
    if (leaseMs > this.highestMs && (running || before !== undefined)) this.highestMs = leaseMs;
    if (!running) this.leaders[node] = undefined;
  }

  private checkLeader(
    node: ReplicaId,
    leader: LeaderState,
    { leaseTime, log }: Raft,
    clock: SimClock,
    nowMs: number,
    heardMs: number,
  ): void {
    const leaseMs = leaseTime.nowMs;
    const voters = log.configurations.since(log.commitIndex).map(({ configuration }) => configuration.voters);
    const confirmedMs = Math.max(leader.startMs, this.rounds.confirmedMs(node, leader.term, voters, nowMs) ?? 0);
    const elapsedMs = (confirmedMs - leader.startMs) * (1 + this.clockSkew);
    const jumpedMs = (clock.jumps - leader.jumps) * this.maxStepMs;
    const boundMs = Math.max(heardMs, leader.startLeaseMs + elapsedMs + jumpedMs) + this.slackMs;
    check(leaseMs <= boundMs, "T1 lease time runs no faster than a majority confirms", () => {
      return `node${node}, leader of term ${leader.term}, is at ${leaseMs} ms; the maximum is ${boundMs.toFixed(0)} ms`;
    });
  }
}

function leaderStateOf(term: number, startLeaseMs: number, clock: SimClock, startMs: number): LeaderState {
  return { term, startMs, startLeaseMs, jumps: clock.jumps };
}
