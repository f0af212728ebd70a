import { decodeFeatureLevel } from "../../core/kernel/feature-level.ts";
import { generationOf } from "../../core/raft/group-generation.ts";
import { decodeConfiguration, isSame, roleIn } from "../../core/raft/configuration.ts";
import { majority } from "../../core/raft/quorum.ts";
import type { Raft } from "../../core/raft/raft.ts";
import type { Configuration, Entry, ReplicaId } from "../../core/raft/types.ts";
import { check } from "./violation.ts";
import { TERMS } from "./map-keys.ts";

interface Written {
  readonly index: number;
  readonly term: number;
  readonly configuration: Configuration;
}

const NO_MEMBERS: Configuration = { voters: [], learners: [] };

/**
 * Checks that each node uses the newest configuration in its log, and that successive configurations are compatible
 * (rules R5, M1).
 */
export class ConfigurationChecks {
  private readonly written: Written[] = [];
  /** The feature level that each feature entry activates, by the entry's index and term. */
  private readonly levels = new Map<number, number>();
  private readonly raises: { readonly index: number; readonly level: number }[] = [];
  /** Committed configurations in index order. */
  private readonly committed: Written[];
  /** For every replica ever committed as a member: the index of the entry that added it. */
  private readonly members: Map<ReplicaId, number>;
  /** By node: the term that the node still led after its last turn, although its removal had committed. */
  private readonly overIn = new Map<ReplicaId, number>();

  constructor(
    first: Configuration,
    private readonly mayReturn: boolean,
  ) {
    this.committed = [{ index: 0, term: 0, configuration: first }];
    this.members = new Map([...first.voters, ...first.learners].map((replica) => [replica, 0]));
  }

  appended({ kind, index, term, payload }: Entry): void {
    if (kind === "feature") this.levels.set(index * TERMS + term, decodeFeatureLevel(payload));
    if (kind !== "configuration" || this.find(index, term) !== undefined) return;
    this.written.push({ index, term, configuration: decodeConfiguration(payload) });
  }

  /** Called when the first node commits the entry. */
  committedAt(index: number, term: number): void {
    const level = this.levels.get(index * TERMS + term);
    if (level !== undefined) this.raises.push({ index, level });
    const next = this.find(index, term);
    const before = this.committed.at(-1);
    if (next === undefined || before === undefined) return;
    this.committed.push(next);
    const one = before.configuration;
    const other = next.configuration;
    const isRevived = generationOf(next.term) > generationOf(before.term);
    check(isRevived || haveCommonMajorities(one, other), "R5 majorities of successive configurations overlap", () => {
      return `${one.voters.join(", ")} is followed by ${other.voters.join(", ")} at ${term}/${index}`;
    });
    for (const replica of [...other.voters, ...other.learners]) {
      if (roleIn(one, replica) !== "none") continue;
      check(this.mayReturn || !this.members.has(replica), "M1 replica ids are never reused", () => {
        return `replica ${replica} joins at ${term}/${index}, but was a member before`;
      });
      this.members.set(replica, index);
    }
  }

  /**
   * Whether the feature level exceeded `knownLevel` before the replica joined, so that the replica could not have
   * prevented the rise.
   */
  joinedBehind(replica: ReplicaId, knownLevel: number): boolean {
    const raise = this.raises.find(({ level }) => level > knownLevel);
    if (raise === undefined) return false;
    if (raise.index < (this.members.get(replica) ?? 0)) return true;
    // The replica may reach the feature entry before its own join has committed.
    const isMember = roleIn(this.committed.at(-1)?.configuration ?? NO_MEMBERS, replica) !== "none";
    const isTakenIn = ({ index, configuration }: Written): boolean =>
      index > raise.index && roleIn(configuration, replica) !== "none";
    return !isMember && this.written.some(isTakenIn);
  }

  /** Called after each turn. */
  observe(node: ReplicaId, { role, term, log }: Raft): void {
    const { index, configuration } = log.configurations.current;
    const said = (): string => `node${node} uses voters ${JSON.stringify(configuration.voters)} of ${index}`;
    const isThere = index <= log.lastIndex;
    check(
      isThere,
      "R5 the log's newest configuration is active",
      () => `${said()}, but its log ends at ${log.lastIndex}`,
    );
    const own = index > log.compacted.index ? this.find(index, log.term(index) ?? 0) : this.asOf(index);
    // A joining node has no voters yet, and this check has not seen entries that are still unflushed.
    if (configuration.voters.length > 0 && own !== undefined) {
      check(isSame(own.configuration, configuration), "R5 the log's newest configuration is active", said);
    }
    const newer = this.written.find((each) => each.index > index && log.term(each.index) === each.term);
    check(newer === undefined, "R5 the log's newest configuration is active", () => {
      return `${said()}, but has the newer configuration ${newer?.index}`;
    });
    const isOver = role === "leader" && index <= log.commitIndex && roleIn(configuration, node) !== "voter";
    check(!isOver || this.overIn.get(node) !== term, "R5 a leader that was removed steps down", () => {
      return `node${node} still leads term ${term} after its removal (${index}) has committed`;
    });
    if (isOver) this.overIn.set(node, term);
    else this.overIn.delete(node);
  }

  private find(index: number, term: number): Written | undefined {
    return this.written.find((each) => each.index === index && each.term === term);
  }

  /** The configuration that a snapshot at this index contains. */
  private asOf(index: number): Written | undefined {
    return this.committed.findLast((each) => each.index <= index);
  }
}

function haveCommonMajorities({ voters: one }: Configuration, { voters: other }: Configuration): boolean {
  const all = new Set([...one, ...other]);
  return majority(one.length) + majority(other.length) > all.size;
}
