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
import { ErrorGroupTotals, toContentFilter } from "../../../../../api/search.ts";
import { base64UrlOf } from "../../../../../api/text/base64.ts";
import type { CommandOf } from "../../../../../core/jobs/commands.ts";
import type { AnswerOf, QueryOf } from "../../../../../core/jobs/queries.ts";
import { type JobPlace, type SearchCursor, searchCursor } from "../../../../../core/jobs/search-fields.ts";
import { viewBytes } from "../../../../../core/jobs/views.ts";
import { assert } from "../../../../../core/kernel/assert.ts";
import { limits } from "../../../../../core/kernel/limits.ts";
import { encode } from "../../../../../core/machine/variants.ts";
import type { Register } from "../../../plumbing/handlers/handler.ts";
import type { SearchPacer } from "../../../plumbing/search/pacer.ts";
import { type JobQueue, type JobRequest, type OpenJobQueue, requestOf } from "./job-queue.ts";
import { listsOf, showJob } from "./views.ts";

interface Progress {
  readonly scanned: number;
  readonly next: string | undefined;
}

export function searchOperations(register: Register, open: OpenJobQueue, pacer: SearchPacer): void {
  const begin = async (input: JobSearchInput): Promise<Search> => new Search(await open(input.queue), input, pacer);

  register(browseJobs, async (input) => (await begin(input)).findJobs(input.limit));
  register(searchJobs, async (input) => (await begin(input)).findJobs(input.limit));
  register(groupJobErrors, async (input) => (await begin(input)).groupErrors());

  register(retryMatchingJobs, async (input, context) => {
    const request = requestOf(retryMatchingJobs, input, context);
    return (await begin(input)).act(input.reset_attempts ? "retryAfresh" : "retry", input.dry_run, request);
  });

  register(removeMatchingJobs, async (input, context) => {
    const request = requestOf(removeMatchingJobs, input, context);
    return (await begin(input)).act("remove", input.dry_run, request);
  });
}

/** The steps of a job search that one request runs. The next request continues from its cursor. */
class Search {
  constructor(
    private readonly queue: JobQueue,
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
        jobs.set(view.id, showJob(queue.prefix, view, score));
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

  /**
   * Retries or removes the matches of a single search step, so that applying the log entry costs no more than that step
   * did.
   */
  async act(
    action: CommandOf<"actOnMatches">["action"],
    isDryRun: boolean,
    request: JobRequest,
  ): Promise<OperationOutput<typeof removeMatchingJobs>> {
    const { queue } = this;
    let places: readonly JobPlace[] = [];
    let matches = 0;
    let spared = 0;
    let arrival = 0;
    const progress = await this.scan("places", limits.maxJobsPerStep, (answer) => {
      ({ places, arrival } = answer);
      matches += places.length;
      if (action === "remove") spared += answer.spared;
      return isDryRun || matches === 0 ? limits.maxJobsPerStep : 0;
    });
    const common = { queue: queue.key, dry_run: isDryRun };
    if (isDryRun) {
      const start = cursorText({ arrival, position: { type: "start" } });
      return { ...common, count: matches - spared, skipped: spared, start, ...progress };
    }
    const receipt = await (matches === 0
      ? queue.replay(request)
      : queue.run({ type: "actOnMatches", action, places }, request, JSON.stringify({ ...progress, matches })));
    if (receipt === undefined) return { ...common, count: 0, skipped: 0, ...progress };
    assert(receipt.result.type === "count", "a bulk action is never refused");
    const { count } = receipt.result;
    const first = JSON.parse(receipt.memo) as Progress & { readonly matches: number };
    return { ...common, count, skipped: first.matches - count, scanned: first.scanned, next: first.next };
  }

  /** @param take gets each step's answer, and returns how many further matches it wants */
  private async scan(
    wanted: QueryOf<"search">["wanted"],
    firstLimit: number,
    take: (answer: AnswerOf<"search">) => number,
  ): Promise<Progress> {
    const { queue, input } = this;
    const filter = { states: listsOf(input.state), id: input.id, name: input.name, content: toContentFilter(input) };
    const isNewestFirst = input.order === "newest";
    let cursor = input.after;
    let limit = firstLimit;
    let scanned = 0;
    // This query is only a read barrier, shared by all steps below. A barrier inside a step would hold up the other
    // searches.
    await queue.query({ type: "state", id: "" });
    await this.pacer.run(async () => {
      const answer = await queue.peek({ type: "search", filter, wanted, isNewestFirst, limit, cursor });
      ({ cursor } = answer);
      scanned += answer.scanned;
      limit = take(answer);
      return cursor !== undefined && limit > 0;
    }, queue.shards.isElsewhere(queue.prefix));
    return { scanned, next: cursor && cursorText(cursor) };
  }
}

function cursorText(cursor: SearchCursor): string {
  return base64UrlOf(encode(searchCursor, cursor));
}
