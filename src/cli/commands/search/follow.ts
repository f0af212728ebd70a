/** Follows a search to its end. A node examines a bounded part of the queue in each request. */
import type { z } from "zod";
import { ErrorGroupTotals } from "../../../api/error-groups.ts";
import type { ErrorGroups } from "../../../api/search.ts";
import type { CliContext } from "../../context.ts";
import { progressBar, tableText } from "../../support/streams/output.ts";

type Groups = z.output<typeof ErrorGroups>;

interface Progress {
  readonly scanned: number;
  readonly next?: string | undefined;
}

interface GroupsReply extends Progress {
  readonly groups: Groups;
}

interface Search<Reply> {
  /** The label of the progress bar, such as `searching`. */
  readonly step: string;
  /** The number of items to examine, if it is known. */
  readonly total?: number | undefined;
  request(after: string | undefined): Promise<Reply>;
  /** Handles one reply. Must not print, because the progress bar uses the terminal. @returns false to end the search */
  take(reply: Reply): boolean;
}

/**
 * Repeats the request with each reply's `next` cursor. On a terminal, shows progress once the search needs a second
 * request.
 *
 * @returns the sum of the replies' `scanned` counts, and the cursor if `take` has ended the search early
 */
export async function follow<Reply extends Progress>(context: CliContext, search: Search<Reply>): Promise<Progress> {
  const { step, total } = search;
  const bar = progressBar(context.process.stderr, "examined", total !== undefined);
  let scanned = 0;
  try {
    for (let after: string | undefined; ;) {
      const reply = await search.request(after);
      scanned += reply.scanned;
      after = reply.next;
      if (!search.take(reply) || after === undefined) return { scanned, next: after };
      // The queue may grow during the search, so `scanned` can exceed `total`.
      bar.update(step, scanned, Math.max(scanned, total ?? 0));
    }
  } finally {
    bar.end();
  }
}

/** The first signal lets the request in flight finish, so that the count is exact. A second one ends the process. */
export function stopOnSignal({ signals }: CliContext): Disposable & { readonly signal: AbortSignal } {
  const stop = new AbortController();
  const unsubscribe = signals.subscribe(() => {
    stop.abort();
    unsubscribe();
  });
  return { signal: stop.signal, [Symbol.dispose]: unsubscribe };
}

/** Reads all pages of an `errors` operation, and merges their groups of similar errors, the most frequent first. */
export async function followErrors(
  context: CliContext,
  request: (after: string | undefined) => Promise<GroupsReply>,
  total?: number,
): Promise<{ readonly groups: Groups; readonly scanned: number }> {
  const merged = new ErrorGroupTotals();
  const take = ({ groups }: GroupsReply): boolean => {
    for (const group of groups) merged.add(group);
    return true;
  };
  const { scanned } = await follow(context, { step: "grouping", total, request, take });
  return { groups: merged.sorted(), scanned };
}

/** The error is the last column and is not shortened, so that it can be copied to `--error-group`. */
export function errorGroupsText(context: CliContext, groups: Groups): string {
  if (groups.length === 0) return "found no failure\n";
  const rows = groups.map(({ count, example, error }) => [String(count), example, error]);
  return tableText(context, ["count", "example", "error"], rows);
}
