/** What one token currently uses of a node. The dispatcher and the connections keep the counts. */
export class TokenQuota {
  /** Requests under way, including those that wait and those whose body is still arriving. */
  requests = 0;
  connections = 0;
  /** The frames that its connections hold back because their clients do not read. */
  heldBackBytes = 0;
  /**
   * The body bytes of signed requests that claim this token, and whose signatures are not verified yet. Any client can
   * send those, so they count towards none of the token's other limits.
   */
  unverifiedBytes = 0;
}
