import { capability, supports } from "../kernel/feature-level.ts";
import { advanceGroup, discard, leaveReady } from "./messages.ts";
import type { Queue } from "./queue.ts";
import type { Message } from "./records.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";

/*
 * Retention drops the messages that have been in a queue for longer than its SQS record allows. A message stores only
 * its wall time of publishing, which is unsafe to use: a clock that is ahead would drop messages early. So the queue
 * periodically stores a *mark*, which pairs a lease time with the highest message number at that time.
 */

/**
 * How many times per retention period a queue records its highest message number (a *mark*). A message is dropped late
 * by at most the time between two marks.
 */
const MARKS = 256;

/** Every message up to the rank `number` was published or redriven by the lease time `atMs`. */
interface RetentionMark {
  readonly atMs: number;
  readonly number: number;
}

export class Retention {
  constructor(
    /** Oldest first. */
    readonly marks: RetentionMark[] = [],
    /**
     * The messages up to this number have outlived the retention period. Each is dropped as soon as it could be
     * delivered.
     */
    public overdue: number = 0,
  ) {}
}

/** Records the time of the newest message, for retention. Call it after a publish. */
export function markPublished({ nowMs, messageCounter }: QueueState, queue: Queue): void {
  if (queue.retention === undefined) return;
  const { marks } = queue.retention;
  const stepMs = periodMs(queue) / MARKS;
  const last = marks.at(-1);
  if (last !== undefined && Math.floor(last.atMs / stepMs) === Math.floor(nowMs / stepMs)) marks.pop();
  marks.push({ atMs: nowMs, number: messageCounter });
}

/** Lets a redriven message age like one that was published now. It takes the shard's next number as its `rank`. */
export function restartRetention(state: QueueState, message: Message): void {
  if (message.queue.retention === undefined || !supports(state.featureLevel, capability.retentionRestarts)) return;
  state.messageCounter += 1;
  message.redrivenAs = state.messageCounter;
  state.transitions.note(changes.redriven, message.number, message.redrivenAs);
  markPublished(state, message.queue);
}

/** Drops up to `budget` overdue messages. @returns their number */
export function dropOverdue(state: QueueState, queue: Queue, budget: number): number {
  const { retention } = queue;
  if (retention === undefined) return 0;
  const { marks } = retention;
  while (marks[0] !== undefined && marks[0].atMs + periodMs(queue) <= state.nowMs) {
    retention.overdue = marks[0].number;
    marks.shift();
  }
  let count = 0;
  for (; count < budget; count++) {
    const message = queue.ready.shiftUpTo(retention.overdue);
    if (message === undefined) break;
    leaveReady(message);
    queue.liveBytes -= message.body.length;
    advanceGroup(state, message);
    discard(state, message);
  }
  if (queue.messageCount === 0) marks.length = 0;
  return count;
}

/** When {@link dropOverdue} next has work, or infinity. */
export function overdueAtMs(state: QueueState, queue: Queue): number {
  const { retention } = queue;
  if (retention === undefined) return Number.POSITIVE_INFINITY;
  if (queue.ready.laneUpTo(retention.overdue) !== undefined) return state.nowMs;
  return (retention.marks[0]?.atMs ?? Number.POSITIVE_INFINITY) + periodMs(queue);
}

function periodMs({ record }: Queue): number {
  return record?.retentionMs ?? 0;
}
