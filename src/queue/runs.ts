import type { Group, Message } from "./records.ts";

/*
 * A run is several messages of one group that one receive takes together, in ascending order. Only a queue with a record
 * has runs. The group delivers nothing else until none of them is in flight, and those that return keep their order.
 * The oldest in flight is the group's head, and the others are its followers.
 */

/** Adds the next waiting message to the run of this one, if it may follow. The caller takes it out and delivers it. */
export function extendRun({ group, queue, number }: Message): Message | undefined {
  const next = group?.waiting.first;
  if (group === undefined || queue.record === undefined || next === undefined || next.number < number) return undefined;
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

/** Whether a message whose delivery has ended must wait for others of its run. */
export function waitsForRun(group: Group, message: Message): boolean {
  if (message.queue.record === undefined) return false;
  return group.followers !== undefined || firstBefore(group, message) !== undefined;
}

/** Makes such a message wait, behind only the older ones that have returned too. */
export function waitInOrder(group: Group, message: Message): void {
  const front = [message];
  for (let next; (next = firstBefore(group, message)) !== undefined;) {
    group.waiting.remove(next);
    front.splice(1, 0, next);
  }
  for (const each of front) group.waiting.unshift(each);
  message.group = group;
}

function firstBefore({ waiting: { first } }: Group, { number }: Message): Message | undefined {
  return first !== undefined && first.attempt > 0 && first.number < number ? first : undefined;
}
