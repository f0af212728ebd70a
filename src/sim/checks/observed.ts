import type { Outcome, StateMachine, StateRestoration } from "../../node/engine/consensus/state-machine.ts";
import { freezeState } from "../../node/engine/snapshots/capture.ts";
import type { FrozenState, KeptPages, SnapshotPiece } from "../../core/kernel/snapshot-pages.ts";
import type { GroupLog } from "../../core/raft/storage.ts";
import { assert } from "../../core/kernel/assert.ts";
import type { Entry, GroupId, ReplicaId } from "../../core/raft/types.ts";
import type { PinnedExcerpt } from "../../core/wal/excerpt.ts";
import type { LogRecord, LogRoom, WriteAheadLog } from "../../core/wal/records.ts";
import type { AppliedLog, ComparedMachine } from "./applied-log.ts";
import type { RaftChecks } from "./raft-checks.ts";
import type { DurableSnapshots } from "./snapshot-checks.ts";
import { check } from "./violation.ts";

/** The checks on one group's writes. */
export interface ObservedGroup {
  readonly checks: RaftChecks;
  readonly snapshots: DurableSnapshots;
}

/** Wraps a node's log and reports every flush to the checks. */
export class ObservedLog implements WriteAheadLog {
  readonly recovered: ReadonlyMap<GroupId, GroupLog>;
  readonly room: LogRoom;

  constructor(
    private readonly node: ReplicaId,
    private readonly log: WriteAheadLog,
    private readonly groups: ReadonlyMap<GroupId, ObservedGroup>,
  ) {
    this.recovered = log.recovered;
    this.room = log.room;
  }

  read(group: GroupId, from: number, to: number, maxBytes: number): Entry[] {
    return this.log.read(group, from, to, maxBytes);
  }

  pin(group: GroupId, from: number, to: number): PinnedExcerpt {
    return this.log.pin(group, from, to);
  }

  flush(records: readonly LogRecord[], onDurable: (error?: Error) => void): void {
    for (const [group, { checks, snapshots }] of this.groups) {
      const own = records.filter((record) => record.group === group);
      checks.flushing(this.node, own);
      snapshots.flushing(own);
    }
    this.checkRoom(records);
    this.log.flush(records, (error) => {
      if (error === undefined) for (const { checks } of this.groups.values()) checks.durable(this.node);
      onDurable(error);
    });
  }

  heldSegments(group: GroupId): number {
    return this.log.heldSegments?.(group) ?? 0;
  }

  settle(): void {
    this.log.settle();
  }

  /**
   * Checks that the entries fit the log's free space. Otherwise the flush would wait for space, and block later writes
   * of terms and votes.
   */
  private checkRoom(records: readonly LogRecord[]): void {
    const { entryBytes } = this.room;
    let bytes = 0;
    for (const record of records) {
      if (record.type !== "entries") continue;
      for (const entry of record.entries) if (isOrdinary(entry)) bytes += 1 + entry.payload.length;
    }
    check(bytes <= entryBytes, "D9 entries are accepted only if they fit on disk", () => {
      return `node${this.node} flushes ${bytes} bytes of entries, but has space for ${entryBytes}`;
    });
  }
}

function isOrdinary({ kind }: Entry): boolean {
  return kind !== "noop";
}

/** Wraps a state machine so that the checks see each entry's outcomes before any client does. */
export class ObservedMachine<
  Result extends { readonly type: string },
  Machine extends ComparedMachine,
> implements StateMachine<Result> {
  private readonly outcomes: Outcome<Result>[] = [];
  private readonly collect = (outcome: Outcome<Result>): void => {
    this.outcomes.push(outcome);
  };

  /** @param machine the same machine as `bare`, or a fault hook's wrapper around it */
  constructor(
    private readonly node: ReplicaId,
    private readonly machine: StateMachine<Result>,
    private readonly bare: Machine,
    private readonly checks: AppliedLog<Result, Machine>,
  ) {}

  apply(entry: Entry, emit: (outcome: Outcome<Result>) => void): void {
    this.outcomes.length = 0;
    this.machine.apply(entry, this.collect);
    this.checks.applied(this.node, entry, this.outcomes, this.bare);
    for (const outcome of this.outcomes.slice()) emit(outcome);
  }

  nextDeadlineMs(): number | undefined {
    return this.machine.nextDeadlineMs();
  }

  digest(): string {
    return this.machine.digest();
  }

  stateHash(): number {
    return this.machine.stateHash();
  }

  get stateHashFormula(): number {
    return this.machine.stateHashFormula;
  }

  get records(): number | undefined {
    return this.machine.records;
  }

  get frozenRecords(): number | undefined {
    return this.machine.frozenRecords;
  }

  get changes(): number | undefined {
    return this.machine.changes;
  }

  get featureLevel(): number {
    return this.machine.featureLevel;
  }

  get hasUnreadableEntry(): boolean {
    return this.machine.hasUnreadableEntry === true;
  }

  answer(query: Uint8Array, nowMs: number): Uint8Array {
    const answer = this.machine.answer?.(query, nowMs);
    assert(answer !== undefined, "the machine supports queries");
    return answer;
  }

  reset(): void {
    this.machine.reset?.();
  }

  snapshot(): Iterable<SnapshotPiece> {
    return this.machine.snapshot();
  }

  freeze(): FrozenState {
    return freezeState(this.machine);
  }

  restore(kept?: KeptPages): StateRestoration {
    const restoration = this.machine.restore(kept);
    return {
      take: (bytes) => restoration.take(bytes),
      refer: (page) => restoration.refer(page),
      finish: () => {
        restoration.finish();
        this.checks.restored(this.node, this.bare);
      },
    };
  }
}
