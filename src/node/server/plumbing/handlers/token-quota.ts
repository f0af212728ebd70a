/** What one token currently uses of a node. The dispatcher and the connections keep the counts. */
export class TokenQuota {
  /** Requests under way, including those that wait and those whose body is still arriving. */
  requests = 0;
  connections = 0;
  /**
   * The length, in characters, of the incoming frames that the token's connections have put on hold, because their
   * clients do not read replies.
   */
  heldBackBytes = 0;
  /**
   * The body bytes of signed requests that claim this token, and whose signatures are not verified yet. Any client can
   * send those, so they count towards none of the token's other limits.
   */
  unverifiedBytes = 0;
}
