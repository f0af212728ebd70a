export interface AdapterOptions {
  /** The servers that share a topic are one Socket.IO cluster. Defaults to `socket.io`. */
  readonly topic?: string | undefined;
  /** How long to wait for the cluster to deliver a packet, or for another server to answer. Defaults to 10,000. */
  readonly timeoutMs?: number | undefined;
  /** Is called on each server whose clients may have missed packets. Defaults to a warning. */
  readonly onGap?: (() => unknown) | undefined;
  /** Gets the failures that `emit` cannot report: an outage, or a packet that was dropped. Defaults to a warning. */
  readonly onError?: ((error: unknown) => unknown) | undefined;
}
