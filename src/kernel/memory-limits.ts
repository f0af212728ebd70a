/** The limits with which a node keeps to its memory budget. */
export const memoryLimits = {
  /** The least memory budget under which a node works under load, and the size below which its cache does not give way. */
  minMemoryBytes: 256 * 1024 * 1024,
  minCacheBytes: 4 * 1024 * 1024,
  /** A request of at most this many bytes does not wait behind large ones for memory. */
  smallRequestBytes: 4096,
  /** How long an HTTP request waits for memory, and how long a connection is slowed without a break, in ms. */
  maxIntakeWaitMs: 5_000,
  maxPauseMs: 2_000,
  /** A body that has been arriving for this long is refused if another request needs its memory, in ms. */
  slowUploadMs: 5_000,
} as const;
