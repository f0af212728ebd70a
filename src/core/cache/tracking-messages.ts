/**
 * What a near cache sends to a node, one poll at a time. A poll renews the lease and acknowledges invalidations, which
 * are called recalls (rule C8).
 */
export interface Poll {
  /** The id from the last reply, or 0 to request one. */
  readonly clientId: number;
  /** Rises with each poll, so that the node can ignore a delayed poll. */
  readonly round: number;
  /** The `recalls` count from the last reply. It acknowledges that the client has dropped those invalidated keys. */
  readonly acked: number;
  /** `resting` gives up the lease and keeps the tracked copies. `leaving` gives up both. */
  readonly intent: "reading" | "resting" | "leaving";
  /** The hits since the last poll. The node only counts them. */
  readonly hits: number;
  /** The client's name. The node uses it only to report a slow client. */
  readonly client?: string | undefined;
  /** The keys of the last reply whose new values the client would like to get. */
  readonly refresh?: readonly string[] | undefined;
}

/**
 * The new value of a key that the node has invalidated in a near cache. The node tracks it like a copy that the client
 * has requested.
 */
export interface Refreshed<Json> {
  readonly key: string;
  readonly json: Json;
  readonly version: string;
  /** Counts from when the poll was sent. */
  readonly expiresInMs: number | undefined;
}

/** The reply to a {@link Poll}. `Json` is the type of a value: bytes on the node, and text on the client. */
export interface PollReply<Json = Uint8Array> {
  /**
   * If this id differs from the id in the poll, the node does not know the client's copies, and the client must drop
   * them all.
   */
  readonly clientId: number;
  /** The keys that the client must drop before it uses the lease. */
  readonly recalled: readonly string[];
  /** How many keys the node has recalled from this client so far, up to the last of `recalled`. */
  readonly recalls: number;
  /** The length of the granted lease, counted from when the poll was sent. With 0, the present lease stays as it is. */
  readonly leaseMs: number;
  /** If positive, the client must stop using its near cache. It gets no tracked copy and no lease for this long. */
  readonly barredMs: number;
  /**
   * The new values that the client asked for in `refresh`. They are newer than every invalidation in this reply. Nodes
   * before 0.7.0 omit the field, and refuse `refresh`.
   */
  readonly refreshed?: readonly Refreshed<Json>[] | undefined;
}
