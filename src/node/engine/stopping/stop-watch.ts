import { majority } from "../../../core/raft/quorum.ts";
import { CONTROL_GROUP, type GroupId, type ReplicaId } from "../../../core/raft/types.ts";
import type { AnyGroup } from "../consensus/group-host.ts";
import type { Engine } from "../engine.ts";
import type { LedgerHost } from "../ledger/ledger-host.ts";
import type { LoopComponent } from "../loop-component.ts";
import type { StopPeer, StopQuorum, StopView } from "./stop-decision.ts";
import type { StopMessage, StopPhase } from "./stop-messages.ts";

/** This node relies on a peer only if the peer's last answer, and its commit indexes, are at most this old. */
const FRESH_MS = 2_000;
/** The smallest cluster that keeps a majority when one node stops. */
const TOLERANT_SIZE = 3;
/** `cluster replace` removes a member and then adds one. For this long, a removal may be that first step. */
const REPLACE_GAP_MS = 10_000;

interface Progress {
  readonly atMs: number;
  readonly commitIndexes: readonly number[];
}

/**
 * Exchanges stop phases with the peers, and gathers the facts for `decideStop`.
 *
 * A node that waits to stop relies only on peers that have answered its announcement. Such a peer knows of this stop,
 * and takes it into account if it is told to stop too.
 */
export class StopWatch implements LoopComponent<"stop"> {
  readonly messageTypes = ["stop"] as const;
  phase: StopPhase = "running";
  private readonly phases = new Map<ReplicaId, StopPhase>();
  private readonly answers = new Map<ReplicaId, Progress>();
  /** This node's commit indexes at each time that it announced its stop phase in the last `FRESH_MS`, oldest first. */
  private history: readonly Progress[] = [];
  private readonly workedAtMs = new Map<GroupId | "ledger", number>();
  private tolerantAtMs = Number.NEGATIVE_INFINITY;

  constructor(
    private readonly engine: Engine,
    private readonly ledger: LedgerHost | undefined,
    /** Called when a peer has reported its stop phase. */
    private readonly heard: () => void,
  ) {}

  /** Forgets what the peer has reported, because the new connection may come from a new process. */
  connected(peer: ReplicaId): void {
    this.phases.delete(peer);
    this.answers.delete(peer);
  }

  receive(peer: ReplicaId, message: StopMessage): void {
    const atMs = this.engine.nowMs();
    this.phases.set(peer, message.phase);
    if (message.isAnswer) this.answers.set(peer, { atMs, commitIndexes: message.commitIndexes });
    else this.engine.send(peer, this.message(true));
    this.heard();
  }

  /**
   * Call once a second, even while no stop is requested. The stop signal may arrive in the middle of a node's
   * replacement, and the decision then needs the cluster's earlier size.
   */
  refresh(): void {
    this.noteClusterSize();
  }

  /** Enters the stop phase, and asks the peers for their phases. A node that waits to stop calls this repeatedly. */
  announce(phase: StopPhase): void {
    const { engine } = this;
    this.phase = phase;
    const message = this.message(false);
    const progress = { atMs: engine.nowMs(), commitIndexes: message.commitIndexes };
    this.history = [...this.history.filter(({ atMs }) => this.isFresh(atMs)), progress];
    for (const peer of engine.peers()) engine.send(peer, message);
    engine.wakeComponents();
  }

  view(): StopView {
    const { engine } = this;
    this.noteClusterSize();
    const members = [...(engine.group(CONTROL_GROUP)?.followMembers().replicas.keys() ?? [])];
    return {
      self: engine.self,
      peers: new Map(members.filter((peer) => peer !== engine.self).map((peer) => [peer, this.observe(peer)])),
      quorums: [...engine.allGroups().flatMap((group) => this.groupQuorums(group)), ...this.ledgerQuorums()],
      connectivity: engine.health.connectivity,
    };
  }

  private noteClusterSize(): void {
    const { voters = [], learners = [] } = this.engine.group(CONTROL_GROUP)?.raft.configuration ?? {};
    if (voters.length + learners.length >= TOLERANT_SIZE) this.tolerantAtMs = this.engine.nowMs();
  }

  private message(isAnswer: boolean): StopMessage {
    const { engine, phase } = this;
    const commitIndexes = engine.allGroups().map((_, id) => engine.group(id)?.raft.log.commitIndex ?? 0);
    return { type: "stop", phase, isAnswer, commitIndexes };
  }

  private observe(peer: ReplicaId): StopPeer {
    const { engine, phases } = this;
    const isConnected = engine.isConnected(peer);
    if (isConnected && !phases.has(peer)) phases.set(peer, "running");
    const heardAtMs = engine.heardAtMs(peer);
    const silentMs = heardAtMs === 0 ? Number.POSITIVE_INFINITY : engine.nowMs() - heardAtMs;
    return { phase: phases.get(peer), isConnected, silentMs };
  }

  /**
   * The group's quorums under both its committed and its newest configuration, because a change that is under way may
   * be rolled back.
   */
  private groupQuorums(host: AnyGroup): StopQuorum[] {
    const { self, shards } = this.engine;
    const stalledMs = this.stalledMs(host.group, host.raft.leader !== 0);
    const willGrow = this.engine.nowMs() - this.tolerantAtMs < REPLACE_GAP_MS;
    const name = host.group === CONTROL_GROUP ? "control group" : "queues";
    return [shards.reports.membersOf(host).configuration, shards.reports.newestOf(host)]
      .filter(({ voters }) => voters.includes(self))
      .map(({ voters }): StopQuorum => {
        const others = voters.filter((voter) => voter !== self);
        const ready = others.filter((voter) => this.responds(voter) && this.isCaughtUp(voter, host));
        return { name, needed: majority(voters.length), others, ready, willGrow, stalledMs };
      });
  }

  private ledgerQuorums(): StopQuorum[] {
    const { ledger } = this;
    if (ledger?.signs !== true) return [];
    const needed = ledger.term.validators.quorum;
    // A validator that does not sign may need a restart to get its key. Leave it out if it is waiting for this node
    // before it stops, or both would wait indefinitely.
    const waitsForUs = (peer: ReplicaId): boolean => this.phases.get(peer) === "waiting" && peer < this.engine.self;
    const signers = ledger.peers.possibleSigners.filter(({ peer, signs }) => signs || !waitsForUs(peer));
    const others = signers.map(({ peer }) => peer);
    const ready = signers.filter(({ peer, signs }) => signs && this.responds(peer)).map(({ peer }) => peer);
    const stalledMs = this.stalledMs("ledger", ledger.reachable >= needed);
    return [{ name: "ledger", needed, others, ready, willGrow: false, stalledMs }];
  }

  private stalledMs(quorum: GroupId | "ledger", works: boolean): number {
    const nowMs = this.engine.nowMs();
    const workedAtMs = works ? nowMs : (this.workedAtMs.get(quorum) ?? nowMs);
    this.workedAtMs.set(quorum, workedAtMs);
    return nowMs - workedAtMs;
  }

  /** Whether the peer has shown recently that it is alive. */
  private responds(peer: ReplicaId): boolean {
    return this.isFresh(this.answers.get(peer)?.atMs);
  }

  /**
   * Whether the peer has caught up in the group. Its own commit index is checked first, because the leader's in-sync
   * report can list a peer that still lacks most of the present term's entries.
   */
  private isCaughtUp(peer: ReplicaId, { group, raft }: AnyGroup): boolean {
    const { self, shards } = this.engine;
    const answer = this.answers.get(peer);
    const recentIndex = this.history[0]?.commitIndexes[group] ?? 0;
    if (answer !== undefined && (answer.commitIndexes[group] ?? 0) < recentIndex) return false;
    if (raft.leader === self) return raft.isInSync(peer);
    return shards.replicationOf(group).inSync?.includes(peer) ?? false;
  }

  private isFresh(atMs: number | undefined): boolean {
    return atMs !== undefined && this.engine.nowMs() - atMs < FRESH_MS;
  }
}
