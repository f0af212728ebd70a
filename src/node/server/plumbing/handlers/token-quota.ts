/** What one token currently uses of a node. The dispatcher and the connections keep the counts. */
export class TokenQuota {
  /** Requests under way, including those that wait and those whose body is still arriving. */
  requests = 0;
  connections = 0;
  /** The frames that its connections hold back because their clients do not read. */
  heldBackBytes = 0;
  /** The bodies of requests that name the token, and have not proven it yet. They count nowhere else. */
  unverifiedBytes = 0;
}
