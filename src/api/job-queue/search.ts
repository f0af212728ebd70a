/** Listing and searching jobs, and acting on all matches (rule J11). */
import { z } from "zod";
import { searchCursor } from "../../core/jobs/search-fields.ts";
import { DecodeError } from "../../core/kernel/bytes.ts";
import { limits } from "../../core/kernel/limits.ts";
import { decode } from "../../core/machine/variants.ts";
import { PageLimit, Switch, text } from "../names.ts";
import { operation } from "../operation.ts";
import { numbered } from "../queues/fields.ts";
import {
  checkFilter,
  dryRunStart,
  ErrorGroups,
  filterInputs,
  SearchOrder,
  searchProgress,
  selectsByError,
  withConditions,
} from "../search.ts";
import {
  jobChange,
  JobId,
  JobQueueName,
  jobRead,
  JobStateName,
  letParentRun,
  operatorAccess,
  ShownJob,
} from "./fields.ts";
import { resetAttempts } from "./jobs.ts";

const DEFAULT_PAGE = 100;
const MAX_CURSOR_CHARACTERS = 100;

const cursorError = "must be the `next` of the previous reply";
const Cursor = z
  .string({ error: cursorError })
  .max(MAX_CURSOR_CHARACTERS, { error: cursorError })
  .transform((given, context) => {
    try {
      return decode(searchCursor, Buffer.from(given.replaceAll("-", "+").replaceAll("_", "/"), "base64"));
    } catch (error) {
      if (!(error instanceof DecodeError)) throw error;
      context.issues.push({ code: "custom", message: cursorError, input: given });
      return z.NEVER;
    }
  });

/** `since_ms` and `until_ms` compare with the time when a job finished, or, if it is unfinished, when it was added. */
const conditions = { id: JobId.optional(), name: text(limits.maxSearchTextBytes).optional(), ...filterInputs };
const search = { queue: JobQueueName, state: JobStateName.optional(), ...conditions, after: Cursor.optional() };
export type JobSearchInput = z.output<z.ZodObject<typeof search>>;

const limit = PageLimit.default(DEFAULT_PAGE);
const FoundJobs = z.strictObject({ queue: z.string(), jobs: z.array(ShownJob).readonly(), ...searchProgress });

export const browseJobs = operation({
  ...jobRead,
  name: "jobs.browse",
  summary: "List jobs, state by state: finished ones latest first, and the others in the order in which they will run.",
  input: () => z.strictObject({ queue: search.queue, state: search.state, after: search.after, limit }),
  output: () => FoundJobs,
});

export const searchJobs = operation({
  ...jobRead,
  name: "jobs.search",
  summary: "Find the jobs that meet all given conditions. A job can appear in more than one reply.",
  input: () =>
    z
      .strictObject({
        ...search,
        /** Which jobs a search of names or data reads first. Other searches have the order of a listing. */
        order: SearchOrder.default("oldest"),
        limit,
      })
      .superRefine(checkFilter),
  output: () => FoundJobs,
  payload: { member: "value" },
});

export const groupJobErrors = operation({
  ...jobRead,
  name: "jobs.errors",
  summary: "Count the failed jobs by their error. Add up the counts of all replies.",
  input: () => z.strictObject({ ...search, state: JobStateName.default("failed") }).superRefine(checkFilter),
  output: () => z.strictObject({ queue: z.string(), groups: ErrorGroups, ...searchProgress }),
  payload: { member: "value" },
});

/** With `dry_run`, a bulk action counts the matches and changes nothing. */
const bulkInputs = { dry_run: Switch.default(false), ...numbered };

const bulk = {
  ...jobChange,
  output: () =>
    z.strictObject({
      queue: z.string(),
      dry_run: z.boolean(),
      /** The matches that this request has changed, or would have. Children that go with them are not counted. */
      count: z.int(),
      /**
       * The matches that were left alone: running jobs and their parents, a scheduler's next job, jobs that have just
       * moved, and those of `awaited`.
       */
      skipped: z.int(),
      /** The skipped matches that are children for which a parent waits. Absent if there are none. */
      awaited: z.int().optional(),
      ...dryRunStart,
      ...searchProgress,
    }),
  access: operatorAccess,
  audit: ["queue", "state", "id", "name", "conditions", "field", "since_ms", "until_ms", "dry_run", "count", "skipped"],
  overwrites: true,
  payload: { member: "value" },
} as const;

export const retryMatchingJobs = operation({
  ...bulk,
  name: "jobs.retryMatches",
  summary: "Run all matching failed or completed jobs again. A job that fails after the first request is left alone.",
  input: () =>
    z
      .strictObject({
        ...search,
        state: z.enum(["failed", "completed"], { error: 'must be "failed" or "completed"' }).default("failed"),
        ...resetAttempts,
        ...bulkInputs,
      })
      .superRefine(checkFilter)
      .transform(withConditions),
});

function hasCondition(input: JobSearchInput): boolean {
  return input.id !== undefined || input.name !== undefined || withConditions(input).conditions.length > 0;
}

export const removeMatchingJobs = operation({
  ...bulk,
  name: "jobs.removeMatches",
  audit: [...bulk.audit, "let_parent_run"],
  reserved: true,
  summary:
    "Remove all matching jobs with their children: with an error but no state, only failed ones. A job that is added or changes its state after the first request is left alone.",
  input: () =>
    z
      // `all` must be explicit. Otherwise a script with an unset id variable would remove every job in a state.
      .strictObject({ ...search, all: Switch.default(false), ...letParentRun, ...bulkInputs })
      .superRefine(checkFilter)
      .refine((input) => hasCondition(input) || (input.all && input.state !== undefined), {
        error: "must be true, with a `state`, to remove jobs without any other condition",
        path: ["all"],
      })
      .transform((input) => ({
        ...withConditions(input),
        state: input.state ?? (selectsByError(input) ? ("failed" as const) : undefined),
      })),
});
