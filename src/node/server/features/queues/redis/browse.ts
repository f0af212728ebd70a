import type { BrowseRequest } from "../backend.ts";
import { type Batch, readPage } from "../paging.ts";
import { decodeRecord } from "./records.ts";
import type { DeadReason, MessageState, MessageView } from "../../../../../core/queue/types.ts";
import { messageId, messageNumber } from "./message-ids.ts";
import type { QueueCalls } from "./queue-calls.ts";
import { publishedAtMs } from "./reception.ts";
import { left } from "./upkeep.ts";

/** Maximum messages per script call, which blocks Redis while it runs. */
const PAGE = 100;
const SCAN_PAGE = 1_000;
/** Indexed by the codes in lua/views.lua. */
const STATES: readonly MessageState[] = ["ready", "delayed", "in_flight", "dead"];
const REASONS: readonly (DeadReason | undefined)[] = [undefined, "deliveries", "expired"];
const VIEW_FIELDS = 9;

/** Lists messages without receiving them, in publish order or, for dead letters, in dead-letter order. */
export async function browse(calls: QueueCalls, queue: string, request: BrowseRequest): Promise<MessageView[]> {
  const numberOf = (id: string | undefined): number => messageNumber(queue, id ?? "");
  if (request.state === "in_flight") return inFlight(calls, queue, numberOf(request.after), request.limit);
  const read = (after: string | undefined, limit: number): Promise<Batch> =>
    readBatch(calls, queue, request.state, numberOf(after), { limit });
  return readPage({ read, find: (id) => lookAt(calls, queue, id) }, request);
}

/** One script call of {@link browse}, for any state but `in_flight`. */
export async function readBatch(
  calls: QueueCalls,
  queue: string,
  state: MessageState,
  after: number,
  { limit = PAGE, isBackwards = false }: { readonly limit?: number; readonly isBackwards?: boolean },
): Promise<Batch> {
  const inputs = [STATES.indexOf(state), after, Math.min(PAGE, limit), isBackwards ? 1 : 0];
  const options = { isRead: true, needs: left.due | left.places };
  const [more, ...views] = (await calls.call("browse", queue, inputs, options)) as [number, ...ViewField[]];
  return { messages: viewsOf(queue, views), isTruncated: more === 1 };
}

/**
 * Reads the messages with these numbers, a few in each call, as they are needed. Messages that are not in the requested
 * state are omitted.
 */
export async function* lookAtAll(
  calls: QueueCalls,
  queue: string,
  state: MessageState,
  numbers: readonly number[],
): AsyncGenerator<MessageView> {
  for (let at = 0; at < numbers.length;) {
    const inputs = [STATES.indexOf(state), ...numbers.slice(at, at + PAGE)];
    const [seen, ...views] = (await calls.call("look", queue, inputs, { isRead: true })) as [number, ...ViewField[]];
    yield* viewsOf(queue, views);
    at += seen;
  }
}

/** Looks up one message in any state. */
export async function lookAt(calls: QueueCalls, queue: string, id: string): Promise<MessageView | undefined> {
  const number = messageNumber(queue, id);
  if (number === 0) return undefined;
  const [, ...views] = (await calls.call("look", queue, ["", number], { isRead: true })) as [number, ...ViewField[]];
  return viewsOf(queue, views)[0];
}

/**
 * Lists messages in flight: reads their numbers first, then the messages. A message that changes state in between is
 * omitted.
 */
async function inFlight(calls: QueueCalls, queue: string, after: number, limit: number): Promise<MessageView[]> {
  const found: MessageView[] = [];
  for await (const message of lookAtAll(calls, queue, "in_flight", await numbersOut(calls, queue, after))) {
    if (found.push(message) >= limit) break;
  }
  return found;
}

/** The numbers of the messages in flight that are above `after`, ascending. `maxInFlight` bounds the work. */
export async function numbersOut(calls: QueueCalls, queue: string, after: number): Promise<number[]> {
  // First end the deliveries whose visibility timeout has passed.
  await calls.call("look", queue, [""], { isRead: true, needs: left.due });
  const found = new Set<number>();
  let cursor = "0";
  do {
    const from = cursor;
    const [next, members] = await calls.router.query(calls.keys.one(queue, "flight"), (redis, key) =>
      redis.zscan(key, from, "COUNT", SCAN_PAGE),
    );
    for (let i = 0; i < members.length; i += 2) if (Number(members[i]) > after) found.add(Number(members[i]));
    cursor = next;
  } while (cursor !== "0");
  return [...found].sort((a, b) => a - b);
}

type ViewField = number | Buffer;

function viewsOf(queue: string, fields: readonly ViewField[]): MessageView[] {
  const views: MessageView[] = [];
  for (let i = 0; i < fields.length; i += VIEW_FIELDS) {
    const [number = 0, state = 0, dueInMs = 0, attempt = 0, failures = 0, why = 0] = fields.slice(i, i + 6).map(Number);
    const { priority, groupKey, body } = decodeRecord(fields[i + 7] as Buffer);
    const reason = String(fields[i + 6]);
    const deathNumber = Number(fields[i + 8]);
    views.push({
      id: messageId(queue, number),
      state: STATES[state] ?? "ready",
      body,
      attempt,
      failures,
      priority,
      groupKey,
      dueInMs,
      publishedAtMs: publishedAtMs(number),
      deadReason: REASONS[why],
      ...(deathNumber > 0 && { deadAtMs: publishedAtMs(deathNumber) }),
      reason: reason === "" ? undefined : reason,
    });
  }
  return views;
}
