import type { GroupLog } from "../../core/raft/storage.ts";
import type { HardState, ReplicaId } from "../../core/raft/types.ts";
import type { LogRecord } from "../../core/wal/records.ts";
import { check } from "./violation.ts";

/** The state that a node's log has reported durable. */
interface DurableState {
  readonly hardState: HardState;
  /** Entries up to this index are compacted. */
  readonly startIndex: number;
  /** The terms of the entry at `startIndex` (0 if none) and of all later entries. */
  readonly terms: readonly number[];
}

const NOTHING: DurableState = { hardState: { term: 0, vote: 0 }, startIndex: 0, terms: [0] };

/**
 * Checks one node's durability: a completed flush survives every crash, and an interrupted flush survives completely or
 * not at all (rules D4, D5, D6).
 */
export class DurableNode {
  private state: DurableState = NOTHING;
  /** The state that will be durable once the flush in flight completes. */
  private next: DurableState | undefined;
  /** The state before the log was damaged. The node has acknowledged that state, so it counts until the repair ends. */
  private lost: DurableState | undefined;

  constructor(private readonly node: ReplicaId) {}

  get term(): number {
    return this.state.hardState.term;
  }

  get vote(): ReplicaId {
    return this.state.hardState.vote;
  }

  get lastIndex(): number {
    return this.state.startIndex + this.state.terms.length - 1;
  }

  get repairing(): boolean {
    return this.state.hardState.floor !== undefined;
  }

  termAt(index: number): number | undefined {
    return termAt(this.state, index);
  }

  /** Whether the entry is on disk, or was lost to damage that the node is still repairing (rule D7). */
  holds(index: number, term: number): boolean {
    return this.termAt(index) === term || (this.lost !== undefined && termAt(this.lost, index) === term);
  }

  flushing(records: readonly LogRecord[]): void {
    let { hardState, startIndex } = this.state;
    let terms = [...this.state.terms];
    for (const record of records) {
      if (record.type === "hardState") hardState = record.hardState;
      else if (record.type === "truncate") terms.length = record.fromIndex - startIndex;
      else if (record.type === "logStart") {
        const { index, term } = record.point;
        // Acknowledgements sent before the replica left the group still count.
        if (index === 0) this.lost ??= this.state;
        terms = record.keepsRest ? terms.slice(index - startIndex) : [term];
        startIndex = index;
      } else for (const entry of record.entries) terms.push(entry.term);
    }
    this.checkHardState(hardState);
    this.checkFloor(hardState, startIndex + terms.length - 1, terms.at(-1) ?? 0);
    this.next = { hardState, startIndex, terms };
  }

  durable(): void {
    if (this.next !== undefined) this.state = this.next;
    this.next = undefined;
    if (!this.repairing) this.lost = undefined;
  }

  /**
   * Checks that a reopened log holds everything that was durable, with or without the interrupted flush.
   *
   * @param corrupted the files were damaged, so the log may have been reset, even by a process that then crashed
   */
  recovered(log: GroupLog | undefined, corrupted: boolean): void {
    const found = stateOf(log);
    const whole = this.next !== undefined && isEqual(found, this.next);
    const survived = whole || isEqual(found, this.state);
    if (!survived && corrupted) this.checkRepair(found);
    else {
      check(survived, "D5 durable state survives a crash", () => {
        return `node${this.node} recovered ${describe(found)}, but had made durable ${describe(this.state)}`;
      });
    }
    this.state = found;
    this.next = undefined;
  }

  /**
   * Checks that term and vote are unchanged, and that the repair floor (the log position that the node must regain)
   * covers the lost entries.
   */
  private checkRepair(found: DurableState): void {
    const before = [this.state, this.next ?? this.state];
    const { term, vote, floor } = found.hardState;
    const isKept = before.some(({ hardState }) => hardState.term === term && hardState.vote === vote);
    check(isKept, "D7 a damaged log forgets no vote", () => `node${this.node} recovered ${describe(found)}`);
    const owed = this.state.hardState.floor;
    const lastIndex = owed?.index ?? this.lastIndex;
    const lastTerm = owed?.term ?? this.state.terms.at(-1) ?? 0;
    const covers =
      floor !== undefined && (floor.term > lastTerm || (floor.term === lastTerm && floor.index >= lastIndex));
    check(lastIndex === 0 || covers, "D7 the floor covers the lost entries", () => {
      return `node${this.node} has floor ${floor?.term}/${floor?.index}, but its log ended with ${lastTerm}/${lastIndex}`;
    });
    this.lost ??= this.state;
  }

  private checkFloor({ floor }: HardState, lastIndex: number, lastTerm: number): void {
    const { floor: before } = this.state.hardState;
    if (before === undefined || floor !== undefined) return;
    const isReached = lastTerm > before.term || (lastTerm === before.term && lastIndex >= before.index);
    check(isReached, "D7 a floor stays until it is reached", () => {
      return `node${this.node} drops floor ${before.term}/${before.index}, but its log ends with ${lastTerm}/${lastIndex}`;
    });
  }

  private checkHardState({ term, vote }: HardState): void {
    const before = this.state.hardState;
    const kept = term > before.term || (term === before.term && (before.vote === 0 || before.vote === vote));
    check(kept, "D1 term and vote are kept", () => {
      return `node${this.node} writes term ${term}, vote ${vote} after term ${before.term}, vote ${before.vote}`;
    });
  }
}

function termAt({ terms, startIndex }: DurableState, index: number): number | undefined {
  return terms[index - startIndex];
}

function stateOf(log: GroupLog | undefined): DurableState {
  return {
    hardState: log?.hardState ?? NOTHING.hardState,
    startIndex: log?.compacted?.index ?? 0,
    terms: [log?.compacted?.term ?? 0, ...expandRuns(log)],
  };
}

function expandRuns(log: GroupLog | undefined): number[] {
  const terms: number[] = [];
  if (log === undefined) return terms;
  for (const [i, run] of log.termRuns.entries()) {
    const end = log.termRuns[i + 1]?.firstIndex ?? log.lastIndex + 1;
    for (let index = run.firstIndex; index < end; index++) terms.push(run.term);
  }
  return terms;
}

function isEqual(a: DurableState, b: DurableState): boolean {
  if (a.hardState.term !== b.hardState.term || a.hardState.vote !== b.hardState.vote) return false;
  if (a.hardState.floor?.index !== b.hardState.floor?.index) return false;
  if (a.startIndex !== b.startIndex || a.terms.length !== b.terms.length) return false;
  for (let i = 0; i < a.terms.length; i++) if (a.terms[i] !== b.terms[i]) return false;
  return true;
}

function describe({ hardState, startIndex, terms }: DurableState): string {
  const lastIndex = startIndex + terms.length - 1;
  return `term ${hardState.term}, vote ${hardState.vote}, entries ${startIndex + 1} to ${lastIndex}, term ${terms.at(-1) ?? 0}`;
}
