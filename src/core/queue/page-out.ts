import type { PagedList } from "./paged-list.ts";
import type { Queue } from "./queue.ts";
import type { QueueState } from "./state.ts";

/**
 * The most pages that one call writes, for whole messages and for bodies. That is a few ms of work, and more bytes than
 * a publish can add.
 */
const MAX_LIST_PAGES = 8;
const MAX_BODY_PAGES = 16;
/**
 * Bodies are paged out only once memory exceeds `maxHotBytes` by this factor, so that lists page out first. Otherwise a
 * list would have to read paged bodies back in order to write its own page.
 */
const BODY_SLACK = 1.25;
/**
 * Above twice `maxHotBytes`, a queue writes a page once it can fill this fraction of one. Otherwise thousands of short
 * queues could each keep almost a page of bodies in memory.
 */
const SMALL_PAGE_FRACTION = 1 / 8;

/** Moves the messages that this queue will not need soon into pages. */
export function pageOut(state: QueueState, queue: Queue): void {
  if (state.messages === state.hotMessages && !isCrowded(state)) return;
  const { pageMessages, pageBytes } = state.limits;
  const lists = [...queue.ready.lanes.map((lane) => lane?.fresh), queue.dead];
  let pages = 0;
  for (const list of lists) {
    while (list !== undefined && (isCrowded(state) || isLong(state, list))) {
      if (pages >= MAX_LIST_PAGES || !list.pageOut(pageMessages, pageBytes)) break;
      pages += 1;
    }
  }
  pageOutBodies(state, queue);
}

function isCrowded({ hotMessages, hotBytes, limits }: QueueState): boolean {
  return hotMessages > limits.maxHotMessages || hotBytes > limits.maxHotBytes;
}

/**
 * Whether the list is long enough to keep only its two ends in memory, even if memory is not short. Its new messages
 * would be paged out before delivery anyway. With little in memory, a snapshot of the shard can be captured from the
 * live state, instead of being built by replaying every publish.
 */
function isLong({ rules, limits }: QueueState, list: PagedList): boolean {
  return rules.pagesTails && list.pageCount * limits.pageMessages > limits.maxHotMessages;
}

/**
 * Pages out the bodies that a `PagedList` cannot: those of delayed, expiring, grouped and returned messages, and of the
 * messages at the head of a list.
 */
export function pageOutBodies(state: QueueState, { bodies }: Queue): void {
  const { maxHotBytes, pageMessages, pageBytes } = state.limits;
  if (!state.rules.pagesBodies || state.hotBytes <= BODY_SLACK * maxHotBytes) return;
  for (let pages = 0; pages < MAX_BODY_PAGES && state.hotBytes > maxHotBytes; pages++) {
    if (bodies.hotBytes < (state.hotBytes > 2 * maxHotBytes ? SMALL_PAGE_FRACTION : 1) * pageBytes) return;
    bodies.pageOut(pageMessages, pageBytes);
  }
}
