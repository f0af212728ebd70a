import { limits } from "../kernel/limits.ts";
import { optional, struct, text, type ValueOf, varint } from "../machine/fields.ts";

const searchText = text(0, limits.maxSearchTextBytes);

/** The conditions that searches of jobs and of messages share. An item must meet all that are set. */
export const contentFilter = struct({
  /**
   * Text that must equal the item's id, or occur in the data, a job's name or the last failure's reason, ignoring case.
   */
  anywhere: optional(searchText),
  /** Text that must occur in the data, ignoring case. */
  text: optional(searchText),
  /** The data has this value at this dotted path. */
  field: optional(struct({ path: searchText, value: searchText })),
  /** Text that must occur in the reason of the last failure, ignoring case. */
  error: optional(searchText),
  /** Equals the result of `errorGroupOf` for the reason of the last failure. */
  errorGroup: optional(searchText),
  /** A range of wall times, inclusive at both ends. */
  sinceMs: optional(varint),
  untilMs: optional(varint),
});
export type ContentFilter = ValueOf<typeof contentFilter>;
