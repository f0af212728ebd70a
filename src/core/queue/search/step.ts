/*
 * One step of a search through a queue's messages.
 *
 * A search goes through *sections*, in the order in which a message usually passes them, so that it finds one that
 * moves on meanwhile: the delayed messages, the list of new messages of each priority, the other ready messages, those
 * in flight, and the dead letters. The position in a section is a message's number, or the place of a dead letter.
 *
 * A search for the newest begins with the dead letters, and reads each section backwards.
 */
import { limits } from "../../kernel/limits.ts";
import { Matcher } from "../../search/matcher.ts";
import type { SearchCursor } from "../../search/message-cursor.ts";
import { type Body, PagedBody } from "../bodies.ts";
import { decodePage, type Page, type PagedMessage } from "../pages.ts";
import type { Queue } from "../queue.ts";
import type { Message } from "../records.ts";
import type { QueueState } from "../state.ts";
import type { MessageState } from "../types.ts";
import { inFlightOf, type StoredMessageView, viewFound } from "../views.ts";
import { indexOfPlace, placeOfIndex } from "./dead-places.ts";
import type { DeadRange, SearchRequest } from "./fields.ts";
import { isMatch } from "./matching.ts";
import type { NumberWindows, UnorderedMessages } from "./windows.ts";

export interface SearchStep {
  readonly messages: readonly StoredMessageView[];
  readonly scanned: number;
  /** A cursor that restarts this search, and still excludes the messages that arrived after it first began. */
  readonly start: SearchCursor;
  readonly next: SearchCursor | undefined;
  readonly dead: DeadRange;
}

const FIRST_LANE = 1;
const OTHER_READY = FIRST_LANE + limits.maxPriority + 1;
const SECTIONS: readonly MessageState[] = [
  "delayed",
  ...Array.from({ length: OTHER_READY }, () => "ready" as const),
  "in_flight",
  "dead",
];
const FORWARD = [...SECTIONS.keys()];
const DEAD_FIRST = [...FORWARD.slice(-1), ...FORWARD.slice(0, -1)];
const NO_BODY = new Uint8Array(0);

export function searchStep(state: QueueState, windows: NumberWindows, request: SearchRequest): SearchStep {
  const queue = state.queues.find(request.queue);
  if (queue !== undefined) return new Step(state, queue, windows, request).run();
  const start = { section: 0, position: 0, lastNumber: 0, lastDeath: 0, searchId: 0 };
  return { messages: [], scanned: 0, start, next: undefined, dead: { fromPlace: 0, toIndex: 0 } };
}

class Step {
  private readonly matcher: Matcher;
  private readonly start: SearchCursor;
  /**
   * The step caches pages of bodies itself, so that it does not evict the pages that workers need from the shard's
   * cache.
   */
  private readonly bodyPages = new Map<number, Uint8Array>();
  private readonly matches: StoredMessageView[] = [];
  private scanned = 0;
  private readBytes = 0;
  private answerBytes = 0;

  constructor(
    private readonly state: QueueState,
    private readonly queue: Queue,
    private readonly windows: NumberWindows,
    private readonly request: SearchRequest,
  ) {
    this.matcher = new Matcher(request.filter);
    const lastDeath = placeOfIndex(queue, queue.dead.size);
    const { cursor, searchId } = request;
    this.start = cursor ?? { section: 0, position: 0, lastNumber: state.messageCounter, lastDeath, searchId };
  }

  run(): SearchStep {
    const { start, queue, request } = this;
    let dead: DeadRange = { fromPlace: 0, toIndex: 0 };
    let next: SearchCursor | undefined;
    for (const [turn, section] of (request.isNewestFirst ? DEAD_FIRST : FORWARD).entries()) {
      const where = SECTIONS[section] as MessageState;
      if (turn < start.section || (request.state ?? where) !== where) continue;
      const from = turn === start.section ? start.position : 0;
      const position = where === "dead" ? this.examineDead(from) : this.examineLive(section, where, from);
      if (where === "dead") dead = { fromPlace: from, toIndex: indexOfPlace(queue, position ?? start.lastDeath) };
      if (position === undefined) continue;
      next = { ...start, section: turn, position };
      break;
    }
    return { messages: this.matches, scanned: this.scanned, start: { ...start, section: 0, position: 0 }, next, dead };
  }

  /** @returns the position at which the step has ended, or undefined if it has finished the section */
  private examineLive(section: number, where: MessageState, after: number): number | undefined {
    let position = after;
    for (const message of this.liveMessages(section, where, after)) {
      if (message.number > this.start.lastNumber) break;
      if (this.isFull) return position;
      this.examine(message, where);
      position = this.rankOf(message.number);
    }
    return undefined;
  }

  /**
   * Maps a live message's number to its position, which rises as the search advances in either direction. The function
   * is its own inverse, so it also maps a position to a number.
   */
  private readonly rankOf = (number: number): number =>
    this.request.isNewestFirst ? this.start.lastNumber + 1 - number : number;

  /**
   * Examines dead letters from the newest. The position is a plain index, or 0 at the start. If an older dead letter is
   * removed meanwhile, the search examines one letter twice. The adjusted index of `dead-places.ts` would instead skip
   * a letter whenever a newer one is removed.
   */
  private examineDeadBackwards(position: number): number | undefined {
    const { dead } = this.queue;
    let index = Math.min(position || dead.size, dead.size);
    for (const message of dead.beforeIndex(index, this.readPage)) {
      if (this.isFull) return index;
      this.examine(message, "dead");
      index -= 1;
    }
    return undefined;
  }

  /** Examines dead letters, and returns where the step ended, as {@link examineLive} does. */
  private examineDead(place: number): number | undefined {
    if (this.request.isNewestFirst) return this.examineDeadBackwards(place);
    const { queue } = this;
    const end = indexOfPlace(queue, this.start.lastDeath);
    let index = indexOfPlace(queue, place);
    for (const message of queue.dead.fromIndex(index, this.readPage)) {
      if (index >= end) break;
      if (this.isFull) return placeOfIndex(queue, index);
      this.examine(message, "dead");
      index += 1;
    }
    return undefined;
  }

  private liveMessages(section: number, where: MessageState, after: number): Iterable<Message | PagedMessage> {
    const { queue } = this;
    if (section < FIRST_LANE || section >= OTHER_READY)
      return this.windows.after(this.unordered(where), after, this.rankOf);
    const priority = section - FIRST_LANE;
    // Messages with an expiry or a group are never paged out, so the in-memory list can be long. Resume from the last
    // examined message if it is still in this list, instead of scanning from the start.
    const number = this.rankOf(after);
    const last = queue.records.get(number);
    const isListed = last?.priority === priority && last.heapIndex === -1 && !isWaitingInGroup(last);
    const list = queue.ready.lanes[priority]?.fresh;
    const read = this.request.isNewestFirst ? "beforeNumber" : "afterNumber";
    return list?.[read](number, this.readPage, isListed ? last : undefined) ?? [];
  }

  private unordered(where: MessageState): UnorderedMessages {
    const { state, queue } = this;
    const key = `${queue.serial}.${where}.${this.start.searchId}.${this.request.isNewestFirst}`;
    if (where === "delayed") {
      const { delayed } = queue;
      return { key, size: delayed.size, values: () => delayed.values(), get: (number) => delayed.get(number) };
    }
    if (where === "ready") {
      const listed = queue.ready.lanes.reduce((sum, lane) => sum + (lane?.fresh.size ?? 0), 0);
      const get = (number: number): Message | undefined => queue.findUnpaged(number);
      return { key, size: queue.readyCount - listed, values: () => unlistedReady(queue), get };
    }
    const values = (): Iterable<Message> => inFlightOf(state, queue);
    return { key, size: queue.inFlight, values, get: (number) => state.inFlight.get(number) };
  }

  /** A step examines at least one message, however large its page is. */
  private get isFull(): boolean {
    if (this.scanned === 0) return false;
    if (this.scanned >= limits.maxSearchStepItems || this.readBytes >= limits.maxSearchStepBytes) return true;
    return this.matches.length >= this.request.limit || this.answerBytes >= limits.maxAnswerBytes;
  }

  private examine(message: Message | PagedMessage, where: MessageState): void {
    this.scanned += 1;
    // Count the body even if no filter reads it, because a bulk action after this step may rewrite that many bytes.
    this.readBytes += message.body.length;
    const isNamed = message.number === this.request.namedNumber;
    if (!isMatch(this.matcher, message, () => this.bytesOf(message.body), isNamed)) return;
    // Copy the body, because a view would keep its whole page in memory.
    const body = this.request.withBodies ? new Uint8Array(this.bytesOf(message.body)) : NO_BODY;
    this.matches.push(viewFound({ state: where, message }, body));
    this.answerBytes += body.length + (message.reason?.length ?? 0);
  }

  /** Counts only the page's overhead in `readBytes`, because `examine` counts each body. */
  private readonly readPage = (page: Page): Iterable<PagedMessage> => {
    this.readBytes += page.size - page.bytes;
    return decodePage(this.state.load(page.id));
  };

  private bytesOf(body: Body): Uint8Array {
    if (!(body instanceof PagedBody)) return body;
    const { page, offset, length } = body;
    let content = this.bodyPages.get(page.id);
    if (content === undefined) {
      content = this.state.load(page.id);
      this.bodyPages.set(page.id, content);
      this.readBytes += content.length;
    }
    return content.subarray(offset, offset + length);
  }
}

function isWaitingInGroup(message: Message): boolean {
  return message.group !== undefined && message.group.head !== message;
}

/**
 * The ready messages that are in no `fresh` list: those that became ready out of order, and those that wait in a group.
 */
function* unlistedReady(queue: Queue): Generator<Message> {
  for (const lane of queue.ready.lanes) yield* lane?.allReturned() ?? [];
  if (queue.grouped === 0) return;
  for (const { waiting } of queue.groups.values()) {
    for (let next = waiting.first; next !== undefined; next = next.next) yield next;
  }
}
