import type { Steps } from "../kernel/steps.ts";
import type { FoundPush } from "./answers.ts";
import { type BlockedGroups, blockedGroupsOf } from "./blocked-groups.ts";
import type { QueueBounds } from "./bounds.ts";
import type { MoveTask, OpenMove } from "./move-fields.ts";
import type { PushHealth } from "./push-fields.ts";
import { hasUntried, type PushView, pushViewOf } from "./push.ts";
import type { QueueSettings } from "./queue-settings.ts";
import type { Queue } from "./queue.ts";
import type { SearchRequest } from "./search/fields.ts";
import { type SearchStep, searchStep } from "./search/step.ts";
import { DEFAULT_SETTINGS } from "./settings.ts";
import { findMessage } from "./single.ts";
import type { QueueState } from "./state.ts";
import type { MessageState, StoredRecord, WorkerView } from "./types.ts";
import {
  loadOf,
  type QueueLoad,
  type QueueView,
  schedulesOf,
  type ScheduleState,
  type StoredMessageView,
  viewFound,
  viewMessages,
  viewOf,
  workersOf,
} from "./views.ts";
import { wallTimeAt } from "./wall-clock.ts";

/**
 * A queue whose messages the leader must move. It comes with its unfinished move, the target for its dead letters, or
 * its running move task.
 */
export type DueMove = { readonly queue: string } & (
  | { readonly move: OpenMove }
  | { readonly target: string }
  | { readonly task: MoveTask }
);

/** Reads the queues of a shard as of the last applied entry. Do not keep it, because a restore replaces the state. */
export class QueueReader {
  constructor(private readonly state: QueueState) {}

  get defaultBounds(): QueueBounds {
    return this.state.defaultBounds;
  }

  /**
   * The shard's estimate of the wall time, or 0 if it has none. Undefined while the shard has no messages.
   */
  wallTimeAt(leaseTimeMs: number): number | undefined {
    const { state } = this;
    return state.messages > 0 ? wallTimeAt(state, leaseTimeMs) : undefined;
  }

  /** An unknown queue appears empty. */
  view(name: string): QueueView {
    return viewOf(this.state, name, this.state.queues.find(name));
  }

  /** Up to `limit` queues whose names start with `prefix` and sort after `after`, in code-unit order. */
  page(options: { prefix: string; after: string; limit: number }): QueueView[] {
    return this.state.queues
      .page(options, (queue) => !queue.isDeleted)
      .map((queue) => viewOf(this.state, queue.key, queue));
  }

  describe(name: string): { record: StoredRecord | undefined; isUsed: boolean; firstClusterId: string | undefined } {
    const queue = this.state.queues.find(name);
    return { record: queue?.record, isUsed: queue?.isUsed === true, firstClusterId: this.state.firstClusterId };
  }

  /**
   * Like {@link page}, but lists only queues with an SQS record. If `target` is given, it must be their dead-letter
   * queue.
   */
  recorded(options: { prefix: string; after: string; limit: number }, target: string | undefined): string[] {
    const accepts = ({ record }: Queue): boolean =>
      record !== undefined && (target === undefined || record.deadLetterQueue === target);
    return this.state.queues.page(options, accepts).map(({ key }) => key);
  }

  /** Newest first. */
  moveTasks(name: string): readonly MoveTask[] {
    return this.state.queues.find(name)?.tasks ?? [];
  }

  /** The queues that have messages for the leader to move. */
  *dueMoves(): Generator<DueMove> {
    for (const { key: queue, move, dead, record, runningTask: task } of this.state.moves.queues) {
      if (move !== undefined) yield { queue, move };
      else if (dead.size > 0 && record?.deadLetterQueue !== undefined) yield { queue, target: record.deadLetterQueue };
      else if (task !== undefined) yield { queue, task };
    }
  }

  describePush(name: string): FoundPush | undefined {
    const queue = this.state.queues.find(name);
    if (queue?.push === undefined) return undefined;
    const { url, concurrency, timeoutMs } = queue.push.target;
    const { health, freeMisses } = queue.push;
    return { url, concurrency, timeoutMs, health, inFlight: queue.pushed?.size ?? 0, freeMisses };
  }

  pushView(name: string): PushView | undefined {
    const queue = this.state.queues.find(name);
    return queue && pushViewOf(this.state, queue);
  }

  settingsOf(name: string): QueueSettings {
    return this.state.queues.find(name)?.settings ?? DEFAULT_SETTINGS;
  }

  /** How many webhook requests for this in-flight message got no answer. */
  missesOf(message: number): number {
    return this.state.inFlight.get(message)?.misses ?? 0;
  }

  hasUntried(name: string, tried: readonly number[]): boolean {
    const queue = this.state.queues.find(name);
    return queue !== undefined && hasUntried(queue, tried);
  }

  /** The queues that have a webhook and a ready message. */
  *readyPushes(): Generator<string> {
    for (const queue of this.state.pushing) if (queue.ready.size > 0) yield queue.key;
  }

  /** All queues that have a webhook. `hasMessages` ignores dead letters and a paused queue's messages. */
  pushes(): { readonly queue: string; readonly health: PushHealth; readonly hasMessages: boolean }[] {
    return [...this.state.pushing].flatMap(({ key, push, paused, readyCount, inFlight }) =>
      push === undefined ? [] : { queue: key, health: push.health, hasMessages: !paused && readyCount + inFlight > 0 },
    );
  }

  /** Yields the metrics of all queues, `pageSize` queues at a time. Log entries may be applied between the batches. */
  *loads(pageSize: number, wallMs: number): Generator<QueueLoad[]> {
    const queues = [...this.state.queues.values()].filter((queue) => !queue.isDeleted);
    for (let start = 0; start < queues.length; start += pageSize) {
      yield queues.slice(start, start + pageSize).map((queue) => loadOf(queue, this.state.defaultBounds, wallMs));
    }
  }

  /**
   * Up to `limit` messages in one state that follow message `after`. Dead letters are in arrival order, and all others
   * in order of number.
   */
  messages(name: string, where: MessageState, after: number, limit: number): StoredMessageView[] {
    const queue = this.state.queues.find(name);
    return queue === undefined ? [] : viewMessages(this.state, queue, where, after, limit);
  }

  /** One message by number, in any state. */
  message(name: string, number: number): StoredMessageView | undefined {
    const queue = this.state.queues.find(name);
    const found = queue === undefined ? undefined : findMessage(this.state, queue, number);
    return found === undefined ? undefined : viewFound(found);
  }

  search(request: SearchRequest): SearchStep {
    return searchStep(this.state, this.state.searchWindows, request);
  }

  /** @param nowMs lease time */
  workers(name: string, nowMs: number): WorkerView[] {
    return workersOf(this.state.queues.find(name), nowMs);
  }

  schedules(name: string): ScheduleState[] {
    return schedulesOf(this.state.queues.find(name));
  }

  /** See {@link blockedGroupsOf}. */
  blockedGroups(beforeMs: number): Steps<BlockedGroups[]> {
    const grouped = [...this.state.queues.values()].filter((queue) => queue.grouped > 0);
    return blockedGroupsOf(grouped, beforeMs, this.state.nowMs);
  }

  /** The queues with ready messages that have had a consumer since a wall time. An idle shard's `nowMs` is old. */
  attendedSince(wallMs: number): string[] {
    const isAttended = ({ attendedAtMs: atMs, receivers }: Queue): boolean =>
      receivers.size > 0 || (atMs !== undefined && wallTimeAt(this.state, atMs) > wallMs);
    return [...this.state.queues.values()]
      .filter((queue) => queue.readyCount > 0 && isAttended(queue))
      .map(({ key }) => key);
  }

  /** The schedules of all queues, for the leader to fire. */
  *allSchedules(): Generator<{ readonly queue: string; readonly schedules: readonly ScheduleState[] }> {
    for (const queue of this.state.scheduled) yield { queue: queue.key, schedules: schedulesOf(queue) };
  }

  get counts(): { queues: number; messages: number; bytes: number; inFlight: number; receivers: number } {
    const { queues, messages, bytes, inFlight, receivers } = this.state;
    return { queues: queues.size, messages, bytes, inFlight: inFlight.size, receivers };
  }
}
