export interface KeyvStoreOptions {
  /**
   * False makes reads and writes wait for an unavailable cache, and then throw. By default they miss or return false.
   */
  readonly failOpen?: boolean | undefined;
  /** The time limit of a read or write. Defaults to 1,000 with `failOpen`. Deletes have the client's time limit. */
  readonly timeoutMs?: number | undefined;
  /** Receives every failure, because Keyv 5 hides most of them. By default they are printed. */
  readonly onError?: ((error: unknown) => void) | undefined;
}
