import { limits } from "../kernel/limits.ts";
import { flag, list, optional, string, struct, text, upTo, type ValueOf, varint } from "../machine/fields.ts";
import { union, variant } from "../machine/variants.ts";
import { contentFilter } from "../search/fields.ts";
import { id, JOB_STATES, jobState, jobView, signed } from "./fields.ts";

export const jobFilter = struct({
  /** A listing reads the states in this order. */
  states: list(jobState, 1, JOB_STATES.length),
  id: optional(id),
  name: optional(text(0, limits.maxSearchTextBytes)),
  content: contentFilter,
});

const position = union([
  // The next job to read: the index of its state in the filter, and its place there.
  variant({
    type: "list",
    code: 0,
    fields: { index: upTo(JOB_STATES.length), next: optional(struct({ score: varint, sequence: signed })) },
  }),
  // A forward scan by page. The pages with ids up to `after` are done, and so are the jobs with serials up to `serial`
  // in the page `partial`. Page id 0 means the open page.
  variant({ type: "page", code: 1, fields: { after: varint, partial: varint, serial: varint } }),
  // A backward scan by page.
  // - `newest` is the latest page that was sealed at the first step.
  // - `current` is the page to read next, where 0 means the page that was open at the first step. Its jobs with serials
  //   from `serial` on are done, and `rest` counts its remaining matches.
  // - `left` counts the sealed pages still to be read. If the next step finds fewer, one was compacted: `hasLostPage`.
  variant({
    type: "pageBack",
    code: 2,
    fields: {
      newest: varint,
      current: varint,
      serial: optional(varint),
      rest: varint,
      left: varint,
      hasLostPage: flag,
    },
  }),
  variant({ type: "start", code: 3, fields: {} }),
]);
export type SearchPosition = ValueOf<typeof position>;

/**
 * Where a search resumes, valid on any replica. `arrival` is the table's count of inserts and moves when the search
 * began.
 */
export const searchCursor = struct({ arrival: varint, position });
export type SearchCursor = ValueOf<typeof searchCursor>;

/** `score` is the due time of a delayed job. */
export const foundJob = struct({ view: jobView, score: varint });
export type FoundJob = ValueOf<typeof foundJob>;

/** `firstMs` and `lastMs` cover only the jobs in the state `failed`, not those that will be retried. */
export const failureGroup = struct({
  error: string,
  count: varint,
  example: id,
  firstMs: optional(varint),
  lastMs: optional(varint),
});
export type FailureGroup = ValueOf<typeof failureGroup>;

/** A job as a search has found it. Its `sequence` changes whenever it moves. */
export const jobPlace = struct({ id, sequence: signed });
export type JobPlace = ValueOf<typeof jobPlace>;
