import { blob, list, optional, string, struct, type ValueOf, varint } from "../machine/fields.ts";
import { union, variant } from "../machine/variants.ts";
import { CHILD_KINDS, childKind, id, JOB_STATES, jobState, ms, signed } from "./fields.ts";

/** The lists that the query `list` reads together. */
export const listSubject = union([
  variant({ type: "jobs", code: 0, fields: { states: list(jobState, 0, JOB_STATES.length) } }),
  variant({ type: "logs", code: 1, fields: { id } }),
  // The lists start after the child whose `sequence` is `after`.
  variant({ type: "children", code: 2, fields: { id, kinds: list(childKind, 0, CHILD_KINDS.length), after: ms } }),
  variant({ type: "schedulers", code: 3, fields: {} }),
]);
export type ListSubject = ValueOf<typeof listSubject>;

const place = struct({ score: varint, sequence: signed });

/** The wanted part of one list, by its first and last place in the direction of reading. An open end has no place. */
const span = struct({ first: optional(place), last: optional(place) });
export type Span = ValueOf<typeof span>;

/** Where the next page of a listing resumes. The sender passes it back unchanged. */
export const listCursor = struct({
  /** One for each list, unless nothing of that list is wanted. */
  spans: list(optional(span), 0, JOB_STATES.length),
  /** The index of the list that is being read. Past the last list, the listing is in its catch-up phase. */
  list: varint,
  next: optional(place),
  /** Rows inserted or moved after the table's arrival counter had this value are read in the catch-up phase. */
  arrival: varint,
  /** Jobs with a higher serial were added after the listing began. */
  serial: varint,
});
export type ListCursor = ValueOf<typeof listCursor>;

/** `list` is an index into the subject's lists. `value` is a log row, or a child's return value or reason. */
export const listItem = struct({ list: varint, id: string, score: varint, sequence: signed, value: blob });
export type ListItem = ValueOf<typeof listItem>;
