import { limits } from "../kernel/limits.ts";
import {
  between,
  flag,
  list,
  name,
  oneOf,
  optional,
  positive,
  struct,
  upTo,
  type ValueOf,
  type Values,
  varint,
} from "../machine/fields.ts";

// The formats of moves between queues, which commands, answers and snapshots share.

export const moveSlot = upTo(limits.maxOpenMoves - 1);
export const movedNumbers = list(positive, 1, limits.maxMoveMessages);

export const openMove = struct({
  /** Each move of a source shard has a higher id than the one before it. */
  id: positive,
  /**
   * The target's shard stores its decision on the move under this number. Each open move of a source shard has a
   * different slot.
   */
  slot: moveSlot,
  target: name,
  /** The id of the move task that began this move, or 0 if the move carries the queue's dead letters. */
  task: varint,
  messages: movedNumbers,
  /** If set, the leader asks the target to refuse the move. With `purge`, the source then drops the messages. */
  withdrawnBy: optional(oneOf(["cancel", "purge"])),
});
/**
 * An unfinished move to another queue. The source queue holds the messages in flight until the target's shard has
 * answered.
 */
export type OpenMove = ValueOf<typeof openMove>;

export const verdictFields = { id: positive, isAccepted: flag };
/** What a target's shard has decided about a move. */
export type MoveVerdict = Values<typeof verdictFields>;

export const termFields = {
  /** The target queue. If undefined, each message returns to the queue that it came from. */
  destination: optional(name),
  /** The queues to which messages may return. A publisher can forge a message's source, so only these are trusted. */
  sources: list(name, 0, limits.maxMoveSources),
  /** If true, the task skips messages whose source is not in `sources`, and still counts as completed. */
  isSelective: flag,
  perSecond: optional(between(1, limits.maxMessages)),
  max: optional(positive),
};
export type MoveTerms = Values<typeof termFields>;

export const taskEnd = oneOf(["completed", "cancelled", "unknown_source", "missing_target"]);
export type TaskEnd = ValueOf<typeof taskEnd>;

export const moveTasks = list(
  struct({
    ...termFields,
    id: positive,
    /** Wall time. */
    startedAtMs: varint,
    /**
     * The number of the newest message that the task may move. Without this bound, a message that fails again would be
     * moved repeatedly.
     */
    lastMessage: varint,
    toMove: varint,
    moved: varint,
    /** For `perSecond`: the lease time at which the current one-second window began, and the messages taken in it. */
    secondMs: varint,
    takenInSecond: varint,
    /** The task was cancelled, and ends as soon as the batch that it is moving has been accepted or refused. */
    isCancelling: flag,
    end: optional(taskEnd),
  }),
  0,
  limits.maxMoveTasks,
);
/** A task that moves the ready messages of a dead-letter queue. */
export type MoveTask = ValueOf<typeof moveTasks>[number];
