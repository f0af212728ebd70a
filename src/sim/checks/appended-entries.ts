import type { Raft } from "../../core/raft/raft.ts";
import type { Entry } from "../../core/raft/types.ts";
import { check } from "./violation.ts";
import { TERMS } from "./map-keys.ts";

/** A replica's state before a turn. */
export interface TurnStart {
  readonly role: Raft["role"];
  readonly term: number;
  readonly lastIndex: number;
  readonly commitIndex: number;
}

/** Checks what leaders append and commit in each turn, and records the append times. */
export class AppendedEntries {
  /** When each entry was appended, in real ms, keyed by its index and term. */
  private readonly appendedMs = new Map<number, number>();

  constructor(private readonly nowMs: () => number) {}

  /** When a leader appended the entry. */
  atMs({ index, term }: Entry): number {
    return this.appendedMs.get(index * TERMS + term) ?? this.nowMs();
  }

  /**
   * Records the append time if it is not known yet. Also called on flush, because a leader may be deposed in the turn
   * in which it appended the entry.
   */
  written({ index, term }: Entry): void {
    const key = index * TERMS + term;
    if (!this.appendedMs.has(key)) this.appendedMs.set(key, this.nowMs());
  }

  /** Called after each turn. */
  observe({ role, term, log }: Raft, before: TurnStart): void {
    if (role !== "leader") return;
    const led = before.role === "leader" && before.term === term;
    if (led && log.commitIndex > before.commitIndex) {
      check(log.term(log.commitIndex) === term, "R2 a leader counts replicas only for entries of its term", () => {
        return `entry ${log.commitIndex} of term ${log.term(log.commitIndex)} is committed by the leader of term ${term}`;
      });
    }
    if (log.lastIndex <= before.lastIndex) return;
    const sameTerm = term === before.term;
    let ends = false;
    for (let next = before.lastIndex + 1; next <= log.lastIndex;) {
      const entries = log.slice(next, log.lastIndex, Number.POSITIVE_INFINITY);
      for (const entry of entries) {
        if (entry.term !== term) continue;
        this.written(entry);
        check(!sameTerm || !ends || entry.kind !== "command", "T2 a turn's commands precede its time entry", () => {
          return `entry ${entry.index} is proposed after a time entry of the same turn`;
        });
        // A time entry with a payload does not end the turn's commands: it only gives a new cluster its wall time.
        ends ||= entry.kind === "time" && entry.payload.length === 0;
      }
      next += entries.length;
    }
  }
}
