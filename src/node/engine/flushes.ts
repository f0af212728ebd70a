import type { Effects } from "../../core/raft/outbox.ts";
import type { FlushMark } from "../../core/raft/raft.ts";
import type { GroupId, Message } from "../../core/raft/types.ts";
import type { LogRecord } from "../../core/wal/records.ts";
import type { CommitNotices } from "./commit-notices.ts";
import type { AnyGroup } from "./consensus/group-host.ts";
import type { GroupDependencies } from "./consensus/group-dependencies.ts";
import type { JoinedFlush } from "./loop-component.ts";
import type { TurnWatch } from "./turn-watch.ts";

type FlushDependencies = Pick<
  GroupDependencies,
  "self" | "log" | "disk" | "statistics" | "nowMs" | "send" | "wake" | "fail"
>;

/** The records of one log write, and the work that waits for it to be durable. */
interface Flush extends JoinedFlush {
  readonly marks: { readonly group: AnyGroup; readonly mark: FlushMark }[];
  readonly deferred: Message[];
}

function emptyFlush(): Flush {
  return { records: [], marks: [], deferred: [], written: [] };
}

/** Drops a superseded hard state, so that terms and votes do not pile up while a slow flush is in flight. */
function dropHardState(records: LogRecord[], group: GroupId): void {
  const at = records.findIndex((record) => record.type === "hardState" && record.group === group);
  if (at >= 0) records.splice(at, 1);
}

/**
 * Writes the records of all groups and components to the log, and holds back the messages that depend on them (rules
 * D1, D2, D3).
 *
 * A flush is `waiting` while it collects records, `flushing` while it is written (one at a time), and `durable` until a
 * turn releases it.
 */
export class Flushes {
  /** Whether the last flush ran synchronously within its turn, as it does on a fast disk. */
  isBlocking = false;
  private waiting: Flush = emptyFlush();
  private flushing: Flush | undefined;
  private durable: Flush[] = [];
  private isPostponed = false;
  private flushesAtTick = 0;
  /** The flush count at the last `log.settle()`, which records in an idle log that its last flush was durable. */
  private settledFlushes = 0;

  constructor(
    private readonly groups: ReadonlyMap<GroupId, AnyGroup>,
    private readonly deps: FlushDependencies,
    private readonly notices: CommitNotices,
    private readonly turns: TurnWatch,
  ) {}

  /** The flush that is collecting records. */
  get next(): JoinedFlush {
    return this.waiting;
  }

  /** Whether a record or a group waits for the next flush. */
  get isNeeded(): boolean {
    return this.waiting.records.length > 0 || this.waiting.marks.length > 0;
  }

  /** Whether there was a flush since the last `log.settle()`, so that another {@link tick} is needed. */
  get isBusy(): boolean {
    return this.deps.statistics.flushes !== this.settledFlushes;
  }

  /** If no flush has run since the previous tick, lets the log record that its last flush was durable. */
  tick(): void {
    const { flushes } = this.deps.statistics;
    if (flushes === this.flushesAtTick && this.flushing === undefined) {
      this.deps.log.settle();
      this.settledFlushes = flushes;
    }
    this.flushesAtTick = flushes;
  }

  /** Adds a group's records to the next flush, with the messages that must wait for them. */
  add(group: AnyGroup, effects: Effects): void {
    const { hardState, logStart, truncateFrom, entries } = effects;
    const id = group.group;
    const { records, marks, deferred } = this.waiting;
    if (hardState !== undefined) {
      dropHardState(records, id);
      records.push({ type: "hardState", group: id, hardState });
      if (hardState.vote === this.deps.self) this.deps.statistics.elections++;
    }
    if (logStart !== undefined) records.push({ type: "logStart", group: id, ...logStart });
    if (truncateFrom !== undefined) records.push({ type: "truncate", group: id, fromIndex: truncateFrom });
    if (entries.length > 0) records.push({ type: "entries", group: id, entries });
    marks.push({ group, mark: group.raft.flushMark() });
    for (const message of effects.deferred) deferred.push(message);
  }

  /** Drops the group's messages that wait for a flush. */
  dropDeferred(group: GroupId): void {
    for (const { deferred } of [this.waiting, ...(this.flushing ? [this.flushing] : []), ...this.durable]) {
      for (let at = deferred.length - 1; at >= 0; at--) if (deferred[at]?.group === group) deferred.splice(at, 1);
    }
  }

  /** Starts the next flush, or postpones it for one turn at most. */
  write(): void {
    this.isPostponed = !this.isPostponed && this.shouldReplyFirst();
    if (this.isPostponed) this.deps.wake();
    else this.start();
  }

  /**
   * Sends the messages that waited for durable flushes. If the commit index advances, another turn tells the followers.
   */
  release(): void {
    if (this.durable.length === 0) return;
    const { durable, deps } = this;
    this.durable = [];
    for (const flush of durable) {
      for (const written of flush.written) written();
      for (const { group, mark } of flush.marks) {
        const { commitIndex } = group.raft.log;
        group.persisted(mark);
        if (group.raft.log.commitIndex > commitIndex) deps.wake();
      }
      for (const message of flush.deferred) {
        if (this.groups.get(message.group)?.raft.stillHolds(message) !== true) continue;
        deps.send(message.to, { type: "raft", message });
      }
    }
  }

  /**
   * Whether to postpone the flush by one turn. A flush that blocks the loop would delay the replies to entries that are
   * already committed, so those go first, provided that no message waits for the flush. The followers write the new
   * entries meanwhile. To Raft this looks like a slower disk.
   */
  private shouldReplyFirst(): boolean {
    const { records, deferred, written } = this.waiting;
    if (!this.isBlocking || records.length === 0 || deferred.length > 0 || written.length > 0) return false;
    for (const group of this.groups.values()) if (group.isApplying) return true;
    return false;
  }

  /** A flush starts only after the previous one is durable (rule D4). */
  private start(): void {
    if (this.flushing !== undefined) return;
    const flush = this.waiting;
    this.waiting = emptyFlush();
    if (flush.records.length === 0) {
      this.durable.push(flush);
      return;
    }
    this.flushing = flush;
    const { deps } = this;
    const startMs = deps.nowMs();
    deps.statistics.flushes++;
    for (const record of flush.records) {
      if (record.type === "entries") deps.statistics.flushedEntries += record.entries.length;
    }
    deps.disk.handedOver();
    this.notices.flushed();
    deps.log.flush(flush.records, (error) => {
      if (error !== undefined) {
        deps.fail(error);
        return;
      }
      deps.statistics.flushMs.observe(deps.nowMs() - startMs);
      this.flushing = undefined;
      this.durable.push(flush);
      this.isBlocking = this.turns.isRunning;
      if (!this.turns.isRunning) deps.wake();
    });
  }
}
