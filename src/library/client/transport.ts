import type { JsonPlaces } from "../../api/text/json-split.ts";
import type { MufakatError } from "./errors.ts";

/** What the client knows about an operation. The tables in `api/` are generated from the server's definitions. */
export interface Route {
  readonly method: string;
  /** The URL path, with the names of input fields in braces. */
  readonly path: string;
  /** The field that makes up the whole HTTP body. */
  readonly body?: string;
  /** The field that says how long the node may wait, and its default in seconds. */
  readonly wait?: readonly [field: string, seconds: number];
  /** The operation changes nothing, so it can always be repeated. */
  readonly isRead?: boolean;
  /** The operation accepts a `request_id` (rule Q1). */
  readonly takesId?: boolean;
  /** The operation takes effect once for each idempotency key. So does every operation that accepts a `request_id`. */
  readonly takesKey?: boolean;
  /** The name of a variant of the operation that a WebSocket may offer, whose input is the cache key alone. */
  readonly short?: string;
  /** Asks for the reply without its echo of the data. An older node sends the echo anyway. */
  readonly isMinimal?: boolean;
  readonly sends?: JsonPlaces;
  readonly returns?: JsonPlaces | undefined;
  /** The base64 fields of the input and of the reply that a binary frame may carry as attachments. */
  readonly attaches?: readonly [input: string, output: string];
}

/** One node's view of its cluster. */
export interface ClusterView {
  readonly cluster_id: string;
  readonly node_id: string;
  readonly members: readonly {
    readonly node_id: string;
    readonly address: string | null;
    /** The member's name on the cache's ring. */
    readonly replica: number;
  }[];
  /** The random ids of the members' data directories, by replica id. */
  readonly incarnations?: Readonly<Record<string, string>> | undefined;
  /** What to add to a node's client port to get its TLS port, if the nodes serve TLS on a second port. */
  readonly tls_port_offset?: number | undefined;
  /** The control group, then the queue shards in order. */
  readonly groups: readonly { readonly leader: string | null; readonly term: number }[];
  /** The replicas on the cache's hash ring. Reported only over a WebSocket. */
  readonly cache?: { readonly epoch: number; readonly homes: readonly number[] } | undefined;
}

/** One request to one node. The link calls `resolve` or `reject` later, never from within `send`. */
export interface Attempt {
  readonly name: string;
  readonly route: Route;
  readonly input: Readonly<Record<string, unknown>>;
  readonly idempotencyKey?: string | undefined;
  readonly traceparent?: string | undefined;
  readonly tracestate?: string | undefined;
  readonly onWaiting?: (() => void) | undefined;
  readonly resolve: (output: unknown) => void;
  readonly reject: (error: MufakatError) => void;
}

/** A way to send requests to one node. It has no timeouts and does not retry. */
export interface Link {
  readonly view: ClusterView;
  /**
   * The node runs in this process, so it cannot fall silent. However far a fake clock jumps, neither an idle link nor a
   * long wait times out.
   */
  readonly isInMemory?: boolean | undefined;
  /**
   * @returns a function that withdraws the request
   * @throws {MufakatError} if the input cannot be sent
   */
  send(attempt: Attempt): () => void;
  /** Writes the requests that wait to share a frame. */
  flush?(): void;
  /** Fetches a new view. Only HTTP links have this method, because nodes announce changes over a WebSocket. */
  refresh?(): void;
  /**
   * @param willRetry the client will repeat its requests elsewhere, so its waiting acquires should keep their positions
   * among the waiters
   */
  close(willRetry: boolean): void;
}

export interface LinkEvents {
  /** Aborts if the link is no longer wanted before it has opened. */
  readonly signal: AbortSignal;
  readonly onView: (view: ClusterView) => void;
  /** The link has failed. The client then fails its unanswered attempts. */
  readonly onBroken: (why: string) => void;
}

/** Opens a link to a node: over HTTP, over a WebSocket, or in memory. Rejects with a `MufakatError`. */
export type Transport = (url: string, events: LinkEvents) => Promise<Link>;
