/**
 * Listings, searches and bulk actions (rule J11). A request runs paced steps for a while, and then returns a cursor.
 */
import type { ShownJob } from "../../../../../api/job-queue/fields.ts";
import {
  browseJobs,
  groupJobErrors,
  type JobSearchInput,
  removeMatchingJobs,
  retryMatchingJobs,
  searchJobs,
} from "../../../../../api/job-queue/search.ts";
import type { OperationOutput } from "../../../../../api/operation.ts";
import { ErrorGroupTotals } from "../../../../../api/error-groups.ts";
import { toContentFilter } from "../../../../../api/search.ts";
import { base64UrlOf } from "../../../../../api/text/base64.ts";
import type { CommandOf } from "../../../../../core/jobs/commands.ts";
import type { AnswerOf, QueryOf } from "../../../../../core/jobs/queries.ts";
import { counted, type JobResult } from "../../../../../core/jobs/results.ts";
import { type JobPlace, type SearchCursor, searchCursor } from "../../../../../core/jobs/search-fields.ts";
import { viewBytes } from "../../../../../core/jobs/views.ts";
import { assert } from "../../../../../core/kernel/assert.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import { encode } from "../../../../../core/machine/variants.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import type { SearchPacer } from "../../../plumbing/search/pacer.ts";
import { type JobQueue, type JobRequest, type OpenJobQueue, requestOf } from "./job-queue.ts";
import { listsOf, showJob, showVersion } from "./views.ts";

interface Progress {
  readonly scanned: number;
  readonly next: string | undefined;
}

/** A step of a bulk action. `from` is the cursor that repeats it. */
interface Step extends Progress {
  readonly matches: number;
  readonly from: string;
}

type BulkReply = OperationOutput<typeof removeMatchingJobs>;

export function searchOperations(register: Register, open: OpenJobQueue, pacer: SearchPacer): void {
  const begin = (input: JobSearchInput): Search => new Search(open(input.queue), input, pacer);

  register(browseJobs, async (input) => begin(input).findJobs(input.limit));
  register(searchJobs, async (input) => begin(input).findJobs(input.limit));
  register(groupJobErrors, async (input) => begin(input).groupErrors());

  register(retryMatchingJobs, async (input, context) => {
    const request = requestOf(retryMatchingJobs, input, context);
    const search = begin(input);
    return input.dry_run ? search.count() : search.act(input.reset_attempts ? "retryAfresh" : "retry", request);
  });

  register(removeMatchingJobs, async (input, context) => {
    const request = requestOf(removeMatchingJobs, input, context);
    const search = begin(input);
    const { let_parent_run: letsParentRun = false } = input;
    if (input.dry_run) return search.count({ sparesChildren: !letsParentRun });
    if (await search.queue.hasGuards()) return search.remove(letsParentRun, request);
    return search.act("remove", request, !letsParentRun);
  });
}

/** The steps of a job search that one request runs. The next request continues from its cursor. */
class Search {
  constructor(
    readonly queue: JobQueue,
    private readonly input: JobSearchInput & { readonly order?: string },
    private readonly pacer: SearchPacer,
  ) {}

  async findJobs(limit: number): Promise<OperationOutput<typeof searchJobs>> {
    const { queue } = this;
    // Keyed by id to remove duplicates: a compaction can move a job that was already found ahead of the cursor again.
    const jobs = new Map<string, ShownJob>();
    let bytes = 0;
    const progress = await this.scan("jobs", limit, (answer) => {
      for (const { view, score } of answer.jobs) {
        jobs.set(view.id, { ...showJob(queue.prefix, view, score), version: showVersion(view) });
        bytes += viewBytes(view);
      }
      return bytes < limits.maxAnswerBytes ? limit - jobs.size : 0;
    });
    return { queue: queue.key, jobs: [...jobs.values()], ...progress };
  }

  async groupErrors(): Promise<OperationOutput<typeof groupJobErrors>> {
    const groups = new ErrorGroupTotals();
    const progress = await this.scan("groups", limits.maxJobsPerStep, (answer) => {
      for (const { firstMs, lastMs, ...group } of answer.groups)
        groups.add({ ...group, first_at_ms: firstMs, last_at_ms: lastMs });
      return groups.size < limits.maxJobsPerStep ? limits.maxJobsPerStep : 0;
    });
    return { queue: this.queue.key, groups: groups.sorted(), ...progress };
  }

  /** The dry run of a bulk action. @param removal is given if the action would remove the matches */
  async count(removal?: { readonly sparesChildren: boolean }): Promise<BulkReply> {
    const { queue } = this;
    const tally = { matches: 0, skipped: 0, awaited: 0 };
    let arrival = 0;
    const progress = await this.scan("places", limits.maxJobsPerStep, async (answer) => {
      ({ arrival } = answer);
      const { places, awaited } = await this.ownMatches(answer, removal?.sparesChildren === true);
      tally.matches += places.length;
      tally.awaited += awaited;
      if (removal !== undefined) tally.skipped += answer.spared;
      return limits.maxJobsPerStep;
    });
    const skipped = tally.skipped + tally.awaited;
    const start = cursorText({ arrival, position: { type: "start" } });
    const counts = { count: tally.matches - skipped, skipped, awaited: tally.awaited || undefined };
    return { queue: queue.key, dry_run: true, ...counts, start, ...progress };
  }

  async act(
    action: CommandOf<"actOnMatches">["action"],
    request: JobRequest,
    sparesChildren = false,
  ): Promise<BulkReply> {
    const { result, step } = await this.runStep(
      (places) => ({ type: "actOnMatches", action, places }),
      request,
      sparesChildren,
    );
    return this.reply(step, result);
  }

  async remove(letsParentRun: boolean, request: JobRequest): Promise<BulkReply> {
    const commandFor = (places: readonly JobPlace[]) => ({ type: "removeMatches", places, letsParentRun }) as const;
    const { result, step, places } = await this.runStep(commandFor, request, !letsParentRun);
    // The retry of a request that a node answered before the upgrade had finished gets that node's result.
    if (result.type !== "removed") return this.reply(step, result);
    const total = { ...result };
    // Large flows need several commands. Go on until one has removed a match, so that each request makes progress.
    while (total.count === 0 && total.handled < places.length) {
      const { result: further } = await this.queue.run(commandFor(places.slice(total.handled)));
      assert(further.type === "removed", "a bulk action is never refused");
      total.count += further.count;
      total.awaited += further.awaited;
      total.handled += further.handled;
    }
    if (total.handled >= step.matches) return this.reply(step, total);
    // The next request repeats this step, and counts the matches that stay.
    return { queue: this.queue.key, dry_run: false, count: total.count, skipped: 0, scanned: 0, next: step.from };
  }

  /**
   * Runs a command on the matches of a single search step, so that applying the log entry costs no more than that step
   * did. For a retry, `result` and `step` are those of the first attempt.
   */
  private async runStep(
    commandFor: (places: readonly JobPlace[]) => Parameters<JobQueue["run"]>[0],
    request: JobRequest,
    sparesChildren = false,
  ): Promise<{ result: JobResult; step: Step; places: readonly JobPlace[] }> {
    let places: readonly JobPlace[] = [];
    let from = "";
    const progress = await this.scan("places", limits.maxJobsPerStep, async (answer, cursor) => {
      ({ places } = await this.ownMatches(answer, sparesChildren));
      from = cursorText(cursor ?? { arrival: answer.arrival, position: { type: "start" } });
      return places.length === 0 ? limits.maxJobsPerStep : 0;
    });
    const step: Step = { ...progress, matches: places.length, from };
    const receipt = await (places.length === 0
      ? this.queue.replay(request)
      : this.queue.run(commandFor(places), request, JSON.stringify(step)));
    if (receipt === undefined) return { result: counted(0), step, places };
    return { result: receipt.result, step: JSON.parse(receipt.memo) as Step, places };
  }

  /** Leaves out the awaited children that go with a matching ancestor, so that they count neither as removed nor as left. */
  private async ownMatches(
    { places, arrival }: AnswerOf<"search">,
    sparesChildren: boolean,
  ): Promise<{ places: readonly JobPlace[]; awaited: number }> {
    if (!sparesChildren || places.length === 0) return { places, awaited: 0 };
    const ids = places.map(({ id }) => id);
    if (!(await this.queue.hasGuards()))
      return this.queue.refuseFlows(ids, "bulk").then(() => ({ places, awaited: 0 }));
    const { count, covered } = await this.queue.peek({ type: "awaited", ids, filter: this.filter, arrival });
    const left = new Set(covered);
    return { places: places.filter(({ id }) => !left.has(id)), awaited: count };
  }

  private get filter(): QueryOf<"search">["filter"] {
    const { input } = this;
    return { states: listsOf(input.state), id: input.id, name: input.name, content: toContentFilter(input) };
  }

  private reply({ matches, scanned, next }: Step, result: JobResult): BulkReply {
    assert(result.type === "count" || result.type === "removed", "a bulk action is never refused");
    const awaited = (result.type === "removed" && result.awaited) || undefined;
    const { count } = result;
    return { queue: this.queue.key, dry_run: false, count, skipped: matches - count, awaited, scanned, next };
  }

  /** @param take gets each step's answer and the cursor at which the step began, and returns how many further matches it wants */
  private async scan(
    wanted: QueryOf<"search">["wanted"],
    firstLimit: number,
    take: (answer: AnswerOf<"search">, from: SearchCursor | undefined) => number | Promise<number>,
  ): Promise<Progress> {
    const { queue, input, filter } = this;
    const isNewestFirst = input.order === "newest";
    let cursor = input.after;
    let limit = firstLimit;
    let scanned = 0;
    // This query is only a read barrier, shared by all steps below. A barrier inside a step would hold up the other
    // searches.
    await queue.query({ type: "state", id: "" });
    await this.pacer.run(async () => {
      const answer = await queue.peek({ type: "search", filter, wanted, isNewestFirst, limit, cursor });
      limit = await take(answer, cursor);
      ({ cursor } = answer);
      scanned += answer.scanned;
      return cursor !== undefined && limit > 0;
    }, queue.shards.isElsewhere(queue.prefix));
    return { scanned, next: cursor && cursorText(cursor) };
  }
}

function cursorText(cursor: SearchCursor): string {
  return base64UrlOf(encode(searchCursor, cursor));
}
