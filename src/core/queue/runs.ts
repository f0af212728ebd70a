import type { Group, Message } from "./records.ts";
import type { QueueState } from "./state.ts";

/*
 * A *run* is several messages of one group that one receive takes together, in ascending order. Only a queue with an
 * SQS record has runs. Messages of a run that are requeued keep their order, and none is delivered while another
 * receive holds an older one.
 *
 * The run's oldest message is the group's *head*, and the others in flight are its *followers*. Before the rule
 * `redeliversWithinRuns`, the head is the oldest message in flight, so the group delivers nothing until the whole
 * run has ended.
 */

/**
 * Adds the group's next waiting message to this message's *run* (the group's messages that one receive takes together),
 * if that keeps the order. The caller removes it from the waiting list and delivers it.
 */
export function extendRun({ group, queue, number }: Message): Message | undefined {
  const next = group?.waiting.first;
  if (group === undefined || queue.record === undefined || next === undefined || next.number < number) return undefined;
  const followers = (group.followers ??= []);
  const place = followers.findLastIndex((each) => each.number <= number) + 1;
  if ((followers[place]?.number ?? Number.POSITIVE_INFINITY) < next.number) return undefined;
  followers.splice(place, 0, next);
  return next;
}

/**
 * Removes the message from its group's run.
 *
 * @returns true if the rest of the run is still in flight and blocks the group, so the caller must not advance it
 */
export function leaveRun(state: QueueState, group: Group, message: Message): boolean {
  const { followers } = group;
  if (followers?.[0] === undefined) return false;
  if (state.rules.redeliversWithinRuns && group.head === message && firstBefore(group, followers[0]) !== undefined)
    return false;
  if (group.head === message) group.head = followers.shift();
  else if (followers.includes(message)) followers.splice(followers.indexOf(message), 1);
  else return false;
  if (followers.length === 0) group.followers = undefined;
  return true;
}

/** Whether a message whose delivery has ended must wait for other messages of its group that were received with it. */
export function waitsForRun(state: QueueState, group: Group, message: Message): boolean {
  if (message.queue.record === undefined) return false;
  const isBehind = state.rules.redeliversWithinRuns ? group.head !== message : group.followers !== undefined;
  return isBehind || firstBefore(group, message) !== undefined;
}

/** Puts a returned message back among its group's waiting ones, behind only older messages that have also returned. */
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
