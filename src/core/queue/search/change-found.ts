import { capability } from "../../kernel/feature-level.ts";
import { limits } from "../../kernel/limits.ts";
import { list, name, oneOf, positive, struct, type ValueOf, varint } from "../../machine/fields.ts";
import { command } from "../command.ts";
import { messageState } from "../fields.ts";
import { advanceGroup, discard, takeOut } from "../messages.ts";
import { redriveOne } from "../purge.ts";
import type { Queue } from "../queue.ts";
import type { Message } from "../records.ts";
import { counted } from "../../tenant/results.ts";
import { changedFound, stepMemo } from "../results.ts";
import type { QueueState } from "../state.ts";
import { indexOfPlace } from "./dead-places.ts";
import { type DeadRange, deadRange } from "./fields.ts";
import { introduced } from "../../migrate/introduced.ts";

const foundMessage = struct({ message: positive, state: messageState });
type FoundMessages = readonly ValueOf<typeof foundMessage>[];

const foundAction = oneOf(["redrive", "drop"]);

interface Change {
  readonly queue: string;
  readonly action: ValueOf<typeof foundAction>;
  readonly messages: FoundMessages;
  readonly dead: DeadRange;
}

/** Redrives or drops the matches of one step of a search, except those that have changed their state since. */
export const changeFound = command({
  type: "changeFound",
  code: 41,
  since: introduced.search,
  keyed: false,
  fields: {
    queue: name,
    action: foundAction,
    messages: list(foundMessage, 1, limits.maxSearchStepItems),
    dead: deadRange,
  },
  result: counted,
  execute: (state, request) => ({ type: "counted", count: change(state, request) }),
});

/**
 * Like {@link changeFound}, for a request with an idempotency key. The search of a retry finds other messages, or none.
 * So `fingerprint` identifies the client's request, and `memo` keeps the rest of the first reply.
 */
export const changeFoundOnce = command({
  type: "changeFoundOnce",
  code: 63,
  since: capability.keyedMatchChanges,
  keyed: true,
  fields: {
    queue: name,
    action: foundAction,
    messages: list(foundMessage, 0, limits.maxSearchStepItems),
    dead: deadRange,
    fingerprint: varint,
    memo: stepMemo,
  },
  fingerprint: (hash, { fingerprint }) => hash.integer(fingerprint),
  result: changedFound,
  execute: (state, request) => ({ type: "changedFound", count: change(state, request), memo: request.memo }),
});

/** @returns how many messages it has changed */
function change(state: QueueState, { queue: key, action, messages, dead }: Change): number {
  const queue = state.queues.find(key);
  if (queue === undefined) return 0;
  state.touched.add(queue);
  const letters = takeDead(queue, messages, dead);
  for (const letter of letters) {
    if (action === "redrive") redriveOne(state, letter);
    else {
      queue.deadBytes -= letter.body.length;
      discard(state, letter);
    }
  }
  return letters.length + (action === "drop" ? dropLive(state, queue, messages) : 0);
}

/**
 * Searches only the range of dead letters that the search step examined. They are not sorted by number, so finding one
 * by its number alone could read every page.
 */
function takeDead(queue: Queue, messages: FoundMessages, { fromPlace, toIndex }: DeadRange): Message[] {
  const numbers = new Set(messages.filter(({ state }) => state === "dead").map(({ message }) => message));
  if (numbers.size === 0) return [];
  const from = indexOfPlace(queue, fromPlace);
  return queue.dead.takeBetween(from, Math.min(toIndex, from + 2 * limits.maxSearchStepItems), numbers);
}

function dropLive(state: QueueState, queue: Queue, messages: FoundMessages): number {
  const drop = (message: Message): void => {
    queue.liveBytes -= message.body.length;
    advanceGroup(state, message);
    discard(state, message);
  };
  const pageable = new Set<number>();
  let count = 0;
  for (const { message: number, state: where } of messages) {
    if (where !== "ready" && where !== "delayed") continue;
    const message = where === "delayed" ? queue.delayed.get(number) : queue.records.get(number);
    if (message !== undefined) {
      takeOut(queue, message);
      drop(message);
      count += 1;
    } else if (where === "ready") pageable.add(number);
  }
  if (pageable.size === 0) return count;
  // `takeAll` returns them in no particular order.
  const taken = queue.ready.takeAll(pageable).sort((a, b) => a.number - b.number);
  for (const message of taken) drop(message);
  return count + taken.length;
}
