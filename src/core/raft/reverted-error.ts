import type { GroupId } from "./types.ts";

/**
 * A peer has proved that this node's log has lost an entry, as when its disk is rolled back. The node's record of votes
 * may have been rolled back too, so the node must never vote or acknowledge again under its identity (rule M5).
 */
export class RevertedError extends Error {
  override name = "RevertedError";

  constructor(group: GroupId, hadIndex: number, lastIndex: number) {
    super(`it had stored entry ${hadIndex} of group ${group}, but its log now ends at entry ${lastIndex}`);
  }
}
