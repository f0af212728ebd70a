/** The searches of a queue's page. Each follows the node's cursors, and yields what it has after every request. */
import type { Caller } from "../../../library/client/caller.ts";
import type { ErrorGroup, Filter, Item, ItemSource, Step } from "./source.ts";

export const PAGE_ROWS = 25;
/**
 * The most error groups that are kept. Failures whose texts all differ would otherwise fill the browser's memory.
 */
export const MAX_ERROR_GROUPS = 1_000;

export interface Matches extends Step {
  readonly items: readonly Item[];
}

export async function* findPage(
  caller: Caller,
  source: ItemSource,
  filter: Filter,
  after: string | undefined,
): AsyncIterable<Matches> {
  // Keyed by id, because a search can return an item twice.
  const found = new Map<string, Item>();
  let scanned = 0;
  let next = after;
  do {
    const step = await source.find(caller, filter, next, PAGE_ROWS - found.size);
    for (const item of step.items) found.set(item.id, item);
    scanned += step.scanned;
    next = step.next;
    yield { items: [...found.values()], scanned, next };
  } while (next !== undefined && found.size < PAGE_ROWS);
}

export interface Failures {
  /** The most frequent first. */
  readonly groups: readonly ErrorGroup[];
  /** The number of failures whose groups did not fit within {@link MAX_ERROR_GROUPS}. */
  readonly ungrouped: number;
  readonly scanned: number;
}

export async function* groupFailures(caller: Caller, source: ItemSource, filter: Filter): AsyncIterable<Failures> {
  const groups = new Map<string, ErrorGroup>();
  let ungrouped = 0;
  let scanned = 0;
  let next: string | undefined;
  do {
    const step = await source.errors(caller, filter, next);
    for (const group of step.groups) groups.set(group.error, merge(groups.get(group.error), group));
    const sorted = [...groups.values()].sort((a, b) => b.count - a.count);
    for (const rare of sorted.splice(MAX_ERROR_GROUPS)) {
      groups.delete(rare.error);
      ungrouped += rare.count;
    }
    scanned += step.scanned;
    next = step.next;
    yield { groups: sorted, ungrouped, scanned };
  } while (next !== undefined);
}

function merge(known: ErrorGroup | undefined, group: ErrorGroup): ErrorGroup {
  if (known === undefined) return group;
  const times = [known, group].flatMap((each) => [each.first_at_ms ?? [], each.last_at_ms ?? []].flat());
  const span = times.length > 0 && { first_at_ms: Math.min(...times), last_at_ms: Math.max(...times) };
  return { ...known, ...span, count: known.count + group.count };
}
