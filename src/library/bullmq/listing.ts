// Assembles a listing from the pages that the cluster returns (rule J8).
import { warnOnce } from "../client/warnings.ts";
import { JOB_STATES, type JobState, MAX_MS } from "../../core/jobs/fields.ts";
import type { ListCursor, ListItem, ListSubject } from "../../core/jobs/listing-fields.ts";
import type { AnswerOf, JobQuery, QueryOf } from "../../core/jobs/queries.ts";
import { libraryLimits } from "../limits.ts";
import { overLimit } from "./errors.ts";

export type RunQuery = <Query extends JobQuery>(query: Query) => Promise<AnswerOf<Query["type"]>>;
export type Ranks = Pick<QueryOf<"list">, "start" | "end" | "ascending">;

export interface Listed {
  readonly items: readonly Omit<ListItem, "list">[];
  /** The length of the whole list when the listing began. */
  readonly total: number;
}

/** @returns one result for each list that `of` selects */
export async function readLists(runQuery: RunQuery, queue: string, of: ListSubject, ranks: Ranks): Promise<Listed[]> {
  const latest = new Map<string, ListItem>();
  let totals: readonly number[] | undefined;
  let cursor: ListCursor | undefined;
  let catchUps = 0;
  do {
    const page = await runQuery({ type: "list", queue, of, ...ranks, cursor });
    for (const item of page.items) {
      latest.delete(item.id);
      latest.set(item.id, item);
    }
    totals ??= page.totals;
    cursor = page.cursor;
    if (cursor?.list === totals.length && ++catchUps > libraryLimits.maxCatchUpSteps)
      throw overLimit("maxCatchUpSteps");
  } while (cursor !== undefined);

  const { start, end, ascending } = ranks;
  // Items that moved into the range during the listing can make it too long. They were read last, so `slice` below
  // drops them.
  const most = start < 0 === end < 0 ? end - start + 1 : Infinity;
  return totals.map((total, list) => {
    const items = [...latest.values()].filter((item) => item.list === list).slice(0, most);
    items.sort((a, b) => a.score - b.score || a.sequence - b.sequence);
    return { items: ascending ? items : items.reverse(), total };
  });
}

/** @returns undefined for a list that has no jobs here, such as `paused` */
export function toJobState(type: string): JobState | undefined {
  const state = type === "wait" ? "waiting" : JOB_STATES.find((known) => known === type);
  // BullMQ and its dashboards also ask for these two types.
  if (state === undefined && type !== "paused" && type !== "repeat") {
    const shown = JSON.stringify(String(type).slice(0, libraryLimits.maxShownName));
    warnOnce(`${shown} is not a job state, so it matches no job. Use one of ${JOB_STATES.join(", ")}.`);
  }
  return state;
}

export function toRanks(start = 0, end = -1, ascending = true): Ranks {
  const rank = (value: number): number => Math.max(-MAX_MS, Math.min(Math.trunc(value) || 0, MAX_MS));
  return { start: rank(start), end: rank(end), ascending };
}
