/**
 * One step of a search (rule J11). It reads the jobs in one of two orders:
 *
 * - By list, if the filter needs only the jobs' heads. That is the order in which people expect a listing.
 * - By storage page, if the filter needs their names or data. Delays and priorities scatter a list over the pages, so
 *   list order would load a page for each job. A job keeps its page when its state changes, and a compaction only moves
 *   it to a later page. So this order may repeat a job, but misses none.
 *
 * To find the newest jobs first, it reads the pages backwards. A compaction can then move jobs into pages that the
 * search has already passed. So if a page disappears before it is read, the search ends with a forward pass over the
 * pages written since it began.
 */
import { limits } from "../kernel/limits.ts";
import { decode } from "../machine/variants.ts";
import { errorGroupOf } from "../search/error-groups.ts";
import { Matcher, textOf } from "../search/matcher.ts";
import type { JobState } from "./fields.ts";
import type { AnswerOf, QueryOf } from "./queries.ts";
import type { Queue } from "./queue.ts";
import { type Job, jobBody } from "./records.ts";
import { removalFault } from "./remove.ts";
import type { FailureGroup, FoundJob, JobPlace, SearchPosition } from "./search-fields.ts";
import { toJobView, viewBytes } from "./views.ts";

type PositionOf<Type extends SearchPosition["type"]> = Extract<SearchPosition, { type: Type }>;

export function search(queue: Queue, query: QueryOf<"search">): AnswerOf<"search"> {
  return queue.table.deps.withOwnPageCache((loadedBytes) => new SearchStep(queue, query, loadedBytes).run());
}

class SearchStep {
  private readonly matcher: Matcher;
  private readonly readsBody: boolean;
  private readonly arrival: number;
  /**
   * Jobs added or moved after the table's `sequence` had this value are skipped. Otherwise a job that a bulk action
   * retried could match again.
   */
  private readonly latestArrival: number;
  private readonly jobs: FoundJob[] = [];
  private readonly places: JobPlace[] = [];
  private readonly groups = new Map<string, FailureGroup>();
  private taken = 0;
  private spared = 0;
  private scanned = 0;
  private answerBytes = 0;

  constructor(
    private readonly queue: Queue,
    private readonly query: QueryOf<"search">,
    private readonly loadedBytes: () => number,
  ) {
    const { filter, cursor, wanted } = query;
    this.matcher = new Matcher(filter.content);
    this.readsBody = this.matcher.readsData || filter.name !== undefined || filter.content.anywhere !== undefined;
    this.arrival = cursor?.arrival ?? queue.tables.jobs.sequence;
    this.latestArrival = wanted === "places" ? this.arrival : Infinity;
  }

  run(): AnswerOf<"search"> {
    const position = this.read();
    const { jobs, places, spared, scanned, arrival } = this;
    const cursor = position && { arrival, position };
    return { type: "search", jobs, places, spared, groups: [...this.groups.values()], scanned, arrival, cursor };
  }

  /** @returns where the next step begins, or undefined at the end of the search */
  private read(): SearchPosition | undefined {
    const { filter, cursor } = this.query;
    if (filter.id !== undefined) {
      const job = this.queue.job(filter.id);
      if (job !== undefined && filter.states.includes(job.list)) this.examine(job);
      return undefined;
    }
    const from = cursor === undefined || cursor.position.type === "start" ? this.start() : cursor.position;
    if (from.type === "list") return this.readLists(from);
    return from.type === "page" ? this.readPages(from) : this.readPagesBack(from);
  }

  private start(): PositionOf<"list" | "page" | "pageBack"> {
    this.takeJobWithId(this.query.filter.content.anywhere);
    if (!this.readsBody) return { type: "list", index: 0, next: undefined };
    if (!this.query.isNewestFirst) return { type: "page", after: 0, partial: 0, serial: 0 };
    const ids = this.queue.tables.jobs.bodyPageIds;
    return {
      type: "pageBack",
      newest: ids.at(-1) ?? 0,
      current: 0,
      serial: undefined,
      rest: 0,
      left: ids.length,
      hasLostPage: false,
    };
  }

  /** If the search text `anywhere` is a job's id, that job is the first result. The scan then skips it. */
  private takeJobWithId(id: string | undefined): void {
    const job = id === undefined ? undefined : this.queue.job(id);
    if (job !== undefined && this.query.filter.states.includes(job.list) && this.matches(job)) this.take(job);
  }

  private readLists(from: PositionOf<"list">): SearchPosition | undefined {
    const { scope, tables } = this.queue;
    for (const [index, list] of this.query.filter.states.entries()) {
      if (index < from.index) continue;
      const { score, sequence } = (index === from.index ? from.next : undefined) ?? {};
      const isLatestFirst = list === "completed" || list === "failed";
      const rest = isLatestFirst
        ? { maxScore: score, maxSequence: sequence }
        : { minScore: score, minSequence: sequence };
      const most = limits.maxSearchStepItems + 1;
      for (const job of tables.jobs.arrivedBy({ scope, list, ...rest }, this.latestArrival, most, isLatestFirst)) {
        // Examine at least one job, although reading it may already have used up the step's byte budget.
        if (this.scanned > 0 && (this.isFull || this.isSpent)) return { type: "list", index, next: job };
        this.examine(job);
      }
    }
    return undefined;
  }

  private readPages(from: PositionOf<"page">): SearchPosition | undefined {
    let { after } = from;
    const later = this.queue.tables.jobs.bodyPageIds.filter((id) => id > after);
    for (const { id, rows, count } of this.matchesByPage([...later, 0])) {
      const doneSerial = id === from.partial ? from.serial : 0;
      if (doneSerial === 0) this.scanned += count;
      // Resume by serial, because a job's offset in the open page can change between two steps.
      const left = rows.filter((job) => job.head.serial > doneSerial).sort((a, b) => a.head.serial - b.head.serial);
      for (const job of left) {
        if (this.isFull) return { type: "page", after, partial: id, serial: job.head.serial - 1 };
        this.take(job);
      }
      if (id === 0) break;
      after = id;
      if (this.isFull || this.isSpent) return { type: "page", after, partial: 0, serial: 0 };
    }
    return undefined;
  }

  private readPagesBack(from: PositionOf<"pageBack">): SearchPosition | undefined {
    const { newest } = from;
    const ids = this.queue.tables.jobs.bodyPageIds;
    const pagesUpTo = (current: number): number[] => ids.filter((id) => id <= (current || newest));
    // The page that was open may have been sealed since.
    const wasOpen = ids.find((id) => id > newest) ?? 0;
    const sealed = pagesUpTo(from.current).reverse();
    let hasLostPage = from.hasLostPage || sealed.length < from.left;
    const positionAt = (current: number, serial: number | undefined, rest: number): SearchPosition => {
      return { type: "pageBack", newest, current, serial, rest, left: pagesUpTo(current).length, hasLostPage };
    };
    const ownIds = from.current === 0 ? [wasOpen, ...sealed] : sealed;
    /**
     * How many matches the last step left unread in its page. If they are not found there again, a compaction has moved
     * them.
     */
    let missing = from.rest;
    for (const { id, rows, count } of this.matchesByPage(ownIds)) {
      const current = id === wasOpen ? 0 : id;
      const doneSerial = current === from.current ? from.serial : undefined;
      if (doneSerial === undefined) this.scanned += count;
      const left = rows.filter((job) => job.head.serial < (doneSerial ?? Infinity));
      // The page that was open at the first step may have been compacted too, and then `wasOpen` is a different page.
      if (doneSerial !== undefined && left.length >= missing) missing = 0;
      hasLostPage ||= missing > 0;
      for (const [at, job] of left.sort((a, b) => b.head.serial - a.head.serial).entries()) {
        if (this.isFull) return positionAt(current, job.head.serial + 1, left.length - at);
        this.take(job);
      }
      const next = this.isFull || this.isSpent ? sealed.find((each) => each < (current || Infinity)) : undefined;
      if (next !== undefined) return positionAt(next, undefined, 0);
    }
    return hasLostPage || missing > 0 ? { type: "page", after: newest, partial: 0, serial: 0 } : undefined;
  }

  private *matchesByPage(pageIds: readonly number[]): Generator<{ id: number; rows: Job[]; count: number }> {
    const { scope, tables } = this.queue;
    const { states, content } = this.query.filter;
    for (const page of tables.jobs.byBodyPage(scope, states, pageIds, this.matchesBody)) {
      yield { ...page, rows: page.rows.filter((job) => job.id !== content.anywhere && this.matchesHead(job)) };
    }
  }

  private get isFull(): boolean {
    return this.taken >= this.query.limit || this.answerBytes >= limits.maxAnswerBytes;
  }

  private get isSpent(): boolean {
    return this.scanned >= limits.maxSearchStepItems || this.loadedBytes() >= limits.maxSearchStepBytes;
  }

  private examine(job: Job): void {
    this.scanned++;
    if (this.matches(job)) this.take(job);
  }

  private matches(job: Job): boolean {
    if (!this.matchesHead(job)) return false;
    if (!this.readsBody) return true;
    const isNamed = job.id === this.query.filter.content.anywhere;
    return this.matchesBody(this.queue.tables.jobs.body(job), job.list, () => job, isNamed);
  }

  private matchesHead({ head, sequence }: Job): boolean {
    const { matcher } = this;
    if (Math.abs(sequence) > this.latestArrival || !matcher.matchesTime(head.finishedOn ?? head.timestamp))
      return false;
    return !matcher.readsError || matcher.matchesError(head.failedReason && textOf(head.failedReason));
  }

  private readonly matchesBody = (body: Uint8Array, state: JobState, job: () => Job, isNamed = false): boolean => {
    const { matcher } = this;
    const { name, data } = decode(jobBody, body);
    if (name !== (this.query.filter.name ?? name) || !matcher.matchesData(data)) return false;
    if (isNamed || matcher.occursInData(data) || matcher.occursInName(name)) return true;
    // A completed job may still carry the error of an earlier attempt, which must not match.
    const reason = state === "completed" ? undefined : job().head.failedReason;
    return matcher.occursInReason(reason && textOf(reason));
  };

  private take(job: Job): void {
    const { id, sequence, score, head } = job;
    this.taken++;
    if (this.query.wanted === "jobs") {
      const view = toJobView(this.queue, job);
      this.jobs.push({ view, score });
      this.answerBytes += viewBytes(view);
    } else if (this.query.wanted === "places") {
      if (removalFault(this.queue, job) !== undefined) this.spared++;
      this.places.push({ id, sequence });
      this.answerBytes += 3 * id.length;
    } else if (head.failedReason !== undefined) {
      const error = errorGroupOf(textOf(head.failedReason));
      const known = this.groups.get(error);
      if (known === undefined) this.answerBytes += 3 * (error.length + id.length);
      const { count = 0, example = id, firstMs, lastMs } = known ?? {};
      const failedMs = job.list === "failed" ? head.finishedOn : undefined;
      const times =
        failedMs === undefined
          ? { firstMs, lastMs }
          : { firstMs: Math.min(firstMs ?? failedMs, failedMs), lastMs: Math.max(lastMs ?? 0, failedMs) };
      this.groups.set(error, { error, count: count + 1, example, ...times });
    }
  }
}
