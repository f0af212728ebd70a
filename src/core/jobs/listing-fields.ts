import { blob, list, optional, string, struct, type ValueOf, varint } from "../machine/fields.ts";
import { union, variant } from "../machine/variants.ts";
import { CHILD_KINDS, childKind, id, JOB_STATES, jobState, ms, signed } from "./fields.ts";

/** Which lists the query `list` reads: jobs by state, a job's logs or children, or the schedulers. */
export const listSubject = union([
  variant({ type: "jobs", code: 0, fields: { states: list(jobState, 0, JOB_STATES.length) } }),
  variant({ type: "logs", code: 1, fields: { id } }),
  // The lists start after the child whose `sequence` is `after`.
  variant({ type: "children", code: 2, fields: { id, kinds: list(childKind, 0, CHILD_KINDS.length), after: ms } }),
  variant({ type: "schedulers", code: 3, fields: {} }),
]);
export type ListSubject = ValueOf<typeof listSubject>;

const place = struct({ score: varint, sequence: signed });

/**
 * The requested part of one list: its first and last sort key in the direction of reading. A missing key leaves that
 * end open.
 */
const span = struct({ first: optional(place), last: optional(place) });
export type Span = ValueOf<typeof span>;

/** Where the next page of a listing resumes. The sender passes it back unchanged. */
export const listCursor = struct({
  /** The requested part of each list, or undefined for a list of which nothing is requested. */
  spans: list(optional(span), 0, JOB_STATES.length),
  /**
   * The index of the list that is being read. An index past the last list means the catch-up phase, which reads the
   * rows that have moved since the listing began.
   */
  list: varint,
  next: optional(place),
  /**
   * The table's count of inserts and moves. Rows inserted or moved after this count are read in the final, catch-up
   * phase.
   */
  arrival: varint,
  /** Jobs with a higher serial were added after the listing began. */
  serial: varint,
});
export type ListCursor = ValueOf<typeof listCursor>;

/** `list` is an index into the requested lists. `value` is a log row, or a child's return value or failure reason. */
export const listItem = struct({ list: varint, id: string, score: varint, sequence: signed, value: blob });
export type ListItem = ValueOf<typeof listItem>;
