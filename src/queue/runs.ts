import { advanceGroup, takeOut, trackExpiry } from "./messages.ts";
import { setState } from "./bodies.ts";
import type { Group, Message } from "./records.ts";
import type { QueueState } from "./state.ts";
import { changes } from "./transitions.ts";

/*
 * A run is several messages of one group that one receive takes together, in ascending order. Only a queue with a record
 * has runs. The group delivers nothing else until none of them is in flight, and those that return keep their order.
 * The oldest in flight is the group's head, and the others are its followers.
 */

/** Takes the message that continues the run after `last`, if there is one. The caller delivers it. */
export function takeFollower({ group, queue, number }: Message): Message | undefined {
  const next = group?.waiting.first;
  if (group === undefined || queue.record === undefined || next === undefined || next.number < number) return undefined;
  takeOut(queue, next);
  (group.followers ??= []).push(next);
  return next;
}

/** Removes the message from its group's run. @returns whether it was part of one, which then still holds the group */
export function leaveRun(group: Group, message: Message): boolean {
  const { followers } = group;
  if (followers === undefined) return false;
  if (group.head === message) group.head = followers.shift();
  else if (followers.includes(message)) followers.splice(followers.indexOf(message), 1);
  else return false;
  if (followers.length === 0) group.followers = undefined;
  return true;
}

/**
 * Puts a message whose delivery has ended among the waiting ones of its group, if it must not be delivered next.
 *
 * @returns whether it did
 */
export function returnToRun(state: QueueState, message: Message): boolean {
  const { group, queue } = message;
  if (group === undefined || queue.record === undefined) return false;
  if (group.followers === undefined && firstBefore(group, message) === undefined) return false;
  advanceGroup(state, message);
  setState(message, "ready");
  state.transitions.note(changes.waitsInGroup, message.number);
  const front = [message];
  for (let next; (next = firstBefore(group, message)) !== undefined;) {
    group.waiting.remove(next);
    front.splice(1, 0, next);
  }
  for (const each of front) group.waiting.unshift(each);
  message.group = group;
  queue.records.add(message);
  queue.grouped += 1;
  trackExpiry(message);
  return true;
}

/** The first waiting message, if it has returned too and is older. */
function firstBefore({ waiting: { first } }: Group, { number }: Message): Message | undefined {
  return first !== undefined && first.attempt > 0 && first.number < number ? first : undefined;
}
