import { unreachable } from "../../core/kernel/assert.ts";
import { encodeConfiguration } from "../../core/raft/configuration.ts";
import type { RaftLog } from "../../core/raft/log.ts";
import type { Raft } from "../../core/raft/raft.ts";
import type { GroupLog } from "../../core/raft/storage.ts";
import type { AppendReply, AppendRequest, Configuration, Entry, Message, ReplicaId } from "../../core/raft/types.ts";
import type { LogRecord } from "../../core/wal/records.ts";
import { hashBytes } from "../hash-bytes.ts";
import { check } from "./violation.ts";
import type { AppendedEntries } from "./appended-entries.ts";
import { DurableNode } from "./durable-state.ts";
import { MembershipChecks } from "./membership-checks.ts";
import { TERMS } from "./map-keys.ts";
import type { DurableSnapshots } from "./snapshot-checks.ts";
import { ConfigurationChecks } from "./configuration-checks.ts";

/** Checks Raft's safety properties (Raft §5, figure 3) and the durability rules (rules D1, D2, R2). */
export class RaftChecks {
  /** The leader of each term. */
  private readonly leaders = new Map<number, ReplicaId>();
  /** Terms whose election has been checked. */
  private readonly judged = new Set<number>();
  /** The candidate that each node voted for, by node and term. */
  private readonly votes = new Map<number, ReplicaId>();
  /** Hash of the entry and of the term before it, by index and term. */
  private readonly entries = new Map<number, number>();
  /** The term of each entry that any node has committed, by index. */
  private readonly committedTerms: number[] = [0];
  /** The term in which each entry was first committed, by index. */
  private readonly committedIn: number[] = [0];
  /** By node: the commit index up to which the node's current process has been checked. */
  private readonly compared: number[] = [];
  private readonly looked: Raft[] = [];
  private readonly disks: DurableNode[] = [];
  private readonly snapshots: DurableSnapshots[] = [];
  /** The flush in flight, by node. */
  private readonly flushes: (readonly LogRecord[])[] = [];
  elections = 0;

  private readonly origins = new LeaseOrigins();
  private readonly sentEntries = new SentEntries();

  readonly members: MembershipChecks;
  readonly configurations: ConfigurationChecks;

  /** @param mayReturn true for a shard, which a cluster member may rejoin with its old data */
  constructor(
    first: Configuration,
    private readonly maxUncommittedBytes: number,
    private readonly appended: AppendedEntries,
    mayReturn: boolean,
  ) {
    this.members = new MembershipChecks(first);
    this.configurations = new ConfigurationChecks(first, mayReturn);
  }

  get committedIndex(): number {
    return this.committedTerms.length - 1;
  }

  started(node: ReplicaId, log: GroupLog | undefined, snapshots: DurableSnapshots, corrupted: boolean): void {
    this.disk(node).recovered(log, corrupted);
    this.snapshots[node] = snapshots;
    this.compared[node] = 0;
  }

  flushing(node: ReplicaId, records: readonly LogRecord[]): void {
    this.disk(node).flushing(records);
    this.flushes[node] = records;
    for (const record of records) {
      if (record.type !== "entries") continue;
      for (const entry of record.entries) {
        this.appended.written(entry);
        this.members.appended(entry);
        this.configurations.appended(entry);
      }
    }
  }

  /**
   * Called when a flush completes. Records count only from then on, because the only voter of a group may lead a term
   * unobserved, crash, and lead the same term again.
   */
  durable(node: ReplicaId): void {
    const disk = this.disk(node);
    disk.durable();
    this.voted(node, disk.term, disk.vote);
    for (const record of this.flushes[node] ?? []) {
      if (record.type !== "entries") continue;
      for (const entry of record.entries) {
        // Skip entries that the same flush truncates.
        if (disk.termAt(entry.index) === entry.term) this.entryExists(node, entry, disk.termAt(entry.index - 1) ?? 0);
      }
    }
    this.flushes[node] = [];
  }

  /** Called for each outgoing message. */
  sent(message: Message): void {
    const { from, term } = message;
    const disk = this.disk(from);
    const probes = message.type === "preVoteRequest" || (message.type === "preVoteReply" && message.granted);
    check(probes || term <= disk.term, "D1 a term is durable before it is sent", () => {
      return `node${from} sends ${message.type} of term ${term}, but its durable term is ${disk.term}`;
    });
    switch (message.type) {
      case "voteRequest":
        this.voted(from, term, from);
        this.campaigns(from);
        break;
      case "voteReply":
        if (!message.granted) break;
        this.voted(from, term, message.to);
        check(disk.vote === message.to || disk.term > term, "D1 a vote is durable before it is sent", () => {
          return `node${from} votes for node${message.to} in term ${term}, but its durable vote is for ${disk.vote}`;
        });
        break;
      case "append":
        this.sentEntries.append(message);
        this.leads(from, term);
        this.origins.reached(term, message.leaseTimeMs);
        break;
      case "heartbeat":
      case "snapshotChunk":
        this.leads(from, term);
        if (message.type === "heartbeat") this.origins.reached(term, message.leaseTimeMs);
        break;
      case "appendReply":
        if (message.success) this.acknowledges(from, message.index, message.repairing === true);
        check(term >= disk.term, "D2 replies to an earlier leader are dropped", () => {
          return `node${from} acknowledges ${message.index} in term ${term}, but its durable term is ${disk.term}`;
        });
        this.sentEntries.acknowledged(message, disk.termAt(message.index));
        break;
      case "snapshotReply":
        if (message.state === "installed") this.acknowledges(from, message.index, message.repairing === true);
        break;
      case "preVoteRequest":
        this.campaigns(from);
        break;
      case "preVoteReply":
      case "heartbeatReply":
      case "timeoutNow":
        break;
      default:
        unreachable(message);
    }
  }

  /** Whether the node's durable state says that it has yet to regain entries lost to disk damage. */
  isUnderRepair(node: ReplicaId): boolean {
    return this.disk(node).repairing;
  }

  private campaigns(node: ReplicaId): void {
    check(!this.disk(node).repairing, "D7 a node under repair does not campaign", () => `node${node} asks for votes`);
  }

  /** Called after each turn. */
  observe(node: ReplicaId, raft: Raft): void {
    this.members.observe(node, raft);
    const { log, leaseTime } = raft;
    // Includes lease time that a leader reached, but never sent, in the turn in which it was deposed.
    if (this.leaders.get(leaseTime.sourceTerm) === node) this.origins.reached(leaseTime.sourceTerm, leaseTime.nowMs);
    if (raft.role === "leader") {
      this.leads(node, raft.term);
      if (!this.judged.has(raft.term)) this.checkElected(node, raft);
      this.checkBound(node, raft);
    }
    check(this.isDurable(node, log.appliedIndex), "D3 applied entries are durable locally", () => {
      return `node${node} has applied ${log.appliedIndex}, but its durable index is ${this.disk(node).lastIndex}`;
    });
    const { index: compacted, term } = log.compacted;
    // A replica that drops its log restarts from index 0 within the same process.
    if (this.looked[node] !== raft) this.compared[node] = 0;
    this.looked[node] = raft;
    const compared = this.compared[node] ?? 0;
    check(log.commitIndex >= compared, "the commit index never falls", () => {
      return `the commit index of node${node} falls from ${compared} to ${log.commitIndex}`;
    });
    if (compacted > compared) this.committed(node, raft, compacted, term);
    for (let index = Math.max(compared, compacted) + 1; index <= log.commitIndex; index++) {
      this.committed(node, raft, index, log.term(index) ?? 0);
    }
    this.compared[node] = log.commitIndex;
    this.members.turned(node, raft);
    this.configurations.observe(node, raft);
  }

  private acknowledges(node: ReplicaId, index: number, repairing: boolean): void {
    check(repairing || !this.disk(node).repairing, "D7 a node reports that it is under repair", () => {
      return `node${node} acknowledges ${index} as if it had lost nothing`;
    });
    check(this.isDurable(node, index), "D2 a reply covers only durable entries", () => {
      const { lastIndex } = this.disk(node);
      const snapshot = this.snapshots[node]?.newestIndex ?? 0;
      return `node${node} acknowledges ${index}, but has durable entries only up to ${lastIndex} and snapshot ${snapshot}`;
    });
  }

  /** Whether the durable log or a durable snapshot covers the index. */
  private isDurable(node: ReplicaId, index: number): boolean {
    return index <= this.disk(node).lastIndex || index <= (this.snapshots[node]?.newestIndex ?? 0);
  }

  private disk(node: ReplicaId): DurableNode {
    return (this.disks[node] ??= new DurableNode(node));
  }

  private voted(node: ReplicaId, term: number, vote: ReplicaId): void {
    if (vote === 0) return;
    const key = node * TERMS + term;
    const before = this.votes.get(key);
    check(before === undefined || before === vote, "one vote per term", () => {
      return `node${node} votes for node${vote} in term ${term} after node${before}`;
    });
    this.votes.set(key, vote);
  }

  private leads(node: ReplicaId, term: number): void {
    const known = this.leaders.get(term);
    check(known === undefined || known === node, "election safety", () => {
      return `term ${term} has two leaders: node${known} and node${node}`;
    });
    if (known !== undefined) return;
    this.leaders.set(term, node);
    this.elections++;
  }

  private checkElected(node: ReplicaId, raft: Raft): void {
    this.judged.add(raft.term);
    // The only voter of a group leads before its own vote is durable, but reveals nothing until then.
    this.members.elected(node, raft, (voter) => voter === node || this.votes.get(voter * TERMS + raft.term) === node);
    this.checkComplete(node, raft);
    const { log, term } = raft;
    let first = log.lastIndex;
    while (first > 1 && log.term(first - 1) === term) first--;
    const [before, noop] = first > 1 ? [entryAt(log, first - 1), entryAt(log, first)] : [];
    if (noop?.kind !== "noop" || before === undefined) return;
    this.origins.opened(noop, before);
  }

  /** Checks the limit on the size of this term's uncommitted entries, which stay in memory. */
  private checkBound(node: ReplicaId, { log, term }: Raft): void {
    let first = log.lastIndex + 1;
    while (first - 1 > log.commitIndex && log.term(first - 1) === term) first--;
    if (first > log.lastIndex) return;
    const { index, configuration } = log.configurations.current;
    // Configuration entries are exempt from the limit; at most one is uncommitted.
    const change = index >= first ? encodeConfiguration(configuration).length : 0;
    const bytes = log.payloadBytes(first, log.lastIndex) - change;
    check(bytes <= this.maxUncommittedBytes, "R9 uncommitted bytes are bounded", () => {
      return `node${node} holds ${bytes} uncommitted bytes; the limit is ${this.maxUncommittedBytes}`;
    });
  }

  /**
   * Checks leader completeness, but only for entries committed in earlier terms: a candidate may win after the next
   * term already has a leader.
   */
  private checkComplete(node: ReplicaId, raft: Raft): void {
    for (let index = Math.max(1, raft.log.compacted.index); index <= this.committedIndex; index++) {
      if ((this.committedIn[index] ?? 0) >= raft.term) continue;
      check(raft.log.term(index) === this.committedTerms[index], "leader completeness", () => {
        return `node${node} leads term ${raft.term} without entry ${this.committedTerms[index]}/${index}`;
      });
    }
  }

  private committed(node: ReplicaId, raft: Raft, index: number, term: number): void {
    const known = this.committedTerms[index];
    if (known !== undefined) {
      check(known === term, "committed entries never change", () => {
        return `node${node} commits ${term}/${index}, but ${known}/${index} was already committed`;
      });
      return;
    }
    check(index === this.committedIndex + 1, "commits have no gaps", () => `node${node} commits ${index}`);
    const holds = (replica: ReplicaId): boolean => this.disk(replica).holds(index, term);
    check(this.members.isHeld(node, raft, holds), "D2 commits are durable on a majority", () => {
      const holders = this.disks.flatMap((_, replica) => (holds(replica) ? [replica] : []));
      return `node${node} commits ${term}/${index} that is on the disks of ${holders.join(", ")}; voters are ${raft.configuration.voters.join(", ")}`;
    });
    this.members.committedAt(index, term);
    this.configurations.committedAt(index, term);
    this.committedTerms.push(term);
    this.committedIn.push(raft.term);
  }

  /** Log matching: an index and a term name one entry with one history. */
  private entryExists(node: ReplicaId, entry: Entry, termBefore: number): void {
    const key = entry.index * TERMS + entry.term;
    const kind = entry.kind.charCodeAt(0);
    const hash = hashBytes(entry.payload, (termBefore * 31 + kind + entry.leaseTimeMs * 7) | 0);
    const known = this.entries.get(key);
    if (known === undefined) this.entries.set(key, hash);
    else check(known === hash, "log matching", () => `node${node} has a different entry ${entry.term}/${entry.index}`);
  }
}

function entryAt(log: RaftLog, index: number): Entry | undefined {
  return index > log.compacted.index ? log.slice(index, index, 0)[0] : undefined;
}

/**
 * Checks that a new leader resumes lease time from its last entry, or from a later value reached by that entry's leader
 * (rule T1). Values heard from other leaders do not count.
 */
class LeaseOrigins {
  /** The highest lease time that each term's leader reached, even if it never sent it. */
  private readonly reachedMs = new Map<number, number>();

  reached(term: number, leaseTimeMs: number): void {
    if (leaseTimeMs > (this.reachedMs.get(term) ?? -1)) this.reachedMs.set(term, leaseTimeMs);
  }

  /** @param before the entry that precedes the no-op */
  opened(noop: Entry, before: Entry): void {
    const mostMs = Math.max(before.leaseTimeMs, this.reachedMs.get(before.term) ?? 0);
    check(noop.leaseTimeMs <= mostMs, "T1 a new leader resumes where its log left off", () => {
      return `term ${noop.term} begins at ${noop.leaseTimeMs} ms, the leader of entry ${before.term}/${before.index} only reached ${mostMs} ms`;
    });
  }
}

/** Checks append replies against the entries that each leader sent. */
class SentEntries {
  /** Term of the entry, by its index and the leader's term. */
  private readonly terms = new Map<number, number>();

  append({ term, prevIndex, prevTerm, entries }: AppendRequest): void {
    this.terms.set(prevIndex * TERMS + term, prevTerm);
    for (const entry of entries) this.terms.set(entry.index * TERMS + term, entry.term);
  }

  /** @param durable the term of that entry on the follower's disk, or undefined if it is compacted */
  acknowledged({ success, from, term, index }: AppendReply, durable: number | undefined): void {
    const sentEntries = this.terms.get(index * TERMS + term);
    if (!success || sentEntries === undefined || durable === undefined) return;
    check(sentEntries === durable, "D2 a reply refers to the leader's entry", () => {
      return `node${from} acknowledges ${sentEntries}/${index} to the leader of term ${term}, but holds ${durable}/${index}`;
    });
  }
}
