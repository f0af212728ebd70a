/*
 * Searches a queue in Redis. The node reads the messages and applies the filter, because a script would block Redis.
 *
 * A cursor's section is an index into `SECTIONS`. Its position is a message's number or a dead letter's score. Both
 * come from the queue's one counter, so its value at the start bounds both. A position of 0 is a section's start, in
 * either order.
 */
import { limits } from "../../../../../core/kernel/limits.ts";
import type { SearchCursor } from "../../../../../core/search/message-cursor.ts";
import { isMatch } from "../../../../../core/queue/search/matching.ts";
import type { MessageState, MessageView } from "../../../../../core/queue/types.ts";
import { Matcher } from "../../../../../core/search/matcher.ts";
import type { ChangeOptions, FoundMessages, QueueSearch } from "../backend.ts";
import { QueueError } from "../../../plumbing/shards/errors.ts";
import { lookAtAll, numbersOut, readBatch } from "./browse.ts";
import { dropOne } from "./drop.ts";
import { messageNumber } from "./message-ids.ts";
import type { QueueCalls } from "./queue-calls.ts";
import { left } from "./upkeep.ts";

/**
 * The states in the order in which a message usually passes through them, so that the search still finds a message that
 * changes state meanwhile.
 */
const SECTIONS: readonly MessageState[] = ["delayed", "ready", "in_flight", "dead"];
const DEAD_FIRST: readonly MessageState[] = ["dead", "delayed", "ready", "in_flight"];
const NO_BODY = new Uint8Array(0);

type StepRequest = Parameters<QueueSearch["step"]>[0];
type Entry = readonly [position: number, message: MessageView];

/** Opens a search of a queue in Redis. Implements `QueueCapabilities.search`. */
export function searchRedis(calls: QueueCalls, queue: string): QueueSearch {
  return {
    isRemote: true,
    async step(request) {
      const cursor = request.cursor ?? (await startOf(calls, queue));
      const found = await examine(calls, queue, request, cursor);
      return {
        ...found,
        start: { ...cursor, section: 0, position: 0 },
        change: (action, options) => changeAll(calls, queue, found.messages, action, options),
      };
    },
  };
}

async function startOf(calls: QueueCalls, queue: string): Promise<SearchCursor> {
  // Process due timeouts and expiries first.
  await calls.call("look", queue, [""], { isRead: true, needs: left.due });
  const last = Number(
    await calls.router.query(calls.keys.one(queue, "state"), (redis, key) => redis.hget(key, "last")),
  );
  return { section: 0, position: 0, lastNumber: last, lastDeath: last, searchId: 0 };
}

async function examine(
  calls: QueueCalls,
  queue: string,
  request: StepRequest,
  start: SearchCursor,
): Promise<Omit<FoundMessages, "start" | "change">> {
  const matcher = new Matcher(request.filter);
  const messages: MessageView[] = [];
  let scanned = 0;
  let bytes = 0;
  const { isNewestFirst } = request;
  for (const [section, state] of (isNewestFirst ? DEAD_FIRST : SECTIONS).entries()) {
    if (section < start.section || (request.state ?? state) !== state) continue;
    let position = section === start.section ? start.position : 0;
    const from = position || (isNewestFirst ? start.lastNumber + 1 : 0);
    for await (const [place, message] of entriesOf(calls, queue, state, from, isNewestFirst)) {
      if (place > start.lastNumber) break;
      const isFull = scanned >= limits.maxSearchStepItems || bytes >= limits.maxSearchStepBytes;
      if (isFull || messages.length >= request.limit)
        return { messages, scanned, next: { ...start, section, position } };
      scanned += 1;
      bytes += message.body.length;
      position = place;
      if (!isMatch(matcher, message, () => message.body, message.id === request.filter.anywhere)) continue;
      messages.push(request.withBodies ? message : { ...message, body: NO_BODY });
    }
  }
  return { messages, scanned, next: undefined };
}

async function* entriesOf(
  calls: QueueCalls,
  queue: string,
  state: MessageState,
  after: number,
  isBackwards: boolean,
): AsyncGenerator<Entry> {
  if (state === "dead") return yield* deadLetters(calls, queue, after, isBackwards);
  const entryOf = (message: MessageView): Entry => [messageNumber(queue, message.id), message];
  if (state === "in_flight") {
    const out = await numbersOut(calls, queue, isBackwards ? 0 : after);
    const numbers = isBackwards ? out.filter((number) => number < after).reverse() : out;
    for await (const message of lookAtAll(calls, queue, state, numbers)) yield entryOf(message);
    return;
  }
  for (let position = after, hasMore = true; hasMore;) {
    const { messages, isTruncated } = await readBatch(calls, queue, state, position, { isBackwards });
    const entries = messages.map(entryOf);
    yield* entries;
    position = entries.at(-1)?.[0] ?? position;
    hasMore = isTruncated;
  }
}

async function* deadLetters(
  calls: QueueCalls,
  queue: string,
  after: number,
  isBackwards: boolean,
): AsyncGenerator<Entry> {
  for (let position = after; ;) {
    const from = `(${position}`;
    const pairs = await calls.router.query(calls.keys.one(queue, "dead"), (redis, key) =>
      isBackwards
        ? redis.zrange(key, from, "-inf", "BYSCORE", "REV", "LIMIT", 0, limits.maxSearchStepItems, "WITHSCORES")
        : redis.zrange(key, from, "+inf", "BYSCORE", "LIMIT", 0, limits.maxSearchStepItems, "WITHSCORES"),
    );
    if (pairs.length === 0) return;
    const scores = new Map<number, number>();
    for (let at = 0; at < pairs.length; at += 2) scores.set(Number(pairs[at]), Number(pairs[at + 1]));
    for await (const message of lookAtAll(calls, queue, "dead", [...scores.keys()])) {
      yield [scores.get(messageNumber(queue, message.id)) ?? position, message];
    }
    position = Number(pairs.at(-1));
  }
}

async function changeAll(
  calls: QueueCalls,
  queue: string,
  messages: readonly MessageView[],
  action: "redrive" | "drop",
  options: ChangeOptions,
): Promise<number> {
  const change = async (message: number, state: MessageState): Promise<boolean> => {
    if (action === "drop") return (await dropOne(calls, queue, message, options, state)) === "done";
    const command = { type: "redriveMessage", queue, message } as const;
    return (await calls.call("redrive", queue, ["", message], { idempotency: { options, command } })) === 1;
  };
  let count = 0;
  try {
    for (const { id, state } of messages) if (await change(messageNumber(queue, id), state)) count += 1;
    return count;
  } catch (error) {
    if (count === 0) throw error;
    // Some messages have changed, so a definite error would be wrong (rule Q2).
    throw new QueueError("outcome_unknown", `The ${action} has failed after ${count} messages: repeat the request.`);
  }
}
