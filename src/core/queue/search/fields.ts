import { flag, optional, string, struct, type ValueOf, type Values, varint } from "../../machine/fields.ts";
import { contentFilter } from "../../search/fields.ts";
import { searchCursor } from "../../search/message-cursor.ts";
import { messageState } from "../fields.ts";

export const searchRequest = {
  queue: string,
  /** Undefined for all states. */
  state: optional(messageState),
  filter: contentFilter,
  /** The number of the message whose id is the filter's `anywhere`, or 0. */
  namedNumber: varint,
  isNewestFirst: flag,
  /** Undefined for the first step of a search. That step stores `searchId` in the cursor that it returns. */
  cursor: optional(searchCursor),
  searchId: varint,
  /** The step ends after this many matches. */
  limit: varint,
  /** If false, the matches have empty bodies. */
  withBodies: flag,
};
export type SearchRequest = Values<typeof searchRequest>;

/** The range of dead letters that a search step has examined. `dead-places.ts` explains a place and an index. */
export const deadRange = struct({ fromPlace: varint, toIndex: varint });
export type DeadRange = ValueOf<typeof deadRange>;
