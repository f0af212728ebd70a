import { struct, type ValueOf, varint } from "../machine/fields.ts";

/** Where a search of messages resumes, valid on any replica. Each queue store defines what the numbers mean. */
export const searchCursor = struct({
  /** The part of the queue that is being searched, and the position within that part. */
  section: varint,
  position: varint,
  /** Both are fixed by the first step. Messages that are published or dead-lettered later are not examined. */
  lastNumber: varint,
  lastDeath: varint,
  /** A random id, under which a replica caches what it has prepared for the search's next steps. */
  searchId: varint,
});
export type SearchCursor = ValueOf<typeof searchCursor>;
