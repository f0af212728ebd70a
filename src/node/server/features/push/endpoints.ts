/** How a node reaches the endpoints of its pushes: over the network, or through a function in the in-memory cluster. */
export interface Endpoints {
  /** @returns why the URL may not be a target, in a whole sentence, or undefined if it may */
  refusalOf(url: URL): Promise<string | undefined>;
  /** Sends one request at most once. Never rejects. */
  post(request: PushRequest): Promise<PushReply>;
  /** Ends all requests and connections. */
  close(): void;
}

export interface PushRequest {
  readonly queue: string;
  /** Any credentials in the URL have already been moved to `headers`. */
  readonly url: URL;
  /** The header names are in lower case. */
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Uint8Array;
  /** The request must not begin after this time on the monotonic clock (rule U8). */
  readonly startByMs: number;
  /** The timeout, measured from when the request is sent. */
  readonly timeoutMs: number;
}

export type PushReply =
  /** The endpoint's reply. `body` holds only the first bytes of the reply's body. */
  | { readonly status: number; header(name: string): string | undefined; readonly body: string }
  /**
   * No valid reply arrived. `unsent`: the endpoint received nothing. `late` (timeout) and `cut` (connection broken): it
   * may have run its handler. `invalid`: its answer is not HTTP.
   */
  | { readonly status: "unsent" | "late" | "cut" | "invalid"; readonly why: string };
