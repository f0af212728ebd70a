/** Locks that all clients contend for. */
export const locks = ["a", "b", "c", "d", "e", "f", "g", "h"] as const;
/** Locks that sessions hold for seconds. They overlap with `locks`. */
export const kept = ["k", "l", "m", "n", "a"] as const;
/** Locks that are taken in pairs, in either order. */
export const pairs = ["p", "q", "r"] as const;
/** Locks for the FIFO scenario. */
export const queued = ["s", "t"] as const;
/** Resources for the `fences` scenario. Each lock also has a fenced resource of its own. */
export const resources = ["x", "y", "z"] as const;
/** Locks for multi-lock requests, sometimes also acquired singly. */
export const bundled = ["u", "v", "w", "uv"] as const;
/** Locks for leader election, which carry a value. */
export const led = ["led-1", "led-2"] as const;
/** Begins the locks of libraries.ts, whose requests are not recorded. It sorts last, so they fill no page of a listing. */
export const LIBRARY_PREFIX = "~library-";
export const semaphores: readonly Semaphore[] = [
  { semaphore: "gpu", limit: 3 },
  { semaphore: "pool", limit: 5 },
  { semaphore: "pair", limit: 2 },
];
/** Semaphores for deadlock cycles. */
export const circling: readonly Semaphore[] = [
  { semaphore: "ring-1", limit: 2 },
  { semaphore: "ring-2", limit: 3 },
];
/** Every client holds one of its permits at the end. */
export const residue: Semaphore = { semaphore: "residue", limit: 1_000 };

/** Held for the whole run. */
export const sentinel: Semaphore = { semaphore: "sentinel", limit: 3 };

export interface Semaphore {
  readonly semaphore: string;
  readonly limit: number;
}

/** Queues without groups. Their dead letters are redriven. */
export const plainQueues = ["mails", "thumbnails", "invoices"] as const;
/** Queues with ordered groups. */
export const groupedQueues = ["orders", "accounts"] as const;
export const messageQueues = [...plainQueues, ...groupedQueues];
/** Few cache keys, so that ownership moves constantly. */
export const cached = ["menu", "prices", "stock", "rates", "banner", "flags"] as const;
export const groups = ["red", "green", "blue"] as const;
