import { NO_VALUE } from "./flows.ts";
import type { ListCursor, ListItem, ListSubject, Span } from "./listing-fields.ts";
import type { AnswerOf, QueryOf } from "./queries.ts";
import { noteBytes, type Queue } from "./queue.ts";
import type { JobHead } from "./records.ts";
import type { Range, Row, Rows } from "../rows/rows.ts";

// A paginated listing that misses no row, even if rows move between its pages (rule J8).
//
// The first page converts the requested ranks into places (score and sequence), which do not shift when other rows are
// added or removed. The listing then has two phases. It first reads the rows that have not moved since it began. Then
// it *catches up*: it reads the rows that have moved, in the order of their moves. A row that moves again goes to the
// end of that order, so the cursor cannot skip it.

/** A catch-up page reads this many times more rows than one command can move, so that it outpaces the writers. */
const CATCH_UP_FACTOR = 8;

interface Source {
  readonly rows: Pick<Rows<unknown>, "sequence" | "count" | "range" | "body" | "arrivedBy" | "arrivedAfter">;
  readonly ranges: readonly Range[];
}

export function readList(queue: Queue, query: QueryOf<"list">): AnswerOf<"list"> {
  const source = findSource(queue, query.of);
  const { rows, ranges } = source;
  const from = query.cursor ?? {
    spans: ranges.map((range) => findSpan(rows, range, query)),
    list: 0,
    next: undefined,
    arrival: rows.sequence,
    serial: queue.table.store.lastSerial,
  };
  const page = new ListingPage(queue, query, source, from);
  const cursor = from.list < ranges.length ? page.readSettled() : page.catchUp();
  return { type: "list", items: page.items, totals: ranges.map((range) => rows.count(range)), cursor };
}

function findSource(queue: Queue, subject: ListSubject): Source {
  const { tables } = queue;
  // A job that does not exist gets scope 0, which has no logs or children.
  const scope = "id" in subject ? (queue.job(subject.id)?.head.serial ?? 0) : queue.scope;
  switch (subject.type) {
    case "jobs":
      return { rows: tables.jobs, ranges: subject.states.map((list) => ({ scope, list })) };
    case "children":
      return {
        rows: tables.children,
        ranges: subject.kinds.map((list) => ({ scope, list, minSequence: subject.after + 1 })),
      };
    case "logs":
    case "schedulers":
      return { rows: tables[subject.type], ranges: [{ scope, list: "all" }] };
  }
}

function findSpan(rows: Source["rows"], range: Range, { start, end, ascending }: QueryOf<"list">): Span | undefined {
  const total = rows.count(range);
  const first = start < 0 ? Math.max(0, total + start) : start;
  const last = Math.min(end < 0 ? total + end : end, total - 1);
  // Keep an empty list in the listing, because a row may move there from another list.
  if (first > last && (total > 0 || first > 0)) return undefined;
  const placeAt = (offset: number): Span["first"] => rows.range(range, { offset, limit: 1, reverse: !ascending })[0];
  return { first: first > 0 ? placeAt(first) : undefined, last: last < total - 1 ? placeAt(last) : undefined };
}

/** Builds one answer. `readSettled` and `catchUp` return the next cursor, or undefined at the end of the listing. */
class ListingPage {
  readonly items: ListItem[] = [];
  private bytes = 0;

  constructor(
    private readonly queue: Queue,
    private readonly query: QueryOf<"list">,
    private readonly source: Source,
    private readonly from: ListCursor,
  ) {}

  readSettled(): ListCursor | undefined {
    const { from, query } = this;
    const { rows, ranges } = this.source;
    const { maxJobsPerStep, maxAnswerBytes } = this.queue.limits;
    for (let list = from.list; list < ranges.length; list++) {
      const range = this.wantedRange(list, list === from.list ? from.next : undefined);
      if (range === undefined) continue;
      for (const row of rows.arrivedBy(range, from.arrival, maxJobsPerStep + 1, !query.ascending)) {
        if (this.items.length >= maxJobsPerStep || this.bytes >= maxAnswerBytes) return { ...from, list, next: row };
        this.take(row);
      }
    }
    // Log rows never move.
    const mayHaveMoved = rows.sequence > from.arrival && query.of.type !== "logs";
    return mayHaveMoved ? { ...from, list: ranges.length, next: undefined } : undefined;
  }

  catchUp(): ListCursor | undefined {
    const { maxJobsPerStep, maxAnswerBytes } = this.queue.limits;
    const wanted = this.source.ranges.flatMap((_, list) => this.wantedRange(list) ?? []);
    let left = CATCH_UP_FACTOR * maxJobsPerStep;
    for (const row of this.source.rows.arrivedAfter(wanted, this.from.arrival, left + 1)) {
      if (left-- === 0 || this.bytes >= maxAnswerBytes) return { ...this.from, arrival: Math.abs(row.sequence) - 1 };
      this.take(row);
    }
    return undefined;
  }

  private wantedRange(list: number, next?: Span["first"]): Range | undefined {
    const range = this.source.ranges[list];
    const span = this.from.spans[list];
    if (range === undefined || span === undefined) return undefined;
    const ends = [next ?? span.first, span.last];
    const [low, high] = this.query.ascending ? ends : ends.toReversed();
    const minSequence = low?.sequence ?? range.minSequence;
    return { ...range, minScore: low?.score, minSequence, maxScore: high?.score, maxSequence: high?.sequence };
  }

  private take(row: Row<unknown>): void {
    const { type } = this.query.of;
    const { rows, ranges } = this.source;
    if (type === "jobs") {
      const head = row.head as JobHead;
      // The answer has only the id, but the job's progress, result and error were read too, so charge for them.
      this.bytes += noteBytes(head) / 16;
      if (head.serial > this.from.serial) return;
    }
    const { id, score, sequence } = row;
    const value = type === "logs" || type === "children" ? rows.body(row) : NO_VALUE;
    this.items.push({ list: ranges.findIndex(({ list }) => list === row.list), id, score, sequence, value });
    this.bytes += 3 * id.length + value.length;
  }
}
