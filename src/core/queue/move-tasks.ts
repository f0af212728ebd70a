import { limits } from "../kernel/limits.ts";
import { name, positive, struct, varint } from "../machine/fields.ts";
import { limitReached } from "../machine/types.ts";
import { command } from "./command.ts";
import { type MoveTask, type TaskEnd, taskEnd, termFields } from "./move-fields.ts";
import type { Queue } from "./queue.ts";
import { counted } from "../tenant/results.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";
import { introduced } from "../migrate/introduced.ts";

// The queue's state only records a task and its progress. The shard's leader moves the messages through `moves.ts`.

const SECOND_MS = 1_000;
/**
 * The limit that refuses a second task. A refusal is not stored under the request's idempotency key, so a retry can
 * succeed.
 */
export const ONE_TASK = "runningMoveTasks";

/**
 * Starts a task, unless the queue already runs one. The result's `count` is the task's id, or 0 if the queue has no SQS
 * record.
 */
export const startMoveTask = command({
  type: "startMoveTask",
  code: 29,
  since: introduced.messageMoves,
  keyed: true,
  fields: { queue: name, wallMs: varint, terms: struct(termFields) },
  result: counted,
  // Omit `wallMs` and `sources` from the fingerprint, because they can differ in a retry.
  fingerprint: (hash, { queue, terms }) => hash.text(queue).value(terms.destination).value(terms.max),
  execute(state, { queue: key, wallMs, terms }) {
    const queue = state.queues.find(key);
    if (queue?.record === undefined) return { type: "counted", count: 0 };
    if (queue.runningTask !== undefined) return limitReached(ONE_TASK);
    const task: MoveTask = {
      ...terms,
      id: state.moves.nextId(wallMs),
      startedAtMs: wallMs,
      lastMessage: state.messageCounter,
      toMove: Math.min(queue.readyCount, terms.max ?? Number.POSITIVE_INFINITY),
      moved: 0,
      secondMs: state.nowMs,
      takenInSecond: 0,
      isCancelling: false,
      end: undefined,
    };
    queue.tasks = [task, ...queue.tasks].slice(0, limits.maxMoveTasks);
    updateTask(state, queue, task.toMove === 0 ? ended(task, "completed") : task);
    return { type: "counted", count: task.id };
  },
});

/**
 * Ends a task. A task with an open move can only be cancelled. The result's `count` is 1 if the command took effect.
 */
export const endMoveTask = command({
  type: "endMoveTask",
  code: 30,
  since: introduced.messageMoves,
  keyed: false,
  fields: { queue: name, task: positive, end: taskEnd },
  result: counted,
  execute(state, { queue: key, task: id, end }) {
    const queue = state.queues.find(key);
    const task = queue?.runningTask;
    if (queue === undefined || task?.id !== id || task.isCancelling) return { type: "counted", count: 0 };
    const isMoving = queue.move?.task === id;
    if (isMoving && end !== "cancelled") return { type: "counted", count: 0 };
    if (isMoving) withdrawMove(state, queue, "cancel");
    updateTask(state, queue, isMoving ? { ...task, isCancelling: true } : ended(task, end));
    return { type: "counted", count: 1 };
  },
});

export const moveTaskCommands = [startMoveTask, endMoveTask];

/** The number of messages that the task may take now. Allowance that it did not use in earlier seconds is lost. */
export function allowanceOf(task: MoveTask, nowMs: number): number {
  const { perSecond = Number.POSITIVE_INFINITY, max = Number.POSITIVE_INFINITY } = task;
  return Math.min(perSecond - inPresentSecond(task, nowMs).takenInSecond, max - task.moved);
}

export function countTaken(state: QueueState, queue: Queue, task: MoveTask, count: number): void {
  const present = inPresentSecond(task, state.nowMs);
  updateTask(state, queue, { ...present, takenInSecond: present.takenInSecond + count });
}

/** Marks the open move as withdrawn. It stays open, because only the target knows whether the messages arrived. */
export function withdrawMove(state: QueueState, queue: Queue, withdrawnBy: "cancel" | "purge"): void {
  if (queue.move === undefined || queue.move.withdrawnBy === "purge") return;
  queue.move = { ...queue.move, withdrawnBy };
  state.transitions.note(changes.moveWithdrawn, queue.move.id, withdrawnBy === "purge" ? 1 : 0);
}

/**
 * Forgets the queue's open move, and adds the moved messages to its task's progress. @param moved 0 if the target has
 * refused the move
 */
export function closeMove(state: QueueState, queue: Queue, moved: number): void {
  const { move, runningTask } = queue;
  state.moves.close(queue);
  if (runningTask === undefined || move?.task !== runningTask.id) return;
  const isTargetGone = moved === 0 && move.withdrawnBy === undefined;
  const task = {
    ...runningTask,
    moved: runningTask.moved + moved,
    // The total can grow, because a message that was in flight when the task began may have become ready since.
    toMove: Math.max(runningTask.toMove, runningTask.moved + moved),
    sources: isTargetGone ? runningTask.sources.filter((source) => source !== move.target) : runningTask.sources,
  };
  if (task.isCancelling) updateTask(state, queue, ended(task, "cancelled"));
  else if (isTargetGone && task.sources.length === 0) updateTask(state, queue, ended(task, "missing_target"));
  else updateTask(state, queue, task.moved === task.max ? ended(task, "completed") : task);
}

function inPresentSecond(task: MoveTask, nowMs: number): MoveTask {
  const passedMs = nowMs - task.secondMs;
  return passedMs < SECOND_MS ? task : { ...task, secondMs: nowMs - (passedMs % SECOND_MS), takenInSecond: 0 };
}

function ended(task: MoveTask, end: TaskEnd): MoveTask {
  // A selective task skips messages of other sources, so its total is known only when it completes.
  const toMove = task.isSelective && end === "completed" ? task.moved : task.toMove;
  // The list of sources may be long, and only a running task needs it.
  return { ...task, toMove, sources: [], isCancelling: false, end };
}

function updateTask(state: QueueState, queue: Queue, task: MoveTask): void {
  state.transitions.note(changes.moveTask, task.id, task.moved, task.end === undefined ? 0 : 1);
  queue.tasks = [task, ...queue.tasks.slice(1)];
  state.moves.track(queue);
}
