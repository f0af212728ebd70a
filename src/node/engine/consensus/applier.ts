import { assert } from "../../../core/kernel/assert.ts";
import type { Outcome } from "../../../core/machine/types.ts";
import type { RaftLog } from "../../../core/raft/log.ts";
import type { Entry, GroupId } from "../../../core/raft/types.ts";
import { type ApplyJournal, POISON_DEATHS, type Suspect } from "./apply-journal.ts";
import { ApplyError, type GroupStop } from "./group-stop.ts";
import type { StateMachine } from "./state-machine.ts";

/** Bounds on the slice of entries applied between two clock reads. */
const APPLY_ENTRIES = 256;
const APPLY_BYTES = 256 * 1024;
/** The time per turn for applying entries, shared by all groups (rule D10). */
const APPLY_BUDGET_MS = 8;
/** An entry's approximate overhead in the log. */
const ENTRY_BYTES = 24;

export interface ApplierDependencies<Result> {
  readonly group: GroupId;
  readonly log: RaftLog;
  readonly machine: StateMachine<Result>;
  readonly journal: ApplyJournal;
  /** {@link ApplierDependencies.onHashDue} is called at each index that is a multiple of this. */
  readonly stateHashEvery: number;
  /** The highest feature level that this release supports. */
  readonly supportedLevel: number;
  /** Called after the entry at `index` is applied. May call {@link Applier.stop}. */
  onHashDue(index: number): void;
  /** Called after each entry. */
  onApplied?(entry: Entry): void;
  onStopped(stop: GroupStop): void;
  onOutcome(outcome: Outcome<Result>): void;
  readonly nowMs: () => number;
}

/**
 * Feeds committed entries to the state machine, each once and in order (rule D3). Stops at an entry that keeps crashing
 * the process, at an earlier release's entry that cannot be decoded, or at an unsupported feature level (rule R7).
 */
export class Applier<Result> {
  stopped: GroupStop | undefined;
  /** The size of the entries applied since startup. */
  appliedBytes = 0;
  private suspect: Suspect | undefined;
  private readonly emit: (outcome: Outcome<Result>) => void;

  constructor(private readonly deps: ApplierDependencies<Result>) {
    this.suspect = deps.journal.suspect(deps.group);
    this.emit = (outcome) => deps.onOutcome(outcome);
    this.forgetSuspect();
  }

  get hasMore(): boolean {
    return this.stopped === undefined && this.deps.log.appliedIndex < this.applicable;
  }

  /**
   * Applies entries until the group's `fraction` of `APPLY_BUDGET_MS` is used up, but at least one slice.
   *
   * @throws {ApplyError} if the process must exit
   */
  run(fraction = 1): void {
    if (!this.hasMore || this.isOutdated(this.deps.log.appliedIndex)) return;
    const { log, journal, nowMs } = this.deps;
    const startMs = nowMs();
    do {
      const first = log.appliedIndex + 1;
      if (this.isPoisoned(first)) break;
      const entries = log.slice(first, this.lastOfSlice(first), APPLY_BYTES);
      journal.begin(this.deps.group, first, first + entries.length - 1);
      this.apply(entries);
      this.forgetSuspect();
    } while (this.hasMore && nowMs() - startMs <= fraction * APPLY_BUDGET_MS);
    journal.end();
  }

  /** Called after a snapshot replaced the state. The snapshot may cover the entries that are suspected of a crash. */
  jumped(): void {
    this.forgetSuspect();
  }

  stop(stop: GroupStop): void {
    if (this.stopped !== undefined) return;
    this.stopped = stop;
    this.deps.onStopped(stop);
  }

  /** The last index that may be applied, because it is both committed and locally durable (rule D3). */
  private get applicable(): number {
    return Math.min(this.deps.log.commitIndex, this.deps.log.durableIndex);
  }

  /**
   * The last index of the next slice to apply. Entries suspected of a crash are applied one per slice, so that the next
   * crash identifies the entry.
   */
  private lastOfSlice(first: number): number {
    const { suspect } = this;
    const last = Math.min(this.applicable, first + APPLY_ENTRIES - 1);
    if (suspect === undefined || first > suspect.to) return last;
    return first < suspect.from ? Math.min(last, suspect.from - 1) : first;
  }

  /** Stops the group if the entries after `index` need an unsupported feature level. */
  private isOutdated(index: number): boolean {
    const { machine, supportedLevel: supported } = this.deps;
    const level = machine.featureLevel;
    if (level <= supported) return false;
    this.stop({ reason: "outdated", index, level, supported });
    return true;
  }

  private isPoisoned(index: number): boolean {
    const { suspect } = this;
    if (suspect === undefined || suspect.deaths < POISON_DEATHS || index < suspect.from) return false;
    this.stop({ reason: "poisoned", index, deaths: suspect.deaths, error: suspect.error });
    return true;
  }

  private apply(entries: readonly Entry[]): void {
    const { log, machine, stateHashEvery } = this.deps;
    try {
      for (const entry of entries) {
        assert(entry.index === log.appliedIndex + 1, "entries are applied in order, each once");
        machine.apply(entry, this.emit);
        log.appliedIndex = entry.index;
        this.appliedBytes += ENTRY_BYTES + entry.payload.length;
        if (machine.hasUnreadableEntry === true) return this.stop({ reason: "unreadable", index: entry.index });
        if (entry.kind === "feature" && this.isOutdated(entry.index)) return;
        this.deps.onApplied?.(entry);
        if (entry.index % stateHashEvery !== 0) continue;
        this.deps.onHashDue(entry.index);
        if (this.stopped !== undefined) return;
      }
    } catch (error) {
      this.threw(log.appliedIndex + 1, error);
    }
  }

  private threw(index: number, error: unknown): void {
    const { group, journal } = this.deps;
    const { deaths, error: message } = journal.threw(group, index, String(error));
    if (deaths < POISON_DEATHS) throw new ApplyError(group, index, deaths, error);
    this.stop({ reason: "poisoned", index, deaths, error: message });
  }

  private forgetSuspect(): void {
    if (this.suspect === undefined || this.deps.log.appliedIndex < this.suspect.to) return;
    this.suspect = undefined;
    this.deps.journal.cleared(this.deps.group);
  }
}
