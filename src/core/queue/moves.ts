import { assert } from "../kernel/assert.ts";
import { limits } from "../kernel/limits.ts";
import { list, name, optional, positive, struct, text, upTo, varint } from "../machine/fields.ts";
import { limitReached } from "../machine/types.ts";
import { levelOfAdded } from "./attributes.ts";
import { command } from "./command.ts";
import { purgeInFlight } from "./delete.ts";
import { newMessage } from "./fields.ts";
import { advanceGroup, endDelivery, holdForMove, reinstate, removeAcked, takeOut } from "./messages.ts";
import { movedNumbers, moveSlot, verdictFields } from "./move-fields.ts";
import { verdictKey } from "./move-table.ts";
import { allowanceOf, closeMove, countTaken } from "./move-tasks.ts";
import { pageOutBodies } from "./page-out.ts";
import { checkCapacity, sendOne } from "./publish.ts";
import type { Queue } from "./queue.ts";
import type { Message } from "./records.ts";
import { counted } from "../tenant/results.ts";
import { verdict } from "./results.ts";
import type { QueueState } from "./state.ts";
import { changes } from "../tenant/transitions.ts";
import { introduced } from "../migrate/introduced.ts";

/*
 * A *move* transfers messages to a queue that may be in another shard, exactly once (rule U6). It has three steps:
 *
 * - `beginMove`: the source's shard opens the move, and holds its messages in flight.
 * - `offerMove`: the target's shard decides once whether it accepts them, and stores that *verdict*.
 * - `finishMove`: the source's shard drops the messages if they were accepted, and otherwise makes them ready again.
 *
 * The last two steps are idempotent, so any leader of the source may repeat them after any delay.
 */

/**
 * The highest value to which a target's answer can raise this shard's move ids, so that later ids stay safe integers.
 */
const MAX_ID = Number.MAX_SAFE_INTEGER - 2 ** 40;

/** Opens a move with the listed messages that can still be moved. The result's `count` says how many it took. */
export const beginMove = command({
  type: "beginMove",
  code: 26,
  since: introduced.messageMoves,
  keyed: false,
  fields: {
    queue: name,
    wallMs: varint,
    target: name,
    task: varint,
    /**
     * An SQS move task skips a message if it finds no queue to return it to. This is the number of the last such
     * message. Those up to it do not hold back later messages of their group.
     */
    after: varint,
    messages: movedNumbers,
  },
  result: counted,
  execute(state, { queue: key, wallMs, target, task, after, messages }) {
    const queue = state.queues.find(key);
    if (queue === undefined || queue.move !== undefined) return { type: "counted", count: 0 };
    const slot = state.moves.freeSlot();
    if (slot === undefined) return limitReached("maxOpenMoves");
    const taken = task === 0 ? takeDead(queue, target, messages) : takeReady(state, queue, task, after, messages);
    if (taken.length === 0) return { type: "counted", count: 0 };
    for (const message of taken) holdForMove(state, message);
    const held = taken.map(({ number }) => number);
    queue.move = { id: state.moves.nextId(wallMs), slot, target, task, messages: held, withdrawnBy: undefined };
    state.transitions.note(changes.moveBegun, queue.move.id, slot, task);
    state.moves.track(queue);
    state.touched.add(queue);
    return { type: "counted", count: taken.length };
  },
});

const arrival = struct({ message: newMessage, reason: optional(text(0, limits.maxReasonBytes)) });

/**
 * Publishes messages that another queue is moving here, if this queue has an SQS record. The result is the latest
 * decision stored for the source's `shard` and `slot`.
 */
export const offerMove = command({
  type: "offerMove",
  code: 27,
  since: introduced.messageMoves,
  keyed: false,
  fields: {
    queue: name,
    wallMs: varint,
    shard: upTo(limits.maxShards),
    slot: moveSlot,
    id: positive,
    /** An empty list withdraws the move: the target refuses it, unless it has already accepted it. */
    arrivals: list(arrival, 0, limits.maxMoveMessages),
  },
  levelOf: ({ arrivals }) => Math.max(0, ...arrivals.map(({ message }) => levelOfAdded(message))),
  result: verdict,
  execute(state, { queue: key, wallMs, shard, slot, id, arrivals }) {
    const known = state.moves.verdicts.get(verdictKey(shard, slot));
    if (known !== undefined && known.id >= id) return { type: "verdict", ...known };
    const queue = state.queues.find(key);
    const isAccepted = queue?.record !== undefined && arrivals.length > 0;
    if (isAccepted) {
      const messages = arrivals.map(({ message }) => message);
      // Only the shard's limits apply here. The source checked the queue's bounds before it began the move, and
      // checking them again would let producers that keep the queue full starve an open move (rule U9).
      const refusal = checkCapacity(state, messages, queue);
      if (refusal !== undefined) return refusal;
      for (const { message, reason } of arrivals) sendOne(state, queue, message, arrivals.length, wallMs, reason);
      state.touched.add(queue);
    }
    state.moves.verdicts.set(verdictKey(shard, slot), { id, isAccepted });
    return { type: "verdict", id, isAccepted };
  },
});

/**
 * Ends the queue's open move if it has this id. The result's `count` is the number of messages that have left the
 * queue.
 */
export const finishMove = command({
  type: "finishMove",
  code: 28,
  since: introduced.messageMoves,
  keyed: false,
  fields: { queue: name, id: positive, verdict: struct(verdictFields) },
  result: counted,
  execute(state, { queue: key, id, verdict: given }) {
    const queue = state.queues.find(key);
    if (queue?.move?.id !== id) return { type: "counted", count: 0 };
    if (given.id !== id) {
      // The target has seen a higher move id, which this shard issued before it lost log entries. Give the move an id
      // above that one, and the leader will offer the move again.
      state.moves.lastId = Math.max(state.moves.lastId, Math.min(given.id, MAX_ID));
      queue.move = { ...queue.move, id: state.moves.nextId(0) };
      state.transitions.note(changes.moveBegun, queue.move.id);
      return { type: "counted", count: 0 };
    }
    const count = given.isAccepted ? queue.move.messages.length : 0;
    for (const number of queue.move.messages) {
      const message = state.inFlight.get(number);
      assert(message !== undefined, "the messages of an open move are in flight");
      if (given.isAccepted) removeAcked(state, message);
      else if (queue.move.withdrawnBy === "purge") purgeInFlight(state, message);
      else {
        endDelivery(state, message);
        reinstate(state, message);
      }
    }
    queue.moved += count;
    closeMove(state, queue, count);
    state.touched.add(queue);
    return { type: "counted", count };
  },
});

export const moveCommands = [beginMove, offerMove, finishMove];

/**
 * Makes a batch of stranded messages ready. They are the dead letters that were waiting to be moved when the queue lost
 * its dead-letter queue.
 */
export function reinstateStranded(state: QueueState, queue: Queue): void {
  queue.stranded = Math.min(queue.stranded, queue.dead.size);
  for (let count = 0; count < limits.maxMoveMessages && queue.stranded > 0; count++) {
    reinstate(state, shiftDead(queue));
    queue.stranded -= 1;
    pageOutBodies(state, queue);
  }
}

/** Takes dead letters from the oldest on, and stops at the first that does not match `numbers`. */
function takeDead(queue: Queue, target: string, numbers: readonly number[]): Message[] {
  const taken: Message[] = [];
  if (queue.record?.deadLetterQueue !== target) return taken;
  for (const number of numbers) {
    if (queue.dead.peek()?.number !== number) break;
    taken.push(shiftDead(queue));
  }
  return taken;
}

function shiftDead(queue: Queue): Message {
  const message = queue.dead.shift();
  assert(message !== undefined, "the queue has a dead letter");
  queue.deadBytes -= message.body.length;
  message.deadReason = undefined;
  message.deadAtMs = 0;
  return message;
}

/**
 * Takes the named messages that are ready. To keep each group's order, it skips a group that has a message in flight.
 */
function takeReady(state: QueueState, queue: Queue, id: number, after: number, numbers: readonly number[]): Message[] {
  const task = queue.runningTask;
  if (task?.id !== id) return [];
  const named = new Set(numbers);
  const isFree = (number: number): boolean => {
    const group = queue.records.get(number)?.group;
    if (group?.head === undefined) return true;
    const { state: where, number: first } = group.head;
    // The group's first message may have become ready again since the leader chose the messages, and must not be
    // overtaken.
    const overtakes = first > after && first < number && !named.has(first);
    return where === "ready" && group.followers === undefined && !overtakes;
  };
  const taken: Message[] = [];
  const pageable = new Set<number>();
  for (const number of [...named].filter(isFree).slice(0, allowanceOf(task, state.nowMs))) {
    const message = queue.records.get(number);
    if (message === undefined) pageable.add(number);
    else {
      takeOut(queue, message);
      advanceGroup(state, message);
      taken.push(message);
    }
  }
  if (pageable.size > 0) taken.push(...queue.ready.takeAll(pageable));
  for (const { body } of taken) queue.liveBytes -= body.length;
  countTaken(state, queue, task, taken.length);
  return taken.sort((a, b) => a.number - b.number);
}
